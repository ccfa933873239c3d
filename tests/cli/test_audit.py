"""The audit trail records who used which command on what, without secrets."""

from __future__ import annotations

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

#: Commands that only read the catalogue or write files for people, and the managers, which have logs.
HARMLESS = {
    *("notify", "notify test"),
    *("check", "completion", "convert", "crds", "dev-server", "diff", "download", "init", "inspect"),
    *("list", "policy", "report", "schema", "scrub", "show", "status", "verify"),
    *("key", "key generate", "operator", "secrets", "serve", "health"),
}


@pytest.fixture
def trail(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """The file of the audit trail."""
    monkeypatch.setenv(AUDIT_FILE_VARIABLE, str(tmp_path / "audit.jsonl"))
    return tmp_path / "audit.jsonl"


def records(trail: Path) -> list[dict[str, Any]]:
    """What was written."""
    return [json.loads(line) for line in trail.read_text().splitlines()]


def every_command() -> dict[str, click.Command]:
    """All commands by their whole names."""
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


def test_who_pruned_and_how_it_ended(command: Command, world: World, trail: Path) -> None:
    """One record before anything is deleted, and one with the outcome."""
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


def test_a_failure_has_its_reason(command: Command, trail: Path) -> None:
    """Also a wrong attempt to read a secret; the options that name keys and URLs are left out."""
    answer = command("secrets", "get", "/nowhere.snap", "secret/app/db", "--unseal-keys", "/keys.txt")
    assert answer.code != 0
    first, last = records(trail)
    assert first["about"] == {"what": "/nowhere.snap", "path": "secret/app/db"}
    assert last["outcome"] in answer.err
    assert "keys.txt" not in trail.read_text()


def test_what_cannot_be_traced_does_not_happen(command: Command, world: World, trail: Path) -> None:
    """The trail is written first."""
    world.configure(world.document(retention={"maxCount": 1}))
    keys = {world.add(0), world.add(1)}
    trail.mkdir()
    answer = command("prune")
    assert answer.code == 1
    assert "write the audit trail" in answer.error_line
    assert keys <= world.files()


def test_reading_the_catalogue_leaves_no_trail(command: Command, world: World, trail: Path) -> None:
    """Only commands that change something or read a secret are recorded."""
    world.add(0)
    assert command("list").code == 0
    assert not trail.exists()


def test_the_names_are_those_of_commands_and_parameters() -> None:
    """A command that is renamed would silently leave no trail."""
    commands = every_command()
    assert set(commands) >= AUDITED_COMMANDS
    parameters = {each.name for name in AUDITED_COMMANDS for each in commands[name].params}
    assert parameters >= RECORDED_PARAMETERS


def test_every_command_is_audited_or_harmless() -> None:
    """Whoever adds a command decides. What retention deletes must not depend on somebody without a trace."""
    assert set(every_command()) - AUDITED_COMMANDS == HARMLESS


def test_sudo_hides_nobody(monkeypatch: pytest.MonkeyPatch) -> None:
    """The record names the person who used sudo, without control characters."""
    monkeypatch.setenv("SUDO_USER", 'alice"\n')
    assert current_user().startswith("alice as ")
    assert os.linesep not in current_user()
