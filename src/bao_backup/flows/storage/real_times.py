"""Finds out when late backups were really taken. A key has only the slot, and a run may be hours late."""

from collections.abc import Sequence
from datetime import datetime, timedelta

from msgspec.structs import replace

from bao_backup.core.catalog.backups import FOREVER, StoredBackup
from bao_backup.core.catalog.selection import Selection
from bao_backup.core.errors.storage import StorageError
from bao_backup.core.errors.verification import VerificationError
from bao_backup.flows.storage.read import Readable, map_concurrently, read_receipt

#: A backup that was stored within this time of its slot counts as taken at the slot.
PUNCTUAL = timedelta(minutes=5)
#: How many receipts are read at most, for the newest backups and before each time limit.
MAX_RECEIPTS = 200


def read_backup_time(store: Readable, key: str, default: datetime) -> datetime:
    """Return when a backup was taken according to its receipt, or `default` if that is unavailable."""
    try:
        return read_receipt(store, key).taken or default
    except StorageError, VerificationError:
        return default


def with_real_times(
    store: Readable, backups: Sequence[StoredBackup], selection: Selection, *, only_to_select: bool = False
) -> tuple[StoredBackup, ...]:
    """Return all `backups`, which are newest first, with `taken_late` set on those that were late.

    Only a backup that was stored well after its slot can be late. In a moved bucket that is every backup. So
    receipts are read only for the newest ones, and for those that a time limit of `selection` may affect.
    With `only_to_select`, the newest ones are skipped.
    """
    stored_late = [backup for backup in backups if backup.modified - backup.taken > PUNCTUAL]
    slots: dict[str, datetime] = {}
    for limit in filter(None, (None if only_to_select else FOREVER, selection.since, selection.until)):
        before_limit = [backup for backup in stored_late if backup.taken <= limit]
        slots |= {backup.key: backup.taken for backup in before_limit[:MAX_RECEIPTS]}
    times = map_concurrently(lambda key: read_backup_time(store, key, slots[key]), list(slots))
    late = {key: time for key, time in times.items() if time - slots[key] > PUNCTUAL}
    return tuple(replace(backup, taken_late=late.get(backup.key)) for backup in backups)
