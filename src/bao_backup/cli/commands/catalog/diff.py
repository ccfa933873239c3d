"""`bao-backup diff`: compares two backups without any key."""

import click

from bao_backup.adapters.system import SystemClock
from bao_backup.cli.selection.cluster import ClusterSelection, selection_options
from bao_backup.cli.selection.encryption import identity_option
from bao_backup.cli.selection.snapshot import SnapshotResolver
from bao_backup.core import shell
from bao_backup.core.catalog.names import display_id
from bao_backup.core.formatting import format_count, format_size
from bao_backup.core.snapshot.contents import Inventory, SnapshotMeta
from bao_backup.core.snapshot.inventory_diff import AreaChange, area_changes, part_changes
from bao_backup.core.values import Value
from bao_backup.flows.run_context import RunContext
from bao_backup.flows.verify.reader import read_contents
from bao_backup.flows.verify.source import SnapshotSource
from bao_backup.terminal.output import (
    output_option,
    print_json,
    print_message,
    print_table,
    quiet_option,
    write_out,
)
from bao_backup.terminal.progress import create_reporter
from bao_backup.wiring import cancel_on_signals

EPILOG = """\b
Examples:
  bao-backup diff --config clusters.yaml 5c7ad90e latest
  bao-backup diff before.snap after.snap
Only the receipt of a backup is read, if it has one. To compare the secrets
themselves, use `bao-backup secrets diff`.
"""


class _Side(Value, frozen=True, kw_only=True, omit_defaults=False):
    """One of the two backups."""

    name: str
    snapshot: SnapshotMeta
    inventory: Inventory


@click.command("diff", epilog=EPILOG)
@selection_options
@identity_option
@output_option
@click.argument("first", metavar="A")
@click.argument("second", metavar="B")
@quiet_option
def diff_command(*, source: ClusterSelection, output: str, first: str, second: str, quiet: bool) -> None:
    """Show what changed from A to B: mounts, entries, seal, unseal keys, version.

    A and B are files, or backups: an ID from `list`, a key, or "latest". No unseal keys are needed.
    """
    with cancel_on_signals() as stop, create_reporter(quiet=quiet) as reporter:
        context = RunContext(SystemClock(), stop, reporter)
        snapshots = SnapshotResolver(source)

        def read_both() -> tuple[list[SnapshotSource], list[_Side]]:
            sources = [snapshots.open(name, context)[1] for name in (first, second)]
            return sources, list(map(_read_side, sources))

        sources, (before, after) = snapshots.with_failover(read_both)
    unread_ids = dict.fromkeys(display_id(snapshot.stored.key) for snapshot in sources if snapshot.receipt)
    if unread_ids:
        template = "receipt of {} was" if len(unread_ids) == 1 else "receipts of {} were"
        verify = f"to read a backup itself, run bao-backup verify {shell.operands(next(iter(unread_ids)))}"
        print_message(f"only the {template.format(' and '.join(unread_ids))} read; {verify}")
    changes = area_changes(before.inventory, after.inventory)
    parts = part_changes(before.inventory, after.inventory)
    if output == "json":
        print_json({"before": before, "after": after, "areas": changes, "parts": parts})
        return
    names, *properties = zip(
        ("", *_PROPERTY_LABELS), _property_values(before), _property_values(after), strict=True
    )
    differing = [(label, old, new) for label, old, new in properties if old != new]
    if not differing and not changes and not parts:
        write_out("no difference")
        return
    print_table(("", "A", "B"), [names, *differing])
    if changes or parts:
        write_out("")
        print_table(
            ("AREA", "ENTRIES", "CHANGE", "SIZE"),
            [_change_row(change) for change in sorted((*changes, *parts), key=lambda change: change.name)],
            right=("ENTRIES", "CHANGE", "SIZE"),
        )
    print_message(f"{format_count(len(changes), 'area')} changed")
    for side in (before, after):
        if not side.inventory.complete:
            print_message(f"warning: {side.name} has records in an unknown format, which are not counted")
        elif side.inventory.parts is None:
            print_message(f"{side.name} does not count KV 2 values or the mounts in namespaces")


def _read_side(source: SnapshotSource) -> _Side:
    """Take a backup's inventory from its receipt, or read the snapshot if it has none."""
    receipt = source.receipt
    if receipt is not None:
        if receipt.size != source.stored.size:
            print_message(
                f"warning: the size of {receipt.key} differs from its receipt: "
                f"run bao-backup verify {shell.operands(display_id(receipt.key))}"
            )
        return _Side(name=receipt.key, snapshot=receipt.snapshot, inventory=receipt.inventory)
    contents = read_contents(source)
    return _Side(name=source.stored.key, snapshot=contents.meta, inventory=contents.inventory)


_PROPERTY_LABELS = (
    "raft index",
    "servers",
    "newest version",
    "seal",
    "key generation",
    "barrier key term",
    "entries",
)


def _property_values(side: _Side) -> tuple[str, ...]:
    """Return the backup's name, followed by its values in the order of `_PROPERTY_LABELS`."""
    inventory = side.inventory
    return (
        display_id(side.name).rpartition("/")[2],
        str(side.snapshot.index),
        ", ".join(sorted(server.id for server in side.snapshot.servers)),
        inventory.server_version,
        inventory.seal_in_words,
        inventory.key_generation[:12],
        str(inventory.barrier_term),
        str(inventory.entries),
    )


def _change_row(change: AreaChange) -> tuple[str, ...]:
    if not change.entries_before:
        state = "new"
    elif not change.entries_after:
        state = "gone"
    else:
        state = f"{-change.lost:+}"
    size_delta = change.size_after - change.size_before
    return (
        change.name,
        str(change.entries_after),
        state,
        f"{'-' if size_delta < 0 else '+'}{format_size(abs(size_delta))}",
    )
