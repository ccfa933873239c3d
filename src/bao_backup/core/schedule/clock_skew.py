"""Compares this machine's clock with another one."""

from datetime import datetime, timedelta


def clock_offset(sent_at: datetime, remote_time: datetime, received_at: datetime) -> timedelta:
    """Return the minimum by which a remote clock is ahead of the local one. Negative if it is behind.

    Args:
        sent_at: the local time when the request was sent.
        remote_time: the time of the remote clock, possibly truncated to whole seconds.
        received_at: the local time when the response arrived.
    """
    if remote_time > received_at:
        return remote_time - received_at
    return min(remote_time + timedelta(seconds=1) - sent_at, timedelta())
