"""Searches for another backup of the cluster that matches a server's data better than the restored one."""

from collections.abc import Callable, Iterator, Sequence
from datetime import datetime
from typing import NamedTuple

from bao_backup.core.catalog.backups import StoredBackup
from bao_backup.core.catalog.listing import build_catalog
from bao_backup.core.catalog.names import parse_key
from bao_backup.core.errors.keys import IdentityError
from bao_backup.core.errors.storage import StorageError
from bao_backup.core.errors.verification import VerificationError
from bao_backup.core.restore.data_origin import (
    MAX_NEIGHBOURS,
    Similarity,
    classify_similarity,
    split_neighbours,
)
from bao_backup.core.snapshot.record_comparison import RecordComparison
from bao_backup.flows.restore.compare import StoredSnapshot
from bao_backup.flows.storage.read import Readable
from bao_backup.flows.storage.real_times import read_backup_time


class BetterMatch(NamedTuple):
    """A neighbouring backup that matches the server better, and the comparison that shows it."""

    key: str
    comparison: RecordComparison


class Neighbours:
    """The backups taken just before and after a restored one.

    Args:
        store: the store that holds them. A file has no neighbours.
        key: the restored backup's key.
        former: the key of the safety backup, which is compared anyway. May be empty.
        until: the time of the restore. Later backups are skipped: they contain clients' writes since then.
        identities: the private keys that decrypt encrypted backups.

    Attributes:
        warnings: which neighbours the last search could not compare.
    """

    def __init__(
        self, store: Readable, key: str, former: str, until: datetime, identities: Sequence[object] = ()
    ) -> None:
        self._store = store
        self._identities = identities
        self._key = key
        self._safety_key = former
        self._restore_time = until
        self.warnings: list[str] = []

    def find_better_match(self, compare: Callable[[StoredSnapshot], RecordComparison]) -> BetterMatch | None:
        """Return a neighbour that matches the server better than the restored backup, or None.

        Searches outwards from the backup in both directions, until the remaining neighbours are ruled out.

        Args:
            compare: compares the server with the backup and one neighbour. Server errors propagate.
        """
        self.warnings = []
        for side in self._list_newer_and_older():
            for backup in self._candidates(side):
                try:
                    comparison = compare(
                        StoredSnapshot(self._store, self._store.head(backup.key), self._identities)
                    )
                except (StorageError, VerificationError, IdentityError) as error:
                    self.warnings.append(f"not compared with the backup {backup.key}: {error.why}")
                    continue
                similarity = classify_similarity(comparison)
                if similarity in {Similarity.CERTAIN, Similarity.CLOSER}:
                    return BetterMatch(backup.key, comparison)
                if similarity is Similarity.RULED_OUT or not comparison.backup_differences:
                    break
        return None

    def _list_newer_and_older(self) -> tuple[list[StoredBackup], ...]:
        """List the backups newer than the restored one, and those older. Returns () if that is impossible."""
        prefix = self._key.rpartition("/")[0]
        if not self._store.location or parse_key(self._key, prefix) is None:
            return ()
        try:
            return split_neighbours(self._key, build_catalog(self._store.list(prefix), prefix))
        except StorageError as error:
            self.warnings.append(f"not compared with the cluster's other backups: {error.why}")
            return ()

    def _candidates(self, side: list[StoredBackup]) -> Iterator[StoredBackup]:
        """Yield up to MAX_NEIGHBOURS backups that predate the restore, and add a warning if there are more.

        `side` holds either the backups newer than the restored one or those older, nearest first. The safety
        backup is skipped.
        """
        before_restore = (
            backup
            for backup in side
            if backup.key != self._safety_key
            and backup.taken <= self._restore_time
            # The key holds the time of the slot, but the backup may have been taken after the restore.
            and read_backup_time(self._store, backup.key, backup.taken) <= self._restore_time
        )
        for index, backup in enumerate(before_restore):
            if index == MAX_NEIGHBOURS:
                self.warnings.append(f"not compared with {backup.key} or more distant backups")
                return
            yield backup
