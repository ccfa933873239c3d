"""`bao-backup list --others`: the snapshots that other tools stored in the target."""

from __future__ import annotations

from bao_backup.cli.selection.target import OpenTarget
from bao_backup.core.catalog.others import other_snapshots
from bao_backup.core.text import count_in_words, size_in_words, time_in_words
from bao_backup.terminal.output import print_json, print_message, print_table


def list_others(target: OpenTarget, output: str) -> None:
    """Print the objects with other names than ours that look like snapshots, the newest first."""
    listed = other_snapshots(target.store.list(target.path_prefix))
    found = sorted(listed, key=lambda each: (each.modified, each.key), reverse=True)
    if output == "json":
        objects = [{"key": each.key, "size": each.size, "modified": each.modified} for each in found]
        print_json({"location": target.store.location, "count": len(found), "objects": objects})
        return
    rows = [(time_in_words(each.modified), size_in_words(each.size), each.key) for each in found]
    print_table(("STORED", "SIZE", "KEY"), rows, right=("SIZE",))
    if not found:
        print_message(f"no snapshots of other tools found in {target.location}")
        return
    print_message(
        f"{count_in_words(len(found), 'object')} in {target.location} named like a snapshot; "
        "none was read: bao-backup inspect KEY verifies one"
    )
