"""The options of encrypted backups. `selection_options` takes their values into its `ClusterSelection`."""

from __future__ import annotations

import os
from collections.abc import Callable
from contextlib import suppress
from dataclasses import replace
from pathlib import Path

import click

from bao_backup.cli.selection.cluster import ClusterSelection, F
from bao_backup.cli.variables import ENCRYPT_TO, IGNORED_BESIDE_DOCUMENT
from bao_backup.core.documents.encryption import read_recipients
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


class _Recipient(click.types.StringParamType):
    def split_envvar_value(self, rv: str) -> list[str]:
        """Leave the value whole: an SSH key has spaces, and a recipients file has comments."""
        return [rv]


def encrypt_option(what: str) -> Callable[[F], F]:
    """--encrypt-to, for a command that stores `what` in a target that no document describes.

    The command calls `with_variable` for a target that a URL names, and otherwise `refuse_recipients`.
    """
    return click.option(
        "--encrypt-to",
        metavar="RECIPIENT",
        type=_Recipient(),
        multiple=True,
        callback=lambda _context, _option, given: read_recipients(given, "--encrypt-to"),
        help=f"Encrypt {what} to this age or SSH public key. Repeatable. Default: {ENCRYPT_TO}.",
    )


def with_variable(source: ClusterSelection) -> ClusterSelection:
    """The selection with the recipients of BAO_BACKUP_ENCRYPT_TO, unless --encrypt-to names others.

    Click does not read that variable: beside a document, a wrong value must not stop the backups.
    """
    text = os.environ.get(ENCRYPT_TO)
    if not text:
        return source
    if not source.recipients:
        return replace(source, recipients=read_recipients([text], ENCRYPT_TO))
    with suppress(ConfigurationError):
        if set(read_recipients([text], ENCRYPT_TO)) <= set(source.recipients):
            return source
    print_message(f"warning: {ENCRYPT_TO} is ignored: --encrypt-to replaces its recipients")
    return source


def refuse_recipients(source: ClusterSelection) -> None:
    """Where a document names the target, raise ConfigurationError for --encrypt-to; warn of its variable."""
    if source.recipients:
        hint = "set encryption.recipients in the document's target"
        raise ConfigurationError(
            "use --encrypt-to", "the option only applies to a target given as a URL", hint=hint
        )
    warn_of_variable()


def warn_of_variable() -> None:
    """Warn of BAO_BACKUP_ENCRYPT_TO where a document names the target."""
    if os.environ.get(ENCRYPT_TO):
        print_message(f"warning: {IGNORED_BESIDE_DOCUMENT}")
