"""The program on the newest Python, beside the oldest one, which runs all other tests."""

from __future__ import annotations

import os
import subprocess
from pathlib import Path

import pytest
from tests.harness import build

ROOT = Path(__file__).resolve().parents[2]
#: Where the program relies on how the standard library works: HTTP, TLS, files, processes, threads.
FOLDERS = ("adapters/openbao", "adapters/storage/http", "adapters/storage/s3", "adapters/local", "executor")


@pytest.mark.servers
@pytest.mark.repeat
@pytest.mark.timeout(2700)  # a whole suite in one process, which shares the cores with all other parts
def test_fast_tests_pass_on_the_newest_python(tmp_path: Path) -> None:
    """Those of all that speaks to servers, stores and the system."""
    python = build.binary("python3")
    packages = build.binary("newest-python")
    path = os.pathsep.join(map(str, (packages, ROOT / "src", ROOT)))
    done = subprocess.run(
        [
            *(
                python,
                "-m",
                "pytest",
                "-q",
                "-m",
                "not servers and not thorough",
                "-o",
                f"cache_dir={tmp_path}",
            ),
            *(f"tests/{folder}" for folder in FOLDERS),
        ],
        cwd=ROOT,
        env={**os.environ, "PYTHONPATH": path},
        capture_output=True,
        text=True,
        check=False,
    )
    assert done.returncode == 0, done.stdout[-3000:] + done.stderr[-1000:]
    assert " passed" in done.stdout
