"""A fake clock that tests advance by hand."""

from datetime import UTC, datetime, timedelta


class HandClock:
    """A clock that stands still until a test advances it."""

    def __init__(self, start: datetime = datetime(2026, 11, 22, 2, tzinfo=UTC)) -> None:
        self._now = start
        self._passed = 0.0

    def now(self) -> datetime:
        """Return the current time in UTC."""
        return self._now + timedelta(seconds=self._passed)

    def monotonic(self) -> float:
        """Return the monotonic time in seconds."""
        return 1000.0 + self._passed

    def advance(self, seconds: float) -> None:
        """Move the clock forward."""
        self._passed += seconds
