"""Reads the file or folder that is passed to an option such as `--unseal-keys`."""

import os
import re
from pathlib import Path

from bao_backup.core.barrier.key_encoding import decode_key_text
from bao_backup.core.errors.keys import KeysUnusableError
from bao_backup.host.paths import list_visible_files
from bao_backup.user_input import read_bytes


def read_key_files(path: Path | None) -> bytes | dict[str, bytes]:
    """Return the content of a file with unseal keys, or the contents of a folder's files by name.

    A `path` of None means standard input. Raises ConfigurationError.
    """
    subject = "unseal keys"
    if path is None:
        return read_bytes(None, f"read the {subject} from standard input")
    if not os.path.exists(path) and any(decode_key_text(word) for word in re.split(r"[,\s]", str(path))):
        # `read_bytes` would redact this name, too, but a recognised key allows a more specific error.
        why = "a key was given instead of a file name"
        hint = "pass a file name, or - to be prompted; remove the key from your shell history"
        raise KeysUnusableError(f"read the {subject}", why, hint=hint)
    if not os.path.isdir(path):
        return read_bytes(path, f"read the {subject} in {path}")
    files = list_visible_files(path)
    return {file.name: read_bytes(file, f"read the {subject} in {file}") for file in files}
