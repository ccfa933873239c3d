"""Marks a copy that does not continue the backups in its new target.

The source may not know of the break: it may have been emptied, or never had the backups before it.
"""

from collections import deque
from collections.abc import Iterable, Sequence
from functools import cached_property, lru_cache, partial

from msgspec.structs import replace

from bao_backup.core.attestations.statement import PublicKey
from bao_backup.core.catalog.backups import StoredBackup
from bao_backup.core.catalog.listing import age_sort_key
from bao_backup.core.catalog.names import EXPLICIT_ONLY_KINDS
from bao_backup.core.catalog.receipt import Receipt
from bao_backup.core.catalog.selection import good_backups
from bao_backup.core.errors.storage import ObjectArchivedError, ObjectNotFoundError
from bao_backup.core.errors.verification import VerificationError
from bao_backup.core.retention.continuity import ContinuityBreak, Mark, break_from_mark, is_explained
from bao_backup.flows.attestations.signatures import read_trusted_receipt
from bao_backup.flows.retention.continuity import (
    MAX_RECEIPTS,
    compare_pair,
    compare_with_predecessors,
    write_mark,
)
from bao_backup.flows.retention.holds import read_acceptances, read_known_breaks
from bao_backup.flows.storage.read import read_receipt
from bao_backup.ports import Reporter, Store


class CopyContinuity:
    """Checks the copies that arrive in one target during a run for losses and forks, and marks them.

    Args:
        store: the target.
        prefix: the cluster's folder.
        backups: the target's current backups, newest first.
        percent: the percentage of its entries that a mount may lose without a mark.
        trusted: if not empty, only what one of these keys signed counts.
        reporter: receives the run's messages.
        acceptance_source: the source target, if a break that a user accepted there needs no mark here.
    """

    def __init__(
        self,
        store: Store,
        prefix: str,
        backups: Iterable[StoredBackup],
        percent: int,
        trusted: Sequence[PublicKey],
        reporter: Reporter,
        acceptance_source: Store | None = None,
    ) -> None:
        self._store = store
        self._prefix = prefix
        self._backups = list(backups)
        self._preexisting_keys = {backup.key for backup in self._backups}
        self._percent = percent
        self._trusted = trusted
        self._reporter = reporter
        self._acceptance_source = acceptance_source
        #: The breaks whose marks were copied or written during this run.
        self._new_breaks: list[ContinuityBreak] = []
        #: The receipts of the latest copies. Some may not be stored yet.
        self._admitted: deque[Receipt] = deque(maxlen=MAX_RECEIPTS)
        # Many copies have the same neighbour, and all later copies wait for each request here.
        self._read_trusted = lru_cache(MAX_RECEIPTS)(partial(read_trusted_receipt, store, trusted=trusted))
        self._read_successor = lru_cache(1)(partial(read_receipt, store))

    def missing_marks(self, receipt: Receipt) -> list[Mark]:
        """Return the marks that this backup needs here, except for events already marked or accepted.

        Raises StorageError.
        """
        try:
            comparison = compare_with_predecessors(
                self._store, receipt, self._backups, self._percent, self._trusted, self._read_predecessor
            )
        except ObjectArchivedError as error:  # retention keeps a backup whose receipt it cannot read
            self._reporter.report(f"{receipt.key} was not compared with the previous backup: {error.why}")
            return []
        return self._unexplained_marks(receipt.key, comparison.marks)

    def admit(self, copy: StoredBackup, receipt: Receipt, copied_breaks: Iterable[ContinuityBreak]) -> bool:
        """Compare a new copy with its neighbours, write the missing marks, and add it to the backups.

        Call this when everything but its `receipt` is stored. `copied_breaks` are the breaks whose marks were
        copied with it. Returns whether there is a new mark. Raises StorageError.
        """
        known_breaks = len(self._new_breaks)
        self._new_breaks += copied_breaks
        self._write_marks(receipt, self.missing_marks(receipt))
        if (successor := self._find_uncompared_successor(copy, receipt)) is not None:
            comparison = compare_pair(receipt, successor, self._percent)
            self._write_marks(successor, self._unexplained_marks(successor.key, comparison.marks))
        arrived = replace(
            copy, key=receipt.key, size=receipt.size, shrunk=False, forked=False, attestations=()
        )
        others = (backup for backup in self._backups if backup.key != arrived.key)
        self._backups = sorted((arrived, *others), key=age_sort_key, reverse=True)
        self._admitted.appendleft(receipt)
        return len(self._new_breaks) > known_breaks

    def _read_predecessor(self, key: str) -> Receipt:
        return next(
            (receipt for receipt in self._admitted if receipt.key == key), None
        ) or self._read_trusted(key)

    def _find_uncompared_successor(self, copy: StoredBackup, receipt: Receipt) -> Receipt | None:
        """Return the receipt of the cluster's next backup, if that was in the target before this run.

        Such a backup was never compared with the copy. It is the primary target's first backup after an
        outage, or after it was emptied.
        """
        later = [backup for backup in good_backups(self._backups) if backup.taken > copy.taken]
        if not later or later[-1].key not in self._preexisting_keys or copy.kind in EXPLICIT_ONLY_KINDS:
            return None
        try:
            successor = self._read_successor(later[-1].key)
        except ObjectNotFoundError, ObjectArchivedError, VerificationError:
            return None  # it justifies no deletion
        if receipt.taken is None or successor.taken is None or successor.taken < receipt.taken:
            return None
        return successor if successor.cluster.id == receipt.cluster.id and not receipt.moved else None

    def _unexplained_marks(self, key: str, marks: Sequence[Mark]) -> list[Mark]:
        """Filter out the marks for events that are already marked in this target, or were accepted."""
        breaks = [*self._earlier_breaks, *self._new_breaks] if marks else []
        return [mark for mark in marks if not is_explained(break_from_mark(key, mark), breaks, self._percent)]

    def _write_marks(self, receipt: Receipt, marks: Iterable[Mark]) -> None:
        for mark in marks:
            write_mark(self._store, receipt.key, receipt.sha256, mark)
            self._new_breaks.append(break_from_mark(receipt.key, mark))

    @cached_property
    def _earlier_breaks(self) -> list[ContinuityBreak]:
        """The breaks that were marked or accepted in this target before, or accepted in the source."""
        breaks = read_known_breaks(self._store, self._prefix, self._backups, self._trusted)
        if self._acceptance_source is not None:
            breaks += (
                acceptance.accepted_break
                for acceptance in read_acceptances(self._acceptance_source, self._prefix, self._trusted)
            )
        return breaks
