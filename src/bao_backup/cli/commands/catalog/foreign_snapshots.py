"""`bao-backup list --others`: prints the snapshots that other tools stored in the target."""

from bao_backup.cli.selection.target import (
    OpenTarget,
)
from bao_backup.core.catalog.unmanaged import foreign_snapshots
from bao_backup.core.formatting import format_count, format_size, format_time
from bao_backup.terminal.output import (
    print_json,
    print_message,
    print_table,
)


def print_foreign_snapshots(target: OpenTarget, output: str) -> None:
    """Print the objects that look like other tools' snapshots, newest first."""
    listed = foreign_snapshots(target.store.list(target.path_prefix))
    snapshots = sorted(listed, key=lambda stored: (stored.modified, stored.key), reverse=True)
    if output == "json":
        objects = [
            {"key": stored.key, "size": stored.size, "modified": stored.modified} for stored in snapshots
        ]
        print_json({"location": target.store.location, "count": len(snapshots), "objects": objects})
        return
    rows = [(format_time(stored.modified), format_size(stored.size), stored.key) for stored in snapshots]
    print_table(("STORED", "SIZE", "KEY"), rows, right=("SIZE",))
    if not snapshots:
        print_message(f"no snapshots of other tools found in {target.location}")
        return
    print_message(
        f"{format_count(len(snapshots), 'object')} in {target.location} named like a snapshot; "
        "none was read: bao-backup inspect KEY verifies one"
    )
