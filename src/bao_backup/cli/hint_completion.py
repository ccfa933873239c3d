"""Completes the commands mentioned in hints with the options of the current command line.

The lower layers write "run bao-backup accept NAME", since they do not know how the cluster was selected.
"""

import os
import re
from collections.abc import Sequence
from typing import NamedTuple

import click

from bao_backup.cli.printed_commands import (
    PROGRAM,
    CommandLine,
    find_command,
    options_by_name,
    positional_arguments,
    quote_arguments,
)

#: A command after "run: ", or on an indented line of its own, was built in full by `printed_commands`.
_MENTION_PATTERN = re.compile(rf"(?<![\w/`-])(?<!run: )(?<!^  ){PROGRAM}(?= [a-z])")
_END_OF_CLAUSE = re.compile(rf"; |\n|{PROGRAM} ")
#: The next word, without the punctuation of the sentence around it.
_NEXT_WORD = re.compile(r" ((?:'[^']*'|[^\s,;()'])*(?:'[^']*'|[^\s,;()'.:]))")
#: An argument in a hint is a placeholder, a path, a backup's name or a quoted value. Any other word belongs
#: to the sentence.
_ARGUMENT_PATTERN = re.compile(
    r"[A-Z]{3,}|ID|latest|(break-glass-)?[0-9a-f]{8}|\S*/\S*|\S+\.snap(\.age)?|\$?'.*'"
)

_DOCUMENT_PARAMETERS = frozenset({"config", "secrets", "target_name"})
_URL_PARAMETERS = frozenset({"target", "credentials"})
_MANAGER_PARAMETERS = frozenset({"kubernetes", "kubeconfig", "kube_context", "state"})
#: The parameters that locate a cluster's backups. A hint with one of them needs no completion.
_LOCATION_PARAMETERS = frozenset({"config", "target"}) | _MANAGER_PARAMETERS
#: The parameters that select the cluster, and open its backups.
_SELECTION_PARAMETERS = frozenset({"cluster", "trusted_keys"})
_KEY_PARAMETERS = frozenset(
    {
        "identity_files",
        "unseal_keys",
        "namespace_keys",
        "static_key",
        "kms",
        "kms_endpoint",
        "transit",
        "transit_token",
        "transit_ca",
        "server_binary",
    }
)
#: The options of these commands do not select one cluster's backups.
_COMMANDS_WITHOUT_SELECTION = frozenset({"init", "serve", "operator"})


class _Mention(NamedTuple):
    """A command mentioned in a message."""

    path: tuple[str, ...]
    command: click.Command
    #: The parameters of the options that the clause names.
    parameters: frozenset[str]
    #: How many arguments the text has.
    argument_count: int
    #: Where the command ends in the text.
    end: int


class HintCompleter:
    """Adds the options of one command line to the commands in a text, so that they work when pasted."""

    def __init__(
        self, program: click.Group, arguments: Sequence[str], selection: CommandLine | None = None
    ) -> None:
        self._program = program
        self._arguments = arguments
        #: For findings: the options to add, in place of those in `arguments`.
        self._selection = selection

    def __call__(self, text: str) -> str:
        """Complete the commands in the text, except those that already specify a location."""
        for match in reversed(list(_MENTION_PATTERN.finditer(text))):
            mention = self._parse_mention(text, match.end())
            if mention is not None and (options := self._options_for(mention, text)):
                text = f"{text[: mention.end]} {quote_arguments(options)}{text[mention.end :]}"
        return text

    def _parse_mention(self, text: str, start: int) -> _Mention | None:
        """Parse the command that follows "bao-backup" at the position `start` of the text.

        Return None if no complete command name follows, as in a sentence about the program itself.
        """
        matches: list[re.Match[str]] = []
        position = start
        while match := _NEXT_WORD.match(text, position):
            matches.append(match)
            position = match.end()
        words = [match[1] for match in matches]
        path, command = find_command(self._program, words)
        if isinstance(command, click.Group):
            return None
        options = options_by_name(command)
        choices = _argument_choices(command)
        clause = _END_OF_CLAUSE.split(text[start:], maxsplit=1)[0]
        mentioned_options = (options.get(name) for name in re.findall(r"(?<= )--?[a-z][a-z-]*", clause))
        parameters = frozenset(option.name for option in mentioned_options if option and option.name)
        length = len(path)
        argument_count = 0
        while length < len(words):
            word = words[length]
            if option := options.get(word):
                length += 1 if option.is_flag else 2
            elif word in choices or _ARGUMENT_PATTERN.fullmatch(word):
                length += 1
                argument_count += 1
            else:
                break
        if words[length : length + 1] == ["--"]:  # all arguments follow it, and options must precede it
            argument_count = len(positional_arguments(command))
        end = matches[min(length, len(words)) - 1].end()
        return _Mention(path, command, parameters, argument_count, end)

    def _options_for(self, mention: _Mention, text: str) -> list[str]:
        """Return the arguments and options to append to a mentioned command."""
        if self._selection is not None and mention.path[0] in {"init", "notify"}:
            return _options_for_manager(mention, self._selection)
        path, command = find_command(self._program, self._arguments)
        has_selection = self._selection is not None or (path and path[0] not in _COMMANDS_WITHOUT_SELECTION)
        # True after a mistyped option, for example.
        is_about_usage = f"{PROGRAM} {' '.join(mention.path)} --help" in text
        if not has_selection or is_about_usage or mention.parameters & _LOCATION_PARAMETERS:
            return []
        current = self._selection or CommandLine.parse(self._arguments[len(path) :], command)
        if mention.path == path and text.startswith(" again", mention.end):
            return current.words
        if mention.path[0] in {"init", "restore"}:
            return []  # init writes a new document, and a restore prints its commands in full
        accepted = {option.name or "" for option in options_by_name(mention.command).values()}
        carried = _carried_parameters(path, mention) & accepted
        arguments = _missing_arguments(mention, command, current)
        if "config" in accepted and _needs_document(current, carried):
            return [*arguments, "--config", "FILE", *current.options(carried & _SELECTION_PARAMETERS)]
        return [*arguments, *current.options(carried)]


