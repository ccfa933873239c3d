"""The clock of a run, and where it reports its progress."""

from __future__ import annotations

from datetime import datetime
from typing import Protocol


class Clock(Protocol):
    """The time, and waiting."""

    def now(self) -> datetime:
        """Aware, in UTC."""
        ...

    def monotonic(self) -> float:
        """Seconds, for durations and deadlines."""
        ...


class Detail(str):
    """A message about a routine step. Logs have it; a command may keep it for --verbose."""

    __slots__ = ()


class Reporter(Protocol):
    """Receives the progress of a run: a terminal, a log, or nothing."""

    def report(self, message: str) -> None:
        """Report one thing that happened, or begins."""
        ...

    def progress(self, size: int, total: int | None = None) -> None:
        """Take the number of bytes so far in this attempt, and of all bytes where that is known.

        Called for each chunk: be quick.
        """
        ...

    def waiting(self, whom: str) -> None:
        """The run waits for `whom`, such as "the server", until the next progress. May be repeated."""
        ...
