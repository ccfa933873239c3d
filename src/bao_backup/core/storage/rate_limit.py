"""A token bucket for limiting bandwidth.

It only computes delays and reads no clock, so it belongs in the core although only one flow uses it.
"""


class RateLimit:
    """Limits the average rate in bytes per second, with bursts of at most `burst` bytes.

    It has no clock. Times are seconds from any fixed instant, and never decrease.
    """

    def __init__(self, rate: int, burst: int) -> None:
        """Start with a full bucket.

        `rate` is in bytes per second. `burst` is the number of bytes that may be sent without delay after an
        idle period.
        """
        self._rate = rate
        self._burst = burst
        #: The bytes available as of `_updated_at`. Negative when the bucket is overdrawn.
        self._available = float(burst)
        self._updated_at: float | None = None

    def reserve(self, size: int, now: float) -> float:
        """Take `size` bytes from the bucket, and return the seconds to wait before sending them."""
        if self._updated_at is not None:
            self._available = min(self._burst, self._available + (now - self._updated_at) * self._rate)
        self._updated_at = now
        self._available -= size
        return max(0.0, -self._available / self._rate)
