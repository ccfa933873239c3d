"""`bao-backup show`: prints the receipt of one backup, its last checks, and its holds."""

from collections.abc import Iterable, Iterator
from datetime import UTC, datetime

import click
import msgspec

from bao_backup.cli.commands.catalog.contents import print_contents
from bao_backup.cli.commands.catalog.key_generations import format_key_status
from bao_backup.cli.selection.backups import key_argument
from bao_backup.cli.selection.cluster import ClusterSelection, selection_options
from bao_backup.cli.selection.target import (
    SelectedBackups,
    select_backups,
)
from bao_backup.core import shell
from bao_backup.core.attestations.statement import AttestationKind
from bao_backup.core.catalog.backups import FOREVER, StoredBackup, VerifyLevel
from bao_backup.core.catalog.names import display_id, parse_attestation_keys
from bao_backup.core.catalog.receipt import Receipt
from bao_backup.core.documents.secondary_targets import PRIMARY
from bao_backup.core.errors.storage import ObjectNotFoundError
from bao_backup.core.errors.verification import VerificationError
from bao_backup.core.formatting import format_size, format_time, humanize_duration
from bao_backup.core.report.formatting import format_check_result
from bao_backup.core.retention.holds import (
    MARK_KINDS,
    MARKS_BY_RELEASE,
    Hold,
    HoldKind,
    Release,
    is_held_by,
    marked_backups,
)
from bao_backup.core.verify.levels import Level
from bao_backup.flows.attestations.key_proof import find_last_prove_result
from bao_backup.flows.attestations.signatures import describe_previous, verify_receipt_signature
from bao_backup.flows.catalog.find import LATEST
from bao_backup.flows.report.examine import Examiner
from bao_backup.flows.retention.holds import read_holds, read_releases
from bao_backup.flows.storage.read import read_receipt
from bao_backup.terminal.output import (
    output_option,
    print_json,
    print_message,
    print_pairs,
    write_out,
)

#: What the run checked in the store after the upload, by verification level.
_CHECK_DESCRIPTIONS = {VerifyLevel.HEAD: "size and ETag compared", VerifyLevel.FULL: "every byte read back"}
_ALWAYS = datetime.min.replace(tzinfo=UTC)

SHOW_EPILOG = """\b
Examples:
  bao-backup show --config clusters.yaml latest
  bao-backup show --config clusters.yaml 5c7ad90e --output json
  bao-backup show --target s3://backups --cluster default/vault latest
"""


@click.command("show", epilog=SHOW_EPILOG)
@selection_options
@output_option
@key_argument
def show_command(*, source: ClusterSelection, output: str, key: str) -> None:
    """Show a backup's receipt, its last checks, and what protects it.

    BACKUP is an ID from `list`, a key, or "latest". The snapshot itself is not read: `inspect` does that.
    """
    selected = select_backups(source, key=key, allow_foreign=False, tiers=True, failover=key == LATEST)
    backup = selected.find(key)
    if not backup.proven and not backup.damaged:
        if backup.lost:
            why = "the backup is missing, and only its receipt is left"
            default_hint = "bao-backup list shows the other backups"
        else:
            why = "the backup has no receipt"
            name = shell.operands(display_id(backup.key))
            default_hint = f"bao-backup inspect {name} reads the snapshot itself"
        hint = selected.describe_other_location(backup.key) or default_hint
        raise ObjectNotFoundError(f"read the receipt of {backup.key}", why, hint=hint)
    receipt = read_receipt(selected.store, backup.key)
    backups = selected.backups()
    holds = list(_collect_holds(selected, backup, backups))
    releases = _read_releases(selected, backup)
    if output == "json":
        extras = {"holds": holds, "releases": releases, "archived": backup.archived}
        nonempty_extras = {name: value for name, value in extras.items() if value}
        print_json(msgspec.to_builtins(receipt) | nonempty_extras)
        return
    last_prove = find_last_prove_result(selected.store, backups, selected.trusted)
    duration = receipt.finished - receipt.started if receipt.started and receipt.finished else None
    verified = receipt.verification
    archived = "yes: bao-backup download prints the command that thaws it" if backup.archived else ""
    print_pairs(
        (
            ("key", receipt.key),
            ("id", display_id(receipt.key)),
            ("moved from", str(receipt.moved_from) if receipt.moved else ""),
            ("size", f"{format_size(receipt.size)} ({receipt.size} bytes)"),
            ("sha256", receipt.sha256),
            *(("encrypted to", recipient) for recipient in receipt.recipients),
            ("decrypted sha256", receipt.plain.sha256 if receipt.encryption else ""),
            ("slot", format_time(receipt.slot)),
            ("taken", format_time(receipt.taken)),
            ("duration", humanize_duration(duration) if duration is not None else "-"),
            ("trigger", receipt.trigger or "adopted"),
            (Level.STORED, f"{_CHECK_DESCRIPTIONS[verified.level]} at {format_time(verified.time)}"),
            *_check_rows(selected, backup),
            ("archived", archived),
            ("pinned until", _format_pin_expiry(backup)),
            *(_hold_row(hold, backup) for hold in holds),
            *((release.kind, release.description) for release in releases),
            ("locked until", format_time(receipt.locked_until) if receipt.locked_until else ""),
            ("cluster", f"{receipt.cluster.namespace}/{receipt.cluster.name} {receipt.cluster.id}"),
            ("server version", receipt.cluster.server_version),
            ("leader's data", receipt.leader_check.describe() if receipt.leader_check else ""),
            ("written by", receipt.tool),
            *_signature_rows(selected, receipt),
            ("generation", receipt.inventory.key_generation),
            ("keys", format_key_status(last_prove, receipt.inventory.key_generation, datetime.now(UTC))),
        )
    )
    write_out("")
    print_contents(receipt.snapshot, receipt.inventory)


