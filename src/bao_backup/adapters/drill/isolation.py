"""Verifies from outside that the process behind a socket has no network access.

This is separate from the code that isolates the process, so that it can be reviewed on its own.
"""

import os
import socket
import struct
from pathlib import Path

from bao_backup.core.errors.drill import NotIsolatedError

_PROC = Path("/proc")


def verify_isolation(stream: socket.socket) -> None:
    """Verify that the process at the other end of a Unix socket is isolated from the network.

    It must be in another network namespace than this process, and the only interface there must be the
    loopback. So it has no route to anywhere, whatever its data tells it to call. Raises NotIsolatedError.
    """
    doing = "confirm that the drill server is isolated from the network"
    pid = str(peer_pid(stream))
    try:
        shares_namespace = os.readlink(_PROC / pid / "ns/net") == os.readlink(_PROC / "self/ns/net")
        interfaces = _read_interfaces(_PROC / pid / "net/dev")
    except OSError as error:
        why = f"the server's network namespace is unreadable: {(error.strerror or 'error').lower()}"
        raise NotIsolatedError(doing, why) from error
    if shares_namespace:
        raise NotIsolatedError(doing, "the server shares the network namespace of this process")
    if interfaces != {"lo"}:
        others = ", ".join(sorted(interfaces - {"lo"})) or "no interface at all"
        raise NotIsolatedError(
            doing, f"expected only a loopback interface in the server's network, but found {others}"
        )


def peer_pid(stream: socket.socket) -> int:
    """Return the id of the process at the other end of a Unix socket."""
    credentials = stream.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED, struct.calcsize("3i"))
    return int(struct.unpack("3i", credentials)[0])


def _read_interfaces(table: Path) -> set[str]:
    """Return the interface names in /proc/PID/net/dev, which has two header lines."""
    return {line.partition(":")[0].strip() for line in table.read_text().splitlines()[2:]}
