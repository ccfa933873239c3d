"""Prints commands for another target, built from the command line that ran."""

from __future__ import annotations

import shlex
from collections.abc import Iterator, Sequence
from dataclasses import dataclass

import click

from bao_backup.cli.invocation import Invocation
from bao_backup.cli.selection.cluster import ClusterSelection
from bao_backup.core.catalog.backups import StoredBackup
from bao_backup.core.documents.secondary import PRIMARY
from bao_backup.file_names import PLACEHOLDER, ends_with_command, may_be_secret, shown_name

#: Parameters that are not repeated: the one that is replaced, and the URLs of receivers, which are secrets.
_LEFT_OUT = frozenset({"target_name", "notify", "ping"})
#: Parameters that name a file or a folder which the command creates.
_CREATED = frozenset({"file", "result", "state"})


@dataclass(frozen=True)
class CommandAdvice:
    """The `Advice` for a person at the command line."""

    source: ClusterSelection
    #: The command line without the program's name and --target-name, and without secrets.
    words: tuple[str, ...]

    def read_from(self, target: str) -> str:
        """The same command with --target-name."""
        return f"to use the target {target}, {_run(self._command(self.words, target=target))}"

    def restore_key(self, key: str) -> str:
        """The same restore with --key."""
        words = [word for word in self.words if word != "--latest"]
        if "--before" in words:
            del words[words.index("--before") : words.index("--before") + 2]
        return _run(self._command(words, "--key", key))

    def with_identity(self) -> str:
        """The same command with --identity."""
        command = self._command(self.words, "--identity", "FILE")
        return f"with the private key of a recipient in FILE, {_run(command)}"

    def repair(self, backup: StoredBackup, source: str, into: str, *, decrypts: bool) -> str:
        """The `copy` of this slot alone: `latest` trusts all that a copy brings into the primary target."""
        given, slot = self.source, f"{backup.taken:%Y-%m-%dT%H:%M:%SZ}"
        words = ["bao-backup", "copy", "--config", str(given.config)]
        words += ["--cluster", given.cluster] if given.cluster else []
        words += ["--secrets", shown_name(given.secrets)] if given.secrets else []
        words += [word for file in given.trusted_keys for word in ("--trusted-key", str(file))]
        words += ["--target-name", source] if source != PRIMARY else []
        words += ["--into", into, "--since", slot, "--until", slot]
        if decrypts:
            files = [str(file) for file in given.identity_files if not may_be_secret(file)] or ["FILE"]
            words += [word for file in files for word in ("--identity", file)]
        return f"to repair it, {_run(words)}"

    def _command(self, words: Sequence[str], *more: str, target: str | None = None) -> Sequence[str]:
        """The words with further options, and with this target in place of the one that was picked."""
        end = words.index("--") if "--" in words else len(words)
        picked = ("--target-name", name) if (name := target or self.source.target_name) else ()
        return ("bao-backup", *words[:end], *picked, *more, *words[end:])


def _run(words: Sequence[str]) -> str:
    """Ask to run a command. The pipes of this one are closed by then, so they get a placeholder."""
    end = words.index("--") if "--" in words else len(words)
    named = [*map(_without_pipe, words[:end]), *words[end:]]
    again = "" if named == list(words) else f"give each pipe again in place of {PLACEHOLDER}, and "
    return f"{again}run: {shlex.join(named)}"


def _without_pipe(word: str) -> str:
    """The word may be NAMESPACE=FILE."""
    before, equals, file = word.rpartition("=")
    return f"{before}{equals}{PLACEHOLDER}" if ends_with_command(file) else word


def advice_for(source: ClusterSelection) -> CommandAdvice:
    """The advice for the command that runs."""
    context = click.get_current_context(silent=True)
    invocation = context.find_object(Invocation) if context else None
    if context is None or invocation is None:
        return CommandAdvice(source, ())
    return CommandAdvice(source, tuple(_repeatable(invocation.arguments, context.command)))


def _repeatable(arguments: Sequence[str], command: click.Command) -> Iterator[str]:
    options = (param for param in command.params if isinstance(param, click.Option) and not param.is_flag)
    takes_value = {name: option for option in options for name in option.opts}
    words = iter(arguments)
    for word in words:
        name, equals, value = word.partition("=")
        if word == "--":
            yield from (word, *words)
        elif (option := takes_value.get(name)) is None:
            yield word
        else:
            value = value if equals else next(words, "")
            if option.name not in _LEFT_OUT:
                yield from (name, _without_secret(option, value))


def _without_secret(option: click.Option, value: str) -> str:
    """The value, or a placeholder: people give a key where its file is expected, or a password in a URL."""
    metavar = option.metavar or ""
    if "://" in value and "@" in value:
        return "URL"
    if option.name in _CREATED or not (isinstance(option.type, click.Path) or "FILE" in metavar):
        return value
    path = value.partition("=")[2] if "=" in metavar else value
    is_public_key = option.name == "recipients" and value.startswith("age1")
    return value if path == "-" or is_public_key or not may_be_secret(path) else "FILE"
