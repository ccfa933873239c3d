"""Starts a pipeline of programs, waits for them, and prints the resource usage of each as JSON.

    python -I -S launcher.py < {"commands": [["curl", ...], ["rclone", ...]], "log": "FILE"}

This is a separate, small program that uses only the standard library. Linux includes the parent's memory at
spawn time in a child's peak memory, so a large parent would distort small figures.
"""

import json
import os
import sys
import time
from typing import Any


def main() -> None:
    """Read the commands from stdin, run them, and print their exit codes and usage."""
    order = json.load(sys.stdin)
    begun = time.monotonic_ns()
    pids = start(order["commands"], order["log"])
    ended = {pid: wait(pid) for pid in pids}
    print(json.dumps({"begun": begun, "ended": time.monotonic_ns(), "programs": list(ended.values())}))


def start(commands: list[list[str]], log: str) -> list[int]:
    """Start the programs as a pipeline, and return their pids. The last program's output is discarded."""
    nothing = os.open(os.devnull, os.O_RDWR)
    errors = os.open(log, os.O_WRONLY | os.O_CREAT | os.O_APPEND, 0o600)
    pids = []
    source = nothing
    for number, command in enumerate(commands):
        following, sink = (-1, nothing) if number == len(commands) - 1 else os.pipe()
        actions = [(os.POSIX_SPAWN_DUP2, file, to) for to, file in enumerate((source, sink, errors))]
        pids.append(os.posix_spawnp(command[0], command, os.environ, file_actions=actions))
        for file in (source, sink):
            if file != nothing:
                os.close(file)
        source = following
    return pids


def wait(pid: int) -> dict[str, Any]:
    """Wait for a program. Return its exit code, CPU seconds and peak memory, including its children's."""
    _, status, usage = os.wait4(pid, 0)
    return {
        "status": os.waitstatus_to_exitcode(status),
        "user": usage.ru_utime,
        "system": usage.ru_stime,
        "peak": usage.ru_maxrss * 1024,
    }


if __name__ == "__main__":
    main()
