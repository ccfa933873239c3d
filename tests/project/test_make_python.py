"""Which Python the Makefile chooses, and when it rebuilds `.venv`."""

import os
import shutil
import subprocess
import sys

import pytest
from tests.project.tree import ROOT

#: Runs the code of `-c` as this version would.
PYTHON = """#!{python}
import os, sys
if {needs_other_folder} and os.getcwd() == {project!r}:
    sys.exit("pyenv: version `3.14' is not installed")
sys.version_info, sys.executable = {version}, sys.argv[0]
exec(sys.argv[2])
"""


@pytest.fixture
def project(tmp_path):
    """A folder with the Makefile and the files that `.venv` depends on."""
    (tmp_path / "requirements").mkdir()
    for name in ("Makefile", "pyproject.toml", "requirements/installer.lock", "requirements/dev.lock"):
        shutil.copy2(ROOT / name, tmp_path / name)
    return tmp_path


def add_python(project, path, version, *, needs_other_folder=False):
    """Add a stand-in for a Python. Those in `bin` are on the PATH."""
    program = project / path
    program.parent.mkdir(parents=True, exist_ok=True)
    fields = {"project": str(project), "version": version, "needs_other_folder": needs_other_folder}
    program.write_text(PYTHON.format(python=sys.executable, **fields))
    program.chmod(0o755)


def add_venv(project, version):
    add_python(project, ".venv/bin/python", version)
    (project / ".venv/.installed").touch()


def make(project, *arguments):
    command = [shutil.which("make"), *arguments, ".venv/.installed"]
    variables = {"PATH": str(project / "bin"), "LD_LIBRARY_PATH": os.environ.get("LD_LIBRARY_PATH", "")}
    return subprocess.run(command, cwd=project, env=variables, capture_output=True, text=True, check=False)


def rebuilt_with(project, *arguments):
    """Return the name of the Python with which make would create `.venv` anew, or None."""
    lines = [line for line in make(project, "--dry-run", *arguments).stdout.splitlines() if "--clear" in line]
    return os.path.basename(lines[0].split('"')[1]) if lines else None


@pytest.mark.parametrize(
    ("installed", "venv", "expected"),
    [
        ({"python3": (3, 11), "python3.14": (3, 14), "python3.15": (3, 15)}, None, "python3.14"),
        ({"python3": (3, 11), "python3.15": (3, 15)}, None, "python3.15"),
        ({"python3": (3, 14)}, None, "python3"),
        ({"python3": (3, 11), "python3.15": (3, 15)}, (3, 11), "python3.15"),
        ({"python3.14": (3, 14)}, (3, 15), None),
        ({}, (3, 14), None),
    ],
)
def test_make_keeps_a_usable_venv_and_rebuilds_any_other(project, installed, venv, expected):
    for name, version in installed.items():
        add_python(project, f"bin/{name}", version)
    if venv:
        add_venv(project, venv)
    assert rebuilt_with(project) == expected


@pytest.mark.parametrize(("venv", "expected"), [((3, 15), "python3.14"), ((3, 14), None)])
def test_a_named_python_replaces_only_a_venv_of_another_version(project, venv, expected):
    add_python(project, "bin/python3.14", (3, 14))
    add_venv(project, venv)
    assert rebuilt_with(project, "PYTHON=python3.14") == expected


def test_make_finds_the_python_of_a_pyenv_that_lacks_the_version_in_python_version(project):
    add_python(project, "bin/python3", (3, 15), needs_other_folder=True)
    assert "bin/python3" in make(project, "--dry-run").stdout


def test_without_a_usable_python_make_fails_and_keeps_the_venv(project):
    add_python(project, "bin/python3", (3, 11))
    add_venv(project, (3, 11))
    done = make(project)
    assert done.returncode != 0
    assert "get-python.md" in done.stderr
    assert (project / ".venv/.installed").exists()
