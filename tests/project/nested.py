"""Runs pytest with the project's plugins on test files that a test has written."""

import subprocess
import sys

from tests.harness import environment
from tests.project.tree import ROOT


def run_pytest(folder, files, *options, variables=None):
    """Write the files, given by name and text, into the folder, and run them."""
    for name, text in files.items():
        (folder / name).write_text(text)
    command = [sys.executable, "-m", "pytest", "-p", "tests.conftest", "-o", f"cache_dir={folder}/cache"]
    command += [*options, *(folder / name for name in files)]
    shell = environment.for_another_run() | (variables or {})
    return subprocess.run(command, cwd=ROOT, env=shell, capture_output=True, text=True, check=False)
