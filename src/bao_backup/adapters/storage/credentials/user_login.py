"""A user's own cloud logins: AWS profiles, `gcloud` and `az`. The cloud SDKs read them.

Only interactive commands use them, by setting BAO_BACKUP_CLOUD_LOGIN. Runs in Jobs and under a manager use
their own identity, unless that variable is set for them.
"""

import os
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path
from typing import TYPE_CHECKING

from bao_backup.core.errors.storage import StorageError
from bao_backup.core.storage.settings import USER_LOGIN_VARIABLE

if TYPE_CHECKING:  # it loads the storage library, which folders do not need
    from bao_backup.adapters.storage.errors.translate import ErrorTranslator

#: The listeners are process-wide, like BAO_BACKUP_CLOUD_LOGIN, because obstore logs in from its own threads.
_LISTENERS: list[Callable[[str], None]] = []


def is_user_login_allowed(environment: Mapping[str, str]) -> bool:
    """Return whether the user's own cloud login may be used."""
    return environment.get(USER_LOGIN_VARIABLE, "").strip().lower() in ("true", "1")


def home_file(environment: Mapping[str, str], *path: str) -> Path:
    """Return a path below the environment's home folder."""
    return Path(environment.get("HOME") or "/nonexistent").joinpath(*path)


def login_file_exists(file: Path) -> bool:
    """Return whether a login file exists. Returns False if its folder is inaccessible."""
    return os.path.isfile(file)


@contextmanager
def listen_for_logins(listener: Callable[[str], None]) -> Iterator[None]:
    """Within the block, call `listener` with the name of a user login whenever one is used."""
    _LISTENERS.append(listener)
    try:
        yield
    finally:
        _LISTENERS.remove(listener)


def report_login(login: str) -> None:
    """Notify the listeners of the login that is being used."""
    for listener in _LISTENERS:
        listener(login)


@contextmanager
def use_user_login(login: str, translator: ErrorTranslator) -> Iterator[None]:
    """Mark a block that logs in with the user's own cloud login, such as "the Azure CLI login".

    The listeners of `listen_for_logins` are notified. Login and permission errors get a hint that explains
    how to stop using this login. That applies to errors raised in the block, and to all later errors from
    `translator`.
    """
    translator.user_login_hint = f"to stop using {login}, set {USER_LOGIN_VARIABLE}=false"
    report_login(login)
    try:
        yield
    except StorageError as error:
        translator.add_user_login_hint(error)
        raise
