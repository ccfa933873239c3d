"""`make check` leaves the tests that were slow to `make test`."""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path

from tests.project.tree import ROOT

TESTS = """
def test_quick(): pass

def test_slow(): pass
"""
#: On a busy machine any test can be slow, so the durations are set.
DURATIONS = """
import pytest

@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(item):
    report = yield
    report.duration = 0.1 if item.name == "test_slow" else 0.01
    return report
"""


def run(folder: Path, *options: str) -> str:
    """The last line of pytest in this folder."""
    command = [sys.executable, "-m", "pytest", "-q", "-p", "tests.known_durations", *options]
    variables = os.environ | {"PYTHONPATH": str(ROOT)}
    done = subprocess.run(command, cwd=folder, env=variables, capture_output=True, text=True, check=False)
    return done.stdout.rstrip().rpartition("\n")[2]


def test_a_slow_test_is_left_out_the_next_time(tmp_path: Path) -> None:
    """The first run learns. Without the option, every test runs."""
    (tmp_path / "test_a.py").write_text(TESTS, encoding="utf-8")
    (tmp_path / "conftest.py").write_text(DURATIONS, encoding="utf-8")
    (tmp_path / "pytest.ini").write_text("[pytest]\n", encoding="utf-8")
    quick = ("--faster-than", "0.2")
    assert run(tmp_path, *quick).startswith("2 passed")
    assert run(tmp_path, *quick).startswith("1 passed, 1 deselected")
    assert run(tmp_path).startswith("2 passed")
