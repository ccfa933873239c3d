"""Compares a new backup or copy with its predecessors in a target, and marks it if it shrank or forked.

Somebody may have deleted a mount, or a restored clone of the cluster may write to its target. Such a backup
is good, but until a user accepts it, retention must not drop the others, which still have the missing data.
Backup runs use `InventoryWatch`, and copies go through `copy_continuity`.
"""

from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import suppress
from datetime import datetime
from functools import partial
from typing import NamedTuple

from msgspec.structs import replace

from bao_backup import __version__
from bao_backup.core import shell
from bao_backup.core.attestations.predicates import ForkedBackup, PastRestore, ShrunkBackup, UndoneBackup
from bao_backup.core.attestations.statement import AttestationKind, PublicKey, SigningKey
from bao_backup.core.catalog.backups import StoredBackup
from bao_backup.core.catalog.doubts import find_doubt
from bao_backup.core.catalog.listing import build_catalog
from bao_backup.core.catalog.names import (
    EXPLICIT_ONLY_KINDS,
    display_id,
    parse_attestation_keys,
    parse_key,
    plain_key,
)
from bao_backup.core.catalog.receipt import Receipt
from bao_backup.core.catalog.selection import good_backups
from bao_backup.core.documents.target_url import format_target_url
from bao_backup.core.errors.base import wrap_if_unexpected
from bao_backup.core.errors.storage import ObjectArchivedError, ObjectExistsError, ObjectNotFoundError
from bao_backup.core.errors.verification import VerificationError
from bao_backup.core.retention.continuity import (
    FOLLOW_FORK_STEPS,
    Mark,
    break_from_mark,
    describe_restore_cause,
    fork_side,
    has_forked,
    is_caused_by_restore,
    is_certainly_earlier,
    is_explained,
)
from bao_backup.core.run.settings import RunSettings
from bao_backup.core.snapshot.inventory_diff import (
    AreaChange,
    Peak,
    losses_since_peaks,
    lost_areas,
    outermost_changes,
    update_peaks,
)
from bao_backup.core.snapshot.key_options import key_options
from bao_backup.flows.attestations.signatures import read_trusted_receipt
from bao_backup.flows.attestations.statements import attest, read_attestation
from bao_backup.flows.retention.holds import read_known_breaks
from bao_backup.flows.storage.printed_target import target_for_commands
from bao_backup.ports import Store

#: The maximum number of predecessors to compare with, if their own runs made no comparison.
_MAX_PREDECESSORS = 5
#: How many receipts are read to find them: another cluster may share the folder, and be backed up more often.
MAX_RECEIPTS = 50
_TOOL = f"bao-backup {__version__}"


class Comparison(NamedTuple):
    """How a backup differs from its predecessors."""

    shrunk: ShrunkBackup | None = None
    forked: ForkedBackup | None = None
    #: The peaks for its receipt, which track smaller losses that may add up.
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
    read: Callable[[str], Receipt] | None = None,
) -> Comparison:
    """Compare the backup of `receipt` with earlier backups, to detect a fork or a loss of data.

    A loss means that a mount lost more than `percent` of its entries, in one step or since its peak. Usually
    one predecessor is enough. If that one was never compared itself, the comparison continues with older
    ones.

    `backups` are the cluster's backups in `store`, newest first. `read` replaces `read_trusted_receipt` for
    them. Writes nothing. Raises StorageError.
    """
    name = parse_key(receipt.key, receipt.key.rpartition("/")[0])
    now = receipt.finished
    taken = receipt.taken
    if name is None or name.kind in EXPLICIT_ONLY_KINDS or now is None or taken is None:
        return Comparison()
    # No stream starts before its slot, so a later slot is no predecessor.
    earlier = [
        backup
        for backup in good_backups(backups)
        if backup.taken <= max(name.taken, taken) and plain_key(backup.key) != plain_key(receipt.key)
    ]
    # A long outage leaves many relayed backups, and each was already compared with its predecessor.
    relayed = [backup for backup in earlier if backup.relayed]
    surplus_keys = {backup.key for backup in relayed[_MAX_PREDECESSORS:]}
    candidates = [backup for backup in earlier if backup.key not in surplus_keys]
    read = read or partial(read_trusted_receipt, store, trusted=trusted)
    predecessors = _Predecessors(read, receipt, taken, candidates)

    def with_cause(mark: ShrunkBackup, before: Receipt) -> ShrunkBackup:
        """Add the restore that caused the loss to the mark, if there is one."""
        previous = next(backup for backup in earlier if backup.key == before.key)
        undone = _last_restore(store, previous, trusted)
        if undone is None or not is_caused_by_restore(mark, undone, receipt, percent):
            return mark
        return replace(mark, restore=PastRestore(time=undone.time, restored=undone.restored))

    comparison = Comparison()
    index_compared = False
    loss_compared = False
    for before in predecessors:
        if not index_compared and is_certainly_earlier(before, receipt):
            if has_forked(before, receipt):
                comparison = comparison._replace(forked=_fork_mark(before, receipt, now))
            index_compared = before.compared or comparison.forked is not None
        if not loss_compared:
            shrunk, peaks = _find_loss(before, receipt, percent, now)
            if shrunk is not None:
                shrunk = with_cause(shrunk, before)
            comparison = comparison._replace(shrunk=shrunk, peaks=peaks)
            loss_compared = before.compared or shrunk is not None
        if index_compared and loss_compared:
            break
    if not predecessors.counted and not comparison.marks and predecessors.newest_doubtful is not None:
        return compare_pair(predecessors.newest_doubtful, receipt, percent)
    return comparison


