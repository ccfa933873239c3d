"""Warns of environment variables that look like ours, but have no effect. Values are never printed."""

import os
import re
from collections.abc import Collection, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager

import click

from bao_backup.core.documents.encryption_requests import ENCRYPT_TO_VARIABLE
from bao_backup.core.errors.base import one_line
from bao_backup.terminal.output import print_message
from bao_backup.terminal.warnings import WARNING_PREFIX, with_earlier_warnings

VARIABLE_PREFIX = "BAO_BACKUP_"
ENCRYPT_TO_IGNORED_WARNING = (
    f"{ENCRYPT_TO_VARIABLE} has no effect on the targets of a document: "
    "set encryption.recipients there instead"
)
#: The variables that belong to no single command. A test compares them with the source.
SHARED_VARIABLES = frozenset(
    VARIABLE_PREFIX + name
    for name in (
        "CONFIG",
        "CLUSTER",
        "TARGET",
        "CREDENTIALS",
        "SECRETS",
        "STATE",
        "VERBOSE",
        "KUBERNETES",
        "IDENTITY",
        "ENCRYPT_TO",
        "NOTIFY",
        "NOTIFY_FILE",
        "PAGE_URL",
        "LISTEN",
        "CLOUD_LOGIN",
        "AUDIT_FILE",
        "NAMESPACE",
        "IMAGE_PULL_SECRET",
        "BROWSING",
        "RUN_CLAIM",
    )
)
#: These commands take every target from a document, or write one, and have no --encrypt-to.
_DOCUMENT_ONLY_COMMANDS = frozenset({"serve", "operator", "init"})
#: Our prefix in any spelling, and the rest of the name.
_SIMILAR_PREFIX_PATTERN = re.compile(r"(?:OPEN)?B[AO]{2}[-_]*B[ACKUP]{3,6}S?[-_]+(.+)")
_ENCRYPTION_PATTERN = re.compile(r"ENCRYPT|RECIPIENT|(?:^|_)AGE(?:_|$)")
#: Without our prefix, only names that can hardly mean anything else.
_UNPREFIXED_ENCRYPTION_PATTERN = re.compile(r"(?:(?:BAO|VAULT|BACKUP|VAULT_BACKUP)_)?ENCRYPT_TO")


def warn_of_ignored_variables(
    command: click.Command, name: str, commands: Collection[str], arguments: Sequence[str]
) -> AbstractContextManager[None]:
    """Warn of each ignored variable that was probably meant for this command.

    Run the command in the returned context, so that its result includes these warnings.

    Args:
        command: the top-level command that runs.
        name: its name.
        commands: the names of all top-level commands. Each checks its own variables when it runs.
        arguments: the command's arguments. A variable whose value is among them causes no warning: it is
            probably the calling script's own.
    """
    if isinstance(command, click.Group) and arguments and arguments[0] in command.commands:
        command = command.commands[arguments[0]]
        name = f"{name} {arguments[0]}"
    warnings = [one_line(text) for text in _describe_ignored(command, name, commands, arguments, os.environ)]
    for warning in warnings:
        print_message(WARNING_PREFIX + warning)
    return with_earlier_warnings(warnings)


def _describe_ignored(
    command: click.Command,
    name: str,
    commands: Collection[str],
    arguments: Sequence[str],
    environment: Mapping[str, str],
) -> Iterator[str]:
    """Yield a warning for each variable that seems meant for this command, but has no effect."""
    supported = _command_variables(command)
    encrypts = any(option.name == "encrypt_to" for option in command.params)
    if name in _DOCUMENT_ONLY_COMMANDS and environment.get(ENCRYPT_TO_VARIABLE):
        yield ENCRYPT_TO_IGNORED_WARNING
    other_prefixes = tuple(_command_prefix(other) for other in commands if other != name)
    for variable, value in sorted(environment.items()):
        if variable in supported or variable in SHARED_VARIABLES:
            if encrypts and variable.endswith("_ENCRYPT_TO") and not value:
                yield f"{variable} is empty, so it encrypts nothing; set it to a public key, or unset it"
            continue
        if variable.startswith(other_prefixes) and not variable.startswith(_command_prefix(name)):
            continue
        suggestion = _suggest_variable(
            variable.upper(),
            supported,
            _command_prefix(name),
            encrypts=encrypts or name in _DOCUMENT_ONLY_COMMANDS,
        )
        is_argument = any(value in (word, word.partition("=")[2]) for word in arguments)
        # Kubernetes sets BAO_BACKUP_PORT=tcp://... for a Service of our name.
        if (
            suggestion
            and value
            and not (is_argument or value == environment.get(suggestion) or value[:6] == "tcp://")
        ):
            yield f"the variable {variable[:100]} is ignored; did you mean {suggestion}?"


def _command_prefix(command: str) -> str:
    """Return the prefix of a command's variables: "secrets get" -> `BAO_BACKUP_SECRETS_GET_`."""
    return f"{VARIABLE_PREFIX}{re.sub('[ -]', '_', command).upper()}_"


def _command_variables(command: click.Command) -> set[str]:
    names: set[str] = set()
    for option in command.params:
        names.update([option.envvar] if isinstance(option.envvar, str) else option.envvar or ())
        if command.context_settings.get("auto_envvar_prefix"):
            names.add(f"{VARIABLE_PREFIX}{option.name}".upper())
    return names


def _suggest_variable(variable: str, supported: Collection[str], prefix: str, *, encrypts: bool) -> str:
    """Return the supported variable that `variable` resembles, or "" if there is none.

    `supported` are the running command's variables, and `prefix` is their prefix, such as
    `BAO_BACKUP_RESTORE_`. `encrypts` means that the command can encrypt backups, so that a name such as
    ENCRYPT_TO is probably meant for it.
    """
    match = _SIMILAR_PREFIX_PATTERN.fullmatch(variable)
    if match is None:
        return ENCRYPT_TO_VARIABLE if encrypts and _UNPREFIXED_ENCRYPTION_PATTERN.fullmatch(variable) else ""
    from difflib import get_close_matches

    suffix = match[1].replace("-", "_")
    # Users often omit the command's name, as in BAO_BACKUP_TRUSTED_KEY.
    candidates = {name.removeprefix(prefix): name for name in supported if name.startswith(prefix)}
    candidates |= {name.removeprefix(VARIABLE_PREFIX): name for name in (*supported, *SHARED_VARIABLES)}
    if closest := get_close_matches(suffix, candidates, n=1, cutoff=0.8):
        return candidates[closest[0]]
    if re.search("IDENTIT|PRIVATE|SECRET_KEY", suffix):
        return f"{VARIABLE_PREFIX}IDENTITY"
    return ENCRYPT_TO_VARIABLE if _ENCRYPTION_PATTERN.search(suffix.replace("MAX_AGE", "")) else ""