def _check_rows(selected: SelectedBackups, backup: StoredBackup) -> Iterator[tuple[str, str]]:
    """Yield rows for the last verification and the last drill, which count as they do in a report."""
    is_secondary = selected.target_name != PRIMARY
    examiner = Examiner(
        selected.store, selected.trusted, _ALWAYS, datetime.now(UTC), stored=True, secondary=is_secondary
    )
    reported, rejected = examiner.examine(backup)
    outcomes = {
        check.kind: f"{format_time(check.time)}, {format_check_result(check)}" for check in reported.findings
    }
    for kind in (AttestationKind.VERIFIED, AttestationKind.DRILLED):
        yield kind, outcomes.get(kind, "no")
    yield "not counted", "; ".join(sorted({attestation.why for attestation in rejected}))


def _collect_holds(
    selected: SelectedBackups, backup: StoredBackup, backups: Iterable[StoredBackup]
) -> Iterator[Hold]:
    """Yield the backup's own holds, and the marks on other backups that hold it."""
    now = datetime.now(UTC)
    yield from read_holds(selected.store, backup, now)
    for marked in marked_backups(backups, now):
        if marked.key != backup.key and is_held_by(marked, backup):
            yield from (hold for hold in read_holds(selected.store, marked, now) if hold.kind in MARK_KINDS)


def _hold_row(hold: Hold, backup: StoredBackup) -> tuple[str, str]:
    if hold.backup != backup.key:
        return "kept for", f"{display_id(hold.backup)}, which has {hold.kind} {hold.description}"
    label = "kept" if hold.kind in {HoldKind.UNKNOWN, HoldKind.CLASS} else hold.kind
    return label, hold.description


def _read_releases(selected: SelectedBackups, backup: StoredBackup) -> list[Release]:
    names = parse_attestation_keys(backup.attestations, MARKS_BY_RELEASE)
    releases, rejected = read_releases(selected.store, names, selected.trusted)
    for name, error in rejected.items():
        print_message(f"warning: ignoring the statement that the backup was {name.kind}: {error.why}")
    return releases


def _format_pin_expiry(backup: StoredBackup) -> str:
    until = backup.pinned_until
    if until is None:
        return ""
    return "forever" if until == FOREVER else format_time(until)


def _signature_rows(selected: SelectedBackups, receipt: Receipt) -> Iterable[tuple[str, str]]:
    """Yield rows for the receipt's trusted signer and the previous backup, or for why it is untrusted."""
    if not selected.trusted:
        return
    try:
        yield (
            "signed by",
            f"the trusted key {verify_receipt_signature(selected.store, receipt, selected.trusted)}",
        )
        yield "previous backup", describe_previous(selected.store, receipt, selected.trusted)
    except VerificationError as error:
        yield "signed by", f"no trusted key: {error.why}"
