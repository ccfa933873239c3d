"""Programs of the channel conda-forge: stores and shells, pinned in `requirements/programs.lock`.

python -m tests.harness.conda    pins the newest versions of what `requirements/programs.in` names
"""

from __future__ import annotations

import hashlib
import json
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

from tests.harness.errors import HarnessError
from tests.harness.space import require_space
from tests.harness.wheels import FROM_LOCK, REQUIREMENTS

#: All of them install the same packages with the same options.
INSTALLERS = ("micromamba", "mamba", "conda")
#: What the packages take with their downloads.
FREE = 2 << 30


@dataclass(frozen=True)
class CondaPrograms:
    """Programs in `bin` of a folder of this name, with all libraries that they need."""

    name: str
    #: Pins every package of one platform, with its build and its hash.
    lock: Path

    @property
    def lacks(self) -> str:
        """Which installer it needs, if none is here; empty: there is one."""
        return "" if _installer() else "micromamba"

    def stamp(self) -> str:
        """A digest of the pins."""
        return hashlib.sha256(b"1|" + self.lock.read_bytes()).hexdigest()

    def prepare(self, folder: Path, fresh: Path, say: Callable[[str], None]) -> tuple[list[str], Path]:
        """The command that installs them into the folder `fresh`, and where to run it."""
        del say
        if self.lacks:
            raise HarnessError(f"{self.name} needs {self.lacks}, and there is none on the PATH")
        require_space(folder, FREE, self.name)
        shutil.rmtree(fresh, ignore_errors=True)
        return [*create(fresh), "--quiet", "--file", str(self.lock)], REQUIREMENTS


@dataclass(frozen=True)
class NewestPython:
    """The project's libraries, in a folder of this name, for the Python that is one of the programs."""

    name: str
    #: Pins every package, with its hashes.
    lock: Path
    programs: CondaPrograms

    @property
    def lacks(self) -> str:
        """As of the programs."""
        return self.programs.lacks

    def stamp(self) -> str:
        """A digest of the pins, and of those of Python."""
        return hashlib.sha256(self.programs.stamp().encode() + self.lock.read_bytes()).hexdigest()

    def prepare(self, folder: Path, fresh: Path, say: Callable[[str], None]) -> tuple[list[str], Path]:
        """The command that installs them into the folder `fresh`, and where to run it."""
        del say
        shutil.rmtree(fresh, ignore_errors=True)
        pip = [sys.executable, "-m", "pip", "--python", str(folder / self.programs.name / "bin/python3")]
        return [*pip, "install", *FROM_LOCK, "--target", str(fresh), "-r", str(self.lock)], REQUIREMENTS


def _installer() -> str | None:
    return next(filter(None, map(shutil.which, INSTALLERS)), None)


def create(place: Path) -> list[str]:
    """The command that creates an environment in `place`, without its packages."""
    options = ["--yes", "--prefix", str(place), "--override-channels", "--channel", "conda-forge"]
    return [_installer() or INSTALLERS[0], "create", *options]


def pin() -> None:
    """Write the lock for the platform of this machine."""
    with tempfile.TemporaryDirectory() as folder:
        command = [*create(Path(folder) / "new"), "--dry-run", "--json"]
        command += ["--file", str(REQUIREMENTS / "programs.in")]
        output = subprocess.run(command, check=True, capture_output=True).stdout
    packages = json.loads(output)["actions"]["LINK"]
    lines = sorted(
        f"{each['name']}[version='{each['version']}',build='{each['build_string']}',sha256={each['sha256']}]\n"
        for each in packages
    )
    (REQUIREMENTS / "programs.lock").write_text("".join(lines), encoding="utf-8")


if __name__ == "__main__":
    pin()
