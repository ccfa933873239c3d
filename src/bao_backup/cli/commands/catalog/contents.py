"""Prints what a snapshot holds, for `show` and `inspect`."""

from bao_backup.core.formatting import format_size
from bao_backup.core.snapshot.contents import Inventory, SnapshotMeta
from bao_backup.terminal.output import (
    print_pairs,
    print_table,
    write_out,
)


def print_contents(meta: SnapshotMeta, inventory: Inventory) -> None:
    """Print the contents of a snapshot."""
    print_pairs(
        (
            ("raft index, term", f"{meta.index}, {meta.term}"),
            ("snapshot id", meta.id),
            (
                "servers",
                ", ".join(f"{server.id} {server.address} ({server.suffrage})" for server in meta.servers),
            ),
            ("newest version", inventory.server_version),
            ("seal", inventory.seal_in_words),
            ("own seals", inventory.sealed_namespaces_in_words),
            ("barrier key term", str(inventory.barrier_term or "")),
            ("entries", f"{inventory.entries}, {format_size(inventory.size)}"),
            (
                "inventory",
                "" if inventory.complete else "incomplete: the snapshot has records in an unknown format",
            ),
        )
    )
    write_out("")
    rows = [
        (area.name, str(area.entries), format_size(area.size))
        for area in sorted(inventory.areas, key=lambda area: -area.size)
    ]
    print_table(("AREA", "ENTRIES", "SIZE"), rows, right=("ENTRIES", "SIZE"))
