"""A reporter for people who did not ask for --verbose."""

from __future__ import annotations

from bao_backup.ports import Detail, Reporter


class BriefReporter:
    """Passes everything on, except the messages that are a `Detail`."""

    def __init__(self, reporter: Reporter) -> None:
        self._reporter = reporter

    def report(self, message: str) -> None:
        if not isinstance(message, Detail):
            self._reporter.report(message)

    def progress(self, size: int, total: int | None = None) -> None:
        self._reporter.progress(size, total)

    def waiting(self, whom: str) -> None:
        self._reporter.waiting(whom)
