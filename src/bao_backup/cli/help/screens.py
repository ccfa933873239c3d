"""Prints the help of a command: one screen for `-h`, and everything for `--help`.

`COMMON_OPTIONS` selects the options of the short help, and `SECTIONS` groups those of the full help.

Examples and notes come from the command's epilog, which starts with "Examples:". An example is an indented
command, and a backslash continues it on the next line. Unindented lines introduce the examples below them.
Whatever follows the last example is a note.
"""

import inspect
import re
import textwrap
from collections.abc import Iterable, Sequence
from functools import partial
from typing import NamedTuple

import click

from bao_backup.cli.aliases import describe_aliases
from bao_backup.cli.command_table import COMMANDS, COMMANDS_BY_TASK, COMMON_COMMANDS
from bao_backup.cli.help.options import OptionHelp, describe_option
from bao_backup.cli.printed_commands import PROGRAM
from bao_backup.terminal.output import write_out

#: The short help shows as many examples as fit into this height.
SCREEN_LINES = 30
#: Longer names of options get a line of their own.
_MAX_NAME_WIDTH = 26

_INDENTED_BLOCK = re.compile(r"(?:^  .*\n)+", re.MULTILINE)
_EXAMPLE_PATTERN = re.compile(r"^  (?:.*\\\n)*.*", re.MULTILINE)

#: Command -> the options that `-h` shows, in this order. A command that is missing here shows all of its own.
COMMON_OPTIONS = {
    "init": "--production --update-safe --safe --file --address --login --target --non-interactive",
    "check": "--config --cluster --target --address --kubernetes --output",
    "backup": "--config --cluster --target --encrypt-to --class --silent --output",
    "list": "--config --cluster --target --all-clusters --since --latest --output",
    "show": "--config --cluster --target --output",
    "restore": "--config --cluster --target --before --dry-run --to --token-file --init --yes",
    "secrets list": "--config --cluster --unseal-keys --namespace --raw --output",
    "secrets get": "--config --cluster --unseal-keys --namespace --version --field --output",
    "secrets diff": "--config --cluster --unseal-keys --values --revoked --output",
    "secrets history": "--config --cluster --unseal-keys --since --values --output",
    "secrets restore": "--config --unseal-keys --to --recursive --into --dry-run --yes",
    "browse": "--config --cluster --target --unseal-keys --server-binary",
    "download": "--config --cluster --target --identity --overwrite",
    "root-token": "--to --ca-file --cancel-open",
    "status": "--state --kubernetes --namespace --events --watch --output",
    "health": "--state --kubernetes --config --target --max-age --output",
    "trigger": "--state --kubernetes --wait --timeout --class",
    "serve": "--config --dry-run --state --listen --max-runs --log-format --notify-file",
    "operator": "--image --namespace --listen --max-runs --log-format --notify-file",
    "verify": "--config --cluster --target --all --since --read-only --identity --output",
    "scrub": "--config --cluster --target --every-days --max-bytes --dry-run",
    "prove": "--config --cluster --target --unseal-keys --static-key --kms",
    "drill": "--config --cluster --target --unseal-keys --canary --server-binary",
    "inspect": "--config --cluster --target --identity --keys --output",
    "diff": "--config --cluster --target --output",
    "report": "--config --cluster --target --since --trusted-key --output",
    "prune": "--config --cluster --target --max-count --keep-daily --max-age --dry-run",
    "pin": "--config --cluster --target --until --reason",
    "unpin": "--config --cluster --target --reason",
    "accept": "--config --cluster --target --reason --no-pin",
    "discard": "--config --cluster --target --good --cluster-id --reason --dry-run --yes",
    "copy": "--config --cluster --target --into --since --encrypt-to",
    "reseal": "--config --static-key --kms --shares --threshold --file --into",
    "notify test": "--config --notify --notify-file --ping",
    "policy": "--config --cluster --for --target-name --output",
}

