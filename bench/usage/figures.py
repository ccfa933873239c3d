"""What programs used while they ran: wall time, CPU time, peak memory."""

from __future__ import annotations

import json
import os
import statistics
import subprocess
import sys
import time
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path

LAUNCHER = Path(__file__).with_name("launcher.py")


class ContenderError(Exception):
    """A program that was to be measured failed, so there is nothing to measure."""


@dataclass(frozen=True)
class Usage:
    """Of one run of one or more programs: seconds, bytes, and nanoseconds of the monotonic clock."""

    begun: int
    wall: float
    processor: float
    #: The largest of the programs, not their sum.
    peak: int
    #: CPU seconds of all else on the machine meanwhile: the servers, and the kernel's work for them.
    others: float = 0.0


def measure(
    commands: Sequence[Sequence[str | Path]],
    variables: Mapping[str, str],
    log: Path,
    errors: Path | None = None,
) -> Usage:
    """Run a pipeline to its end. Raises ContenderError, with the log's end, when a program failed.

    What the programs say goes to `errors` where that is given, whose reader writes it to `log`.
    """
    words = [[str(part) for part in command] for command in commands]
    order = {"commands": words, "log": str(errors or log)}
    # Anyone who uses a program has its modules compiled; a first run that does not count may do it here.
    environment = {name: value for name, value in os.environ.items() if name != "PYTHONDONTWRITEBYTECODE"}
    before = busy_seconds()
    done = subprocess.run(
        [sys.executable, "-I", "-S", str(LAUNCHER)],
        input=json.dumps(order),
        env=environment | dict(variables),
        capture_output=True,
        text=True,
        check=True,
    )
    busy = busy_seconds() - before
    ended = json.loads(done.stdout)
    programs = ended["programs"]
    failed = [
        f"{command[0]} ended with {program['status']}"
        for command, program in zip(words, programs, strict=True)
        if program["status"] != 0
    ]
    if failed:
        end = log.read_text(encoding="utf-8", errors="replace").splitlines()[-10:]
        raise ContenderError("\n    ".join(["; ".join(failed), *end]))
    used = sum(program["user"] + program["system"] for program in programs)
    return Usage(
        begun=ended["begun"],
        wall=(ended["ended"] - ended["begun"]) / 1e9,
        processor=used,
        peak=max(program["peak"] for program in programs),
        others=max(busy - used, 0.0),
    )


@dataclass(frozen=True)
class Pair:
    """Ours and the peer's, one right after the other."""

    ours: Usage
    peer: Usage


Figure = Callable[[Usage], float]


def median(usages: Iterable[Usage], figure: Figure) -> float:
    """The median of one figure."""
    return statistics.median(map(figure, usages))


def wall(usage: Usage) -> float:
    """Seconds from the start of the first program to the end of the last one."""
    return usage.wall


def processor(usage: Usage) -> float:
    """Seconds of CPU time."""
    return usage.processor


def others(usage: Usage) -> float:
    """Seconds of CPU time of the servers."""
    return usage.others


def idle(usage: Usage) -> float:
    """Seconds of all processors in which no program ran."""
    return max(usage.wall * len(os.sched_getaffinity(0)) - usage.processor - usage.others, 0.0)


def on_all_processors(seconds: float) -> float:
    """The wall time of so much CPU time, if no processor is ever idle."""
    return seconds / len(os.sched_getaffinity(0))


def processors_busy(seconds: float) -> float:
    """How many processors all programs of this machine keep busy, over so many seconds from now."""
    before = busy_seconds()
    time.sleep(seconds)
    return (busy_seconds() - before) / seconds


def busy_seconds() -> float:
    """Of all processors since the start of the machine: programs, kernel and interrupts (proc(5))."""
    user, nice, system, _, _, irq, softirq = Path("/proc/stat").read_text(encoding="ascii").split()[1:8]
    return sum(map(int, (user, nice, system, irq, softirq))) / os.sysconf("SC_CLK_TCK")
