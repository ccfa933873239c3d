"""Writes and reads the restore records in one of a cluster's folders."""

from contextlib import suppress
from datetime import datetime

import msgspec

from bao_backup import __version__
from bao_backup.core.catalog.listing import build_catalog
from bao_backup.core.catalog.names import (
    RestoreEvent,
    RestoreRecordName,
    parse_restore_record_keys,
    restore_record_key,
    restore_records_folder,
)
from bao_backup.core.errors.storage import ObjectExistsError, StorageError
from bao_backup.core.errors.verification import VerificationError
from bao_backup.core.restore.records import (
    MAX_RECORD_BYTES,
    LaterRestore,
    RestoreRecord,
    decode_restore_record,
    may_hold_records,
)
from bao_backup.flows.storage.read import map_concurrently, read_small
from bao_backup.ports import Store


class RecordFolder:
    """The restore records of the cluster at `prefix`, as listed when this object is created.

    Listing and writing raise StorageError.
    """

    def __init__(self, store: Store, prefix: str) -> None:
        self._store = store
        self._prefix = prefix
        keys = [stored.key for stored in store.list(restore_records_folder(prefix))]
        self._attempts = parse_restore_record_keys(keys, prefix, RestoreEvent.ATTEMPTED)
        self._successes = parse_restore_record_keys(keys, prefix, RestoreEvent.SUCCEEDED)

    def find_attempt(self, document_id: str) -> datetime | None:
        """Return the time of a document's first attempt, or None if none is recorded."""
        return next((name.moment for name in self._attempts if name.id == document_id), None)

    def restores_since(self, attempted: datetime) -> list[LaterRestore]:
        """Return the restores that have succeeded since that time, oldest first."""
        later = {restore_record_key(name): name for name in self._successes if name.moment >= attempted}
        servers = map_concurrently(self._read_servers, list(later))
        return [LaterRestore(attempted, name.moment, servers[key]) for key, name in later.items()]

    def record_attempt(self, document_id: str, document: str, created: datetime) -> None:
        """Record a document's first attempt, unless the folder is another tool's."""
        if self._attempts or may_hold_records(build_catalog(self._store.list(self._prefix), self._prefix)):
            self._write(
                RestoreRecordName(self._prefix, created, document_id, RestoreEvent.ATTEMPTED), document
            )

    def record_success(
        self, document_id: str, document: str | None, servers: tuple[str, ...], now: datetime
    ) -> None:
        """Record a successful restore, if the folder has an attempt that it could supersede."""
        if self._attempts:
            moment = max(now, self._attempts[-1].moment)  # this machine's clock may be behind
            name = RestoreRecordName(self._prefix, moment, document_id, RestoreEvent.SUCCEEDED)
            self._write(name, document, servers)

    def _write(self, name: RestoreRecordName, document: str | None, servers: tuple[str, ...] = ()) -> None:
        record = RestoreRecord(document=document, servers=servers, tool=f"bao-backup {__version__}")
        with suppress(ObjectExistsError):  # another start of the same run
            self._store.create(restore_record_key(name), msgspec.json.encode(record))

    def _read_servers(self, key: str) -> tuple[str, ...]:
        """Return a record's servers, or none if it is unreadable: its key still proves the restore."""
        try:
            return decode_restore_record(read_small(self._store, key, MAX_RECORD_BYTES), key).servers
        except StorageError, VerificationError:
            return ()
