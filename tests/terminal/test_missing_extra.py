"""The advice for a missing extra is a command that pip can run."""

import shlex
import subprocess
import sys
from pathlib import Path

from bao_backup.core.errors.keys import ExtraMissingError
from bao_backup.terminal.output import print_error

#: A build backend that makes an empty bao-backup wheel, and needs no package index.
BACKEND = """\
import zipfile

def build_wheel(folder, *_, **__):
    name, info = "bao_backup-1-py3-none-any.whl", "bao_backup-1.dist-info"
    with zipfile.ZipFile(f"{folder}/{name}", "w") as wheel:
        wheel.writestr(f"{info}/METADATA", "Metadata-Version: 2.1\\nName: bao-backup\\nVersion: 1\\n")
        wheel.writestr(f"{info}/WHEEL", "Wheel-Version: 1.0\\nRoot-Is-Purelib: true\\n")
        wheel.writestr(f"{info}/RECORD", "")
    return name
"""
PROJECT = '[build-system]\nrequires = []\nbuild-backend = "backend"\nbackend-path = ["."]\n'

MISSING = ExtraMissingError("open", "no library", hint="pip install '/path/to/bao-backup[gcp]'")


def test_the_pip_hint_after_an_install_from_a_folder_names_the_project_folder(capsys):
    print_error(MISSING)
    [advice] = shlex.split(capsys.readouterr().err.partition("pip install ")[2])
    assert (Path(advice.removesuffix("[gcp]")) / "pyproject.toml").is_file()


def test_the_install_hint_runs_the_pip_of_the_programs_own_environment(capsys):
    """The `pip` on the PATH would install into another Python."""
    print_error(MISSING)
    *pip, _, _ = shlex.split(capsys.readouterr().err.partition("no library; ")[2])
    assert sys.prefix in subprocess.check_output([*pip, "--version"], env={}, text=True)


def test_the_pip_hint_after_a_git_install_names_the_repository_commit_and_folder(
    tmp_path, monkeypatch, capsys
):
    project = tmp_path / "repository" / "python"
    project.mkdir(parents=True)
    (project / "backend.py").write_text(BACKEND)
    (project / "pyproject.toml").write_text(PROJECT)
    git = ["git", "-C", project.parent, "-c", "user.name=test", "-c", "user.email=test@example.test"]
    for words in ("init -q", "add .", "commit -qm first", "rev-parse HEAD"):
        commit = subprocess.check_output([*git, *words.split()], text=True).strip()
    pip = [sys.executable, "-m", "pip", "install", "-q", "--no-index", "--no-build-isolation"]
    origin = f"git+file://localhost{project.parent}"
    subprocess.run([*pip, "--target", tmp_path / "a", f"{origin}#subdirectory=python"], check=True)
    monkeypatch.syspath_prepend(tmp_path / "a")

    print_error(MISSING)

    [advice] = shlex.split(capsys.readouterr().err.partition("pip install ")[2])
    assert advice == f"bao-backup[gcp] @ {origin}@{commit}#subdirectory=python"
    subprocess.run([*pip, "--target", tmp_path / "b", advice], check=True)
