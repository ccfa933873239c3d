"""Generates the page of all commands and their options from the program itself."""

import re
import textwrap
from collections import Counter
from collections.abc import Iterable, Iterator
from functools import partial

import click

from bao_backup.cli.command_table import COMMANDS
from bao_backup.cli.help.options import OptionHelp
from bao_backup.cli.help.screens import DEFAULT_SECTION, SECTIONS
from bao_backup.cli.program import PROGRAM_NAME, program
from tools import ROOT

PAGE = ROOT / "docs/reference/commands.md"
HEAD = """\
# Commands

Every command with its options, as `bao-backup COMMAND --help` prints them, except that
[shared options](#shared-options) are described only once. `-h` prints one screen, with the
common options. The page is generated.
[Everyday work](../how-to/everyday.md) explains what the commands have in common.
"""
#: An option is shared if this many commands describe it in the same words.
MIN_COMMANDS = 3

#: An option's entry in a help text: its names and placeholder, and its wrapped description.
_ENTRY = re.compile(r"^  (-\S+(?: \S+)*)(?: {2,}|\n {4,})(.+\n(?: {4,}.+\n)*)", re.MULTILINE)
_EMPTY_SECTION = re.compile(rf"\n(?:{'|'.join((DEFAULT_SECTION, *SECTIONS))}):\n(?! )")


def page() -> str:
    """Return the Markdown of the page."""
    context = click.Context(program, info_name=PROGRAM_NAME, terminal_width=80, **program.context_settings)
    helps: dict[str, str] = {}
    for name in COMMANDS:
        command = program.get_command(context, name)
        assert command is not None
        helps.update(help_texts(command, click.Context(command, info_name=name, parent=context)))
    shared = shared_options(helps.values())
    sections = (command_section(path, text, shared) for path, text in helps.items())
    return "\n".join([HEAD, *sections, shared_section(shared)])


def help_texts(command: click.Command, context: click.Context) -> Iterator[tuple[str, str]]:
    """Yield the name and the full help of the command, and of each of its subcommands."""
    yield context.command_path.removeprefix(f"{PROGRAM_NAME} "), f"{command.get_help(context)}\n"
    if isinstance(command, click.Group):
        for name in command.list_commands(context):
            inner = command.get_command(context, name)
            assert inner is not None
            yield from help_texts(inner, click.Context(inner, info_name=name, parent=context))


def option_of(entry: re.Match[str]) -> OptionHelp:
    """Return the option that an entry of a help text describes."""
    usage = entry[1]
    name = next((word for word in usage.replace(",", "").split() if word.startswith("--")), usage)
    return OptionHelp(name, usage, " ".join(entry[2].split()))


def shared_options(helps: Iterable[str]) -> set[OptionHelp]:
    """Return the most common description of each option that enough commands share."""
    counts = Counter(option_of(entry) for text in helps for entry in _ENTRY.finditer(text))
    by_name: dict[str, OptionHelp] = {}
    for option, count in counts.most_common():
        if count >= MIN_COMMANDS:
            by_name.setdefault(option.name, option)
    return set(by_name.values())


def command_section(path: str, text: str, shared: set[OptionHelp]) -> str:
    """Return a command's section, which only names the shared options."""
    names = [f"`{option.name}`" for option in map(option_of, _ENTRY.finditer(text)) if option in shared]
    own = _ENTRY.sub(lambda entry: "" if option_of(entry) in shared else entry[0], text)
    listed = textwrap.fill(
        f"[Shared options](#shared-options): {', '.join(names)}.", 130, break_on_hyphens=False
    )
    return f"## {path}\n\n```text\n{_EMPTY_SECTION.sub('', own)}```\n\n{listed}\n"


def shared_section(shared: set[OptionHelp]) -> str:
    """Return the section that describes the shared options."""
    wrap = partial(
        textwrap.fill, width=80, initial_indent=" " * 4, subsequent_indent=" " * 4, break_on_hyphens=False
    )
    entries = "".join(f"{option.usage}\n{wrap(option.text)}\n" for option in sorted(shared))
    return f"## Shared options\n\n```text\n{entries}```\n"


if __name__ == "__main__":
    PAGE.write_text(page(), encoding="utf-8")
