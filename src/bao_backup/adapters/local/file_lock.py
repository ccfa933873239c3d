"""A lock on an open file, which ends with its process."""

from __future__ import annotations

import fcntl
import time

#: Attempts to take a lock, and seconds between them: others hold it briefly when they test whether it is
#: free.
ATTEMPTS = 10
PAUSE = 0.02


def take_lock(descriptor: int) -> bool:
    """Lock the file until no copy of `descriptor` is open; False when another process has the lock."""
    try:
        fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BlockingIOError:
        return False
    return True


def is_locked(descriptor: int) -> bool:
    """Whether a process holds the lock. The test is a shared lock, so two tests do not see each other."""
    try:
        fcntl.flock(descriptor, fcntl.LOCK_SH | fcntl.LOCK_NB)
    except BlockingIOError:
        return True
    fcntl.flock(descriptor, fcntl.LOCK_UN)
    return False


def wait_for_lock(descriptor: int) -> bool:
    """Lock the file as `take_lock`; waits for processes that only test whether it is locked."""
    for attempt in range(ATTEMPTS):
        if attempt:
            time.sleep(PAUSE)
        if take_lock(descriptor):
            return True
    return False
