"""Rewrites hints about storage credentials, so that they fit a login to the server."""

from collections.abc import Iterator
from contextlib import contextmanager

from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.errors.storage import StorageLoginError


@contextmanager
def replace_hint(store_hint: str, login_hint: str) -> Iterator[None]:
    """Replace `store_hint` with `login_hint` in login and configuration errors raised in the block."""
    try:
        yield
    except (StorageLoginError, ConfigurationError) as error:
        hint = error.hint.replace(store_hint, login_hint)
        raise type(error)(error.doing, error.why, hint=hint, details=error.details) from error
