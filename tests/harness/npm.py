"""Servers that are npm packages, pinned in `packages/` and installed beside the binaries."""

import hashlib
import shutil
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

from tests.harness.conda import CondaPrograms
from tests.harness.space import require_space
from tests.harness.wheels import REQUIREMENTS

PACKAGES = Path(__file__).resolve().parent / "packages"
#: The disk space needed for an installation and its downloads, in bytes.
FREE = 1 << 30
#: Installs and runs the packages. Debian's Node.js is too old for Azurite.
NODE = CondaPrograms("nodejs", REQUIREMENTS / "node.lock", space=512 << 20)


@dataclass(frozen=True)
class Package:
    """An npm package with its dependencies, installed in the folder `name`."""

    name: str
    #: The script for node to run, relative to that folder.
    program: str
    #: The folder that contains package.json and package-lock.json.
    pins: Path

    def stamp(self) -> str:
        """Return a digest of the pins."""
        digest = hashlib.sha256(b"1|")
        for file in ("package.json", "package-lock.json"):
            digest.update((self.pins / file).read_bytes())
        return digest.hexdigest()

    def prepare(self, folder: Path, fresh: Path, say: Callable[[str], None]) -> tuple[list[str], Path]:
        """Return the command that installs the package into the folder `fresh`, and its working directory.

        Install scripts are disabled, since none of the packages needs them.
        """
        del say
        require_space(folder, FREE, self.name)
        shutil.rmtree(fresh, ignore_errors=True)
        shutil.copytree(self.pins, fresh)
        npm = [str(folder / NODE.name / "bin" / program) for program in ("node", "npm")]
        return [*npm, "ci", "--omit=optional", "--ignore-scripts", "--no-audit", "--no-fund"], fresh


def put_in_place(fresh: Path, place: Path) -> int:
    """Move a file or folder to `place`, replacing any older one, and return its size in bytes."""
    if place.is_dir():
        shutil.rmtree(place)
    fresh.replace(place)
    files = [place] if place.is_file() else [each for each in place.rglob("*") if each.is_file()]
    return sum(file.stat().st_size for file in files)
