"""Measures the resource usage of programs: wall time, CPU time and peak memory."""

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
    """A measured program failed or produced a wrong result, so its figures are invalid."""


@dataclass(frozen=True)
class Usage:
    """The resource usage of one run of a program or pipeline.

    `begun` is in nanoseconds of the monotonic clock, `peak` is in bytes, and the other fields are in seconds.
    """

    begun: int
    wall: float
    processor: float
    #: The highest peak memory among the programs, not their sum.
    peak: int
    #: CPU seconds of everything else on the machine during the run: the servers, and the kernel's work for
    #: them.
    others: float = 0.0


def measure(
    commands: Sequence[Sequence[str | Path]],
    variables: Mapping[str, str],
    log: Path,
    errors: Path | None = None,
    *,
    exit_code: int = 0,
) -> Usage:
    """Run a pipeline, and return its usage. Raises ContenderError, with the log's tail, if a program fails.

    The programs' stderr goes to `log`. If `errors` is given, it goes there instead, and the reader of
    `errors` must copy it to `log`.
    """
    words = [[str(part) for part in command] for command in commands]
    order = {"commands": words, "log": str(errors or log)}
    # Real installations have compiled modules, so allow a first run to write the bytecode.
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
        if program["status"] != exit_code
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
    """The usage of bao-backup and of its peer, measured back to back."""

    ours: Usage
    peer: Usage


Figure = Callable[[Usage], float]


def median(usages: Iterable[Usage], figure: Figure) -> float:
    """Return the median of one figure."""
    return statistics.median(map(figure, usages))


def wall(usage: Usage) -> float:
    """Return the seconds from the start of the first program to the exit of the last one."""
    return usage.wall


def processor(usage: Usage) -> float:
    """Return the programs' CPU seconds."""
    return usage.processor


def others(usage: Usage) -> float:
    """Return the CPU seconds of everything else, which is mainly the servers."""
    return usage.others


def idle(usage: Usage) -> float:
    """Return the idle seconds during the run, summed over all processors."""
    return max(usage.wall * len(os.sched_getaffinity(0)) - usage.processor - usage.others, 0.0)


def on_all_processors(seconds: float) -> float:
    """Return the wall time that this much CPU time takes if it keeps all processors busy."""
    return seconds / len(os.sched_getaffinity(0))


def processors_busy(seconds: float) -> float:
    """Return how many processors are busy on average during the next `seconds`."""
    before = busy_seconds()
    time.sleep(seconds)
    return (busy_seconds() - before) / seconds


def busy_seconds() -> float:
    """Return the CPU seconds of programs, kernel and interrupts on all processors since boot (proc(5))."""
    user, nice, system, _, _, irq, softirq = Path("/proc/stat").read_text(encoding="ascii").split()[1:8]
    return sum(map(int, (user, nice, system, irq, softirq))) / os.sysconf("SC_CLK_TCK")
