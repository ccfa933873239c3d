"""Settings that cut and share out the CPU time of the dozens of servers that run during the tests."""

import ctypes
import os
import sys
from contextlib import suppress
from pathlib import Path

GO_VARIABLES = {
    # With one thread each, the servers use a third less CPU time. `RaftNode.configure` makes an exception.
    "GOMAXPROCS": "1",
    # Their heaps are small, so by default they would spend a tenth of their time on garbage collection.
    "GOGC": "250",
    # Freed memory stays mapped until Linux needs it: page faults are expensive in a virtual machine.
    "GODEBUG": "madvdontneed=0",
}
PR_SET_TIMERSLACK = 29
#: Go's monitor thread sleeps for 20 microseconds at a time. With this slack, it wakes far less often.
TIMER_SLACK_NANOSECONDS = 2_000_000
#: A process with this nice value gets about five times the CPU time of an ordinary one.
PRIORITIZED_NICE = -7


def apply() -> None:
    """Apply the settings.

    Call this before any thread starts: threads and children inherit the timer slack.
    """
    os.environ.update(GO_VARIABLES)
    if sys.platform == "linux":
        ctypes.CDLL(None).prctl(PR_SET_TIMERSLACK, ctypes.c_ulong(TIMER_SLACK_NANOSECONDS))


def prioritize(pid: int) -> None:
    """Give a server a larger share of busy cores, if this user may. It must lead a session of its own."""
    with suppress(PermissionError):
        os.setpriority(os.PRIO_PGRP, pid, PRIORITIZED_NICE)
    # With autogroups, Linux divides the time among sessions first, whatever their processes' nice values.
    with suppress(OSError):
        Path(f"/proc/{pid}/autogroup").write_text(str(PRIORITIZED_NICE), encoding="ascii")
