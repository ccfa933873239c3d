"""Every option can be given as a variable."""

import click
import pytest
from tests.cli.conftest import Command
from tests.cli.world import World

from bao_backup.cli.program import COMMANDS, option_variable_name, program
from bao_backup.core.errors.configuration import ConfigurationError


def options_of(command: click.Command, name: str) -> list[tuple[str, click.Option]]:
    """Return the options of a command and its subcommands, each with its command's name."""
    found = [(name, option) for option in command.params if isinstance(option, click.Option)]
    below = command.commands.values() if isinstance(command, click.Group) else ()
    return found + [each for one in below for each in options_of(one, f"{name} {one.name}")]


@pytest.mark.parametrize("name", COMMANDS)
@pytest.mark.usefixtures("world")
def test_every_option_has_an_environment_variable_of_its_own(name: str) -> None:
    command = program.get_command(click.Context(program), name)
    assert command is not None
    for words, option in options_of(command, name):
        assert option_variable_name(words, option) in (option.envvar or ()), option.opts


def test_shared_and_per_command_environment_variables_act_as_options(
    command: Command, world: World, monkeypatch: pytest.MonkeyPatch
) -> None:
    keys = [world.add(day) for day in range(3)]
    monkeypatch.setenv("BAO_BACKUP_TARGET", f"file://{world.target}")
    monkeypatch.setenv("BAO_BACKUP_CLUSTER", "default/prod")
    monkeypatch.setenv("BAO_BACKUP_LIST_LIMIT", "1")
    monkeypatch.setenv("BAO_BACKUP_LIST_OUTPUT", "json")
    listed = command("list", config=None).json["backups"]
    assert [backup["key"] for backup in listed] == [keys[-1]]
    assert "1 verified" in command("verify", "--all", "--since", "2020-11-03", config=None).err


def test_command_line_options_take_precedence_over_environment_variables(
    command: Command, world: World, monkeypatch: pytest.MonkeyPatch
) -> None:
    """This also holds across options: --config overrides the variables for a target and its credentials."""
    key = world.add(0)
    monkeypatch.setenv("BAO_BACKUP_TARGET", "file:///nowhere")
    monkeypatch.setenv("BAO_BACKUP_CREDENTIALS", "/nowhere")
    monkeypatch.setenv("BAO_BACKUP_LIST_OUTPUT", "json")
    assert key in command("list", "--output", "table").out


@pytest.mark.parametrize("name", COMMANDS)
def test_config_output_quiet_and_verbose_have_the_same_short_option_everywhere(name: str) -> None:
    letters = {"--config": "-c", "--output": "-o", "--quiet": "-q", "--verbose": "-v"}
    command = program.get_command(click.Context(program), name)
    assert command is not None
    for words, option in options_of(command, name):
        assert {letters[each] for each in option.opts if each in letters} <= set(option.opts), words


@pytest.mark.parametrize(
    ("name", "flag"), [("check", "--wait"), ("trigger", "--timeout"), ("serve", "--grace")]
)
def test_an_option_in_seconds_accepts_a_duration_or_a_bare_number(name: str, flag: str) -> None:
    """Managers and scripts pass bare seconds."""
    command = program.get_command(click.Context(program), name)
    assert command is not None
    [option] = [option for option in command.params if flag in option.opts]
    assert [option.type(text) for text in ("90", "90.0", "1m30s")] == [90] * 3
    with pytest.raises(ConfigurationError, match='or "3d"'):
        option.type("soon")
