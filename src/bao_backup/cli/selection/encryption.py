"""The options of encrypted backups. `selection_options` takes their values into its `ClusterSelection`."""

import os
from collections.abc import Callable
from contextlib import suppress
from dataclasses import replace
from pathlib import Path
from typing import Any

import click

from bao_backup.cli.ignored_variables import ENCRYPT_TO_IGNORED_WARNING, VARIABLE_PREFIX
from bao_backup.cli.selection.cluster import ClusterSelection
from bao_backup.core.catalog.plaintext import PlaintextRule
from bao_backup.core.documents.encryption import parse_recipients
from bao_backup.core.documents.encryption_requests import ENCRYPT_TO_VARIABLE
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.terminal.output import print_message

identity_option = click.option(
    "--identity",
    "identity_files",
    type=click.Path(path_type=Path, readable=False),
    multiple=True,
    envvar="BAO_BACKUP_IDENTITY",
    metavar="FILE",
    help="Private age or SSH key that decrypts encrypted backups. Repeatable.",
)


class _RecipientType(click.types.StringParamType):
    def split_envvar_value(self, rv: str) -> list[str]:
        """Do not split the value: an SSH key has spaces, and a recipients file has comments."""
        return [rv]


def encrypt_option[F: Callable[..., Any]](subject: str) -> Callable[[F], F]:
    """Return the --encrypt-to option. `subject` names what is encrypted, for the help.

    The command must call `with_environment_recipients` if its target is a URL, and `reject_encrypt_to` if it
    comes from a document.
    """
    return click.option(
        "--encrypt-to",
        metavar="RECIPIENT",
        type=_RecipientType(),
        multiple=True,
        callback=lambda _context, _option, values: parse_recipients(values, "--encrypt-to"),
        help=f"Encrypt {subject} to this age or SSH public key. Repeatable. Default: {ENCRYPT_TO_VARIABLE}.",
    )


def with_environment_recipients(source: ClusterSelection) -> ClusterSelection:
    """Add the recipients of BAO_BACKUP_ENCRYPT_TO to the selection, unless --encrypt-to is given.

    Click does not read that variable, because an invalid value must not stop backups that use a document.
    """
    text = os.environ.get(ENCRYPT_TO_VARIABLE)
    if not text:
        return source
    if not source.recipients:
        return replace(source, recipients=parse_recipients([text], ENCRYPT_TO_VARIABLE))
    with suppress(ConfigurationError):
        if set(parse_recipients([text], ENCRYPT_TO_VARIABLE)) <= set(source.recipients):
            return source
    print_message(f"warning: {ENCRYPT_TO_VARIABLE} is ignored: --encrypt-to replaces its recipients")
    return source


def plaintext_rule_for_url(command: str = "backup") -> PlaintextRule:
    """Return the rule for the plain backups of `command`. An empty variable may have lost its recipients."""
    values = map(os.environ.get, (ENCRYPT_TO_VARIABLE, f"{VARIABLE_PREFIX}{command.upper()}_ENCRYPT_TO"))
    return PlaintextRule.ONLY_IF_PLAIN if "" in values else PlaintextRule.UNLESS_ENCRYPTED


def reject_encrypt_to(source: ClusterSelection) -> None:
    """Raise ConfigurationError if --encrypt-to is given, and warn if BAO_BACKUP_ENCRYPT_TO is set.

    Call this if the target comes from a document, which sets its own recipients.
    """
    if source.recipients:
        hint = "set encryption.recipients in the document's target"
        raise ConfigurationError(
            "use --encrypt-to", "the option only applies to a target given as a URL", hint=hint
        )
    warn_if_encrypt_to_ignored()


def warn_if_encrypt_to_ignored() -> None:
    """Warn if BAO_BACKUP_ENCRYPT_TO is set, since it has no effect on a document's targets."""
    if os.environ.get(ENCRYPT_TO_VARIABLE):
        print_message(f"warning: {ENCRYPT_TO_IGNORED_WARNING}")
