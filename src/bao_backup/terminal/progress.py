"""Reports the progress of a run to a terminal or a log."""

from __future__ import annotations

import os
import sys
import time
from collections.abc import Iterator
from contextlib import contextmanager
from types import TracebackType

from bao_backup.core.text import size_in_words
from bao_backup.terminal.output import print_message
from bao_backup.terminal.reporter import ScopedReporter
from bao_backup.terminal.warnings import WARNING

#: Seconds between two progress lines in a log.
LOG_EVERY = 30.0


class LogReporter(ScopedReporter):
    """Prints lines on standard error, for logs and pipes. A quiet one prints only warnings."""

    def __init__(self, *, quiet: bool = False) -> None:
        self._quiet = quiet
        self._reported = time.monotonic()

    def report(self, message: str) -> None:
        if not self._quiet or message.startswith(WARNING):
            print_message(message)

    def progress(self, size: int, total: int | None = None) -> None:
        now = time.monotonic()
        if now - self._reported >= LOG_EVERY:
            self._reported = now
            of_total = f" of {size_in_words(total)}" if total else ""
            self.report(f"{size_in_words(size)}{of_total} so far")

    def waiting(self, whom: str) -> None:
        """Do nothing: the timestamps in a log already show the wait."""

    @contextmanager
    def aside(self) -> Iterator[None]:
        yield

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        return None


def reporter_for(*, quiet: bool = False) -> ScopedReporter:
    """Create a progress bar if standard error is a terminal, otherwise or with `quiet` a log reporter."""
    is_terminal = sys.stderr is not None and sys.stderr.isatty() and os.environ.get("TERM") != "dumb"
    if not is_terminal or quiet:
        return LogReporter(quiet=quiet)
    from bao_backup.terminal.progress_bar import TerminalReporter

    return TerminalReporter()
