"""Pins packages from conda-forge by hash, and installs them: the tests' servers, and the package's Python.

python -m tools.conda    pins the newest packages for each `requirements/NAME.in` in `NAME.lock`
"""

import asyncio
import os
import sys
from collections.abc import Iterable, Mapping, Sequence
from pathlib import Path
from typing import NamedTuple, NoReturn

from tools import ROOT

CHANNEL = "conda-forge"
REQUIREMENTS = ROOT / "requirements"


class ForeignLockError(Exception):
    """A lock file pins packages that this machine cannot run."""


class Pin(NamedTuple):
    """One line of a lock file: a package file in the channel, and its digest."""

    subdir: str
    file: str
    sha256: str

    @property
    def stem(self) -> str:
        """NAME-VERSION-BUILD, which is also the package's folder in a cache."""
        return self.file.removesuffix(".conda").removesuffix(".tar.bz2")

    @property
    def name(self) -> str:
        return self.stem.rsplit("-", 2)[0]

    @property
    def version(self) -> str:
        return self.stem.rsplit("-", 2)[1]

    @property
    def build(self) -> str:
        return self.stem.rsplit("-", 2)[2]

    def url(self, channel: str) -> str:
        """Return the package's download URL, given the base URL of a channel."""
        return f"{channel.rstrip('/')}/{self.subdir}/{self.file}"


class Platform(NamedTuple):
    """The machines that a lock file is for."""

    subdir: str
    #: The version of each virtual package, such as `__glibc`.
    virtual_packages: Mapping[str, str]


def pins(lock: Path) -> list[Pin]:
    """Parse a lock file, whose lines have the form `SUBDIR/FILE SHA256`."""
    found = []
    for line in lock.read_text(encoding="utf-8").splitlines():
        path, sha256 = line.split()
        subdir, file = path.split("/")
        found.append(Pin(subdir, file, sha256))
    return found


def write_lock(lock: Path, packages: Iterable[Pin]) -> None:
    """Write a lock file, in the form that `pins` parses."""
    lines = sorted(f"{each.subdir}/{each.file} {each.sha256}\n" for each in packages)
    lock.write_text("".join(lines), encoding="utf-8")


def solve(wanted: Sequence[str], platform: Platform | None = None) -> list[Pin]:
    """Return the newest packages that satisfy `wanted` on `platform`, by default on this machine."""
    import rattler  # noqa: PLC0415  # every test run loads this module, and few need the library

    if platform is None:
        subdir = rattler.Subdir.current()
        virtual = rattler.VirtualPackage.detect()
    else:
        subdir = platform.subdir
        virtual = [
            rattler.GenericVirtualPackage(
                rattler.PackageName(name), rattler.Version(version), rattler.BuildString("0")
            )
            for name, version in platform.virtual_packages.items()
        ]
    solving = rattler.solve([CHANNEL], wanted, platforms=[subdir, "noarch"], virtual_packages=virtual)
    return [Pin(each.subdir, each.file_name, each.sha256.hex()) for each in asyncio.run(solving)]


def other_platforms(lock: Path) -> set[str]:
    """Return the platforms in a lock file that are not this machine's."""
    import rattler  # noqa: PLC0415

    return {each.subdir for each in pins(lock)} - {"noarch", str(rattler.Subdir.current())}


def install(lock: Path, fresh: Path, place: Path, cache: Path, source: str = CHANNEL) -> None:
    """Install exactly the packages in `lock`, without link scripts. A file with a wrong digest is rejected.

    Args:
        lock: the lock file. Raises ForeignLockError if it is for another platform.
        fresh: the folder to install into.
        place: where `fresh` is moved later. The packages' files get this path as their prefix.
        cache: the folder in which each package is unpacked, with its metadata.
        source: the channel's name or URL.
    """
    import rattler  # noqa: PLC0415

    if others := ", ".join(other_platforms(lock)):
        raise ForeignLockError(f"{lock} is for {others}: pin it anew with python -m tools.conda")
    channel = rattler.Channel(source).base_url
    records = []
    for each in pins(lock):
        build, digest = rattler.BuildString(each.build), bytes.fromhex(each.sha256)
        package = rattler.PackageRecord(each.name, each.version, build, 0, each.subdir, sha256=digest)
        records.append(rattler.RepoDataRecord(package, each.file, each.url(channel), channel))
    installing = rattler.install(
        records,
        fresh,
        cache_dir=cache,
        alternative_target_prefix=place,
        execute_link_scripts=False,
        show_progress=False,
    )
    asyncio.run(installing)


def exit_at_once() -> NoReturn:
    """Exit with 0, without the interpreter's shutdown, which the library's threads can crash."""
    sys.stdout.flush()
    os._exit(0)


if __name__ == "__main__":
    for file in sorted(REQUIREMENTS.glob("*.in")):
        write_lock(file.with_suffix(".lock"), solve(file.read_text(encoding="utf-8").splitlines()))
    exit_at_once()
