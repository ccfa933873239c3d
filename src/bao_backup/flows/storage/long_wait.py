"""Reports what a command is waiting for, once the wait is long enough to look like a hang."""

import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager

from bao_backup.host.blocking import BackgroundCall
from bao_backup.ports import Reporter

MAX_SILENT_SECONDS = 2.0


@contextmanager
def report_long_wait(reporter: Reporter, describe: Callable[[], str]) -> Iterator[None]:
    """Report "waiting for" plus the result of `describe` if the `with` block takes long.

    Another thread reports it, since the block may be stuck.
    """
    ended = threading.Event()

    def announce() -> None:
        if not ended.wait(MAX_SILENT_SECONDS):
            reporter.report(f"waiting for {describe()}")

    announcer = BackgroundCall(announce)
    try:
        yield
    finally:
        ended.set()
        announcer.wait()
