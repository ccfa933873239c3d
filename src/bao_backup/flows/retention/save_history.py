"""Keeps the evidence of the backups that one prune deletes, and deletes the history that is old enough."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from contextlib import suppress

from bao_backup.core.attestations.history import Entry, expired_records
from bao_backup.core.catalog.backups import StoredBackup
from bao_backup.core.errors.storage import StorageError, StorageFullError
from bao_backup.core.retention.plan import Plan
from bao_backup.flows.attestations.history import read_entry, write_entries
from bao_backup.flows.storage.read import concurrently
from bao_backup.ports import Store


class EvidenceKeeper:
    """The history of one prune.

    After a transient error, the backup waits for the next prune. After any other, it is deleted without its
    evidence, and `warn` is called: a missing right or a full disk must not stop retention.
    """

    def __init__(self, store: Store, plan: Plan, days: int, warn: Callable[[str], None]) -> None:
        self._store = store
        self._plan = plan
        self._days = days
        self._warn = warn
        self._warned = False

    def read(
        self, backups: Sequence[StoredBackup], receipts: Mapping[str, bytes | None]
    ) -> tuple[dict[str, Entry], dict[str, StorageError]]:
        """The entries of the backups, and the errors of those that must wait."""
        by_key = {backup.key: backup for backup in backups}
        entries: dict[str, Entry] = {}
        waiting: dict[str, StorageError] = {}

        def read(key: str) -> None:
            if waiting:  # the store does not answer, and each attempt may take minutes
                waiting[key] = waiting[next(iter(waiting.copy()))]
                return
            entry, errors = read_entry(self._store, by_key[key], receipts.get(key))
            if errors and errors[-1].transient:
                waiting[key] = errors[-1]
                return
            entries[key] = entry
            if errors:
                self._lose(errors[0])

        concurrently(read, list(by_key))
        return entries, waiting

    def write(self, entries: Sequence[Entry]) -> Sequence[Entry]:
        """Write the entries before their backups are deleted. Returns those that found no space.

        Raises a transient StorageError.
        """
        try:
            self._write(entries)
        except StorageFullError:
            return entries
        except StorageError as error:
            if error.transient:
                raise
            self._lose(error)
        return ()

    def write_late(self, entries: Sequence[Entry]) -> None:
        """Write the entries into the space that their backups left."""
        try:
            self._write(entries)
        except StorageError as error:
            self._lose(error)

    def expire(self, folder: str, listed: Iterable[str]) -> None:
        """Delete the records among `listed` that are old enough, by this clock and by the store's."""
        if self._plan.made is not None:
            now = min(self._plan.made, max(each.backup.modified for each in self._plan.decisions))
            if expired := expired_records(listed, folder, now, self._days):
                with suppress(StorageError):  # the next prune tries again
                    self._store.delete_many(expired)

    def _write(self, entries: Sequence[Entry]) -> None:
        if entries:
            now = self._plan.made or max(each.backup.modified for each in self._plan.decisions)
            write_entries(self._store, entries, now, self._days)

    def _lose(self, error: StorageError) -> None:
        if not self._warned:
            self._warned = True
            self._warn(f"reports will have no record of the deleted backups: {error.message}")
