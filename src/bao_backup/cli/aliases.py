"""All command-line aliases, for users who are used to restic, kubectl and vault.

The command line is rewritten before it is parsed, so commands, hints and the audit trail know one spelling.
"""

import re
from collections.abc import Iterator, Sequence
from itertools import islice

import click

from bao_backup.cli.printed_commands import (
    CommandPart,
    find_command,
    options_by_name,
    positional_arguments,
    split_arguments,
)
from bao_backup.cli.unquoted_secrets import reject_split_secret
from bao_backup.cli.usage import is_foreign_option
from bao_backup.core import shell
from bao_backup.core.errors.configuration import ConfigurationError

#: Option -> its alias, in every command that has the option. The help lists both.
OPTION_ALIASES = {"--yes": "-y", "--max-count": "--keep-last"}
JSON_FLAG = "--json"
LATEST_FLAG = "--latest"
_HELP_ALIASES = frozenset({"help", "-help"})
_LONG_OPTION_PATTERN = re.compile(r"--[a-z][a-z-]+")
#: The parameters of arguments that name a backup.
_BACKUP_ARGUMENTS = frozenset({"key", "what", "old", "new", "first", "second"})
#: A short ID, the start of a backup's name, or a key. Any other word may be a secret that lost its option.
_BACKUP_NAME_PATTERN = re.compile(
    r"(break-glass-)?[0-9a-fA-F]{1,8}|(pre-[a-z]+-|break-glass-)?\d{4}-\d\d[\w: -]*"
    r"|.*\.snap(\.age)?([\w.-]*\.json)?/?(\?.*)?"
)

#: For the help of the program.
ALIASES_HELP = """\
Aliases:
  help [COMMAND]  Same as --help.
  version         Same as --version.
  --json          Same as --output json.
  --latest        Same as the backup name "latest".
  -y              Same as --yes.
  --keep-last N   Same as --max-count N.
  Options such as --config may also come before the command, and long options
  may have one dash, as in vault: -field=password."""


def add_option_aliases(command: click.Command) -> None:
    """Add the aliases to the options of this command. Idempotent."""
    for name, option in options_by_name(command).items():
        if name in OPTION_ALIASES and OPTION_ALIASES[name] not in option.opts:
            option.opts.append(OPTION_ALIASES[name])


def describe_aliases(command: click.Command) -> dict[str, tuple[str, str]]:
    """Return the aliases that are not click options, as alias -> (option it stands for, help text)."""
    options = options_by_name(command)
    aliases = {}
    if LATEST_FLAG not in options and _backup_arguments(command):
        aliases[LATEST_FLAG] = "", 'Same as the backup name "latest".'
    if "--output" in options:
        aliases[JSON_FLAG] = "--output", "Same as --output json."
    return aliases


def expand_aliases(program: click.Group, arguments: Sequence[str]) -> list[str]:
    """Rewrite the aliases in a command line. Everything else is left unchanged, even if it is invalid."""
    if arguments[:1] and arguments[0] in {"version", "-version"}:
        return ["--version", *arguments[1:]]
    arguments = _move_command_first(program, arguments)
    path, command = find_command(program, arguments)
    if isinstance(command, click.Group):
        rest = arguments[len(path) :]
        if rest and rest[0] in _HELP_ALIASES:
            return [*path, *(word for word in rest if word not in _HELP_ALIASES), "--help"]
        return list(arguments)
    arguments = [*path, *_normalize_dashes(arguments[len(path) :], command)]
    parts = list(split_arguments(arguments[len(path) :], command))
    _reject_keep_last_with_max_age(parts)
    options = options_by_name(command)
    expanded = parts
    if "--output" in options:
        expanded = [
            CommandPart("output", ("--output", "json")) if _is_alias_flag(part, JSON_FLAG) else part
            for part in expanded
        ]
    if LATEST_FLAG not in options:
        expanded = _expand_latest_flag(expanded, command)
    if path == ("restore",):
        # This must come first: the next step could turn a part of a secret into the value of an option.
        reject_split_secret(command, _flatten_parts(expanded))
        expanded = list(map(_as_restore_option, expanded))
    return list(arguments) if expanded == parts else [*path, *_flatten_parts(expanded)]


