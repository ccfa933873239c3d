"""Installs the Debian packages that tests need, where they are missing."""

from __future__ import annotations

import fcntl
import os
import shutil
import subprocess
import tempfile
from collections.abc import Mapping
from pathlib import Path

from tests.harness import trust

#: Where root's programs are, which a PATH may leave out.
PATH = os.pathsep.join((os.environ.get("PATH", ""), "/usr/sbin", "/sbin"))


def program(name: str) -> str | None:
    """The path of an installed program; None if there is none."""
    return shutil.which(name, path=PATH)


def missing_packages(packages: Mapping[str, str]) -> list[str]:
    """The missing ones among `packages`, which names a program of each."""
    return [package for package, name in packages.items() if program(name) is None]


def install(packages: Mapping[str, str]) -> str:
    """Install the missing packages. Returns why some are still missing; empty if none is.

    This needs root, as in continuous integration, where Debian's own packages do no harm.
    """
    if not missing_packages(packages):
        return ""
    installer = program("apt-get")
    if os.geteuid() != 0 or installer is None:
        return f"run: sudo apt-get install {' '.join(missing_packages(packages))}"
    # Workers take turns: a second apt-get would fail on the first one's lock.
    with Path(tempfile.gettempdir(), "bao-backup-apt.lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        wanted = missing_packages(packages)
        said = _apt_get(installer, wanted) if wanted else ""
    still = missing_packages(packages)
    return f"{', '.join(still)} could not be installed{said}" if still else ""


def require(package: str, name: str) -> str:
    """The path of a package's program, installed if necessary. Raises RuntimeError if that fails."""
    why = install({package: name})
    found = program(name)
    if found is None:
        raise RuntimeError(f"this test needs {name} of the Debian package {package}: {why}")
    return found


def _apt_get(installer: str, packages: list[str]) -> str:
    said = ""
    # The lists of a fresh machine are empty, of an old one stale.
    for arguments in (["update"], ["install", "--yes", "--no-install-recommends", *packages]):
        done = subprocess.run(
            [installer, "--quiet", *arguments],
            env=trust.for_downloads() | {"DEBIAN_FRONTEND": "noninteractive"},
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            check=False,
        )
        if done.returncode != 0:
            said = f"; apt-get {arguments[0]} ended with {done.returncode}: {done.stderr.strip()[-300:]}"
    return said
