"""Programs from conda-forge, pinned by hash in the lock file that `tools.conda` writes for each `NAME.in`.

python -m tests.harness.conda LOCK FRESH PLACE    installs LOCK into FRESH, which is later moved to PLACE
"""

import asyncio
import hashlib
import multiprocessing
import shutil
import sys
import tempfile
from collections.abc import Callable
from concurrent.futures import ProcessPoolExecutor
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

from tests.harness.space import require_space
from tools import ROOT
from tools.conda import CHANNEL, exit_at_once, install, other_platforms, pins

PROBE_SECONDS = 30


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
        return not other_platforms(self.lock)

    def stamp(self) -> str:
        """Return a digest of the pins."""
        return hashlib.sha256(b"2|" + self.lock.read_bytes()).hexdigest()

    def prepare(self, folder: Path, fresh: Path, say: Callable[[str], None]) -> tuple[list[str], Path]:
        """Return the command that installs the programs into `fresh`, and its working directory."""
        del say
        require_space(folder, self.space, self.name)
        shutil.rmtree(fresh, ignore_errors=True)
        return [sys.executable, "-m", __name__, str(self.lock), str(fresh), str(folder / self.name)], ROOT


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
    import rattler.package_streaming  # noqa: PLC0415  # every test run loads this module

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


def main(lock: Path, fresh: Path, place: Path) -> None:
    """Install the lock file, and keep no download."""
    with tempfile.TemporaryDirectory(dir=fresh.parent, prefix=".conda-") as downloads:
        install(lock, fresh, place, Path(downloads))
    exit_at_once()


if __name__ == "__main__":
    main(*map(Path, sys.argv[1:]))
