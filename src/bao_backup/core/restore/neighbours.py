"""Tells a backup from its neighbours: the other backups of its cluster, which share most of its records.

A server whose records differ from the backup's was written to since, or has the data of a neighbour
(docs/decisions/0017-evidence-of-a-restore.md).
"""

from __future__ import annotations

from collections.abc import Iterable
from enum import StrEnum

from bao_backup.core.catalog.backups import StoredBackup
from bao_backup.core.snapshot.record_comparison import RecordComparison

#: How many newer backups are compared at most, and how many older ones.
MOST_NEIGHBOURS = 5


class Likeness(StrEnum):
    """How well a neighbour fits a server's data, compared with the backup."""

    #: The server has a write of the neighbour that the backup lacks: its data is not the backup's.
    CERTAIN = "certain"
    #: The server differs less from the neighbour. Clients that delete records can cause that, too.
    CLOSER = "closer"
    #: It makes no difference to the server's data which of the two was restored.
    NO_CLOSER = "no closer"
    #: The server has a write of the backup that the neighbour lacks. So do the backups beyond it.
    RULED_OUT = "ruled out"


def neighbours_of(key: str, backups: Iterable[StoredBackup]) -> tuple[list[StoredBackup], ...]:
    """The newer and the older backups, each nearest first. `backups` are sorted newest first."""
    present = [backup for backup in backups if not backup.lost]
    for place, backup in enumerate(present):
        if backup.key == key:
            return present[:place][::-1], present[place + 1 :]
    return ()


def likeness(comparison: RecordComparison) -> Likeness:
    """Judge a comparison in which a neighbour took the place of the data from before."""
    if comparison.before_witnesses_held:
        return Likeness.CERTAIN
    if comparison.backup_witnesses_held:
        return Likeness.RULED_OUT
    closer = comparison.before_differences < comparison.backup_differences
    return Likeness.CLOSER if closer else Likeness.NO_CLOSER


def needs_neighbours(comparison: RecordComparison) -> bool:
    """Whether a restore that was seen to be applied must rule out the neighbours: over 1% has changed."""
    return 100 * comparison.backup_missing > comparison.backup


def describe_likeness(key: str, comparison: RecordComparison) -> str:
    """Why the server's data may be that of the neighbour `key`."""
    if likeness(comparison) is Likeness.CERTAIN:
        count = comparison.before_witnesses_held
        return f"it holds another backup's data: {count:,} of its records are in {key}, and not in this one"
    return (
        f"it differs less from {key} ({comparison.before_differences:,} records) than from this backup"
        f" ({comparison.backup_differences:,}): that one was restored, or clients deleted the same records"
    )
