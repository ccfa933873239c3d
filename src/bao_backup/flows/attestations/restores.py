"""Reads restore records."""

from collections.abc import Iterable
from contextlib import suppress

from bao_backup.core.catalog.names import RestoreRecordName, restore_record_key
from bao_backup.core.errors.storage import StorageError
from bao_backup.core.errors.verification import VerificationError
from bao_backup.core.restore.records import (
    MAX_RECORD_BYTES,
    RecordedRestore,
    RestoreRecord,
    decode_restore_record,
)
from bao_backup.flows.storage.read import Readable, map_concurrently, read_small


def read_restores(store: Readable, names: Iterable[RestoreRecordName]) -> list[RecordedRestore]:
    """Read the records with these names, in that order. One that cannot be read still counts."""

    def read(key: str) -> RestoreRecord | None:
        with suppress(StorageError, VerificationError):
            return decode_restore_record(read_small(store, key, MAX_RECORD_BYTES), key)
        return None

    times = {restore_record_key(name): name.moment for name in names}
    records = map_concurrently(read, list(times))
    return [RecordedRestore(time, records[key]) for key, time in times.items()]
