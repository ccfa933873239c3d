"""`bao-backup diff`: compares two backups without any key."""

from __future__ import annotations

import click

from bao_backup.adapters.system import SystemClock
from bao_backup.cli.selection.cluster import ClusterSelection, selection_options
from bao_backup.cli.selection.snapshot import NamedSnapshot, find_snapshots
from bao_backup.core.snapshot.contents import Inventory, SnapshotMeta
from bao_backup.core.snapshot.inventory_change import AreaChange, area_changes
from bao_backup.core.text import count_in_words, size_in_words
from bao_backup.core.values import Value
from bao_backup.flows.catalog.read import read_receipt, read_whole
from bao_backup.flows.run_context import RunContext
from bao_backup.terminal.output import (
    output_option,
    print_json,
    print_message,
    print_table,
    quiet_option,
    write_out,
)
from bao_backup.terminal.progress import reporter_for
from bao_backup.wiring import stopped_by_signals

EPILOG = """\b
Examples:
  bao-backup diff --config clusters.yaml 5c7ad90e latest
  bao-backup diff before.snap after.snap
"""


class _Side(Value, frozen=True, kw_only=True, omit_defaults=False):
    """One of the two backups."""

    name: str
    snapshot: SnapshotMeta
    inventory: Inventory


@click.command("diff", epilog=EPILOG)
@selection_options
@output_option
@click.argument("first", metavar="A")
@click.argument("second", metavar="B")
@quiet_option
def diff_command(*, source: ClusterSelection, output: str, first: str, second: str, quiet: bool) -> None:
    """Show what changed from A to B: mounts, entries, seal, unseal keys, version.

    A and B are files on this machine, or backups in the store: a key, or "latest". Of a backup in the store
    only the receipt is read. No unseal key is needed. `secrets diff` compares single secrets with their keys.
    """
    with stopped_by_signals() as stop, reporter_for(quiet=quiet) as reporter:
        context = RunContext(SystemClock(), stop, reporter)
        before, after = (_read(found, context) for found in find_snapshots((first, second), source))
    changes = area_changes(before.inventory, after.inventory)
    if output == "json":
        print_json({"before": before, "after": after, "areas": changes})
        return
    names, *facts = zip(("", *_FACTS), _facts(before), _facts(after), strict=True)
    differing = [fact for fact in facts if fact[1] != fact[2]]
    if not differing and not changes:
        write_out("no difference")
        return
    print_table(("", "A", "B"), [names, *differing])
    if changes:
        write_out("")
        print_table(
            ("AREA", "ENTRIES", "CHANGE", "SIZE"),
            [_row(change) for change in changes],
            right=("ENTRIES", "CHANGE", "SIZE"),
        )
    print_message(f"{count_in_words(len(changes), 'area')} changed")


def _read(found: NamedSnapshot, context: RunContext) -> _Side:
    """The inventory of a stored backup from its receipt, that of a file from the file itself."""
    if found.selected is None:
        contents = read_whole(found.store, found.stored, context)
        return _Side(name=found.name, snapshot=contents.meta, inventory=contents.inventory)
    receipt = read_receipt(found.store, found.stored.key)
    return _Side(name=receipt.key, snapshot=receipt.snapshot, inventory=receipt.inventory)


_FACTS = ("raft index", "servers", "newest version", "seal", "key generation", "barrier key term", "entries")


def _facts(side: _Side) -> tuple[str, ...]:
    inventory = side.inventory
    return (
        side.name.rpartition("/")[2],
        str(side.snapshot.index),
        ", ".join(sorted(server.id for server in side.snapshot.servers)),
        inventory.server_version,
        inventory.seal_in_words,
        inventory.key_generation[:12],
        str(inventory.barrier_term),
        str(inventory.entries),
    )


def _row(change: AreaChange) -> tuple[str, ...]:
    state = (
        "new" if not change.entries_before else "gone" if not change.entries_after else f"{-change.lost:+}"
    )
    grown = change.size_after - change.size_before
    return (
        change.name,
        str(change.entries_after),
        state,
        f"{'-' if grown < 0 else '+'}{size_in_words(abs(grown))}",
    )
