"""Compares this machine's clock with another one."""

from __future__ import annotations

from datetime import datetime, timedelta


def clock_offset(before: datetime, theirs: datetime, after: datetime) -> timedelta:
    """The minimum by which the other clock is ahead of ours. Negative if it is behind.

    Args:
        before: our time when the request was sent.
        theirs: the time of the other clock, perhaps in whole seconds.
        after: our time when the response arrived.
    """
    if theirs > after:
        return theirs - after
    return min(theirs + timedelta(seconds=1) - before, timedelta())
