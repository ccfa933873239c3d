"""Says what a command waits for, once the wait is long enough to look like a hang."""

from __future__ import annotations

import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager

from bao_backup.blocking import Call
from bao_backup.ports import Reporter

MAX_SILENT_SECONDS = 2.0


@contextmanager
def announcing_wait(reporter: Reporter, describe: Callable[[], str]) -> Iterator[None]:
    """Report "waiting for" what `describe` returns, if the block takes long. The block may be stuck."""
    ended = threading.Event()

    def announce() -> None:
        if not ended.wait(MAX_SILENT_SECONDS):
            reporter.report(f"waiting for {describe()}")

    call = Call(announce)
    try:
        yield
    finally:
        ended.set()
        call.has_ended()
