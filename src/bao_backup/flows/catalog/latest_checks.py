"""Detects when "latest" may select the wrong backup.

The cluster's history may have forked (`find_fork`). The backup may come from a new, emptier cluster, as after
a disaster (`find_replacement`). Or it may be missing data that an older backup has (`describe_missing_data`).
"""

from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import suppress
from datetime import datetime
from functools import cache
from itertools import dropwhile, islice
from typing import NamedTuple

from bao_backup.core.attestations.predicates import ForkedBackup, ShrunkBackup
from bao_backup.core.attestations.statement import AttestationKind, PublicKey
from bao_backup.core.catalog.backups import StoredBackup
from bao_backup.core.catalog.listing import age_sort_key
from bao_backup.core.catalog.names import folder_of, parse_attestation_keys, plain_key, relocate_key
from bao_backup.core.catalog.receipt import Receipt
from bao_backup.core.catalog.selection import good_backups
from bao_backup.core.errors.base import BaoBackupError
from bao_backup.core.errors.restore import BackupUnexpectedError
from bao_backup.core.errors.storage import ObjectNotFoundError, StorageError
from bao_backup.core.errors.verification import VerificationError
from bao_backup.core.formatting import format_count
from bao_backup.core.snapshot.inventory_diff import DEFAULT_DROP_PERCENT, losses_since_peaks, lost_areas
from bao_backup.flows.attestations.signatures import read_trusted_receipt
from bao_backup.flows.attestations.statements import read_attestation
from bao_backup.flows.catalog.hints import LookupHints
from bao_backup.flows.retention.holds import describe_fork
from bao_backup.flows.storage.read import Readable, read_receipt
from bao_backup.flows.storage.real_times import read_backup_time

#: At most this many receipts are read to find the newest backup of each side.
_MAX_RECEIPTS = 50
#: How many of the backups before a loss are sorted by their streams. A late slot is overtaken by only a few.
_MAX_PREDECESSORS = 10

type _StreamOrder = Callable[[StoredBackup], tuple[datetime, tuple[datetime, datetime, str]]]


class Fork(NamedTuple):
    """A fork that nobody has accepted, at or before the backup that "latest" chose."""

    #: The key of that backup.
    chosen_key: str
    #: A human-readable description of both sides.
    description: str
    #: The newest key of each side that could be identified, by the side's name.
    sides: dict[str, str]

    @property
    def warning(self) -> str:
        """The warning for a command that reads "latest"."""
        return f"{self.chosen_key} may be from either side of a fork: {self.description}"

    def to_error(self, hints: LookupHints) -> BackupUnexpectedError:
        """Build the error for a non-interactive restore, in which nobody can choose a side."""
        sides = self.sides or {"the newest backup": self.chosen_key}
        choices = "; ".join(f"for {side}, {hints.restore_key(key)}" for side, key in sides.items())
        why = f"the cluster's history has forked, and you must choose a side: {self.description}"
        return BackupUnexpectedError("choose the newest backup", why, hint=f"nothing was restored; {choices}")


def find_fork(store: Readable, chosen: StoredBackup, backups: Sequence[StoredBackup]) -> Fork | None:
    """Find the newest unaccepted fork at or before `chosen`. Sends no request if there is none.

    `backups` are one target's, newest first.
    """
    earlier = [backup for backup in backups if backup.taken <= chosen.taken]
    forked = next((backup for backup in earlier if backup.forked), None)
    if forked is None:
        return None
    return Fork(chosen.key, describe_fork(store, [forked]), _newest_key_per_side(store, forked, earlier))


def _newest_key_per_side(
    store: Readable, forked: StoredBackup, backups: Sequence[StoredBackup]
) -> dict[str, str]:
    """Map each side of a fork to the key of its newest backup.

    Both sides may still be running. The Raft index distinguishes their backups until the lower one catches
    up.
    """
    *_, name = parse_attestation_keys(forked.attestations, {AttestationKind.FORKED})
    try:
        fork_index = read_attestation(store, name, ForkedBackup).predicate.before.index
    except StorageError, VerificationError:
        return {}
    sides: dict[str, str] = {}
    for backup in islice(good_backups(backups), _MAX_RECEIPTS):
        with suppress(StorageError, VerificationError):
            is_behind = read_receipt(store, backup.key).snapshot.index < fork_index
            if not is_behind or backup.taken >= forked.taken:
                sides.setdefault(f"the side with the {'lower' if is_behind else 'higher'} index", backup.key)
        if len(sides) > 1:
            break
    return sides