#: A command with no more options than this lists them in one section.
MAX_UNGROUPED_OPTIONS = 12
#: The section of a command's own options. It comes first.
DEFAULT_SECTION = "Options"
#: Title -> options that many commands share.
SECTIONS = {
    "Cluster and target": "--config --cluster --secrets --target --target-name --credentials --trusted-key",
    "Server": "--address --to --token-file --ca-file --server-name --allow-insecure --follow-leader",
    "Keys": "--identity --identity-secret --encrypt-to --unseal-keys --namespace-keys --static-key"
    " --kms --kms-endpoint --transit --transit-token --transit-ca",
    "Kubernetes": "--kubernetes --kubeconfig --context",
    "Notifications": "--notify --notify-file --notify-config-map --ping --page-url",
    "Output": "--output --json --result --log-format --quiet --silent --verbose -h --help",
}
#: Option -> the title of its section.
SECTION_BY_OPTION = {name: title for title, names in SECTIONS.items() for name in names.split()}


def _print_help(context: click.Context, option: click.Parameter, wanted: bool) -> None:
    if wanted and not context.resilient_parsing:
        write_out(short_help(context) if option is _SHORT_HELP_OPTION else context.get_help())
        context.exit()


_SHORT_HELP_OPTION = click.Option(
    ["-h"],
    is_flag=True,
    is_eager=True,
    expose_value=False,
    allow_from_autoenv=False,
    callback=_print_help,
    help="Show the short help.",
)


def add_help(command: click.Command) -> None:
    """Add the short and the full help to this command. Idempotent."""
    # As with click's --help, the option stays out of `params`, so that it gets no variable.
    command.get_params = partial(_params_with_short_help, command)  # type: ignore[method-assign]
    command.format_help = _format_full_help  # type: ignore[method-assign,assignment]


def short_help(context: click.Context) -> str:
    """Return the text for `-h`: the summary, the first examples, and the common options or subcommands."""
    command = context.command
    head = context.make_formatter()
    tail = context.make_formatter()
    _write_usage_and_summary(context, head)
    if isinstance(command, click.Group):
        _write_commands(command, context, tail, common_only=True)
        footer = f"Run '{context.command_path} COMMAND -h' for one command. --help shows everything."
    else:
        _write_list(
            tail,
            "Common options",
            ((entry.usage, entry.summary) for entry in _common_option_entries(context)),
        )
        footer = f"Run '{context.command_path} --help' for all options, examples and details."
    before = [*head.getvalue().splitlines(), "", "Examples:"]
    after = ["", *tail.getvalue().splitlines()] if tail.buffer else []
    after += ["", footer]
    examples = Epilog.parse(command.epilog).first_examples(SCREEN_LINES - len(before) - len(after))
    return "\n".join([*before, *examples, *after])


def _params_with_short_help(command: click.Command, context: click.Context) -> list[click.Parameter]:
    *parameters, full_help = type(command).get_params(command, context)
    if isinstance(full_help, click.Option):
        full_help.help = "Show the full help."
        full_help.callback = _print_help  # click's own fails on a closed pipe
    return [*parameters, _SHORT_HELP_OPTION, full_help]


def _format_full_help(context: click.Context, formatter: click.HelpFormatter) -> None:
    command = context.command
    epilog = Epilog.parse(command.epilog)
    _write_usage_and_summary(context, formatter)
    formatter.write(f"\n{epilog.examples}\n")
    if description := _help_paragraphs(command)[1:]:
        with formatter.section("Description"):
            filled = (_fill(paragraph, formatter.width, "  ", "  ") for paragraph in description)
            formatter.write("\n\n".join(filled) + "\n")
    if isinstance(command, click.Group):
        _write_commands(command, context, formatter, common_only=False)
    entries = _option_entries(context)
    is_long = sum(isinstance(parameter, click.Option) for parameter in command.params) > MAX_UNGROUPED_OPTIONS
    for title in (DEFAULT_SECTION, *SECTIONS):
        listed = (
            entry
            for entry in entries
            if title == (SECTION_BY_OPTION.get(entry.name, DEFAULT_SECTION) if is_long else DEFAULT_SECTION)
        )
        _write_list(formatter, title, ((entry.usage, entry.text) for entry in listed))
    if epilog.notes:
        formatter.write(f"\n{epilog.notes}\n")


def _write_usage_and_summary(context: click.Context, formatter: click.HelpFormatter) -> None:
    context.command.format_usage(context, formatter)
    formatter.write(f"\n{_fill(_help_paragraphs(context.command)[0], formatter.width)}\n")


