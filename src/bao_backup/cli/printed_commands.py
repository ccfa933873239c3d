"""Parses the current command line, and builds from it the commands printed for users to paste."""

from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass
from itertools import islice
from typing import NamedTuple

import click

from bao_backup.cli.invocation import Invocation
from bao_backup.core import shell
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.server.nodes import StandbyHint
from bao_backup.host.file_names import FILE_PLACEHOLDER, is_descriptor_path, may_be_secret

PROGRAM = "bao-backup"
#: The URLs of receivers are secrets, so these parameters are never repeated.
_SECRET_PARAMETERS = frozenset({"notify", "ping"})
#: Parameters that name a file or a folder which the command creates.
_OUTPUT_PARAMETERS = frozenset({"file", "result", "state"})
#: Parameters that name the servers.
_ADDRESS_PARAMETERS = ("addresses", "to")


class CommandPart(NamedTuple):
    """An option with its value, or a positional argument."""

    #: The name of the option's parameter. Empty for command names and arguments.
    parameter: str
    words: tuple[str, ...]


@dataclass(frozen=True)
class CommandLine:
    """A command line without the program's name, with placeholders for its secrets."""

    parts: tuple[CommandPart, ...] = ()

    @classmethod
    def parse(cls, arguments: Sequence[str], command: click.Command) -> CommandLine:
        """Split the arguments by the options of `command`."""
        return cls(tuple(_split_and_redact(arguments, command)))

    @classmethod
    def current(cls) -> CommandLine:
        """Return the running command's command line, or an empty one outside a command."""
        context = click.get_current_context(silent=True)
        invocation = context.find_object(Invocation) if context else None
        if context is None or invocation is None:
            return cls()
        return cls.parse(invocation.arguments, context.command)

    @property
    def parameters(self) -> set[str]:
        """The parameters of the options that were typed."""
        return {part.parameter for part in self.parts if part.parameter}

    @property
    def words(self) -> list[str]:
        """All words, in their order."""
        return [word for part in self.parts for word in part.words]

    @property
    def arguments(self) -> list[str]:
        """The positional arguments."""
        return [word for part in self.parts if not part.parameter for word in part.words if word != "--"]

    def options(self, parameters: Collection[str]) -> list[str]:
        """Return the options for these parameters, with their values."""
        return [word for part in self.parts if part.parameter in parameters for word in part.words]

    def without(self, *parameters: str) -> CommandLine:
        """Return the command line without the options for these parameters."""
        return CommandLine(tuple(part for part in self.parts if part.parameter not in parameters))

    def with_options(self, *options: str) -> list[str]:
        """Return all words, with additional options inserted before any `--`."""
        words = self.words
        end = end_of_options(words)
        return [*words[:end], *options, *words[end:]]


def format_command(words: Sequence[str]) -> str:
    """Format a shell command that runs this program with these arguments."""
    return f"{PROGRAM} {quote_arguments(words)}".rstrip()


def format_secrets_restore(line: CommandLine, options: Sequence[str], backup: str, path: str) -> str:
    """Format a `secrets restore` of one path, with the options of `line` and further `options`."""
    command = format_command(["secrets", "restore", *line.options(line.parameters), *options])
    return f"{command} {shell.operands(backup, path)}"


def standby_hint(address_option: str) -> StandbyHint:
    """Return the hint that repeats the running command with the leader's address in `address_option`."""
    words = CommandLine.current().without(*_ADDRESS_PARAMETERS).words
    end = end_of_options(words)
    command = format_command([*words[:end], address_option])
    return StandbyHint(
        before=f"to use the leader's address, run: {command} ",
        after=f" {shell.join(words[end:])}".rstrip(),
    )


def quote_arguments(words: Sequence[str]) -> str:
    """Quote arguments for a shell. A pipe's path becomes a placeholder, since it cannot be reused."""
    end = end_of_options(words)
    return shell.join([*map(_replace_pipe, words[:end]), *words[end:]])


