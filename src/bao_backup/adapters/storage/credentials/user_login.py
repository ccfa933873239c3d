"""The cloud logins of a person: profiles of AWS, `gcloud` and `az`. The vendors' libraries read them.

Only commands of people use them: such a command sets a variable. Runs in Jobs and runs of a manager use their
own identity, unless somebody sets the variable there.
"""

from __future__ import annotations

import os
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path
from typing import TYPE_CHECKING

from bao_backup.core.errors.storage import StorageError
from bao_backup.core.storage.settings import USER_LOGIN

if TYPE_CHECKING:  # it loads the storage library, which folders do not need
    from bao_backup.adapters.storage.errors.translate import Translator

#: They belong to the process, as the variable does: the storage library logs in from its own threads.
_LISTENERS: list[Callable[[str], None]] = []


def is_allowed(environment: Mapping[str, str]) -> bool:
    """Whether the login of a person may be used."""
    return environment.get(USER_LOGIN, "").strip().lower() in ("true", "1")


def home_file(environment: Mapping[str, str], *path: str) -> Path:
    """A file below the home folder of the environment."""
    return Path(environment.get("HOME") or "/nonexistent").joinpath(*path)


def has_file(file: Path) -> bool:
    """Whether a login's file is there. A home that this user may not enter holds no login of theirs."""
    return os.path.isfile(file)


@contextmanager
def telling(listener: Callable[[str], None]) -> Iterator[None]:
    """Call `listener` with the name of a person's login, each time that one is used."""
    _LISTENERS.append(listener)
    try:
        yield
    finally:
        _LISTENERS.remove(listener)


def tell(login: str) -> None:
    """Tell the person which login is used."""
    for listener in _LISTENERS:
        listener(login)


@contextmanager
def using(login: str, translator: Translator) -> Iterator[None]:
    """Log in as a person. Refusals inside, and those of the store later, say how to avoid that login."""
    translator.other_login = f"to stop using {login}, set {USER_LOGIN}=false"
    tell(login)
    try:
        yield
    except StorageError as error:
        translator.add_other_login(error)
        raise