def _move_command_first(program: click.Group, arguments: Sequence[str]) -> Sequence[str]:
    """Move the command in front of any options before it: `--config F list` becomes `list --config F`."""
    group_path, group = find_command(program, arguments)
    rest = arguments[len(group_path) :]
    if not isinstance(group, click.Group) or not rest or not rest[0].startswith("-"):
        return arguments
    for start in range(1, len(rest)):
        path, command = find_command(group, rest[start:])
        if not path:
            continue
        # The last part shows whether the command's name is in fact the value of an option.
        *leading, last = split_arguments([*_normalize_dashes(rest[: start + 1], command)], command)
        if last.parameter:
            continue
        # An unsupported option moves too, so that the command itself explains the mistake.
        unknown = next(
            (part.words[0] for part in leading if not (part.parameter or _is_alias_flag(part, JSON_FLAG))),
            None,
        )
        if unknown is None or unknown == "-h" or is_foreign_option(unknown.partition("=")[0]):
            return [*group_path, *path, *rest[:start], *rest[start + len(path) :]]
    return arguments


def _normalize_dashes(arguments: Sequence[str], command: click.Command) -> Iterator[str]:
    """Turn vault's -field=password into --field=password. Values of options stay as they are."""
    options = options_by_name(command)
    option_names = {*options, JSON_FLAG, LATEST_FLAG, "--help"}
    words = iter(arguments)
    for typed in words:
        if typed == "--":
            yield from (typed, *words)
            return
        long_form = f"-{typed.partition('=')[0]}"
        # Otherwise the error would name only the first letter of an unknown option.
        is_unknown = _LONG_OPTION_PATTERN.fullmatch(long_form) and typed[:2] not in options
        is_missing_dash = long_form.startswith("--") and (
            long_form in option_names or is_foreign_option(long_form)
        )
        word = f"-{typed}" if is_missing_dash or is_unknown else typed
        yield word
        if word in options and not options[word].is_flag:
            yield from islice(words, 1)


def _expand_latest_flag(parts: list[CommandPart], command: click.Command) -> list[CommandPart]:
    """Turn --latest into the argument `latest`."""
    backup_arguments = _backup_arguments(command)
    latest = CommandPart("", ("latest",))
    if len(backup_arguments) > 1:  # the position decides which argument it is
        return [latest if _is_alias_flag(part, LATEST_FLAG) else part for part in parts]
    others = [part for part in parts if not _is_alias_flag(part, LATEST_FLAG)]
    return [latest, *others] if backup_arguments and others != parts else parts


def _backup_arguments(command: click.Command) -> frozenset[str]:
    """Return the names of the command's positional arguments that select a backup."""
    names = (argument.name for argument in positional_arguments(command))
    return _BACKUP_ARGUMENTS.intersection(names)


def _as_restore_option(part: CommandPart) -> CommandPart:
    """Turn the argument of `restore BACKUP` into the option that selects this backup."""
    word = part.words[0]
    if part.parameter or word.startswith("-"):
        return part
    if word == "latest":
        return CommandPart("latest", (LATEST_FLAG,))
    from bao_backup.cli.selection.stored_file import is_local_file

    if is_local_file(word):
        from bao_backup.core.catalog.name_matching import is_id

        if is_id(word):
            why = f"{word} is a file in this folder, and may also be the ID of a stored backup"
            quoted = shell.quote(word)
            hint = f"give --key {quoted} for the stored backup, or --from {quoted} for the file"
            raise ConfigurationError("choose the backup to restore", why, hint=hint)
        return CommandPart("file", ("--from", word))
    return CommandPart("key", ("--key", word)) if _BACKUP_NAME_PATTERN.fullmatch(word) else part


def _reject_keep_last_with_max_age(parts: Sequence[CommandPart]) -> None:
    if {"--keep-last", "--max-age"} <= {part.words[0] for part in parts if part.parameter}:
        why = "restic keeps a backup that matches either rule, but bao-backup requires both to match"
        hint = "use --min-keep N to keep the newest N at any age, or --max-count N to keep at most N"
        raise ConfigurationError("combine --keep-last with --max-age", why, hint=hint)


def _is_alias_flag(part: CommandPart, flag: str) -> bool:
    """Whether the part is `flag`, and matched none of the command's own options."""
    return part == CommandPart("", (flag,))


def _flatten_parts(parts: Sequence[CommandPart]) -> list[str]:
    return [word for part in parts for word in part.words]
