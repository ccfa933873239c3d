"""The options of encrypted backups. `selection_options` takes their values into its `ClusterSelection`."""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path

import click

from bao_backup.cli.selection.cluster import ClusterSelection, F
from bao_backup.core.documents.encryption import check_recipient
from bao_backup.core.errors.configuration import ConfigurationError

identity_option = click.option(
    "--identity",
    "identity_files",
    type=click.Path(path_type=Path, readable=False),
    multiple=True,
    envvar="BAO_BACKUP_IDENTITY",
    metavar="FILE",
    help="Private age or SSH key that decrypts encrypted backups. Repeatable.",
)


class _Recipient(click.types.StringParamType):
    #: An SSH key has spaces.
    envvar_list_splitter = ","


def _checked_recipients(
    _context: click.Context, _: click.Parameter, given: tuple[str, ...]
) -> tuple[str, ...]:
    recipients = tuple(each.strip() for each in given)
    for number, each in enumerate(recipients, 1):
        try:
            check_recipient(each)
        except ConfigurationError as error:
            hint = "age-keygen -y FILE prints the public key of an identity"
            raise ConfigurationError(
                f"read recipient {number} of --encrypt-to", error.why, hint=hint
            ) from None
    return recipients


def encrypt_option(what: str) -> Callable[[F], F]:
    """--encrypt-to, for a command that stores `what` in a target that no document describes."""
    return click.option(
        "--encrypt-to",
        metavar="RECIPIENT",
        type=_Recipient(),
        multiple=True,
        callback=_checked_recipients,
        help=f"Encrypt {what} to this age or SSH public key. Repeatable.",
    )


def refuse_recipients(source: ClusterSelection) -> None:
    """Raise ConfigurationError for --encrypt-to where a document names the target."""
    if source.recipients:
        hint = "set encryption.recipients in the document's target"
        raise ConfigurationError("use --encrypt-to", "it is for a target that a URL names", hint=hint)
