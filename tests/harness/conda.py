"""Programs of the channel conda-forge, pinned by hash in the lock beside each `requirements/NAME.in`.

python -m tests.harness.conda                     pins the newest versions of what each `NAME.in` names
python -m tests.harness.conda LOCK FRESH PLACE    installs a lock into FRESH, which then moves to PLACE
"""

from __future__ import annotations

import asyncio
import hashlib
import multiprocessing
import os
import shutil
import sys
import tempfile
from collections.abc import Callable
from concurrent.futures import ProcessPoolExecutor
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from typing import NamedTuple

from tests.harness.errors import HarnessError
from tests.harness.space import require_space
from tests.harness.wheels import REQUIREMENTS, ROOT
from tools import installer

CHANNEL = "conda-forge"
PROBE_SECONDS = 30


class Pin(NamedTuple):
    """One line of a lock: a package's file in the channel, and its digest."""

    subdir: str
    name: str
    version: str
    build: str
    file: str
    sha256: str

    def url(self, channel: str) -> str:
        """Its address below the URL of a channel."""
        return f"{channel.rstrip('/')}/{self.subdir}/{self.file}"


def pins(lock: Path) -> list[Pin]:
    """The packages of a lock, whose lines are `SUBDIR/FILE SHA256`."""
    found = []
    for line in lock.read_text(encoding="utf-8").splitlines():
        path, sha256 = line.split()
        subdir, file = path.split("/")
        name, version, build = file.removesuffix(".conda").removesuffix(".tar.bz2").rsplit("-", 2)
        found.append(Pin(subdir, name, version, build, file, sha256))
    return found


def _other_platforms(lock: Path) -> set[str]:
    import rattler  # noqa: PLC0415  # every test run loads this module, and few need the library

    return {each.subdir for each in pins(lock)} - {"noarch", str(rattler.Subdir.current())}


@dataclass(frozen=True)
class CondaPrograms:
    """Programs in `bin` of a folder of this name, with all libraries that they need."""

    name: str
    #: Pins every package of one platform, with its build and its hash.
    lock: Path
    #: The bytes that the packages take with their downloads.
    space: int

    def version_of(self, package: str) -> str:
        """The pinned version of one package."""
        return next(each.version for each in pins(self.lock) if each.name == package)

    def is_locked_here(self) -> bool:
        """Whether the lock is for the platform of this machine."""
        return not _other_platforms(self.lock)

    def stamp(self) -> str:
        """A digest of the pins."""
        return hashlib.sha256(b"2|" + self.lock.read_bytes()).hexdigest()

    def prepare(self, folder: Path, fresh: Path, say: Callable[[str], None]) -> tuple[list[str], Path]:
        """The command that installs them into the folder `fresh`, and where to run it."""
        del say
        require_space(folder, self.space, self.name)
        shutil.rmtree(fresh, ignore_errors=True)
        return [sys.executable, "-m", __name__, str(self.lock), str(fresh), str(folder / self.name)], ROOT


@dataclass(frozen=True)
class NewestPython:
    """The project's libraries, in a folder of this name, for the Python that is one of the programs."""

    name: str
    #: Pins every package, with its hashes.
    lock: Path
    programs: CondaPrograms

    def stamp(self) -> str:
        """A digest of the pins, and of those of Python."""
        return hashlib.sha256(self.programs.stamp().encode() + self.lock.read_bytes()).hexdigest()

    def prepare(self, folder: Path, fresh: Path, say: Callable[[str], None]) -> tuple[list[str], Path]:
        """The command that installs them into the folder `fresh`, and where to run it."""
        del say
        shutil.rmtree(fresh, ignore_errors=True)
        return installer.command(self.lock, fresh, folder / self.programs.name / "bin/python3"), ROOT


class _StopAtOnce:
    """A writer that ends a download as soon as it begins."""

    def write(self, _chunk: bytes) -> None:
        raise EOFError


def probe(lock: Path) -> str | None:
    """Why the channel cannot be reached, or None if it can.

    It begins a download with the installer's library, so both use the same proxy and CAs.
    """
    # The library's threads can crash a Python that shuts down soon after a request. A fork skips that step.
    with ProcessPoolExecutor(1, multiprocessing.get_context("fork")) as child:
        return child.submit(_begin_download, lock).result()


def _begin_download(lock: Path) -> str | None:
    import rattler.package_streaming  # noqa: PLC0415

    url = pins(lock)[0].url(rattler.Channel(CHANNEL).base_url)
    client = rattler.Client(timeout=PROBE_SECONDS)
    try:
        with suppress(EOFError):
            asyncio.run(rattler.package_streaming.download_to_writer(client, url, _StopAtOnce()))
    except RuntimeError as error:
        # A missing file is the lock's fault, and must fail the installer. The library has no type for it.
        if "(404 " not in str(error):
            return str(error)
    return None


def install(lock: Path, fresh: Path, place: Path, source: str = CHANNEL) -> None:
    """Install exactly the packages of `lock`; a file with another digest is refused. No script runs."""
    import rattler  # noqa: PLC0415

    if others := ", ".join(_other_platforms(lock)):
        raise HarnessError(f"{lock} is for {others}: pin it anew with python -m tests.harness.conda")
    channel = rattler.Channel(source).base_url
    records = []
    for each in pins(lock):
        build, digest = rattler.BuildString(each.build), bytes.fromhex(each.sha256)
        package = rattler.PackageRecord(each.name, each.version, build, 0, each.subdir, sha256=digest)
        records.append(rattler.RepoDataRecord(package, each.file, each.url(channel), channel))
    with tempfile.TemporaryDirectory(dir=fresh.parent, prefix=".conda-") as downloads:
        installing = rattler.install(
            records,
            fresh,
            cache_dir=Path(downloads),
            alternative_target_prefix=place,
            execute_link_scripts=False,
            show_progress=False,
        )
        asyncio.run(installing)


def pin(requirements: Path) -> None:
    """Write the lock beside this file, for the platform of this machine."""
    import rattler  # noqa: PLC0415

    wanted = requirements.read_text(encoding="utf-8").splitlines()
    records = asyncio.run(rattler.solve([CHANNEL], wanted, virtual_packages=rattler.VirtualPackage.detect()))
    lines = sorted(f"{each.subdir}/{each.file_name} {each.sha256.hex()}\n" for each in records)
    requirements.with_suffix(".lock").write_text("".join(lines), encoding="utf-8")


if __name__ == "__main__":
    if sys.argv[1:]:
        install(*map(Path, sys.argv[1:]))
        os._exit(0)  # no shutdown, for the reason in `probe`
    else:
        for file in sorted(REQUIREMENTS.glob("*.in")):
            pin(file)
