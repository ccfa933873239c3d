"""`completion` prints valid scripts that complete commands and options."""

import os
import subprocess
import sys
from pathlib import Path

import pytest
from tests.cli.conftest import Command
from tests.cli.world import plain_environment
from tests.harness import build
from tests.harness.process import SLOWER

#: Click runs bash, and warns if it is missing or as old as that of macOS.
BASH = pytest.param("bash", marks=pytest.mark.system)
SHELLS = (BASH, "zsh", "fish")


@pytest.mark.parametrize("shell", SHELLS)
def test_completion_prints_a_script_for_bao_backup_for_each_shell(command: Command, shell: str) -> None:
    answer = command("completion", shell, config=None)
    assert (answer.code, answer.err) == (0, "")
    assert "bao-backup" in answer.out
    assert "_BAO_BACKUP_COMPLETE" in answer.out


@pytest.mark.parametrize(
    "shell", [BASH, *(pytest.param(name, marks=pytest.mark.servers) for name in ("zsh", "fish"))]
)
def test_the_completion_script_passes_each_shells_syntax_check(command: Command, shell: str) -> None:
    binary = shell if shell == "bash" else build.binary(shell)
    script = command("completion", shell, config=None).out
    done = subprocess.run([binary, "-n"], input=script, capture_output=True, text=True, check=False)
    assert (done.returncode, done.stderr) == (0, "")


@pytest.mark.servers
def test_a_real_fish_shell_completes_a_command_and_shows_its_help(command: Command, tmp_path: Path) -> None:
    script = tmp_path / "completion.fish"
    script.write_text(command("completion", "fish", config=None).out, encoding="utf-8")
    path = f"{Path(sys.executable).parent}{os.pathsep}{os.environ['PATH']}"
    fish = build.binary("fish")
    done = subprocess.run(
        [fish, "--no-config", "-c", f"source {script}; complete -C 'bao-backup dow'"],
        env=plain_environment(PATH=path, HOME=str(tmp_path)),
        capture_output=True,
        text=True,
        timeout=60 * SLOWER,
        check=True,
    )
    assert done.stdout.startswith("download\tDownload a backup")


@pytest.mark.parametrize(
    ("words", "expected"),
    [
        ("bao-backup dow", "download"),
        ("bao-backup list --stat", "--state"),
        ("bao-backup list --state unp", "unproven"),
        ("bao-backup list --all-", "--all-clusters"),
        ("bao-backup verify --trust", "--trusted-key"),
        ("bao-backup list --class ord", "ordinary"),
        ("bao-backup prune --keep-m", "--keep-monthly"),
        ("bao-backup che", "check"),
        ("bao-backup pol", "policy"),
        ("bao-backup policy lifec", "lifecycle"),
        ("bao-backup policy --for ver", "verify"),
        ("bao-backup restore --bef", "--before"),
        ("bao-backup restore --no-saf", "--no-safety-backup"),
        ("bao-backup restore --kuber", "--kubernetes"),
    ],
)
def test_partial_commands_options_and_option_values_are_completed(words: str, expected: str) -> None:
    variables = {"COMP_WORDS": words, "COMP_CWORD": str(len(words.split()) - 1)}
    done = subprocess.run(
        [sys.executable, "-m", "bao_backup"],
        env=plain_environment(_BAO_BACKUP_COMPLETE="bash_complete", **variables),
        capture_output=True,
        text=True,
        timeout=60 * SLOWER,
        check=True,
    )
    assert done.stdout.splitlines() == [f"plain,{expected}"]
