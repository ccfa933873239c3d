"""`bao-backup pin` and `unpin`: protect a backup from retention."""

from __future__ import annotations

from datetime import UTC, datetime

import click
import msgspec

from bao_backup.adapters.audit_trail import current_user
from bao_backup.cli.commands.catalog.catalogue import key_argument
from bao_backup.cli.selection.cluster import ClusterSelection, selection_options
from bao_backup.cli.selection.pruner import pruner_of
from bao_backup.cli.selection.target import select_backups
from bao_backup.core.catalog.attestation import AttestationKind
from bao_backup.core.catalog.backups import FOREVER
from bao_backup.core.catalog.holds import Pin
from bao_backup.core.catalog.selection import describe_fault, parse_future
from bao_backup.core.errors.base import one_line
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.text import time_in_words
from bao_backup.flows.catalog.holds.exemption import end_exemption, exempt_pinned
from bao_backup.flows.catalog.holds.pins import pin_backup
from bao_backup.flows.catalog.holds.release import release
from bao_backup.terminal.output import output_option, print_message, print_result

PIN_EPILOG = """\b
Examples:
  bao-backup pin --config clusters.yaml latest --reason "before the migration"
  bao-backup pin --config clusters.yaml 5c7ad90e --until 2027-03-31
"""
UNPIN_EPILOG = """\b
Examples:
  bao-backup unpin --config clusters.yaml 5c7ad90e --reason "migration done"
"""

reason_option = click.option(
    "--reason", default="", metavar="TEXT", help="The reason, for other people: show and report print it."
)


@click.command("pin", epilog=PIN_EPILOG)
@selection_options
@key_argument
@click.option("--until", metavar="TIME", help="Date, time, or duration from now (90d). Default: for ever.")
@reason_option
@output_option
def pin_command(*, source: ClusterSelection, key: str, until: str | None, reason: str, output: str) -> None:
    """Protect the backup KEY from retention.

    This writes a small object beside the backup. It also exempts the backup from the store's lifecycle rules,
    or warns that it cannot. A pin does not stop people who may delete objects. An object lock does.
    """
    now = datetime.now(UTC)
    end = FOREVER if until is None else parse_future(until, now)
    selected = select_backups(source, key="" if source.target else key, stand_in=False)
    backup = selected.find(key)
    if backup.lost:
        hint = selected.describe_repair(backup.key) or "bao-backup list shows the other backups"
        raise ConfigurationError(f"pin {backup.key}", describe_fault(backup), hint=hint)
    pin = Pin(key=backup.key, time=now, by=current_user(), reason=one_line(reason))
    pin_backup(selected.store, backup, end, msgspec.json.encode(pin) + b"\n")
    if warning := exempt_pinned(selected.store, selected.target.target, backup, end):
        print_message(f"warning: {warning}")
    print_result(output, f"{backup.key}\npinned {_until(end)}", {"key": backup.key, "pinnedUntil": end})


@click.command("unpin", epilog=UNPIN_EPILOG)
@selection_options
@key_argument
@reason_option
@output_option
def unpin_command(*, source: ClusterSelection, key: str, reason: str, output: str) -> None:
    """Let retention delete the backup KEY again. The next copy repeats this in the secondary target."""
    selected = select_backups(source, key="" if source.target else key, stand_in=False)
    backup = selected.find(key)
    if backup.pinned_until is None:
        raise ConfigurationError(f"unpin {backup.key}", "the backup is not pinned")
    if warning := end_exemption(selected.store, selected.target.target, backup):
        print_message(f"warning: {warning}")
    if warning := release(
        selected.store,
        backup,
        AttestationKind.UNPINNED,
        by=current_user(),
        reason=one_line(reason),
        now=datetime.now(UTC),
        signing_key=selected.signing_key,
        pruner=pruner_of(source, selected.target_name),
    ):
        print_message(f"warning: {warning}")
    print_result(output, f"{backup.key}\nnot pinned any more", {"key": backup.key, "pinnedUntil": None})


def _until(end: datetime) -> str:
    return "for ever" if end == FOREVER else f"until {time_in_words(end)}"
