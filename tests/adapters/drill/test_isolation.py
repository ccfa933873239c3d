"""Only a server with nothing but a loopback interface passes."""

from __future__ import annotations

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
    """A connection to a process that this command started."""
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
def test_a_network_of_its_own_passes(tmp_path: Path) -> None:
    """There is only a loopback interface."""
    with listener(tmp_path, *NAMESPACE) as stream:
        verify_isolation(stream)


@pytest.mark.system
def test_the_same_network_does_not(tmp_path: Path) -> None:
    """A process that was started as any other."""
    with listener(tmp_path) as stream, pytest.raises(NotIsolatedError, match="shares the network"):
        verify_isolation(stream)


@pytest.mark.system
def test_another_interface_does_not(tmp_path: Path) -> None:
    """Another interface may lead out of the namespace."""
    with (
        listener(tmp_path, *NAMESPACE, interface="way-out") as stream,
        pytest.raises(
            NotIsolatedError, match="only a loopback interface in the server's network, but found way-out"
        ),
    ):
        verify_isolation(stream)