def compare_pair(before: Receipt, after: Receipt, percent: int) -> Comparison:
    """Check `after` against `before` for a fork, and for a loss of over `percent` of a mount's entries."""
    now = after.finished
    if now is None:
        return Comparison()
    forked = is_certainly_earlier(before, after) and has_forked(before, after)
    shrunk, peaks = _find_loss(before, after, percent, now)
    return Comparison(shrunk, _fork_mark(before, after, now) if forked else None, peaks)


def write_mark(
    store: Store, key: str, sha256: str, mark: Mark, signing_key: SigningKey | None = None
) -> None:
    """Store the mark next to the backup `key`. Raises StorageError."""
    with suppress(ObjectExistsError):  # another start of the same run marked it
        attest(store, break_from_mark(key, mark).kind, key, sha256, mark, signing_key)


class _Predecessors:
    """Iterates over the receipts of the earlier backups that count, by stream start, newest first.

    They are read on demand: usually one is enough.
    """

    def __init__(
        self,
        read: Callable[[str], Receipt],
        receipt: Receipt,
        taken: datetime,
        earlier: Sequence[StoredBackup],
    ) -> None:
        self._read = read
        self._cluster_id = receipt.cluster.id
        self._taken = taken
        self._earlier = earlier[:MAX_RECEIPTS]
        #: How many of the receipts read so far count, excluding relayed ones.
        self.counted = 0
        #: The newest receipt that does not count: of another cluster, adopted or moved. It can still reveal a
        #: break if none counts, as after the servers were reinitialised.
        self.newest_doubtful: Receipt | None = None

    def __iter__(self) -> Iterator[Receipt]:
        pending: list[tuple[datetime, Receipt]] = []
        for backup in self._earlier:
            # A retried slot may be newer than its key suggests. But a stream starts before its object is
            # stored, so a pending receipt that started after this backup was stored is certainly newer.
            while pending and backup.modified < pending[-1][0]:
                yield pending.pop()[1]
            if self.counted == _MAX_PREDECESSORS:
                break
            if (before := self._read_if_predecessor(backup)) is not None:
                pending.insert(0, (before.taken or backup.taken, before))
                pending.sort(key=lambda entry: entry[0])
        while pending:
            yield pending.pop()[1]

    def _read_if_predecessor(self, backup: StoredBackup) -> Receipt | None:
        """Return the backup's receipt, if the backup counts and did not start after the new one."""
        try:
            receipt = self._read(backup.key)
        except ObjectNotFoundError, VerificationError:
            return None
        if (receipt.taken or backup.taken) > self._taken:
            return None
        if find_doubt(backup, receipt, cluster_id=self._cluster_id) is not None:
            self.newest_doubtful = self.newest_doubtful or receipt
            return None
        if backup.relayed:
            # It may reveal a break, but must not hide one: the comparison continues with its predecessor.
            return replace(receipt, compared=False)
        self.counted += 1
        return receipt


def _last_restore(store: Store, backup: StoredBackup, trusted: Sequence[PublicKey]) -> UndoneBackup | None:
    """Return the last restore made while this backup was the newest. None without a valid attestation."""
    names = parse_attestation_keys(backup.attestations, {AttestationKind.UNDONE})
    if names:
        with suppress(ObjectNotFoundError, ObjectArchivedError, VerificationError):
            return read_attestation(store, names[-1], UndoneBackup, trusted).predicate
    return None


def _fork_mark(before: Receipt, after: Receipt, now: datetime) -> ForkedBackup:
    return ForkedBackup(
        time=now, previous=before.key, before=fork_side(before), after=fork_side(after), tool=_TOOL
    )


