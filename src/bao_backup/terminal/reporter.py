"""The protocol of a command's progress reporter, and a filter for runs without --verbose."""

from contextlib import AbstractContextManager
from typing import Protocol

from bao_backup.ports import Detail, Reporter


class ScopedReporter(Reporter, AbstractContextManager["ScopedReporter"], Protocol):
    """A reporter that cleans up its line when the run ends."""

    def hide_progress(self) -> AbstractContextManager[None]:
        """Hide the progress line while the user is prompted."""
        ...


class BriefReporter:
    """Forwards everything to another reporter, except `Detail` messages."""

    def __init__(self, reporter: Reporter) -> None:
        self._reporter = reporter

    def report(self, message: str) -> None:
        if not isinstance(message, Detail):
            self._reporter.report(message)

    def progress(self, size: int, total: int | None = None) -> None:
        self._reporter.progress(size, total)

    def waiting(self, peer: str) -> None:
        self._reporter.waiting(peer)
