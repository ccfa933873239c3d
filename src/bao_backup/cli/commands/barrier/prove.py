"""`bao-backup prove`: decrypts a whole backup with the keys of its cluster."""

from datetime import datetime

import click

from bao_backup import __version__
from bao_backup.adapters.system import SystemClock
from bao_backup.cli.selection.snapshot import OpenSnapshot, SnapshotOpener, attest_snapshot, opening_options
from bao_backup.core.attestations.opened import OpenedBackup
from bao_backup.core.attestations.statement import AttestationKind
from bao_backup.core.formatting import format_count, format_size
from bao_backup.flows.barrier.prove import ProvenBackup, prove, raise_if_unreadable
from bao_backup.terminal.output import output_option, print_json, print_pairs, print_warnings

EPILOG = """\b
Examples:
  bao-backup prove --config clusters.yaml latest --unseal-keys -
  bao-backup prove ./vault.snap --unseal-keys keys.txt
  bao-backup prove --target s3://backups --cluster default/vault latest \\
    --static-key seal.key
Run this only on a machine that you trust: the keys are held in its memory.
"""


@click.command("prove", epilog=EPILOG)
@opening_options
@output_option
@click.argument("what", metavar="FILE|BACKUP")
def prove_command(*, opening: SnapshotOpener, output: str, what: str) -> None:
    """Check that your unseal keys decrypt a whole backup, and that its cluster created it.

    The command checks every key that you pass, and decrypts every record without printing any. It needs no
    server. FILE|BACKUP is a local file, a stored backup, or "latest". A stored backup is then recorded as
    opened, unless its folder may be the OpenBao operator's.
    """
    with opening.open(what) as snapshot:
        proven = prove(snapshot.source, snapshot.unsealed)
        opened = _build_summary(snapshot, proven, SystemClock().now())
        with snapshot.reporter.hide_progress():
            try:
                attest_snapshot(snapshot, AttestationKind.OPENED, opened.sha256, opened)
                if output == "json":
                    print_json(opened)
                else:
                    _print_summary(opened)
                print_warnings(opened.records.warnings)
            finally:  # damage is recorded even if nobody reads the output
                raise_if_unreadable(snapshot.source, proven.records)


def _build_summary(snapshot: OpenSnapshot, proven: ProvenBackup, now: datetime) -> OpenedBackup:
    seal = snapshot.unsealed.barrier.seal
    return OpenedBackup(
        key=snapshot.source.stored.key,
        size=proven.contents.size,
        sha256=proven.contents.sha256,
        time=now,
        key_generation=proven.key_generation,
        seal=seal.type if seal else "",
        records=proven.records,
        keys=snapshot.unsealed.key_checks,
        tool=f"bao-backup {__version__}",
    )


def _print_summary(opened: OpenedBackup) -> None:
    records = opened.records
    closed = f"{records.closed:,} in {format_count(records.closed_namespaces, 'sealed namespace')}"
    print_pairs(
        (
            ("backup", opened.key),
            ("size", format_size(opened.size)),
            ("origin", "authentic: its cluster sealed the checksums"),
            ("key generation", opened.key_generation),
            *(
                (f"keys of {check.namespace}" if check.namespace else "keys", check.describe())
                for check in opened.keys
            ),
            ("records opened", f"{records.opened:,}"),
            ("never encrypted", f"{records.plain:,}"),
            ("not opened", f"{closed}: their keys were not given" if records.closed else ""),
            ("not checked", f"{records.not_checked:,}" if records.not_checked else ""),
            *((f"  {area.name}", f"{area.entries:,}") for area in records.not_checked_areas),
            ("unreadable", f"{records.unreadable:,}" if records.unreadable else ""),
            *((f"  in {area.name}", f"{area.entries:,}") for area in records.unreadable_areas),
            ("verdict", _format_verdict(opened)),
        )
    )


def _format_verdict(opened: OpenedBackup) -> str:
    if not opened.succeeded:
        return "damaged"
    wrong_count = sum(len(check.wrong) for check in opened.keys)
    unchecked = opened.records.not_checked + opened.records.closed
    verdict = f"opened, but not with {wrong_count} of the given keys" if wrong_count else "these keys open it"
    return f"{verdict}; {format_count(unchecked, 'record')} not checked" if unchecked else verdict
