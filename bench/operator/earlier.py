"""The manager of an earlier commit, from the repository's history: the peer of a restart."""

from __future__ import annotations

import shutil
import subprocess
import sys
from pathlib import Path

from tests.cluster.operator.program import Operator
from tests.core.admission.lists import ALLOW_EVERYTHING

COMMIT = "22c81dbb"
TREE = Path(__file__).parents[2]


def earlier_source(folder: Path) -> Path | None:
    """Unpack and compile that commit's `src`. None without git, or without that commit."""
    if not shutil.which("git"):
        return None
    packed = subprocess.run(["git", "archive", COMMIT, "src"], cwd=TREE, capture_output=True, check=False)
    if packed.returncode:
        return None
    subprocess.run(["tar", "-x", "-C", folder], input=packed.stdout, check=True)
    subprocess.run([sys.executable, "-m", "compileall", "-q", folder / "src"], check=True)
    return folder / "src"


def run_from(source: Path, operator: Operator) -> Operator:
    """Make a manager that was not started yet run that source, with today's libraries."""
    process = operator._process  # noqa: SLF001 - tests have no use for it
    process.command.remove(ALLOW_EVERYTHING)  # it had no allowlists
    process.variables["PYTHONPATH"] = str(source)
    return operator
