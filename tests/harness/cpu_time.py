"""The CPU time of this process with all that it started: servers, commands, and their children."""

import os
from pathlib import Path

from tests.harness.process import children_of


def seconds() -> float:
    """User and system time so far. A process that outlives its parent, such as a pod, does not count.

    Without Linux's /proc, a child counts only once it has ended.
    """
    own = os.times()
    running = sum(map(_ticks, children_of(os.getpid()))) / os.sysconf("SC_CLK_TCK")
    return own.user + own.system + own.children_user + own.children_system + running


def _ticks(pid: int) -> int:
    try:
        fields = Path(f"/proc/{pid}/stat").read_bytes().rpartition(b")")[2].split()
    except OSError:  # it has just been reaped, so its parent has its time
        return 0
    # utime, stime, cutime and cstime: see proc_pid_stat(5).
    return sum(map(int, fields[11:15])) + sum(map(_ticks, children_of(pid)))