class ClusterReplacement(NamedTuple):
    """An unaccepted loss that coincides with a change of the cluster id."""

    #: The key of the backup that "latest" chose.
    chosen_key: str
    #: Its cluster id. Empty if it is unknown.
    cluster_id: str
    #: The key of the backup that is marked as shrunk. `chosen_key` if the loss was too small for a mark.
    marked_key: str
    #: The key of the last backup before the loss.
    pre_loss_key: str
    #: A human-readable description of how the two differ.
    description: str

    def to_error(self, hints: LookupHints) -> BackupUnexpectedError:
        """Build the error for a non-interactive restore, in which nobody can confirm the backup."""
        hint = (
            "nothing was restored; "
            f"if the newest backup is the right one, {hints.restore_key(self.chosen_key)}; "
            f"for the last one before the loss, {hints.restore_key(self.pre_loss_key)}"
        )
        return BackupUnexpectedError("choose the newest backup", self.description, hint=hint)


def find_replacement(
    store: Readable,
    chosen: StoredBackup,
    backups: Sequence[StoredBackup],
    trusted: Sequence[PublicKey],
    receipt: Receipt | None = None,
) -> ClusterReplacement | None:
    """Detect that `chosen` comes from a newly initialised cluster, and lacks the former cluster's data.

    The sign is a `shrunk` mark at or before `chosen` at which the cluster id also changed. Returns None if
    there is no such mark, or if a restore has brought the data back.

    `backups` are one target's, newest first. If none is marked, the store is not read. `receipt` is that of
    `chosen`, which may be in another target.
    """
    replacement: ClusterReplacement | None = None
    fullest: Receipt | None = None
    for marked, earlier, earlier_slots in _shrunk_with_predecessors(store, chosen, backups):
        try:
            receipt = receipt or read_receipt(store, chosen.key)
            before = _first_valid_receipt(store, earlier, trusted)
            if before is not None and not _count_lost(before, receipt):
                before = _first_valid_receipt(store, earlier_slots, trusted)
            if before is None or before.cluster.id == receipt.cluster.id:
                continue
            after = _first_valid_receipt(store, [marked], ()) or receipt
        except (StorageError, VerificationError) as error:
            why = (
                f"{marked.key} has shrunk, and may be from a new, empty cluster; "
                f"whether {chosen.key} has the data again could not be checked: {error.why}"
            )
            return replacement or ClusterReplacement(chosen.key, "", marked.key, earlier[0].key, why)
        # After several new clusters, an older loss counts only if the fuller backup so far has it, too.
        if before.cluster.id == after.cluster.id or _is_data_restored(before, after, fullest or receipt):
            continue
        fullest = before
        lost = _count_lost(before, receipt)
        missing = format_count(lost, "record") if lost else "data"
        why = f"{chosen.key} is from a new cluster, and lacks {missing} that {before.key} holds"
        replacement = ClusterReplacement(chosen.key, receipt.cluster.id, marked.key, before.key, why)
    return replacement


def _shrunk_with_predecessors(
    store: Readable, chosen: StoredBackup, backups: Sequence[StoredBackup]
) -> Iterator[tuple[StoredBackup, list[StoredBackup], list[StoredBackup]]]:
    """Yield each shrunk backup up to `chosen`, with the good backups before it: by stream, and by slot.

    All are newest first. The list by stream ends with that by slot, in case no receipt gives the order.
    """
    stream_order = _stream_order(store)
    for backup in backups:
        if not backup.shrunk:
            continue
        # Streams alone do not tell: `chosen` may be in another target, where its key has another suffix.
        if backup.taken > chosen.taken and stream_order(backup) > stream_order(chosen):
            continue
        earlier_slots = _earlier_slots(store, backup, backups)
        if earlier := _predecessors(backup, backups, stream_order) + earlier_slots:
            yield backup, earlier, earlier_slots


def _earlier_slots(
    store: Readable, marked: StoredBackup, backups: Sequence[StoredBackup]
) -> list[StoredBackup]:
    """Return the good backups by slot, newest first: from the mark's `previous` one, then before `marked`.

    A target marks the first backup that arrives, and copies arrive by slot. So the stream before the marked
    one may lack the data, too, and only this order shows the loss. A fallback's backup may arrive even later,
    in a slot between the two backups that were compared.
    """
    position = backups.index(marked)
    later = backups[:position]
    earlier = backups[position + 1 :]
    previous = _read_previous_key(store, marked)
    from_previous = dropwhile(lambda backup: plain_key(backup.key) != previous, (*later, *earlier))
    return list(good_backups((*from_previous, *earlier)))


