"""Warns of a backup that lacks what an older one still holds."""

from __future__ import annotations

from collections.abc import Sequence

from bao_backup.core.catalog.backups import StoredBackup
from bao_backup.core.catalog.listing import age_order
from bao_backup.core.catalog.selection import good_backups
from bao_backup.core.errors.base import BaoBackupError
from bao_backup.core.snapshot.inventory_change import DEFAULT_DROP_PERCENT, lost_areas, lost_since
from bao_backup.core.text import count_in_words
from bao_backup.flows.catalog.read import Readable, read_receipt


def describe_fuller(store: Readable, chosen: StoredBackup, backups: Sequence[StoredBackup]) -> str:
    """Name the last backup before a loss that nobody accepted, if the `chosen` one still lacks the data.

    Empty without a mark of such a loss (see `inventory_watch`): then this reads nothing. `backups` are the
    cluster's, newest first.
    """
    marked = [backup for backup in backups if backup.shrunk and age_order(backup) <= age_order(chosen)]
    if not marked:
        return ""
    fuller = next(good_backups(each for each in backups if age_order(each) < age_order(marked[-1])), None)
    if fuller is None:
        return ""
    try:
        before, after = (read_receipt(store, each.key) for each in (fuller, chosen))
    except BaoBackupError as error:
        return f"{marked[-1].key} has shrunk, and the backups could not be compared: {error.why}"
    areas = lost_areas(before.inventory, after.inventory, DEFAULT_DROP_PERCENT)
    if not areas and (slowly := lost_since(before.peaks, after.inventory, DEFAULT_DROP_PERCENT)):
        lacking = count_in_words(sum(area.lost for area in slowly), "record")
        return f"{chosen.key} lacks {lacking} that earlier backups held: is it the right one?"
    lost = sum(area.lost for area in areas)
    if not lost:
        return ""  # a restore brought it back
    return (
        f"{chosen.key} lacks {count_in_words(lost, 'record')} that {fuller.key} holds: is it the right one?"
    )