def _write_commands(
    group: click.Group, context: click.Context, formatter: click.HelpFormatter, *, common_only: bool
) -> None:
    """Write a group's subcommands, or else the program's commands: the common ones, or all by task."""
    if context.parent is not None:
        rows = ((name, _help_paragraphs(command)[0]) for name, command in group.commands.items())
        _write_list(formatter, "Commands", rows)
    elif common_only:
        _write_list(formatter, "Common commands", ((name, COMMANDS[name][1]) for name in COMMON_COMMANDS))
        with formatter.section("Other commands"):
            others = ", ".join(name for name in COMMANDS if name not in COMMON_COMMANDS)
            formatter.write(_fill(others, formatter.width, "  ", "  ") + "\n")
    else:
        width = max(map(len, COMMANDS))
        for task, commands in COMMANDS_BY_TASK.items():
            _write_list(formatter, task, ((name.ljust(width), text) for name, (_, text) in commands.items()))


def _write_list(formatter: click.HelpFormatter, title: str, rows: Iterable[tuple[str, str]]) -> None:
    if listed := list(rows):
        width = max(
            (len(name) for name, _ in listed if len(name) <= _MAX_NAME_WIDTH), default=_MAX_NAME_WIDTH
        )
        with formatter.section(title):
            for name, text in listed:
                _write_row(formatter, name, text, width)


def _write_row(formatter: click.HelpFormatter, name: str, text: str, width: int) -> None:
    """Write a name and its wrapped text. Unlike click, never break an option's name at a hyphen."""
    first_indent = f"  {name:<{width}}  "
    indent = " " * (width + 4)
    if len(name) > width:
        formatter.write(f"  {name}\n")
        first_indent = indent
    formatter.write(_fill(text, formatter.width, first_indent, indent) + "\n")


def _fill(text: str, width: int, first_indent: str = "", indent: str = "") -> str:
    return textwrap.fill(
        " ".join(text.split()),
        width,
        initial_indent=first_indent,
        subsequent_indent=indent,
        break_on_hyphens=False,
        break_long_words=False,
    )


def _help_paragraphs(command: click.Command) -> list[str]:
    return inspect.cleandoc(command.help or "").split("\n\n")


def _option_entries(context: click.Context) -> list[OptionHelp]:
    """Return the help entries of all options and their aliases.

    An alias for an option (--json) is listed after that option. An alias for an argument (--latest) is listed
    first.
    """
    options = (option for option in context.command.get_params(context) if isinstance(option, click.Option))
    entries = [describe_option(option, context) for option in options]
    for alias, (option, text) in describe_aliases(context.command).items():
        names = [entry.name for entry in entries]
        entries.insert(names.index(option) + 1 if option else 0, OptionHelp(alias, alias, text))
    return entries


def _common_option_entries(context: click.Context) -> Sequence[OptionHelp]:
    entries = {entry.name: entry for entry in _option_entries(context)}
    path = context.command_path.partition(" ")[2]
    if path in COMMON_OPTIONS:
        return [entries[name] for name in COMMON_OPTIONS[path].split() if name in entries]
    return [entry for name, entry in entries.items() if name not in {"--verbose", "-h", "--help"}]


class Epilog(NamedTuple):
    """The parts of an epilog, as they are printed."""

    #: All examples, with their introductions.
    examples: str
    notes: str

    @classmethod
    def parse(cls, epilog: str | None) -> Epilog:
        """Split an epilog into examples and notes, after the last indented block that runs this program."""
        text = (epilog or "").replace("\b\n", "").replace("\b", "") + "\n"
        ends = [block.end() for block in _INDENTED_BLOCK.finditer(text) if f"{PROGRAM} " in block[0]]
        end = max(ends, default=0)
        return cls(text[:end].strip("\n"), text[end:].strip("\n"))

    def first_examples(self, max_lines: int) -> list[str]:
        """Return the lines of the leading examples that need no introduction and fit in `max_lines`.

        The first example is always included.
        """
        block = _INDENTED_BLOCK.search(self.examples + "\n")
        lines: list[str] = []
        for example in _EXAMPLE_PATTERN.findall(block[0] if block else ""):
            if lines and len(lines) + example.count("\n") + 1 > max_lines:
                break
            lines += example.splitlines()
        return lines
