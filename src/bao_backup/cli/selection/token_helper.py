"""Finds the token helper: the program that keeps the token of `bao login`, in place of a file.

OpenBao's and Vault's own commands read its path from a file in HCL or JSON that holds nothing else.
"""

from __future__ import annotations

import json
import re
from collections.abc import Mapping
from pathlib import Path

from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.file_names import may_be_secret
from bao_backup.user_input import read_text

#: Where the file is by default, below the home directory: OpenBao's, then Vault's.
FILES = (".bao", ".vault")
_VARIABLES = ("BAO_CONFIG_PATH", "VAULT_CONFIG_PATH")
_COMMENT = re.compile(r"^[ \t]*/\*.*?\*/", re.MULTILINE | re.DOTALL)
_SETTING = re.compile(r'^[ \t{]*"?token_helper"?\s*[=:]?\s*(.*)', re.MULTILINE)


def find_token_helper(environment: Mapping[str, str], home: Path) -> tuple[str, str]:
    """The path of the helper, and the file that names it. Both are empty if there is none.

    Raises ConfigurationError if the file cannot be read, or does not name a program by its absolute path.
    """
    named = next((environment[name] for name in _VARIABLES if environment.get(name)), "")
    files = [Path(named).expanduser()] if named else [home / name for name in FILES]
    for file in files:
        if helper := _read_helper(file):
            return helper, str(file)
    return "", ""


def _read_helper(file: Path) -> str:
    """The helper that the file names. Empty without one: other tools have files of the same name."""
    doing = f"read the token helper from {file}"
    if may_be_secret(file):
        return ""  # it may even be too long to look for
    if not file.is_file():
        return ""
    found = _SETTING.search(_COMMENT.sub("", read_text(file, doing)))
    if found is None:
        return ""
    try:
        # Both languages write such texts alike.
        helper, _ = json.JSONDecoder().raw_decode(found[1])
    except (ValueError, RecursionError):
        helper = None
    if not isinstance(helper, str):
        raise ConfigurationError(
            doing, "token_helper does not name a program", hint='write: token_helper = "/PATH"'
        )
    if helper and not Path(helper).is_absolute():
        why = f"{helper} is not an absolute path, so the program would depend on the working directory"
        raise ConfigurationError(doing, why, hint='write: token_helper = "/PATH"')
    return helper
