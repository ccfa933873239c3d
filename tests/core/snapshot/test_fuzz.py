"""Short runs of the archive reader's fuzzer. For a long run, see `fuzz_archive.py --help`."""

import os
import platform
import re
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

import bao_backup

FUZZER = Path(__file__).with_name("fuzz_archive.py")
SOURCE = Path(bao_backup.__file__).parent
RUNS = 4000

pytestmark = pytest.mark.skipif(
    (sys.platform, platform.machine(), sys.version_info[:2]) != ("linux", "x86_64", (3, 14)),
    reason="atheris has a build only for Python 3.14 on Linux on x86-64",
)


def fuzz(folder: Path, source: Path, runs: int) -> subprocess.CompletedProcess[str]:
    """Fuzz the package at `source` with `runs` inputs, or until an input fails."""
    # Linux counts the parent's memory towards the child's peak, so a small process starts the fuzzer.
    between = "import subprocess, sys; sys.exit(subprocess.run(sys.argv[1:]).returncode)"
    command = [
        sys.executable,
        "-c",
        between,
        sys.executable,
        str(FUZZER),
        *("--seconds", "500", "--runs", str(runs), "--seed", "1"),
        "--folder",
        str(folder),
    ]
    environment = {**os.environ, "PYTHONPATH": str(source.parent)}
    return subprocess.run(command, env=environment, capture_output=True, text=True, timeout=600, check=False)


@pytest.mark.thorough
def test_a_short_fuzz_run_of_the_archive_reader_finds_no_failure(tmp_path: Path) -> None:
    """A failure is a crash, a hang, too much memory, or a result that depends on how the input is split."""
    run = fuzz(tmp_path, SOURCE, RUNS)
    assert run.returncode == 0, run.stderr[-4000:]
    tried = re.search(r"number_of_executed_units: (\d+)", run.stderr)
    assert tried
    assert int(tried[1]) >= RUNS


def test_the_fuzzer_finds_a_bug_planted_in_a_copy_of_the_package(tmp_path: Path) -> None:
    source = tmp_path / "src" / SOURCE.name
    shutil.copytree(SOURCE, source)
    module = source / "core" / "snapshot" / "inventory.py"
    right = module.read_text()
    wrong = right.replace("except ArchiveError:", "except ZeroDivisionError:")
    assert wrong != right
    module.write_text(wrong)
    folder = tmp_path / "work"
    folder.mkdir()
    run = fuzz(folder, source, 25 * RUNS)
    assert run.returncode != 0
    assert "ArchiveError" in run.stderr + run.stdout
    assert list(folder.glob("failed-*"))
