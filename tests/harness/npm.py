"""Servers that are npm packages, pinned in `packages/` and installed beside the binaries."""

from __future__ import annotations

import hashlib
import shutil
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

from tests.harness import debian
from tests.harness.space import require_space

PACKAGES = Path(__file__).resolve().parent / "packages"
#: What an installation takes with its downloads.
FREE = 1 << 30


@dataclass(frozen=True)
class Package:
    """An npm package with all that it needs, in a folder of its name."""

    name: str
    #: The program in that folder, for node.
    program: str
    #: Where its pins are.
    pins: Path

    def stamp(self) -> str:
        """A digest of its pins."""
        digest = hashlib.sha256(b"1|")
        for file in ("package.json", "package-lock.json"):
            digest.update((self.pins / file).read_bytes())
        return digest.hexdigest()

    def prepare(self, folder: Path, fresh: Path, say: Callable[[str], None]) -> tuple[list[str], Path]:
        """The command that installs it into the folder `fresh`, and its working directory.

        Install scripts are disabled: none of the used packages needs them.
        """
        del say
        debian.require_packages(("nodejs", "npm"))
        require_space(folder, FREE, self.name)
        shutil.rmtree(fresh, ignore_errors=True)
        shutil.copytree(self.pins, fresh)
        return ["npm", "ci", "--omit=optional", "--ignore-scripts", "--no-audit", "--no-fund"], fresh


def put_in_place(fresh: Path, place: Path) -> int:
    """Move a file or a folder to its place, and replace an older one; return its size in bytes."""
    if place.is_dir():
        shutil.rmtree(place)
    fresh.replace(place)
    files = [place] if place.is_file() else [each for each in place.rglob("*") if each.is_file()]
    return sum(file.stat().st_size for file in files)
