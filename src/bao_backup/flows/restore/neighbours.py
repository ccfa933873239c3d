"""Looks for another backup of the cluster that fits a server's data better than the restored one."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from datetime import datetime
from typing import NamedTuple

from bao_backup.core.catalog.backups import StoredBackup
from bao_backup.core.catalog.listing import catalogue
from bao_backup.core.catalog.names import parse_key
from bao_backup.core.errors.keys import IdentityError
from bao_backup.core.errors.storage import StorageError
from bao_backup.core.errors.verification import VerificationError
from bao_backup.core.restore.data_origin import MOST_NEIGHBOURS, Likeness, likeness, neighbours_of
from bao_backup.core.snapshot.record_comparison import RecordComparison
from bao_backup.flows.restore.compare import StoredSnapshot
from bao_backup.flows.storage.read import Readable, read_receipt


class Rival(NamedTuple):
    """A neighbour that fits better, and its comparison with the server and the backup."""

    key: str
    comparison: RecordComparison


class Neighbours:
    """The backups beside a restored one.

    Args:
        store: where they are. A file has no neighbours.
        key: of the restored backup.
        former: the key of the safety backup, which is compared anyway. May be empty.
        until: the time of the restore. A later backup has the writes of clients since, and is left out.
        identities: decrypt the encrypted ones.

    Attributes:
        warnings: which neighbours the last search could not compare.
    """

    def __init__(
        self, store: Readable, key: str, former: str, until: datetime, identities: Sequence[object] = ()
    ) -> None:
        self._store = store
        self._identities = identities
        self._key = key
        self._former = former
        self._until = until
        self.warnings: list[str] = []

    def find_rival(self, compare: Callable[[StoredSnapshot], RecordComparison]) -> Rival | None:
        """Compare outwards from the backup, in both directions, until the rest is ruled out.

        Args:
            compare: compares the server with the backup and this neighbour. Its errors of the server pass.
        """
        self.warnings = []
        for side in self._sides():
            for backup in self._candidates(side):
                try:
                    comparison = compare(
                        StoredSnapshot(self._store, self._store.head(backup.key), self._identities)
                    )
                except (StorageError, VerificationError, IdentityError) as error:
                    self.warnings.append(f"not compared with the backup {backup.key}: {error.why}")
                    continue
                found = likeness(comparison)
                if found in {Likeness.CERTAIN, Likeness.CLOSER}:
                    return Rival(backup.key, comparison)
                if found is Likeness.RULED_OUT or not comparison.backup_differences:
                    break
        return None

    def _sides(self) -> tuple[list[StoredBackup], ...]:
        prefix = self._key.rpartition("/")[0]
        if not self._store.location or parse_key(self._key, prefix) is None:
            return ()
        try:
            return neighbours_of(self._key, catalogue(self._store.list(prefix), prefix))
        except StorageError as error:
            self.warnings.append(f"not compared with the cluster's other backups: {error.why}")
            return ()

    def _candidates(self, side: list[StoredBackup]) -> Iterator[StoredBackup]:
        earlier = (
            backup
            for backup in side
            if backup.key != self._former
            and backup.taken <= self._until
            # A key has the time of its slot, which may have been filled after the restore.
            and time_of(self._store, backup.key, backup.taken) <= self._until
        )
        for number, backup in enumerate(earlier):
            if number == MOST_NEIGHBOURS:
                self.warnings.append(f"not compared with {backup.key} or more distant backups")
                return
            yield backup


def time_of(store: Readable, key: str, default: datetime) -> datetime:
    """When a backup was taken, by its receipt. `default` if no receipt says so."""
    try:
        return read_receipt(store, key).taken or default
    except (StorageError, VerificationError):
        return default
