"""Reads the resource usage of running processes from /proc (proc(5))."""

import os
from pathlib import Path


def peak_memory(pid: int) -> int:
    """Return the peak resident memory of a running process, in bytes."""
    lines = (line.split() for line in Path(f"/proc/{pid}/status").read_text(encoding="utf-8").splitlines())
    return next(int(words[1]) << 10 for words in lines if words[:1] == ["VmHWM:"])


def processor_seconds(pid: int) -> float:
    """Return the user and system CPU seconds of a running process."""
    fields = Path(f"/proc/{pid}/stat").read_text(encoding="utf-8").rpartition(")")[2].split()
    return sum(map(int, fields[11:13])) / os.sysconf("SC_CLK_TCK")
