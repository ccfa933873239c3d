"""Compares a backup that arrives in a target with its predecessors there. Runs and copies both ask here."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from datetime import datetime
from typing import NamedTuple

from msgspec.structs import replace

from bao_backup import __version__
from bao_backup.core.catalog.attestation import AttestationKind, PublicKey, SigningKey
from bao_backup.core.catalog.backups import StoredBackup
from bao_backup.core.catalog.continuity import (
    Mark,
    break_of,
    has_forked,
    is_caused_by,
    is_certainly_earlier,
    side_of,
)
from bao_backup.core.catalog.doubts import doubt_about
from bao_backup.core.catalog.evidence import ForkedBackup, PastRestore, ShrunkBackup, UndoneBackup
from bao_backup.core.catalog.names import KINDS_BY_NAME, named_statements, parse_key, plain_key
from bao_backup.core.catalog.receipt import Receipt
from bao_backup.core.catalog.selection import good_backups
from bao_backup.core.errors.storage import ObjectArchivedError, ObjectExistsError, ObjectNotFoundError
from bao_backup.core.errors.verification import VerificationError
from bao_backup.core.snapshot.inventory_change import Peak, follow_peaks, lost_areas, lost_since, outermost
from bao_backup.flows.catalog.attestations import attest, read_statement
from bao_backup.flows.catalog.read import read_receipt
from bao_backup.flows.catalog.signatures import signer_of
from bao_backup.ports import Store

#: How many predecessors a backup is compared with at most, where their own runs compared nothing.
_MAX_PREDECESSORS = 5
#: How many receipts are read to find them: another cluster may share the folder, and be backed up more often.
_MAX_RECEIPTS = 50
_TOOL = f"bao-backup {__version__}"


class Comparison(NamedTuple):
    """How a backup differs from its predecessors."""

    shrunk: ShrunkBackup | None = None
    forked: ForkedBackup | None = None
    #: For its receipt: the smaller losses, which may add up.
    peaks: tuple[Peak, ...] = ()

    @property
    def marks(self) -> tuple[Mark, ...]:
        """The marks that the backup needs. Empty if it continues its predecessors."""
        return tuple(mark for mark in (self.forked, self.shrunk) if mark is not None)


def compare_with_predecessors(
    store: Store,
    receipt: Receipt,
    backups: Iterable[StoredBackup],
    percent: int,
    trusted: Sequence[PublicKey] = (),
) -> Comparison:
    """Look for a fork, and for a mount that lost more than `percent`, at once or since its peak.

    `backups` are those of the cluster in `store`, newest first. Writes nothing. Raises StorageError.
    """
    name = parse_key(receipt.key, receipt.key.rpartition("/")[0])
    now, taken = receipt.finished, receipt.taken
    if name is None or name.kind in KINDS_BY_NAME or now is None or taken is None:
        return Comparison()
    # No stream starts before its slot, so a later slot is no predecessor.
    earlier = [
        backup
        for backup in good_backups(backups)
        if backup.taken <= max(name.taken, taken) and plain_key(backup.key) != plain_key(receipt.key)
    ]
    # A long outage leaves many relayed ones, and each was compared with the one before it.
    surplus = {backup.key for backup in [b for b in earlier if b.relayed][_MAX_PREDECESSORS:]}
    predecessors = _Predecessors(store, receipt, taken, [b for b in earlier if b.key not in surplus], trusted)

    def with_cause(mark: ShrunkBackup, before: Receipt) -> ShrunkBackup:
        undone = _last_restore(store, next(b for b in earlier if b.key == before.key), trusted)
        if undone is None or not is_caused_by(mark, undone, receipt, percent):
            return mark
        return replace(mark, restore=PastRestore(time=undone.time, restored=undone.restored))

    comparison, index_compared, loss_compared = Comparison(), False, False
    for before in predecessors:
        if not index_compared and is_certainly_earlier(before, receipt):
            if has_forked(before, receipt):
                comparison = comparison._replace(forked=_fork_mark(before, receipt, now))
            index_compared = before.compared or comparison.forked is not None
        if not loss_compared:
            shrunk, peaks = _find_loss(before, receipt, percent, now)
            shrunk = shrunk and with_cause(shrunk, before)
            comparison = comparison._replace(shrunk=shrunk, peaks=peaks)
            loss_compared = before.compared or shrunk is not None
        if index_compared and loss_compared:
            break
    if not predecessors.found and not comparison.marks and predecessors.doubtful is not None:
        return compare_pair(predecessors.doubtful, receipt, percent)
    return comparison


def compare_pair(before: Receipt, after: Receipt, percent: int) -> Comparison:
    """Compare a backup with one earlier backup."""
    now = after.finished
    if now is None:
        return Comparison()
    forked = is_certainly_earlier(before, after) and has_forked(before, after)
    shrunk, peaks = _find_loss(before, after, percent, now)
    return Comparison(shrunk, _fork_mark(before, after, now) if forked else None, peaks)


def write_mark(
    store: Store, key: str, sha256: str, mark: Mark, signing_key: SigningKey | None = None
) -> None:
    """Store the mark beside the backup `key`. Raises StorageError."""
    with suppress(ObjectExistsError):  # another start of the same run marked it
        attest(store, break_of(key, mark).kind, key, sha256, mark, signing_key)


class _Predecessors:
    """The receipts of the earlier backups that count, by the start of their streams, the latest first.

    They are read on demand: usually one is enough.
    """

    def __init__(
        self,
        store: Store,
        receipt: Receipt,
        taken: datetime,
        earlier: Sequence[StoredBackup],
        trusted: Sequence[PublicKey],
    ) -> None:
        self._store = store
        self._cluster_id = receipt.cluster.id
        self._taken = taken
        self._earlier = earlier[:_MAX_RECEIPTS]
        self._trusted = trusted
        #: How many count, apart from relayed ones.
        self.found = 0
        #: The newest one that does not count: of another cluster, adopted or moved. It can still show a
        #: break where none counts, as after the servers were initialised anew.
        self.doubtful: Receipt | None = None

    def __iter__(self) -> Iterator[Receipt]:
        waiting: list[tuple[datetime, Receipt]] = []
        for backup in self._earlier:
            # A stream starts before its object is stored. Otherwise a retried slot may be the later one.
            while waiting and backup.modified < waiting[-1][0]:
                yield waiting.pop()[1]
            if self.found == _MAX_PREDECESSORS:
                break
            if (before := self._read(backup)) is not None:
                waiting.insert(0, (before.taken or backup.taken, before))
                waiting.sort(key=lambda entry: entry[0])
        while waiting:
            yield waiting.pop()[1]

    def _read(self, backup: StoredBackup) -> Receipt | None:
        """The receipt, if the backup counts and its stream did not start later."""
        try:
            receipt = read_receipt(self._store, backup.key)
            if self._trusted:
                signer_of(self._store, receipt, self._trusted)
        except (ObjectNotFoundError, VerificationError):
            return None
        if (receipt.taken or backup.taken) > self._taken:
            return None
        if doubt_about(backup, receipt, cluster_id=self._cluster_id) is not None:
            self.doubtful = self.doubtful or receipt
            return None
        if backup.relayed:
            # It may show a break, but must hide none: the comparison goes on to the one before it.
            return replace(receipt, compared=False)
        self.found += 1
        return receipt


def _last_restore(store: Store, backup: StoredBackup, trusted: Sequence[PublicKey]) -> UndoneBackup | None:
    """The last restore while this was the newest backup. None without a statement that counts."""
    for name in named_statements(backup.attestations, {AttestationKind.UNDONE})[-1:]:
        with suppress(ObjectNotFoundError, ObjectArchivedError, VerificationError):
            return read_statement(store, name, UndoneBackup, trusted).predicate
    return None


def _fork_mark(before: Receipt, after: Receipt, now: datetime) -> ForkedBackup:
    return ForkedBackup(
        time=now, previous=before.key, before=side_of(before), after=side_of(after), tool=_TOOL
    )


def _find_loss(
    before: Receipt, after: Receipt, percent: int, now: datetime
) -> tuple[ShrunkBackup | None, tuple[Peak, ...]]:
    """The mark of a loss if there is one, and the peaks that the backup is below."""
    peaks = follow_peaks(before.peaks, before.inventory, before.key, after.inventory, now)
    at_once = lost_areas(before.inventory, after.inventory, percent)
    lost = outermost((*at_once, *lost_since(peaks, after.inventory, percent)))
    if not lost:
        return None, peaks
    previous = before.key if at_once else next(peak.key for peak in peaks if peak.name == lost[0].name)
    # The mark stands for this loss from now on, and so does its acceptance.
    marked = tuple(f"{area.name}/" for area in lost)
    others = tuple(peak for peak in peaks if not _overlaps(f"{peak.name}/", marked))
    return ShrunkBackup(time=now, previous=previous, areas=lost, tool=_TOOL), others


def _overlaps(name: str, others: Iterable[str]) -> bool:
    return any(name.startswith(other) or other.startswith(name) for other in others)
