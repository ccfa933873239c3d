"""Runs pytest with the project's plugins, or make with its Makefile, on files that a test has written."""

import os
import subprocess
import sys

from tests.harness import environment
from tests.project.tree import ROOT


def run_pytest(folder, files, *options, variables=None):
    """Write `files`, a mapping of name to text, into the folder, and run pytest on them."""
    for name, text in files.items():
        (folder / name).write_text(text)
    command = [sys.executable, "-m", "pytest", "-p", "tests.conftest", "-o", f"cache_dir={folder}/cache"]
    command += [*options, *(folder / name for name in files)]
    shell = environment.for_another_run() | (variables or {})
    return subprocess.run(command, cwd=ROOT, env=shell, capture_output=True, text=True, check=False)


def run_make(folder, recipes, *arguments, variables=None):
    """Run make in the folder, with `recipes` overriding those of the project's Makefile."""
    (folder / "Makefile").write_text(f"{(ROOT / 'Makefile').read_text()}\n{recipes}\n")
    command = ["make", "INSTALLED=", f"PYTHON={sys.executable}", *arguments]
    shell = os.environ | (variables or {})
    return subprocess.run(command, cwd=folder, env=shell, capture_output=True, text=True, check=False)
