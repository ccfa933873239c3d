"""Removes what is left of a node: its containers, mounts, sockets and bridge.

containerd's shims and the mounts outlive a killed run; the next run with the same network removes them before
it starts.
"""

from __future__ import annotations

import contextlib
import os
import shutil
import signal
import subprocess
import time
from pathlib import Path

from tests.harness.debian import program
from tests.harness.errors import HarnessError
from tests.harness.node.network import Network
from tests.harness.process import children_of

#: In the network's state: the folder of the node that is, or was, on it.
OWNER = "folder"


def clear(network: Network) -> None:
    """Remove everything that a node on this network left, except its logs. Nothing left is not an error."""
    owner = network.state / OWNER
    folder = Path(owner.read_text(encoding="utf-8")) if owner.exists() else None
    kill_containers(network)
    places = [network.state, *([folder] if folder else [])]
    for mount in _mounts_below(places):
        subprocess.run(["umount", "--lazy", mount], check=False, capture_output=True)
    still = _mounts_below(places)
    if still:
        raise HarnessError(f"{still[0]} cannot be unmounted, so nothing there is removed")
    if folder:
        for name in ("kubelet", "containerd"):
            shutil.rmtree(folder / name, ignore_errors=True)
        _remove_links(folder)
    if (Path("/sys/class/net") / network.bridge).exists():
        subprocess.run([program("ip") or "ip", "link", "delete", network.bridge], check=False)
    shutil.rmtree(network.state, ignore_errors=True)


def kill_containers(network: Network) -> None:
    """End the containers of a network's node, and their shims."""
    shims = _shims(network)
    for shim in shims:
        for child in children_of(shim):
            _kill(child)
    deadline = time.monotonic() + 2
    while any(children_of(shim) for shim in shims) and time.monotonic() < deadline:
        time.sleep(0.02)
    for shim in shims:
        _kill(shim)


def _shims(network: Network) -> list[int]:
    """The pids of the shims that were started for this network's containerd, by their command lines."""
    address = f"-address\0{network.state}/"
    found = []
    for process in Path("/proc").glob("[0-9]*"):
        # It may end while we look.
        with contextlib.suppress(OSError):
            line = (process / "cmdline").read_text(encoding="utf-8", errors="replace")
            if "containerd-shim-runc-v2\0" in line and address in line:
                found.append(int(process.name))
    return found


def _kill(pid: int) -> None:
    with contextlib.suppress(ProcessLookupError):
        os.kill(pid, signal.SIGKILL)


def _mounts_below(folders: list[Path]) -> list[str]:
    """The mounts in these folders, the innermost first."""
    lines = Path("/proc/self/mounts").read_text(encoding="utf-8").splitlines()
    # Spaces in a path are written as in octal: https://man7.org/linux/man-pages/man5/fstab.5.html
    points = [line.split()[1].replace("\\040", " ") for line in lines]
    return [point for point in reversed(points) if any(Path(point).is_relative_to(each) for each in folders)]


def _remove_links(folder: Path) -> None:
    """Remove the kubelet's links to its containers' logs, which it creates in a system folder."""
    for link in Path("/var/log/containers").glob("*.log"):
        if link.is_symlink() and Path(link.readlink()).is_relative_to(folder):
            link.unlink(missing_ok=True)