def _options_for_manager(mention: _Mention, selection: CommandLine) -> list[str]:
    """Return the options that point `notify test` or `init` at a manager's configuration."""
    if mention.path != ("init",):
        return selection.options({"config", "secrets", "notify_file"})
    config = "".join(selection.options({"config"})[-1:])
    if not config:
        return []
    return ["--file", config if config.endswith((".yaml", ".yml", ".json")) else f"{config}/clusters.yaml"]


def _missing_arguments(mention: _Mention, command: click.Command, current: CommandLine) -> list[str]:
    """Return values for the required arguments that the mentioned command lacks.

    `command` and `current` are the command that the user ran, and its command line. Where possible, a value
    is reused from there. Otherwise it is a placeholder such as BACKUP.
    """
    names = (argument.name for argument in positional_arguments(command))
    typed = dict(zip(names, current.arguments, strict=False))
    # The argument `key` is not reused: it names the backup that failed, and the hint may mean another.
    reused = {name: value for name, value in typed.items() if name in {"what", "path"}}
    reused["cluster"] = typed.get("cluster") or "".join(current.options({"cluster"})[-1:])
    return [
        reused.get(argument.name) or re.findall("[A-Z]+", argument.human_readable_name)[-1]
        for argument in positional_arguments(mention.command)[mention.argument_count :]
        if argument.required or (argument.name in {"cluster", "what"} and reused.get(argument.name))
    ]


def _carried_parameters(current_path: tuple[str, ...], mention: _Mention) -> frozenset[str]:
    """Return the parameters that mean the same in the current command and in the mentioned one."""
    carried = (
        _DOCUMENT_PARAMETERS | _URL_PARAMETERS | _MANAGER_PARAMETERS | _SELECTION_PARAMETERS | _KEY_PARAMETERS
    )
    if mention.path == ("copy",):
        # Only a document names the other targets, and with an identity a copy may be written decrypted.
        carried -= _URL_PARAMETERS | _KEY_PARAMETERS | {"target_name"}
    if current_path == ("copy",):
        # The options of `copy` select its source, but its hints may be about the destination.
        carried -= {"target_name"}
    if "target_name" in mention.parameters:
        carried -= _URL_PARAMETERS
    if "all_clusters" in mention.parameters:
        carried -= {"cluster"}
    return carried - mention.parameters


def _needs_document(current: CommandLine, carried: frozenset[str]) -> bool:
    """Whether the command in a hint needs the placeholder `--config FILE` to locate the backups.

    It does if the user located them with an option, such as --kubernetes, that is not among the parameters
    `carried` over to the hint, and if the environment names neither a document nor a target.
    """
    typed = current.parameters & _LOCATION_PARAMETERS
    if not typed or typed & (carried - {"state"}):
        return False
    return not any(os.environ.get(name) for name in ("BAO_BACKUP_CONFIG", "BAO_BACKUP_TARGET"))


def _argument_choices(command: click.Command) -> set[str]:
    types = (argument.type for argument in positional_arguments(command))
    return {str(word) for kind in types if isinstance(kind, click.Choice) for word in kind.choices}