def _find_loss(
    before: Receipt, after: Receipt, percent: int, now: datetime
) -> tuple[ShrunkBackup | None, tuple[Peak, ...]]:
    """Check whether a mount lost more than `percent` of its entries, since `before` or since its peak.

    Returns the `shrunk` mark for `after` (None without such a loss), and the peaks for its receipt. A peak is
    an area's highest earlier count of entries, by which small losses add up.
    """
    peaks = update_peaks(before.peaks, before.inventory, before.key, after.inventory, now)
    sudden_losses = lost_areas(before.inventory, after.inventory, percent)
    lost = outermost_changes((*sudden_losses, *losses_since_peaks(peaks, after.inventory, percent)))
    if not lost:
        return None, peaks
    previous = before.key if sudden_losses else next(peak.key for peak in peaks if peak.name == lost[0].name)
    # From now on the mark, or its acceptance, records this loss, so its peaks are dropped.
    marked_prefixes = tuple(f"{area.name}/" for area in lost)
    remaining_peaks = tuple(peak for peak in peaks if not _overlaps(f"{peak.name}/", marked_prefixes))
    return ShrunkBackup(time=now, previous=previous, areas=lost, tool=_TOOL), remaining_peaks


def _overlaps(name: str, others: Iterable[str]) -> bool:
    """Whether the path `name` contains one of the other paths, or lies inside one."""
    return any(name.startswith(other) or other.startswith(name) for other in others)


class InventoryWatch:
    """Compares the new backup of a run with earlier backups, and marks it if it has shrunk or forked.

    A backup has shrunk if a mount lost more than `percent` of its entries.
    """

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
        self.lost_areas: tuple[AreaChange, ...] = ()
        #: The key of the last backup that had the lost data.
        self.previous_key = ""
        #: The restore that probably caused the loss.
        self.restore: PastRestore | None = None
        #: Whether the new backup was marked as forked.
        self.forked = False
        #: Why the comparison failed. Empty if it succeeded.
        self.failure = ""
        #: The cluster's backups at the comparison. None: they could not be listed.
        self.backups: tuple[StoredBackup, ...] | None = None

    def describe_loss(self, settings: RunSettings, receipt: Receipt, credentials: str) -> tuple[str, ...]:
        """Return warnings for the losses in the new backup, with commands to list and accept them."""
        options = [
            "--target",
            format_target_url(target_for_commands(settings.target)),
            "--cluster",
            f"{settings.namespace}/{settings.name}",
            *(["--credentials", credentials] if credentials else []),
        ]
        previous_id = shell.quote(display_id(self.previous_key))
        seal = receipt.inventory.seal
        keys = key_options(seal.type if seal else "shamir")
        command = f"bao-backup secrets list {shell.join(options)} {previous_id} --raw {keys}"
        losses = (area.loss_description for area in self.lost_areas)
        accept = f"accept this loss with bao-backup accept {shell.operands(display_id(receipt.key))}"
        hold = f"retention keeps all older backups until you {FOLLOW_FORK_STEPS if self.forked else accept}"
        if self.restore is not None:
            # The cause comes first: a result keeps only a few warnings.
            lines = (f"{describe_restore_cause(self.restore)}; {hold}", *losses)
        else:
            lines = (*losses, f"to list the paths of these mounts, run: {command}", hold)
        return tuple(f"backup has shrunk: {line}" for line in lines)

    def compare(self, receipt: Receipt) -> Receipt:
        """Mark the backup if it has shrunk or forked. Returns the receipt with `compared` and `peaks` set.

        Call this before the receipt is written, so that a run killed in between leaves no backup that counts
        without its mark. A failure does not raise: the next run then compares with an older backup, too.
        """
        self.lost_areas = ()
        self.forked = False
        self.failure = ""
        self.backups = None
        comparison = Comparison()
        try:
            self.backups = build_catalog(self._store.list(self._prefix), self._prefix)
            comparison = compare_with_predecessors(
                self._store, receipt, self.backups, self._percent, self._trusted
            )
            for mark in self._unexplained_marks(receipt.key, comparison.marks, self.backups):
                write_mark(self._store, receipt.key, receipt.sha256, mark, self._signing_key)
                if isinstance(mark, ShrunkBackup):
                    self.lost_areas = mark.areas
                    self.previous_key = mark.previous
                    self.restore = mark.restore
                else:
                    self.forked = True
        except Exception as error:  # noqa: BLE001 - a defect here must not fail the backup
            cause = wrap_if_unexpected("compare", error)
            self.failure = f"cannot compare with the previous backup: {cause.why}"
        return replace(receipt, compared=not self.failure, peaks=comparison.peaks)

    def _unexplained_marks(
        self, key: str, marks: Sequence[Mark], backups: Sequence[StoredBackup]
    ) -> list[Mark]:
        """Filter out the marks for events that are already marked on another backup, or were accepted."""
        if not marks:
            return []
        others = (backup for backup in backups if backup.key != key)
        breaks = read_known_breaks(self._store, self._prefix, others, self._trusted)
        return [mark for mark in marks if not is_explained(break_from_mark(key, mark), breaks, self._percent)]
