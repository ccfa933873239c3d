"""Programs from conda-forge, pinned by hash in the lock file beside each `requirements/NAME.in`.

python -m tests.harness.conda                     pins the newest versions of the packages in each `NAME.in`
python -m tests.harness.conda LOCK FRESH PLACE    installs LOCK into FRESH, which is later moved to PLACE
"""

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
    """One line of a lock file: a package file in the channel, and its digest."""

    subdir: str
    name: str
    version: str
    build: str
    file: str
    sha256: str

    def url(self, channel: str) -> str:
        """Return the package's download URL, given the base URL of a channel."""
        return f"{channel.rstrip('/')}/{self.subdir}/{self.file}"


def pins(lock: Path) -> list[Pin]:
    """Parse a lock file, whose lines have the form `SUBDIR/FILE SHA256`."""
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
    """A conda environment in the folder `name`: programs in `bin`, with all the libraries that they need."""

    name: str
    #: Pins the build and the hash of every package, for one platform.
    lock: Path
    #: The disk space needed for the packages and their downloads, in bytes.
    space: int

    def version_of(self, package: str) -> str:
        """Return the pinned version of one package."""
        return next(each.version for each in pins(self.lock) if each.name == package)

    def is_locked_here(self) -> bool:
        """Whether the lock file is for this machine's platform."""
        return not _other_platforms(self.lock)

    def stamp(self) -> str:
        """Return a digest of the pins."""
        return hashlib.sha256(b"2|" + self.lock.read_bytes()).hexdigest()

    def prepare(self, folder: Path, fresh: Path, say: Callable[[str], None]) -> tuple[list[str], Path]:
        """Return the command that installs the programs into `fresh`, and its working directory."""
        del say
        require_space(folder, self.space, self.name)
        shutil.rmtree(fresh, ignore_errors=True)
        return [sys.executable, "-m", __name__, str(self.lock), str(fresh), str(folder / self.name)], ROOT


@dataclass(frozen=True)
class NewestPython:
    """The project's dependencies, installed in the folder `name` for the Python that `programs` contains."""

    name: str
    #: Pins every package, with its hashes.
    lock: Path
    programs: CondaPrograms

    def stamp(self) -> str:
        """Return a digest of the pins, including those of the Python interpreter."""
        return hashlib.sha256(self.programs.stamp().encode() + self.lock.read_bytes()).hexdigest()

    def prepare(self, folder: Path, fresh: Path, say: Callable[[str], None]) -> tuple[list[str], Path]:
        """Return the command that installs the libraries into `fresh`, and its working directory."""
        del say
        shutil.rmtree(fresh, ignore_errors=True)
        return installer.command(self.lock, fresh, folder / self.programs.name / "bin/python3"), ROOT


class _StopAtOnce:
    """A writer that aborts a download at the first chunk."""

    def write(self, _chunk: bytes) -> None:
        raise EOFError


def probe(lock: Path) -> str | None:
    """Return the reason why the channel is unreachable, or None if it is reachable.

    The probe starts a download with the same library as the installer, so both use the same proxy and CAs.
    """
    # The library's threads can crash Python if it shuts down soon after a request. A forked child skips the
    # interpreter's shutdown.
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
        # A 404 means that the lock file is wrong, which must fail the installation instead of counting as
        # unreachable. The library has no exception type for it.
        if "(404 " not in str(error):
            return str(error)
    return None


def install(lock: Path, fresh: Path, place: Path, source: str = CHANNEL) -> None:
    """Install exactly the packages in `lock`, without link scripts.

    A file with a wrong digest is rejected.
    """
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
    """Resolve `requirements` for this machine's platform, and write the lock file beside it."""
    import rattler  # noqa: PLC0415

    wanted = requirements.read_text(encoding="utf-8").splitlines()
    records = asyncio.run(rattler.solve([CHANNEL], wanted, virtual_packages=rattler.VirtualPackage.detect()))
    lines = sorted(f"{each.subdir}/{each.file_name} {each.sha256.hex()}\n" for each in records)
    requirements.with_suffix(".lock").write_text("".join(lines), encoding="utf-8")


if __name__ == "__main__":
    if sys.argv[1:]:
        install(*map(Path, sys.argv[1:]))
        os._exit(0)  # skip the interpreter's shutdown: see the comment in `probe`
    else:
        for file in sorted(REQUIREMENTS.glob("*.in")):
            pin(file)
