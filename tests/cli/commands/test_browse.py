"""`browse` without a real server: the errors that it reports before it starts one."""

import subprocess
import sys

import pytest
from tests.core.snapshot.archives import GENUINE
from tests.flows.drill.backups import FACTS

KEYS = ("--unseal-keys", "keys")


@pytest.mark.parametrize(
    ("words", "why"),
    [
        ([GENUINE, *KEYS, "--", "no-such-program"], "run no-such-program: command not found"),
        ([GENUINE, "--unseal-keys", "keys.txt", "bao", "status"], "unexpected extra arguments (bao status)"),
        ([GENUINE, "--", "true"], "one of --unseal-keys, --static-key, --transit and --kms is required"),
        ([*KEYS, "--", "true", "--help", "-v"], "find the configuration: --config is missing"),
    ],
)
def test_wrong_usage_of_browse_exits_1_with_the_reason(command, words, why):
    """Arguments after `--` belong to the user's command, even `--help`."""
    answer = command("browse", *map(str, words), config=None)
    assert (answer.code, answer.out) == (1, "")
    assert why in answer.error_line


def test_piped_unseal_keys_without_a_terminal_or_a_command_exit_1():
    """The interactive shell of `browse` would exit at once, which would look like a success."""
    words = [sys.executable, "-m", "bao_backup", "browse", GENUINE, "--unseal-keys", "-"]
    done = subprocess.run(
        words, input=FACTS["unseal_key"], capture_output=True, text=True, start_new_session=True, check=False
    )
    assert done.returncode == 1
    assert "there is no terminal; add a command after --" in done.stderr


@pytest.mark.parametrize(
    "words", [("backup", "--target", "file:///nowhere"), ("secrets", "restore", GENUINE, "secret/a", *KEYS)]
)
def test_backup_and_secrets_restore_refuse_the_throwaway_server_of_browse(command, monkeypatch, words):
    """Data restored into that server would be lost, and nobody has the keys for a backup of it."""
    for name in ("BAO_ADDR", "BAO_BACKUP_BROWSING"):
        monkeypatch.setenv(name, "unix:///nowhere/api.sock")
    assert "throwaway server of the browse command" in command(*map(str, words), config=None).error_line
