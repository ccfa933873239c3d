"""The cloud logins of a person: profiles of AWS, `gcloud` and `az`. The vendors' libraries read them.

Only commands of people use them: such a command sets a variable. Runs in Jobs and runs of a manager use their
own identity, unless somebody sets the variable there.
"""

from __future__ import annotations

import importlib
import importlib.util
from collections.abc import Mapping
from pathlib import Path
from types import ModuleType

from bao_backup.core.errors.keys import ExtraMissingError
from bao_backup.core.storage.settings import USER_LOGIN


def is_allowed(environment: Mapping[str, str]) -> bool:
    """Whether the login of a person may be used."""
    return environment.get(USER_LOGIN, "").strip().lower() in ("true", "1")


def home_file(environment: Mapping[str, str], *path: str) -> Path:
    """A file below the home folder of the environment."""
    return Path(environment.get("HOME") or "/nonexistent").joinpath(*path)


def has_file(file: Path) -> bool:
    """Whether a login's file is there. A home that this user may not enter holds no login of theirs."""
    try:
        return file.is_file()
    except PermissionError:
        return False


def has_library(module: str) -> bool:
    """Whether a vendor's library is installed. It is not loaded."""
    try:
        return importlib.util.find_spec(module) is not None
    except ModuleNotFoundError:  # the parent package is missing, too
        return False


def load_library(module: str, extra: str, doing: str) -> ModuleType:
    """Import a vendor's library. Raises ExtraMissingError."""
    try:
        return importlib.import_module(module)
    except ImportError:
        why = f"the library {module} is not installed"
        hint = f"install the extra, as pip install '/path/to/bao-backup[{extra}]'"
        raise ExtraMissingError(doing, why, hint=hint) from None