def _read_previous_key(store: Readable, marked: StoredBackup) -> str | None:
    """Return the plain key of the backup that a `shrunk` mark names. None if the mark is unreadable."""
    *_, name = parse_attestation_keys(marked.attestations, {AttestationKind.SHRUNK})
    try:
        previous = read_attestation(store, name, ShrunkBackup).predicate.previous
    except StorageError, VerificationError:
        return None
    return plain_key(relocate_key(folder_of(marked.key), previous))


def _stream_order(store: Readable) -> _StreamOrder:
    """Return a sort key by the receipt's time: a missed slot is backed up long after the time in its key."""

    @cache
    def key(backup: StoredBackup) -> tuple[datetime, tuple[datetime, datetime, str]]:
        return read_backup_time(store, backup.key, backup.taken), age_sort_key(backup)

    return key


def _predecessors(
    marked: StoredBackup, backups: Sequence[StoredBackup], stream_order: _StreamOrder
) -> list[StoredBackup]:
    """Return the last good backups whose streams started before that of `marked`, newest first."""
    marked_at, _ = stream_order(marked)
    # No stream starts before its slot, so the receipts of later slots need not be read.
    earlier = (
        backup
        for backup in good_backups(backups)
        if backup.taken <= marked_at and stream_order(backup) < stream_order(marked)
    )
    return sorted(islice(earlier, _MAX_PREDECESSORS), key=stream_order, reverse=True)


def _first_valid_receipt(
    store: Readable, backups: Iterable[StoredBackup], trusted: Sequence[PublicKey]
) -> Receipt | None:
    """Return the first receipt that is valid and trusted. Raises StorageError."""
    for backup in backups:
        with suppress(ObjectNotFoundError, VerificationError):
            return read_trusted_receipt(store, backup.key, trusted)
    return None


def _is_data_restored(before: Receipt, shrunk: Receipt, later: Receipt) -> bool:
    """Whether `shrunk` lost data that `before` had, and `later` has it again, going by the inventories."""
    return later.inventory.complete and _count_lost(before, shrunk) > 0 and not _count_lost(before, later)


def _count_lost(before: Receipt, after: Receipt) -> int:
    """Count the entries lost between two backups, in the areas whose loss exceeds the default threshold."""
    return sum(area.lost for area in lost_areas(before.inventory, after.inventory, DEFAULT_DROP_PERCENT))


def describe_missing_data(store: Readable, chosen: StoredBackup, backups: Sequence[StoredBackup]) -> str:
    """Return a warning if `chosen` is still missing the data of an unaccepted loss.

    The warning names the last backup before the first such loss. Returns "" without a request if there is no
    `shrunk` mark (see `flows.retention.continuity`). `backups` are the cluster's, newest first.
    """
    stream_order = _stream_order(store)
    marked = [backup for backup in backups if backup.shrunk and stream_order(backup) <= stream_order(chosen)]
    # A restore may have undone the first loss, whose mark stays until `accept`.
    warnings = (
        _describe_loss(store, chosen, backup, predecessors)
        for backup in sorted(marked, key=stream_order)
        for predecessors in (
            _predecessors(backup, backups, stream_order),
            _earlier_slots(store, backup, backups),
        )
    )
    return next(filter(None, warnings), "")


def _describe_loss(
    store: Readable, chosen: StoredBackup, marked: StoredBackup, predecessors: Sequence[StoredBackup]
) -> str:
    """Return a warning if `chosen` lacks what the last backup before `marked` holds, or else ""."""
    if not predecessors:
        return ""
    intact = predecessors[0]
    try:
        before = read_receipt(store, intact.key)
        after = read_receipt(store, chosen.key)
    except BaoBackupError as error:
        return f"{marked.key} has shrunk, and the backups could not be compared: {error.why}"
    areas = lost_areas(before.inventory, after.inventory, DEFAULT_DROP_PERCENT)
    if not areas and (
        gradual_losses := losses_since_peaks(before.peaks, after.inventory, DEFAULT_DROP_PERCENT)
    ):
        missing = format_count(sum(area.lost for area in gradual_losses), "record")
        return f"{chosen.key} lacks {missing} that earlier backups held: is it the right one?"
    lost = sum(area.lost for area in areas)
    if not lost:
        return ""  # a restore brought it back
    return f"{chosen.key} lacks {format_count(lost, 'record')} that {intact.key} holds: is it the right one?"
