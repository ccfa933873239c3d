"""The isolation check of a drill passes only if the server's network has nothing but a loopback interface."""

import os
import socket
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest
from tests.harness.process import wait_until

from bao_backup.adapters.drill.isolation import verify_isolation
from bao_backup.core.errors.drill import NotIsolatedError

#: Listens on a socket; with a second argument, it adds a network interface first (linux/if_tun.h).
LISTENER = """
import fcntl, os, socket, struct, sys, time
if len(sys.argv) > 2:
    interface = open("/dev/net/tun", "r+b", buffering=0)
    fcntl.ioctl(interface, 0x400454CA, struct.pack("16sH", sys.argv[2].encode(), 0x1002))
listener = socket.socket(socket.AF_UNIX)
listener.bind(sys.argv[1] + "-new")
listener.listen()
os.rename(sys.argv[1] + "-new", sys.argv[1])
time.sleep(60)
"""
NAMESPACE = ("unshare", "--user", "--map-root-user", "--net")


@contextmanager
def listener(folder: Path, *start: str, interface: str = "") -> Iterator[socket.socket]:
    """Start a listener with the command prefix `start`, and yield a connection to it."""
    place = folder / "socket"
    process = subprocess.Popen(
        [*start, sys.executable, "-c", LISTENER, str(place), *filter(None, [interface])]
    )
    try:
        wait_until("the listener", lambda: place.exists() or process.poll() is not None, seconds=30)
        with socket.socket(socket.AF_UNIX) as stream:
            stream.connect(str(place))
            yield stream
    finally:
        process.kill()
        process.wait()


@pytest.mark.system
def test_a_process_in_a_loopback_only_network_namespace_counts_as_isolated(tmp_path: Path) -> None:
    """A drill makes this check on the process behind its server's socket."""
    with listener(tmp_path, *NAMESPACE) as stream:
        verify_isolation(stream)


@pytest.mark.system
def test_a_process_in_the_callers_network_is_refused_as_not_isolated(tmp_path: Path) -> None:
    """A drill makes this check on the process behind its server's socket."""
    with listener(tmp_path) as stream, pytest.raises(NotIsolatedError, match="shares the network"):
        verify_isolation(stream)


@pytest.mark.system
@pytest.mark.skipif(
    os.geteuid() != 0 and not os.access("/dev/net/tun", os.R_OK | os.W_OK),
    reason="this user may not open /dev/net/tun",
)
def test_a_namespace_with_a_second_interface_is_refused_as_not_isolated(tmp_path: Path) -> None:
    """A drill's server must have only a loopback interface, since another may lead out of its network."""
    with (
        listener(tmp_path, *NAMESPACE, interface="way-out") as stream,
        pytest.raises(
            NotIsolatedError, match="only a loopback interface in the server's network, but found way-out"
        ),
    ):
        verify_isolation(stream)
