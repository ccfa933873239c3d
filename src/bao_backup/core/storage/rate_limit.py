"""A bandwidth limit: a token bucket that returns the time to wait before the next bytes.

It is a decision without a clock, so it stays in the core although only one flow uses it.
"""

from __future__ import annotations


class RateLimit:
    """Limits the average rate in bytes per second, with bursts of at most `burst` bytes.

    It has no clock. Times are seconds from any fixed instant, and never decrease.
    """

    def __init__(self, rate: int, burst: int) -> None:
        """`rate` is in bytes per second. `burst` is in bytes: they can pass at once after a pause."""
        self._rate = rate
        self._burst = burst
        #: How many bytes may pass, and the time of this value. Negative after too many bytes.
        self._left = float(burst)
        self._at: float | None = None

    def wait_for(self, size: int, now: float) -> float:
        """Seconds to wait before `size` bytes may pass. The bytes count as sent at once."""
        if self._at is not None:
            self._left = min(self._burst, self._left + (now - self._at) * self._rate)
        self._at = now
        self._left -= size
        return max(0.0, -self._left / self._rate)