def has_pipe(words: Sequence[str]) -> bool:
    """Whether an argument is a pipe, which `quote_arguments` replaces with a placeholder."""
    return quote_arguments(words) != shell.join(words)


def options_by_name(command: click.Command) -> dict[str, click.Option]:
    """Map every name of the command's options to its option."""
    options = (parameter for parameter in command.params if isinstance(parameter, click.Option))
    return {name: option for option in options for name in (*option.opts, *option.secondary_opts)}


def positional_arguments(command: click.Command) -> list[click.Argument]:
    """Return the parameters of the command that are not options."""
    return [parameter for parameter in command.params if isinstance(parameter, click.Argument)]


def end_of_options(words: Sequence[str]) -> int:
    """Return the position of `--`, or the number of words if there is none."""
    return words.index("--") if "--" in words else len(words)


def _replace_pipe(word: str) -> str:
    """Replace a pipe's path with the placeholder, also within NAMESPACE=FILE."""
    prefix, equals, file = word.rpartition("=")
    return f"{prefix}{equals}{FILE_PLACEHOLDER}" if is_descriptor_path(file) else word


def find_command(group: click.Group, words: Sequence[str]) -> tuple[tuple[str, ...], click.Command]:
    """Resolve the leading words to a subcommand of `group`. Return its path and the command."""
    command: click.Command = group
    path: tuple[str, ...] = ()
    for word in words:
        if not isinstance(command, click.Group):
            break
        try:
            subcommand = command.get_command(click.Context(command), word)
        except ConfigurationError:
            break  # its extra is not installed, which the command itself will report
        if subcommand is None:
            break
        command = subcommand
        path = (*path, word)
    return path, command


def split_arguments(arguments: Sequence[str], command: click.Command) -> Iterator[CommandPart]:
    """Group the arguments into the command's options and other words. The parts may contain secrets."""
    options = options_by_name(command)
    words = iter(arguments)
    for word in words:
        if word == "--":
            yield CommandPart("", (word, *words))
            return
        name, value = _split_option(word, options)
        option = options.get(name)
        if option is None:
            yield CommandPart("", (word,))
        elif option.is_flag:
            yield CommandPart(option.name or "", (word,))
        else:
            values = islice(words, 1) if value is None else [value]
            yield CommandPart(option.name or "", (name, *values))


def _split_and_redact(arguments: Sequence[str], command: click.Command) -> Iterator[CommandPart]:
    """Split the arguments into parts, omitting receivers' URLs and redacting other possible secrets."""
    options = options_by_name(command)
    for part in split_arguments(arguments, command):
        name, *values = part.words
        if not part.parameter:
            yield part
        elif part.parameter not in _SECRET_PARAMETERS:
            yield CommandPart(
                part.parameter, (name, *(_redact_value(options[name], value) for value in values))
            )


def _split_option(word: str, options: dict[str, click.Option]) -> tuple[str, str | None]:
    """Split `--name=value` or `-nvalue` into name and value. The value is None if none is attached."""
    if word.startswith("--"):
        name, equals, value = word.partition("=")
        return name, value if equals else None
    short = options.get(word[:2])
    if short is not None and not short.is_flag and word[2:]:
        return word[:2], word[2:]
    return word, None


def _redact_value(option: click.Option, value: str) -> str:
    """Return the value, or a placeholder if it may be a secret.

    Users sometimes pass a key instead of its file, or put a password in a URL.
    """
    metavar = option.metavar or ""
    if "://" in value and "@" in value:
        return "URL"
    if option.name == "config" and value == "-":
        return "FILE"  # standard input has already been consumed
    if option.name in _OUTPUT_PARAMETERS or not (isinstance(option.type, click.Path) or "FILE" in metavar):
        return value
    path = value.partition("=")[2] if "=" in metavar else value
    is_public_key = option.name == "recipients" and value.startswith("age1")
    return value if path == "-" or is_public_key or not may_be_secret(path) else "FILE"
