"""Compares a backup that arrives in a target with its predecessors there. Runs and copies both ask here.

Marks a run's new backup if it has shrunk or forked, until somebody accepts that.

Somebody may have deleted a mount, or a restored copy of the cluster may write to its target. Such a backup is
good, but retention must not drop the others, which still hold what it lacks.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from datetime import datetime
from shlex import join
from typing import NamedTuple

from msgspec.structs import replace

from bao_backup import __version__
from bao_backup.core.attestations.predicates import ForkedBackup, PastRestore, ShrunkBackup, UndoneBackup
from bao_backup.core.attestations.statement import AttestationKind, PublicKey, SigningKey
from bao_backup.core.catalog.backups import StoredBackup
from bao_backup.core.catalog.doubts import doubt_about
from bao_backup.core.catalog.listing import catalogue
from bao_backup.core.catalog.names import KINDS_BY_NAME, named_statements, parse_key, plain_key, short_name
from bao_backup.core.catalog.receipt import Receipt
from bao_backup.core.catalog.selection import good_backups
from bao_backup.core.documents.target_url import format_target_url
from bao_backup.core.errors.base import BaoBackupError, InternalError
from bao_backup.core.errors.storage import ObjectArchivedError, ObjectExistsError, ObjectNotFoundError
from bao_backup.core.errors.verification import VerificationError
from bao_backup.core.retention.continuity import (
    Mark,
    break_of,
    describe_restore,
    has_forked,
    is_caused_by,
    is_certainly_earlier,
    is_explained,
    side_of,
)
from bao_backup.core.run.outcome import SHRUNK
from bao_backup.core.run.settings import RunSettings
from bao_backup.core.snapshot.inventory_change import (
    AreaChange,
    Peak,
    follow_peaks,
    lost_areas,
    lost_since,
    outermost,
)
from bao_backup.flows.attestations.signatures import signer_of
from bao_backup.flows.attestations.statements import attest, read_statement
from bao_backup.flows.retention.holds import known_breaks
from bao_backup.flows.storage.read import read_receipt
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


class InventoryWatch:
    """Compares the new backup of a run with those before it."""

    def __init__(
        self,
        store: Store,
        prefix: str,
        percent: int,
        *,
        trusted: Sequence[PublicKey] = (),
        signing_key: SigningKey | None = None,
    ) -> None:
        self._store = store
        self._prefix = prefix
        self._percent = percent
        self._trusted = trusted
        self._signing_key = signing_key
        #: What the new backup lost.
        self.lost: tuple[AreaChange, ...] = ()
        #: The key of the last backup that held it.
        self.previous = ""
        #: The restore that probably caused the loss.
        self.restore: PastRestore | None = None
        #: Why it was not compared. Empty: it was.
        self.fault = ""
        #: The cluster's backups at the comparison. None: they could not be listed.
        self.backups: tuple[StoredBackup, ...] | None = None

    def describe_loss(self, settings: RunSettings, key: str, credentials: str) -> tuple[str, ...]:
        """Each loss of the new backup `key`, and the commands that show and accept it."""
        if not self.lost:
            return ()
        where = [
            "--target",
            format_target_url(settings.target),
            "--cluster",
            f"{settings.namespace}/{settings.name}",
            *(["--credentials", credentials] if credentials else []),
        ]
        command = f"bao-backup secrets list {join(where)} {short_name(self.previous)} --raw --unseal-keys -"
        losses = (area.loss_in_words for area in self.lost)
        accept = f"bao-backup accept {short_name(key)}"
        hold = f"retention keeps all older backups until you accept this loss with {accept}"
        if self.restore is not None:
            # The cause comes first: a result keeps only a few warnings.
            lines = (f"{describe_restore(self.restore)}; {hold}", *losses)
        else:
            lines = (*losses, f"to list the paths of these mounts, run: {command}", hold)
        return tuple(SHRUNK + line for line in lines)

    def compare(self, receipt: Receipt) -> Receipt:
        """Mark the backup if it has shrunk or forked. Returns the receipt, which notes that it was compared.

        Call this before the receipt is written: a run that is killed in between leaves no backup that counts
        without its mark. A fault does not raise. Then the next run compares with an older backup, too.
        """
        self.lost, self.fault, self.backups = (), "", None
        found = Comparison()
        try:
            self.backups = catalogue(self._store.list(self._prefix), self._prefix)
            found = compare_with_predecessors(
                self._store, receipt, self.backups, self._percent, self._trusted
            )
            for mark in self._new_marks(receipt.key, found.marks, self.backups):
                write_mark(self._store, receipt.key, receipt.sha256, mark, self._signing_key)
                if isinstance(mark, ShrunkBackup):
                    self.lost, self.previous, self.restore = mark.areas, mark.previous, mark.restore
        except Exception as error:  # noqa: BLE001 - a defect here must not fail the backup
            known = error if isinstance(error, BaoBackupError) else InternalError.unforeseen("compare", error)
            self.fault = f"cannot compare with the previous backup: {known.why}"
        return replace(receipt, compared=not self.fault, peaks=found.peaks)

    def _new_marks(self, key: str, marks: Sequence[Mark], backups: Sequence[StoredBackup]) -> list[Mark]:
        """The marks without those of events that another backup is marked for, or that were accepted."""
        if not marks:
            return []
        others = (backup for backup in backups if backup.key != key)
        known = known_breaks(self._store, self._prefix, others, self._trusted)
        return [mark for mark in marks if not is_explained(break_of(key, mark), known, self._percent)]
