"""Part of the suite on the newest supported Python. All other tests run on the oldest."""

import os
import subprocess
from pathlib import Path

import pytest
from tests.harness import build

ROOT = Path(__file__).resolve().parents[2]
#: The folders whose code relies on details of the standard library: HTTP, TLS, files, processes, threads.
FOLDERS = ("adapters/openbao", "adapters/storage/http", "adapters/storage/s3", "adapters/local", "executor")


def run_pytest(cache: Path, *arguments: str) -> str:
    """Run pytest on the newest Python, and return its output. It must succeed."""
    path = os.pathsep.join(map(str, (build.binary("newest-python"), ROOT / "src", ROOT)))
    done = subprocess.run(
        [build.binary("python3"), "-m", "pytest", "-q", "-o", f"cache_dir={cache}", *arguments],
        cwd=ROOT,
        env={**os.environ, "PYTHONPATH": path},
        capture_output=True,
        text=True,
        check=False,
    )
    assert done.returncode == 0, done.stdout[-3000:] + done.stderr[-1000:]
    return done.stdout


@pytest.mark.servers
@pytest.mark.timeout(2700)  # compiles all code anew, and shares the cores with all other parts
def test_all_quick_tests_are_collected_on_the_newest_python(tmp_path: Path) -> None:
    """A library that fails or warns on import would stop `make test` there."""
    assert " tests collected" in run_pytest(tmp_path, "--collect-only", "--part=quick")


@pytest.mark.servers
@pytest.mark.repeat
@pytest.mark.timeout(2700)  # a whole suite in one process, which shares the cores with all other parts
def test_fast_tests_of_selected_adapters_and_the_executor_pass_on_the_newest_python(tmp_path: Path) -> None:
    """They cover the code that talks to servers, stores and the operating system."""
    folders = (f"tests/{folder}" for folder in FOLDERS)
    assert " passed" in run_pytest(tmp_path, "-m", "not servers and not thorough", *folders)
