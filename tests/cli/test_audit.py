"""The audit trail records who used which command on what, without secrets."""

import json
import os
import socket
from pathlib import Path
from typing import Any

import click
import pytest
from tests.cli.conftest import Command
from tests.cli.world import World

from bao_backup.adapters.audit_trail import AUDIT_FILE_VARIABLE, current_user
from bao_backup.cli.audit import AUDITED_COMMANDS, RECORDED_PARAMETERS
from bao_backup.cli.program import COMMANDS, program

#: Commands that only read the catalogue or write files for the user, and the managers, which have their own
#: logs.
HARMLESS = {
    *("notify", "notify test"),
    *("check", "completion", "convert", "crds", "dev-server", "diff", "download", "init", "inspect"),
    *("list", "policy", "report", "schema", "scrub", "show", "status", "verify"),
    *("key", "key generate", "operator", "secrets", "serve", "health"),
}


@pytest.fixture
def trail(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """The path of the audit trail, which this fixture enables."""
    monkeypatch.setenv(AUDIT_FILE_VARIABLE, str(tmp_path / "audit.jsonl"))
    return tmp_path / "audit.jsonl"


def records(trail: Path) -> list[dict[str, Any]]:
    """Return the records of the audit trail."""
    return [json.loads(line) for line in trail.read_text().splitlines()]


def every_command() -> dict[str, click.Command]:
    """Return all commands, keyed by their full names."""
    found: dict[str, click.Command] = {}

    def add(name: str, command: click.Command) -> None:
        found[name] = command
        for below in command.commands.values() if isinstance(command, click.Group) else ():
            add(f"{name} {below.name}", below)

    with click.Context(program) as context:
        for name in COMMANDS:
            command = program.get_command(context, name)
            assert command is not None
            add(name, command)
    return found


def test_prune_writes_a_started_audit_record_that_names_the_user_and_then_a_done_one(
    command: Command, world: World, trail: Path
) -> None:
    """Only the audit file's owner can read it."""
    world.configure(world.document(retention={"maxCount": 1}))
    world.add(0)
    world.add(1)
    assert command("prune", "--cluster", "default/prod").code == 0
    first, last = records(trail)
    assert (first["command"], first["outcome"], last["outcome"]) == ("prune", "started", "done")
    assert first["about"] == {"cluster": "default/prod"}
    assert first["by"] == current_user()
    assert first["by"].endswith(f"@{socket.gethostname()}")
    assert trail.stat().st_mode & 0o077 == 0, "others need not read it"


def test_a_failed_secrets_get_is_audited_with_its_reason_but_not_the_key_file(
    command: Command, trail: Path
) -> None:
    """The record has the snapshot and the secret's path, but not the value of `--unseal-keys`."""
    answer = command("secrets", "get", "/nowhere.snap", "secret/app/db", "--unseal-keys", "/keys.txt")
    assert answer.code != 0
    first, last = records(trail)
    assert first["about"] == {"what": "/nowhere.snap", "path": "secret/app/db"}
    assert last["outcome"] in answer.err
    assert "keys.txt" not in trail.read_text()


def test_prune_exits_1_and_deletes_nothing_if_the_audit_trail_is_unwritable(
    command: Command, world: World, trail: Path
) -> None:
    world.configure(world.document(retention={"maxCount": 1}))
    keys = {world.add(0), world.add(1)}
    trail.mkdir()
    answer = command("prune")
    assert answer.code == 1
    assert "write the audit trail" in answer.error_line
    assert keys <= world.files()


def test_list_writes_no_audit_record(command: Command, world: World, trail: Path) -> None:
    """The audit trail is enabled, but `list` neither changes anything nor reads a secret."""
    world.add(0)
    assert command("list").code == 0
    assert not trail.exists()


def test_the_audited_command_and_parameter_names_all_exist() -> None:
    """Otherwise a renamed command would silently drop out of the audit trail."""
    commands = every_command()
    assert set(commands) >= AUDITED_COMMANDS
    parameters = {each.name for name in AUDITED_COMMANDS for each in commands[name].params}
    assert parameters >= RECORDED_PARAMETERS


def test_every_command_is_either_audited_or_listed_as_harmless() -> None:
    """Whoever adds a command must classify it.

    This matters because nobody should be able to affect what retention deletes without leaving a trace.
    """
    assert set(every_command()) - AUDITED_COMMANDS == HARMLESS


def test_the_audited_user_names_the_sudo_caller_without_control_characters(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setenv("SUDO_USER", 'alice"\n')
    assert current_user().startswith("alice as ")
    assert os.linesep not in current_user()
