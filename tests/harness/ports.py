"""TCP ports for servers that start later, or stop and start again, and for addresses where nobody listens.

A port that the kernel chose is free for everybody once its socket is closed, and a test in another process
may get it. So these ports are below the kernel's range, and each process takes them from blocks of its own.
"""

from __future__ import annotations

import socket
import threading
from collections.abc import Iterator
from itertools import islice

from tests.harness.errors import HarnessError

#: The first port of each block. Kubernetes' node ports begin at 30000, those that Linux chooses at 32768.
BLOCKS = range(12_000, 30_000, 100)


def free_ports(count: int) -> list[int]:
    """Ports that are free on loopback. No other test gets them while this process lives."""
    with _lock:
        ports = list(islice(_unused, count))
    if len(ports) < count:
        raise HarnessError(f"all ports from {BLOCKS.start} to {BLOCKS.stop} were given out")
    return ports


def _own_ports() -> Iterator[int]:
    for first in BLOCKS:
        with socket.socket() as claim:
            if not _bind(claim, first):
                continue
            # The block is ours while its first port is bound: until this process ends, however it does.
            claim.detach()
        yield from filter(_is_free, range(first + 1, first + BLOCKS.step))


def _is_free(port: int) -> bool:
    with socket.socket() as probe:
        return _bind(probe, port)


def _bind(unbound: socket.socket, port: int) -> bool:
    try:
        unbound.bind(("127.0.0.1", port))
    except OSError:
        return False
    return True


_lock = threading.Lock()
_unused = _own_ports()
