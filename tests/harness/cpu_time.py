"""Measures the CPU time of this process and its descendants: servers, commands and their children."""

import os
from pathlib import Path

from tests.harness.process import children_of


def seconds() -> float:
    """Return the user and system time used so far.

    A process that outlives its parent, such as a pod, is not counted. Without Linux's /proc, a child is
    counted only after it has exited.
    """
    own = os.times()
    running = sum(map(_ticks, children_of(os.getpid()))) / os.sysconf("SC_CLK_TCK")
    return own.user + own.system + own.children_user + own.children_system + running


def _ticks(pid: int) -> int:
    try:
        fields = Path(f"/proc/{pid}/stat").read_bytes().rpartition(b")")[2].split()
    except OSError:  # the process was just reaped, so its time now counts towards its parent
        return 0
    # utime, stime, cutime and cstime: see proc_pid_stat(5).
    return sum(map(int, fields[11:15])) + sum(map(_ticks, children_of(pid)))
