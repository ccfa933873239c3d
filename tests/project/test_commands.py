"""The reference page of commands matches the program."""

import re

import click
from tools.pages.commands import PAGE, page

from bao_backup.cli.command_table import COMMANDS
from bao_backup.cli.help.options import describe_option
from bao_backup.cli.program import program


def test_the_commands_page_equals_the_page_generated_from_the_cli():
    """After changing a command or an option, run `make manifests` to regenerate the page."""
    assert PAGE.read_text(encoding="utf-8") == page(), "run `make manifests`"


def test_each_option_is_described_in_its_commands_section_or_named_there_as_shared():
    _, *parts = re.split(r"^## (.+)\n", page(), flags=re.MULTILINE)
    sections = {title: " ".join(text.split()) for title, text in zip(parts[::2], parts[1::2], strict=True)}
    context = click.Context(program)
    commands = {name: program.get_command(context, name) for name in COMMANDS}
    for name, group in list(commands.items()):
        commands |= {f"{name} {inner}": each for inner, each in getattr(group, "commands", {}).items()}
    for path, command in commands.items():
        for parameter in command.params:
            if isinstance(parameter, click.Option):
                option = describe_option(parameter, click.Context(command))
                is_shared = f"`{option.name}`" in sections[path].rpartition("```")[2]
                assert f"{option.usage} {option.text}" in sections["Shared options" if is_shared else path]
