"""The file or folder that an option for unseal keys names."""

from __future__ import annotations

import os
import re
from pathlib import Path

from bao_backup.core.barrier.key_encoding import decode_key_text
from bao_backup.core.errors.keys import KeysUnusableError
from bao_backup.user_input import read_bytes, unreadable


def read_key_files(path: Path | None) -> bytes | dict[str, bytes]:
    """The bytes of a file with unseal keys, or those of a folder's files by name.

    None is the standard input. Raises ConfigurationError.
    """
    what = "unseal keys"
    if path is None:
        return read_bytes(None, f"read the {what} from standard input")
    if not os.path.exists(path) and any(decode_key_text(word) for word in re.split(r"[,\s]", str(path))):
        # The reader withholds any name that may be a secret. Of a key, more can be said.
        why = "a key was given instead of a file name"
        hint = "pass a file name, or - to be prompted; remove the key from your shell history"
        raise KeysUnusableError(f"read the {what}", why, hint=hint)
    if not os.path.isdir(path):
        return read_bytes(path, f"read the {what} in {path}")
    try:
        # A mounted Secret has each file again, in a hidden folder.
        files = sorted(file for file in path.iterdir() if not file.name.startswith(".") and file.is_file())
    except OSError as error:
        raise unreadable(path, f"read the {what} in {path}", error) from error
    return {file.name: read_bytes(file, f"read the {what} in {file}") for file in files}
