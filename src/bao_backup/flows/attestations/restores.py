"""Reads restore records, and hands them over to the primary target."""

from collections.abc import Iterable
from contextlib import suppress
from datetime import datetime

from bao_backup.core.catalog.backups import StoredBackup
from bao_backup.core.catalog.names import (
    RestoreEvent,
    RestoreRecordName,
    parse_restore_record_keys,
    restore_record_key,
    restore_records_folder,
)
from bao_backup.core.errors.storage import StorageError
from bao_backup.core.errors.verification import VerificationError
from bao_backup.core.restore.records import (
    ANNOUNCED_WITHIN,
    MAX_RECORD_BYTES,
    RecordedRestore,
    RestoreRecord,
    decode_restore_record,
)
from bao_backup.flows.storage.read import Readable, map_concurrently, read_small
from bao_backup.ports import Store


def list_restores(store: Readable, prefix: str, since: datetime) -> list[RestoreRecordName]:
    """Return the names of the restores' records from that time on, oldest first. Raises StorageError."""
    keys = [stored.key for stored in store.list(restore_records_folder(prefix))]
    names = parse_restore_record_keys(keys, prefix, RestoreEvent.SUCCEEDED)
    return [name for name in names if name.moment >= since.replace(microsecond=0)]


def hand_over_restores(
    secondary: Readable, backups: Iterable[StoredBackup], primary: Store, prefix: str, now: datetime
) -> None:
    """Copy the recent records that only a secondary target has, so that the next backup announces them.

    A restore leaves them there while the primary target is down or lost. If a fallback took one of its
    `backups` afterwards, that has announced the restore. Raises StorageError.
    """
    since = max([now - ANNOUNCED_WITHIN, *(backup.taken for backup in backups if backup.taken_by_fallback)])
    if recent := set(list_restores(secondary, prefix, since)):
        for key in map(restore_record_key, recent.difference(list_restores(primary, prefix, since))):
            primary.create(key, read_small(secondary, key, MAX_RECORD_BYTES))


def read_restores(store: Readable, names: Iterable[RestoreRecordName]) -> list[RecordedRestore]:
    """Read the records with these names, in that order. One that cannot be read still counts."""

    def read(key: str) -> RestoreRecord | None:
        with suppress(StorageError, VerificationError):
            return decode_restore_record(read_small(store, key, MAX_RECORD_BYTES), key)
        return None

    times = {restore_record_key(name): name.moment for name in names}
    records = map_concurrently(read, list(times))
    return [RecordedRestore(time, records[key]) for key, time in times.items()]
