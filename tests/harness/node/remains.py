"""Removes what is left of a node: its containers, cgroups, sockets and bridge.

containerd's shims outlive a killed test run, so the next run on the same network removes them before it
starts. The node's mounts are in its sandbox, and disappear with the sandbox's last process.
"""

import contextlib
import os
import shutil
import signal
import subprocess
import time
from pathlib import Path

from tests.harness.debian import program
from tests.harness.node.network import Network
from tests.harness.process import children_of

#: A file in the network's state folder. It holds the path of the current or previous node's folder.
OWNER = "folder"
#: The parent of the containers' cgroups.
_CGROUP = "k8s.io"


def clear(network: Network) -> None:
    """Remove whatever a node left on this network, if anything. Its logs and configuration are kept."""
    owner = network.state / OWNER
    folder = Path(owner.read_text(encoding="utf-8")) if owner.exists() else None
    kill_containers(network)
    _remove_cgroups()
    if folder:
        for name in ("kubelet", "containerd"):
            shutil.rmtree(folder / name, ignore_errors=True)
    if (Path("/sys/class/net") / network.bridge).exists():
        subprocess.run([program("ip") or "ip", "link", "delete", network.bridge], check=False)
    shutil.rmtree(network.state, ignore_errors=True)


def kill_containers(network: Network) -> None:
    """Kill the containers of a network's node, and their shims."""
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
    """Return the pids of the shims of this network's containerd, identified by their command lines."""
    address = f"-address\0{network.state}/"
    found = []
    for process in Path("/proc").glob("[0-9]*"):
        # The process may exit during the scan.
        with contextlib.suppress(OSError):
            line = (process / "cmdline").read_text(encoding="utf-8", errors="replace")
            if "containerd-shim-runc-v2\0" in line and address in line:
                found.append(int(process.name))
    return found


def _kill(pid: int) -> None:
    with contextlib.suppress(ProcessLookupError):
        os.kill(pid, signal.SIGKILL)


def _remove_cgroups() -> None:
    """Remove containerd's empty cgroups. Linux refuses to remove one that another node's container is in."""
    root = Path("/sys/fs/cgroup")
    for parent in (root / _CGROUP, *root.glob(f"*/{_CGROUP}")):
        for group in (*parent.glob("*/"), parent):
            with contextlib.suppress(OSError):
                group.rmdir()
