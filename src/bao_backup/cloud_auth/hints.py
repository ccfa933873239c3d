"""Replaces the hints of the stores' identities, which advise to change the credentials of a store."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager

from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.errors.storage import StorageLoginError


@contextmanager
def with_hint(of_store: str, of_login: str) -> Iterator[None]:
    """Errors that are raised inside say `of_login` in place of `of_store`."""
    try:
        yield
    except (StorageLoginError, ConfigurationError) as error:
        hint = error.hint.replace(of_store, of_login)
        raise type(error)(error.doing, error.why, hint=hint, details=error.details) from error
