"""Saves the receipts and attestations of pruned backups in the history, and deletes expired records."""

from collections.abc import Callable, Collection, Mapping, Sequence
from contextlib import suppress
from datetime import timedelta

from bao_backup.core.attestations.history import HistoryEntry, expired_records
from bao_backup.core.catalog.backups import StoredBackup
from bao_backup.core.errors.storage import StorageError, StorageFullError
from bao_backup.core.restore.records import surplus_records
from bao_backup.core.retention.plan import Plan
from bao_backup.flows.attestations.history import collect_history_entry, write_history_entries
from bao_backup.flows.storage.read import map_concurrently
from bao_backup.ports import Store


class HistoryWriter:
    """Writes the history records of one prune.

    After a transient error, the backup's deletion is deferred to the next prune. After any other, it is
    deleted without a record, and `warn` is called: a missing permission or a full disk must not stop
    retention.
    """

    def __init__(self, store: Store, plan: Plan, days: int, warn: Callable[[str], None]) -> None:
        self._store = store
        self._plan = plan
        self._days = days
        self._warn = warn
        self._warned = False

    def collect_entries(
        self, backups: Sequence[StoredBackup], receipts: Mapping[str, bytes | None]
    ) -> tuple[dict[str, HistoryEntry], dict[str, StorageError]]:
        """Read the receipts and attestations of the backups into history entries.

        Returns the entries and the transient read errors, both by backup key. A backup with such an error has
        no entry, and must be left to the next prune. `receipts` are those that have been read already.
        """
        by_key = {backup.key: backup for backup in backups}
        entries: dict[str, HistoryEntry] = {}
        deferred: dict[str, StorageError] = {}

        def read(key: str) -> None:
            if deferred:  # the store is not responding, and each attempt may take minutes
                first_failed_key = next(iter(deferred.copy()))
                deferred[key] = deferred[first_failed_key]
                return
            entry, errors = collect_history_entry(self._store, by_key[key], receipts.get(key))
            if errors and errors[-1].transient:
                deferred[key] = errors[-1]
                return
            entries[key] = entry
            if errors:
                self._warn_once(errors[0])

        map_concurrently(read, list(by_key))
        return entries, deferred

    def write_before_deletion(self, entries: Sequence[HistoryEntry]) -> Sequence[HistoryEntry]:
        """Write the entries before their backups are deleted. Returns them unwritten if the store is full.

        Raises a transient StorageError.
        """
        try:
            self._write(entries)
        except StorageFullError:
            return entries
        except StorageError as error:
            if error.transient:
                raise
            self._warn_once(error)
        return ()

    def write_after_deletion(self, entries: Sequence[HistoryEntry]) -> None:
        """Write the entries that did not fit earlier, now that the deletions have freed space."""
        try:
            self._write(entries)
        except StorageError as error:
            self._warn_once(error)

    def delete_expired(self, folder: str, listed_keys: Collection[str]) -> None:
        """Delete the history records among `listed_keys` that have expired, and surplus restore records.

        In case the local clock is ahead, "now" is never later than the time at which the store received its
        newest backup.
        """
        if self._plan.made is not None:
            now = min(self._plan.made, max(decision.backup.modified for decision in self._plan.decisions))
            expired = expired_records(listed_keys, folder, now, self._days)
            expired += surplus_records(listed_keys, folder, now - timedelta(days=self._days))
            if expired:
                with suppress(StorageError):  # the next prune tries again
                    self._store.delete_many(expired)

    def _write(self, entries: Sequence[HistoryEntry]) -> None:
        if entries:
            now = self._plan.made or max(decision.backup.modified for decision in self._plan.decisions)
            write_history_entries(self._store, entries, now, self._days)

    def _warn_once(self, error: StorageError) -> None:
        if not self._warned:
            self._warned = True
            self._warn(f"reports will have no record of the deleted backups: {error.message}")
