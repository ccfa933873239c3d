"""Reserves a /24 subnet and a bridge for the pods of this test run's node."""

import contextlib
import fcntl
import ipaddress
import os
import tempfile
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

from tests.harness.errors import HarnessError

#: The candidates for N in 10.88.N.0/24. The lowest unused one is chosen.
NUMBERS = range(20, 120)


@dataclass(frozen=True)
class Network:
    """The subnet 10.88.`number`.0/24. Its first address belongs to the bridge, and so to the host."""

    number: int

    @property
    def bridge(self) -> str:
        """The bridge's name; Linux allows 15 characters."""
        return f"bao-backup{self.number}"

    @property
    def subnet(self) -> str:
        """The pods' address range, in CIDR notation."""
        return f"10.88.{self.number}.0/24"

    @property
    def address(self) -> str:
        """The node's own address, where pods reach the host."""
        return f"10.88.{self.number}.1"

    @property
    def state(self) -> Path:
        """The folder for the node's sockets. Its path is short: a socket path is limited to 107 bytes."""
        return Path("/run") / self.bridge


@contextlib.contextmanager
def claimed() -> Iterator[Network]:
    """Yield a network that no other test run uses until this one releases it or dies.

    If a run is killed, the next one removes what it left on the network: bridge, sockets and containers.
    """
    used = routed()
    for number in NUMBERS:
        network = Network(number)
        if any(
            bridge != network.bridge and ipaddress.ip_network(network.subnet).overlaps(subnet)
            for bridge, subnet in used
        ):
            continue
        lock = _lock(Path(tempfile.gettempdir()) / f"{network.bridge}.lock")
        if lock is None:
            continue
        try:
            yield network
        finally:
            os.close(lock)
        return
    raise HarnessError(f"none of the networks {Network(NUMBERS[0]).subnet} to {NUMBERS[-1]} is free")


def _lock(path: Path) -> int | None:
    """Lock a file exclusively and return its descriptor, or None if another process holds the lock."""
    try:
        file = os.open(path, os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, 0o600)
    except PermissionError:  # the file belongs to another user
        return None
    try:
        fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BlockingIOError:
        os.close(file)
        return None
    return file


def routed() -> list[tuple[str, ipaddress.IPv4Network]]:
    """Return the interface and destination of each route on this machine, except the default route."""
    table = Path("/proc/net/route")
    if not table.exists():
        return []
    found = []
    for line in table.read_text(encoding="ascii").splitlines()[1:]:
        interface, target, _, _, _, _, _, mask = line.split()[:8]
        # The kernel prints the address and the mask as numbers in host byte order.
        address = ipaddress.IPv4Address(bytes.fromhex(target)[::-1])
        length = int(mask, 16).bit_count()
        if length:
            found.append((interface, ipaddress.IPv4Network((address, length), strict=False)))
    return found
