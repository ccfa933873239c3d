"""A program that streams into a store in its own process, so that tests can measure its memory or kill it.

It reads one JSON object from stdin, with settings, credentials, key, blocks (of 1 MiB each) and hold. It
prints by how many KiB its memory grew. With `hold`, it prints "held" after the last block, and then waits.
"""

import json
import os
import subprocess
import sys
import threading
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import msgspec
from tests.contracts.storage.stores import Place

from bao_backup.adapters.storage import open_store
from bao_backup.core.documents.target import Target

ROOT = Path(__file__).parents[3]


def start(place: Place, key: str, blocks: int, *, hold: bool = False) -> subprocess.Popen[bytes]:
    """Start this program on the place's store, which must not be an in-memory one."""
    order = {
        "settings": msgspec.to_builtins(place.settings),
        "credentials": dict(place.credentials),
        "key": key,
        "blocks": blocks,
        "hold": hold,
    }
    program = subprocess.Popen(
        [sys.executable, "-m", "tests.contracts.storage.streaming"],
        cwd=ROOT,
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        env={**os.environ, "PYTHONPATH": os.pathsep.join(sys.path)},
    )
    assert program.stdin is not None
    program.stdin.write(json.dumps(order).encode())
    program.stdin.close()
    program.stdin = None  # so that `communicate` does not use the closed pipe
    return program


def _memory(name: str) -> int:
    """Return a memory figure in KiB: `VmRSS` is the current size, and `VmHWM` the peak (see proc(5))."""
    for line in Path("/proc/self/status").read_text().splitlines():
        if line.startswith(f"{name}:"):
            return int(line.split()[1])
    raise AssertionError(f"no {name} in /proc/self/status")


def _blocks(count: int, *, hold: bool) -> Iterator[bytes]:
    for _ in range(count):
        yield os.urandom(1024 * 1024)
    if hold:
        print("held", flush=True)
        threading.Event().wait()


def main(order: dict[str, Any]) -> None:
    """Upload the blocks, read them back, and print the memory growth after each step."""
    store = open_store(msgspec.convert(order["settings"], Target), order["credentials"])
    before = _memory("VmRSS")
    store.put(order["key"], _blocks(order["blocks"], hold=order["hold"]))
    after_put = _memory("VmHWM")
    read = sum(map(len, store.get(order["key"])))
    assert read == order["blocks"] * 1024 * 1024
    print(json.dumps({"put": after_put - before, "get": _memory("VmHWM") - before}))


if __name__ == "__main__":
    main(json.load(sys.stdin))
