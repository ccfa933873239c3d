"""Reports the progress of a run to a terminal or a log."""

import os
import sys
import time
from collections.abc import Iterator
from contextlib import contextmanager
from types import TracebackType

from bao_backup.core.formatting import format_size
from bao_backup.terminal.output import print_message
from bao_backup.terminal.reporter import ScopedReporter
from bao_backup.terminal.warnings import WARNING_PREFIX

#: Seconds between two progress lines in a log.
LOG_INTERVAL = 30.0


class LogReporter(ScopedReporter):
    """Prints lines on standard error, for logs and pipes. A quiet one prints only warnings."""

    def __init__(self, *, quiet: bool = False) -> None:
        self._quiet = quiet
        self._last_report = time.monotonic()

    def report(self, message: str) -> None:
        if not self._quiet or message.startswith(WARNING_PREFIX):
            print_message(message)

    def progress(self, size: int, total: int | None = None) -> None:
        now = time.monotonic()
        if now - self._last_report >= LOG_INTERVAL:
            self._last_report = now
            of_total = f" of {format_size(total)}" if total else ""
            self.report(f"{format_size(size)}{of_total} so far")

    def waiting(self, peer: str) -> None:
        """Do nothing: the timestamps in a log already show the wait."""

    @contextmanager
    def hide_progress(self) -> Iterator[None]:
        yield

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        return None


def create_reporter(*, quiet: bool = False) -> ScopedReporter:
    """Create a progress bar for a terminal, or a log reporter if stderr is redirected or `quiet` is set."""
    is_terminal = sys.stderr is not None and sys.stderr.isatty() and os.environ.get("TERM") != "dumb"
    if not is_terminal or quiet:
        return LogReporter(quiet=quiet)
    from bao_backup.terminal.progress_bar import TerminalReporter

    return TerminalReporter()
