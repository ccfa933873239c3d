"""How long to wait when a rate limit refuses a request."""

from __future__ import annotations

#: The time that one request may wait in all, in seconds. It outlasts a quota with an interval of a minute.
LONGEST_WAIT = 90.0
#: The same after a refusal that may also mean that a proxy has no server.
BRIEF_WAIT = 4.0
_SHORTEST_PAUSE, _LONGEST_PAUSE = 0.5, 15.0


def pause_after_refusal(waited: float, retry_after: float, longest: float = LONGEST_WAIT) -> float | None:
    """Seconds until the next attempt. None: give up.

    Args:
        waited: the sum of the earlier pauses of this request.
        retry_after: what the server asks for; 0 if it names no time.
        longest: the limit of that sum.
    """
    pause = retry_after or min(max(waited, _SHORTEST_PAUSE), _LONGEST_PAUSE)
    return pause if waited + pause <= longest else None
