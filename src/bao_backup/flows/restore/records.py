"""Writes and reads the restore records in one of a cluster's folders."""

from contextlib import suppress
from datetime import datetime

import msgspec

from bao_backup.core.catalog.listing import build_catalog
from bao_backup.core.catalog.names import (
    RestoreEvent,
    RestoreRecordName,
    parse_restore_record_keys,
    restore_record_key,
    restore_records_folder,
)
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.errors.storage import ObjectExistsError
from bao_backup.core.restore.records import RecordedRestore, RestoreRecord, may_hold_records
from bao_backup.flows.attestations.restores import read_restores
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

    def restores_since(self, attempted: datetime) -> tuple[RecordedRestore, ...]:
        """Return the restores that have succeeded since that time, oldest first."""
        later = (name for name in self._successes if name.moment >= attempted)
        return tuple(read_restores(self._store, later))

    def record_attempt(self, document_id: str, record: RestoreRecord, created: datetime) -> None:
        """Record a document's first attempt, unless the folder is another tool's."""
        if self._is_own(if_empty=True):
            self._write(RestoreRecordName(self._prefix, created, document_id, RestoreEvent.ATTEMPTED), record)

    def record_success(
        self, document_id: str, record: RestoreRecord, now: datetime, *, has_document: bool
    ) -> None:
        """Record a restore that the servers have or may have applied.

        Raises ConfigurationError if the folder may be another tool's. Only a document makes an empty folder
        the cluster's: without one, the target may be a snapshot agent's.
        """
        if not self._is_own(if_empty=has_document):
            location = f"{self._store.location}/{self._prefix}"
            raise ConfigurationError("record the restore", f"{location} has no backup of bao-backup")
        moment = max([now, *(name.moment for name in self._attempts)])  # this machine's clock may be behind
        self._write(RestoreRecordName(self._prefix, moment, document_id, RestoreEvent.SUCCEEDED), record)

    def _is_own(self, *, if_empty: bool) -> bool:
        if self._attempts or self._successes:
            return True
        backups = build_catalog(self._store.list(self._prefix), self._prefix)
        return may_hold_records(backups) if backups else if_empty

    def _write(self, name: RestoreRecordName, record: RestoreRecord) -> None:
        with suppress(ObjectExistsError):  # another start of the same run
            self._store.create(restore_record_key(name), msgspec.json.encode(record))
