"""Generates the page of all commands and their options from the program itself."""

from __future__ import annotations

from collections.abc import Iterator

import click

from bao_backup.cli.command_table import COMMANDS
from bao_backup.cli.program import PROGRAM_NAME, program
from tools import ROOT

PAGE = ROOT / "docs/reference/commands.md"
HEAD = """\
# Commands

Every command with its options, as `bao-backup COMMAND --help` prints them. `-h` prints one screen, with the
common options. The page is generated.
[Everyday work](../how-to/everyday.md) explains what they have in common.
"""


def page() -> str:
    """Return the Markdown of the page."""
    context = click.Context(program, info_name=PROGRAM_NAME, terminal_width=80, **program.context_settings)
    parts = [HEAD]
    for name in COMMANDS:
        command = program.get_command(context, name)
        assert command is not None
        parts.extend(sections(command, click.Context(command, info_name=name, parent=context)))
    return "\n".join(parts)


def sections(command: click.Command, context: click.Context) -> Iterator[str]:
    """Yield the page's section for the command, and one for each of its subcommands."""
    path = context.command_path.removeprefix(f"{PROGRAM_NAME} ")
    yield f"## {path}\n\n```text\n{command.get_help(context)}\n```\n"
    if isinstance(command, click.Group):
        for name in command.list_commands(context):
            inner = command.get_command(context, name)
            assert inner is not None
            yield from sections(inner, click.Context(inner, info_name=name, parent=context))


if __name__ == "__main__":
    PAGE.write_text(page(), encoding="utf-8")
