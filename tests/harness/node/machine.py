"""What a Kubernetes node needs from its machine, and how to install it."""

from __future__ import annotations

import os
import sys
from pathlib import Path

from tests.harness import debian

#: Where Debian puts the plugins of containernetworking-plugins.
PLUGINS = Path("/usr/lib/cni")
#: Each Debian package, and what tells that it is there.
_PACKAGES = {
    "containerd": "containerd",
    "runc": "runc",
    "iproute2": "ip",
    "containernetworking-plugins": str(PLUGINS / "bridge"),
    "buildah": "buildah",
}
#: https://man7.org/linux/man-pages/man7/capabilities.7.html
_CAPABILITIES = {12: "CAP_NET_ADMIN", 21: "CAP_SYS_ADMIN"}


def missing() -> str:
    """What a node lacks on this machine, in words; empty if everything is there."""
    if not sys.platform.startswith("linux"):
        return "a node needs Linux"
    if os.geteuid() != 0:
        return "a node needs root"
    lacks = [name for number, name in _CAPABILITIES.items() if not _capabilities() >> number & 1]
    if not Path("/sys/fs/cgroup").is_mount():
        lacks.append("a mounted /sys/fs/cgroup")
    if not os.access("/proc/sys/net/ipv4/ip_forward", os.W_OK):
        lacks.append("a writable /proc/sys")
    packages = missing_packages()
    if packages:
        lacks.append(f"the Debian packages {', '.join(packages)}")
    return f"a node needs {' and '.join(lacks)}" if lacks else ""


def provide() -> str:
    """Install the missing packages if possible; return what is still missing."""
    why = debian.install(_PACKAGES)
    return f"{missing()}; {why}" if why else missing()


def missing_packages() -> list[str]:
    """The missing Debian packages, detected by their files."""
    return debian.missing_packages(_PACKAGES)


def _capabilities() -> int:
    status = Path("/proc/self/status").read_text(encoding="ascii", errors="replace")
    line = next(line for line in status.splitlines() if line.startswith("CapEff:"))
    return int(line.split()[1], 16)
