"""Reserves TCP ports for servers that start later or restart, and for addresses where nothing listens.

A port that the kernel chose is available to anyone once its socket is closed, so a test in another process
may get it. These ports therefore lie below the kernel's ephemeral range, and each process takes them from its
own blocks.
"""

import socket
import threading
from collections.abc import Iterator
from itertools import islice

from tests.harness.errors import HarnessError

#: The first port of each block. Kubernetes' node ports start at 30000, and Linux's ephemeral ports at 32768.
#: MinIO refuses to listen on 13333, which it keeps for its console even if that is off.
BLOCKS = range(13_400, 30_000, 100)


def free_ports(count: int) -> list[int]:
    """Return ports that are free on loopback. No other test gets them while this process lives."""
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
            # Keeping the first port bound reserves the block. The kernel releases it when this process exits
            # or is killed.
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
