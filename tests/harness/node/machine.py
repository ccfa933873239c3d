"""Checks whether this machine can run a Kubernetes node."""

import os
import sys
from pathlib import Path

from tests.harness import debian

#: Where Debian puts the plugins of containernetworking-plugins.
PLUGINS = Path(debian.PACKAGES["containernetworking-plugins"]).parent
_PACKAGES = ("containerd", "runc", "iproute2", "containernetworking-plugins", "buildah")
#: https://man7.org/linux/man-pages/man7/capabilities.7.html
_CAPABILITIES = {12: "CAP_NET_ADMIN", 21: "CAP_SYS_ADMIN"}


def missing() -> str:
    """Return the reason why this machine cannot run a node, or "" if it can."""
    if not sys.platform.startswith("linux"):
        return "a node needs Linux"
    if os.geteuid() != 0:
        return "a node needs root"
    lacks = [name for number, name in _CAPABILITIES.items() if not _capabilities() >> number & 1]
    if not Path("/sys/fs/cgroup").is_mount():
        lacks.append("a mounted /sys/fs/cgroup")
    if not os.access("/proc/sys/net/ipv4/ip_forward", os.W_OK):
        lacks.append("a writable /proc/sys")
    return f"a node needs {' and '.join(lacks)}" if lacks else ""


def require_packages() -> None:
    """Raise HarnessError if a Debian package is missing."""
    debian.require_packages(_PACKAGES)


def _capabilities() -> int:
    status = Path("/proc/self/status").read_text(encoding="ascii", errors="replace")
    line = next(line for line in status.splitlines() if line.startswith("CapEff:"))
    return int(line.split()[1], 16)
