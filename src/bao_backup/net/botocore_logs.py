"""Keeps the secrets in botocore's debug records out of the logs of a program that uses our API."""

import logging
from collections.abc import Iterator
from contextlib import contextmanager
from contextvars import ContextVar

#: These log whole requests and responses, with tokens, temporary keys and decrypted data keys.
_LOGGERS = ("botocore.auth", "botocore.endpoint", "botocore.parsers", "botocore.utils")
_VISIBLE: ContextVar[bool] = ContextVar("botocore_logs_visible", default=True)

# A filter, because `logging.config` resets a logger's level and `disabled`.
for _name in _LOGGERS:
    logging.getLogger(_name).addFilter(lambda _record: _VISIBLE.get())


@contextmanager
def hide_botocore_logs() -> Iterator[None]:
    """Drop those records in this thread, for a block or a function. The program's own calls still log."""
    token = _VISIBLE.set(False)
    try:
        yield
    finally:
        _VISIBLE.reset(token)
