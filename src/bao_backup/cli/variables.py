"""Warns of environment variables that look like ours, but have no effect. Values are never printed."""

from __future__ import annotations

import os
import re
from collections.abc import Collection, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager

import click

from bao_backup.core.errors.base import one_line
from bao_backup.terminal.output import print_message
from bao_backup.terminal.warnings import WARNING, printed_already

PREFIX = "BAO_BACKUP_"
#: The recipients of every target that a URL names.
ENCRYPT_TO = f"{PREFIX}ENCRYPT_TO"
IGNORED_BESIDE_DOCUMENT = (
    f"{ENCRYPT_TO} has no effect on the targets of a document: set encryption.recipients there instead"
)
#: The variables that belong to no single command. A test compares them with the source.
SHARED = frozenset(
    PREFIX + name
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
        "CLOUD_LOGIN",
        "AUDIT_FILE",
        "NAMESPACE",
        "EARLIER_IMAGE",
        "IMAGE_PULL_SECRET",
        "BROWSING",
        "RUN_CLAIM",
    )
)
#: These commands take every target from a document, or write one, and have no --encrypt-to.
_OF_DOCUMENTS = frozenset({"serve", "operator", "init"})
#: Our prefix in any spelling, and the rest of the name.
_LIKE_OURS = re.compile(r"(?:OPEN)?B[AO]{2}[-_]*B[ACKUP]{3,6}S?[-_]+(.+)")
_ABOUT_ENCRYPTION = re.compile(r"ENCRYPT|RECIPIENT|(?:^|_)AGE(?:_|$)")
#: Without our prefix, only names that can hardly mean anything else.
_BARE_ENCRYPTION = re.compile(r"(?:(?:BAO|VAULT|BACKUP|VAULT_BACKUP)_)?ENCRYPT_TO")


def warn_of_ignored_variables(
    command: click.Command, name: str, commands: Collection[str], arguments: Sequence[str]
) -> AbstractContextManager[None]:
    """Warn of each ignored variable that was probably meant for this command.

    Run the command in the returned context, so that its result includes these warnings.

    Args:
        command: the top-level command that runs.
        name: its name.
        commands: the names of all top-level commands. Each checks its own variables when it runs.
        arguments: the command's arguments. A script may keep one of them in a variable of any name.
    """
    if isinstance(command, click.Group) and arguments and arguments[0] in command.commands:
        command = command.commands[arguments[0]]
        name = f"{name} {arguments[0]}"
    warnings = [one_line(text) for text in _describe_ignored(command, name, commands, arguments, os.environ)]
    for warning in warnings:
        print_message(WARNING + warning)
    return printed_already(warnings)


def _describe_ignored(
    command: click.Command,
    name: str,
    commands: Collection[str],
    arguments: Sequence[str],
    environment: Mapping[str, str],
) -> Iterator[str]:
    """Yield a warning for each variable that seems meant for this command, but has no effect."""
    supported = _variables_of(command)
    encrypts = any(option.name == "encrypt_to" for option in command.params)
    if name in _OF_DOCUMENTS and environment.get(ENCRYPT_TO):
        yield IGNORED_BESIDE_DOCUMENT
    other_prefixes = tuple(_prefix_of(other) for other in commands if other != name)
    for variable, value in sorted(environment.items()):
        if variable in supported or variable in SHARED:
            if encrypts and variable.endswith("_ENCRYPT_TO") and not value:
                yield f"{variable} is empty, so nothing is encrypted; set it to a public key, or unset it"
            continue
        if variable.startswith(other_prefixes) and not variable.startswith(_prefix_of(name)):
            continue
        suggestion = _meant(
            variable.upper(), supported, _prefix_of(name), encrypts=encrypts or name in _OF_DOCUMENTS
        )
        is_argument = any(value in (word, word.partition("=")[2]) for word in arguments)
        # Kubernetes sets BAO_BACKUP_PORT=tcp://... for a Service of our name.
        if (
            suggestion
            and value
            and not (is_argument or value == environment.get(suggestion) or value[:6] == "tcp://")
        ):
            yield f"the variable {variable[:100]} is ignored; did you mean {suggestion}?"


def _prefix_of(command: str) -> str:
    return f"{PREFIX}{re.sub('[ -]', '_', command).upper()}_"


def _variables_of(command: click.Command) -> set[str]:
    names: set[str] = set()
    for option in command.params:
        names.update([option.envvar] if isinstance(option.envvar, str) else option.envvar or ())
        if command.context_settings.get("auto_envvar_prefix"):
            names.add(f"{PREFIX}{option.name}".upper())
    return names


def _meant(variable: str, own: Collection[str], prefix: str, *, encrypts: bool) -> str:
    """Return the supported variable that this one resembles, or "" if there is none."""
    match = _LIKE_OURS.fullmatch(variable)
    if match is None:
        return ENCRYPT_TO if encrypts and _BARE_ENCRYPTION.fullmatch(variable) else ""
    from difflib import get_close_matches

    suffix = match[1].replace("-", "_")
    # Users often omit the command's name, as in BAO_BACKUP_TRUSTED_KEY.
    candidates = {name.removeprefix(prefix): name for name in own if name.startswith(prefix)}
    candidates |= {name.removeprefix(PREFIX): name for name in (*own, *SHARED)}
    if closest := get_close_matches(suffix, candidates, n=1, cutoff=0.8):
        return candidates[closest[0]]
    if re.search("IDENTIT|PRIVATE|SECRET_KEY", suffix):
        return f"{PREFIX}IDENTITY"
    return ENCRYPT_TO if _ABOUT_ENCRYPTION.search(suffix.replace("MAX_AGE", "")) else ""
