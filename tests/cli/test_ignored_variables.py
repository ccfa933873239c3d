"""Every option can be given as a variable."""

from __future__ import annotations

import click
import pytest
from tests.cli.conftest import Command
from tests.cli.world import World

from bao_backup.cli.program import COMMANDS, option_variable_name, program
from bao_backup.core.errors.configuration import ConfigurationError


def options_of(command: click.Command, name: str) -> list[tuple[str, click.Option]]:
    """All options, with the names of their commands."""
    found = [(name, option) for option in command.params if isinstance(option, click.Option)]
    below = command.commands.values() if isinstance(command, click.Group) else ()
    return found + [each for one in below for each in options_of(one, f"{name} {one.name}")]


@pytest.mark.parametrize("name", COMMANDS)
@pytest.mark.usefixtures("world")
def test_every_option_has_a_variable(name: str) -> None:
    """Each option has its own variable, besides shared ones."""
    command = program.get_command(click.Context(program), name)
    assert command is not None
    for words, option in options_of(command, name):
        assert option_variable_name(words, option) in (option.envvar or ()), option.opts


def test_variables_replace_options(command: Command, world: World, monkeypatch: pytest.MonkeyPatch) -> None:
    """Those for one command, and those for all."""
    keys = [world.add(day) for day in range(3)]
    monkeypatch.setenv("BAO_BACKUP_TARGET", f"file://{world.target}")
    monkeypatch.setenv("BAO_BACKUP_CLUSTER", "default/prod")
    monkeypatch.setenv("BAO_BACKUP_LIST_LIMIT", "1")
    monkeypatch.setenv("BAO_BACKUP_LIST_OUTPUT", "json")
    listed = command("list", config=None).json["backups"]
    assert [backup["key"] for backup in listed] == [keys[-1]]
    assert "1 verified" in command("verify", "--all", "--since", "2020-11-03", config=None).err


def test_the_command_line_counts_more(
    command: Command, world: World, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Options take precedence over variables, also for different options."""
    key = world.add(0)
    monkeypatch.setenv("BAO_BACKUP_TARGET", "file:///nowhere")
    monkeypatch.setenv("BAO_BACKUP_CREDENTIALS", "/nowhere")
    monkeypatch.setenv("BAO_BACKUP_LIST_OUTPUT", "json")
    assert key in command("list", "--output", "table").out


@pytest.mark.parametrize("name", COMMANDS)
def test_short_options_are_the_same_everywhere(name: str) -> None:
    """A command that has one of the usual options also has its letter."""
    letters = {"--config": "-c", "--output": "-o", "--quiet": "-q", "--verbose": "-v"}
    command = program.get_command(click.Context(program), name)
    assert command is not None
    for words, option in options_of(command, name):
        assert {letters[each] for each in option.opts if each in letters} <= set(option.opts), words


@pytest.mark.parametrize(
    ("name", "flag"), [("check", "--wait"), ("trigger", "--timeout"), ("serve", "--grace")]
)
def test_seconds_may_be_a_duration(name: str, flag: str) -> None:
    """Bare seconds still work: managers and scripts pass them."""
    command = program.get_command(click.Context(program), name)
    assert command is not None
    [option] = [option for option in command.params if flag in option.opts]
    assert [option.type(text) for text in ("90", "90.0", "1m30s")] == [90] * 3
    with pytest.raises(ConfigurationError, match='or "3d"'):
        option.type("soon")
