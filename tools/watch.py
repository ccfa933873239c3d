"""Runs the fast tests of each file that changes, until Ctrl-C. `make watch` starts it.

The test folders mirror the source folders. For `src/bao_backup/core/catalog/names.py`, it runs
`tests/core/catalog/test_names.py`, or all tests of that folder if there is no such file.
"""

import signal
import subprocess
import sys
import time
from collections.abc import Iterable, Mapping
from pathlib import Path

from tools import ROOT

#: The polling interval, in seconds.
PAUSE = 0.5
PACKAGE = Path("src", "bao_backup")
FAST = "not servers and not thorough"


def modified_times(root: Path) -> dict[Path, int]:
    """Return the modification time of each Python file, by its path below `root`."""
    files = (file for folder in ("src", "tests") for file in (root / folder).rglob("*.py"))
    return {file.relative_to(root): file.stat().st_mtime_ns for file in files if file.is_file()}


def changed(before: Mapping[Path, int], after: Mapping[Path, int]) -> list[Path]:
    """Return the files that were created or modified between the two scans."""
    return sorted(file for file, moment in after.items() if before.get(file) != moment)


def find_tests(files: Iterable[Path], root: Path) -> list[Path]:
    """Return the test files and folders that cover these files. A file without tests is skipped."""
    return sorted({found for file in files if (found := _tests_for(file, root)) is not None})


def _tests_for(file: Path, root: Path) -> Path | None:
    if file.name.startswith("test_"):
        return file
    folder = file.parent
    if file.is_relative_to(PACKAGE):
        folder = Path("tests") / file.relative_to(PACKAGE).parent
        if (root / folder / f"test_{file.name}").is_file():
            return folder / f"test_{file.name}"
    while folder != Path("tests"):
        if any((root / folder).glob("**/test_*.py")):
            return folder
        folder = folder.parent
    return None


def watch(root: Path) -> None:
    """Run the tests after each change, and continue after failures."""
    before = modified_times(root)
    print("waiting for changes; Ctrl-C ends it", flush=True)
    while True:
        time.sleep(PAUSE)
        after = modified_times(root)
        files, before = changed(before, after), after
        if tests := find_tests(files, root):
            print(f"\n{', '.join(map(str, files))}", flush=True)
            command = [sys.executable, "-m", "pytest", "-q", "-m", FAST, *map(str, tests)]
            subprocess.run(command, cwd=root, check=False)


if __name__ == "__main__":
    # A shell may start background commands with SIGINT ignored.
    signal.signal(signal.SIGINT, signal.default_int_handler)
    try:
        watch(Path(sys.argv[1]) if len(sys.argv) > 1 else ROOT)
    except KeyboardInterrupt:
        sys.exit(0)
