"""The clock of a run, and where it reports its progress."""

from datetime import datetime
from typing import Protocol


class Clock(Protocol):
    """A source of wall-clock and monotonic time."""

    def now(self) -> datetime:
        """Return the current time, aware and in UTC."""
        ...

    def monotonic(self) -> float:
        """Return monotonic seconds, for durations and deadlines."""
        ...


class Detail(str):
    """A message about a routine step. Logs include it; a command may show it only with --verbose."""

    __slots__ = ()


class Reporter(Protocol):
    """Receives the progress of a run: a terminal, a log, or nothing."""

    def report(self, message: str) -> None:
        """Report an event, or the start of a step."""
        ...

    def progress(self, size: int, total: int | None = None) -> None:
        """Report the bytes transferred so far in this attempt, and the total if it is known.

        Called for each chunk, so it must be fast.
        """
        ...

    def waiting(self, peer: str) -> None:
        """Report that the run is waiting for `peer`, such as "the server", until the next `progress` call.

        May be called repeatedly.
        """
        ...
