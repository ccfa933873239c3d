"""Carries out a retention plan: deletes backups, their receipts first, and keeps their evidence.

Deletes statements without a backup: a lock kept them longer, or somebody pinned it too late.

Looks for changes since retention was planned: new pins, and damage to the newest good backup.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from collections.abc import Set as AbstractSet
from contextlib import suppress
from datetime import datetime
from itertools import chain, islice
from types import MappingProxyType
from typing import NamedTuple

from bao_backup.core.catalog.backups import StoredBackup
from bao_backup.core.catalog.listing import catalogue
from bao_backup.core.catalog.names import (
    AttestationName,
    named_statements,
    parse_attestation_key,
    receipt_key,
)
from bao_backup.core.catalog.receipt import locked_until
from bao_backup.core.errors.base import BaoBackupError, InternalError
from bao_backup.core.errors.storage import (
    ObjectExistsError,
    ObjectLockedError,
    ObjectNotFoundError,
    StorageError,
)
from bao_backup.core.errors.verification import VerificationError
from bao_backup.core.retention.holds import RELEASE_LASTS, RELEASES
from bao_backup.core.retention.plan import Plan
from bao_backup.core.retention.policy import EVIDENCE_DAYS
from bao_backup.core.run.outcome import RetentionOutcome
from bao_backup.core.storage.objects import Stored
from bao_backup.flows.cancellation import Cancellation
from bao_backup.flows.retention.plan import check_deleted, read_receipts
from bao_backup.flows.retention.save_history import EvidenceKeeper
from bao_backup.flows.storage.read import concurrently
from bao_backup.ports import Store

#: The size of a batch. If a prune is killed, the backups of the batches under way lose their receipts.
BATCH = 50
#: Each batch costs three listings. So after so many deletions without a failure, batches have this size.
#: It still fits the short page of a listing.
LARGE_AFTER, LARGE_BATCH = 500, 190
#: The store answers the listings of one large batch while it deletes the other.
LARGE_AT_ONCE = 2


class _Left(NamedTuple):
    """Backups that still exist, each with the reason."""

    errors: Mapping[str, BaoBackupError]
    #: Locked until a known time, or pinned: that is no failure.
    locked: Mapping[str, BaoBackupError] = MappingProxyType({})


def _ignore(_news: object) -> None:
    """For callers that only need the outcome."""


def carry_out(  # noqa: PLR0913 - what the caller has read already is optional
    store: Store,
    plan: Plan,
    stop: Cancellation | None = None,
    *,
    on_failure: Callable[[BaoBackupError], None] = _ignore,
    on_locked: Callable[[BaoBackupError], None] = _ignore,
    unread: Mapping[str, BaoBackupError] = MappingProxyType({}),
    receipts: Mapping[str, bytes] = MappingProxyType({}),
    listed: AbstractSet[str] | None = None,
    batch: int = BATCH,
    evidence_days: int = EVIDENCE_DAYS,
    warn: Callable[[str], None] = _ignore,
) -> RetentionOutcome:
    """Delete the backups that the plan drops. A refused deletion does not stop the others.

    Receipts are deleted first: a crash in between leaves backups without receipts, never receipts without
    backups. If the store refuses to delete a backup, its receipt is written back, so that the next plan drops
    it again. A cancellation takes effect between two batches.

    Args:
        store: where the backups are.
        plan: which of them to delete.
        stop: cancels the deletions; the next prune deletes the rest.
        on_failure: gets the error of each backup that could not be deleted.
        on_locked: gets an error for each backup that is locked until a known time. This is not a failure.
        unread: errors of backups that are kept only because their receipts could not be read: failures, too.
        receipts: receipts that were read for the plan, by backup. The others are read here.
        listed: the keys of the folder when the plan was made. None: it is listed again for leftovers.
        batch: how many backups are deleted together, at first.
        evidence_days: how long the history keeps the evidence of the deleted backups.
        warn: is told if evidence is lost.
    """
    keeper = EvidenceKeeper(store, plan, evidence_days, warn)
    dropped: list[str] = []
    failed: list[str] = []
    locked = 0
    for key, unreadable in unread.items():
        failed.append(f"{key}: {unreadable.why}")
        on_failure(unreadable)
    waiting = (decision.backup for decision in plan.dropped)
    while batches := _next_batches(waiting, batch, large=not failed and len(dropped) >= LARGE_AFTER):
        left = _drop_all(store, batches, plan, receipts, stop, keeper)
        for backup in chain.from_iterable(batches):
            error = left.errors.get(backup.key)
            if backup.key in left.locked:
                on_locked(left.locked[backup.key])
                locked += 1
            elif error is None:
                dropped.append(backup.key)
            else:
                failed.append(f"{backup.key}: {error.why}")
                on_failure(error)
    if dropped:
        folder = dropped[0].rpartition("/")[0]
        keeper.expire(folder, delete_orphaned_statements(store, folder, plan.made, listed))
    return RetentionOutcome(
        kept=len(plan.kept) + locked + len(failed) - len(unread),
        dropped=tuple(dropped),
        failed=tuple(failed),
    )


def _next_batches(waiting: Iterator[StoredBackup], size: int, *, large: bool) -> list[list[StoredBackup]]:
    sizes = [LARGE_BATCH] * LARGE_AT_ONCE if large else [size]
    return [batch for each in sizes if (batch := list(islice(waiting, each)))]


def _drop_all(
    store: Store,
    batches: Sequence[Sequence[StoredBackup]],
    plan: Plan,
    held: Mapping[str, bytes],
    stop: Cancellation | None,
    keeper: EvidenceKeeper,
) -> _Left:
    """As `_drop`, for all batches at the same time."""
    by_key = {batch[0].key: batch for batch in batches}
    left = concurrently(
        lambda key: _drop(store, by_key[key], plan, held, stop, keeper), list(by_key)
    ).values()
    errors = {key: error for each in left for key, error in each.errors.items()}
    return _Left(errors, {key: error for each in left for key, error in each.locked.items()})


def _drop(
    store: Store,
    backups: Sequence[StoredBackup],
    plan: Plan,
    held: Mapping[str, bytes],
    stop: Cancellation | None,
    keeper: EvidenceKeeper,
) -> _Left:
    """Delete the backups. Returns those that still exist, with the reason."""
    proven = [backup.key for backup in backups if backup.proven]
    receipts, unread = read_receipts(store, [key for key in proven if key not in held], stop)
    receipts |= {key: held[key] for key in proven if key in held}
    locked = _still_locked(store, receipts, plan.made)
    free = [backup for backup in backups if backup.key not in unread and backup.key not in locked]
    entries, waiting = keeper.read([] if _ending(stop) else free, receipts)
    if (ending := _ending(stop) or _change(store, plan)) is not None:
        return _Left({backup.key: ending for backup in backups})
    free = [backup for backup in free if backup.key in entries]
    kept = store.delete_many([receipt_key(backup.key) for backup in free])
    pinned: Mapping[str, BaoBackupError] = {}
    try:
        # `pin` looks for the receipt after it wrote the pin. So either it fails, or the pin is seen here.
        without_receipt = [backup.key for backup in free if receipt_key(backup.key) not in kept]
        pinned = {
            key: ObjectLockedError(f"delete {store.location}/{key}", "the backup was just pinned")
            for key in find_pinned(store, without_receipt, plan.made)
        }
        # Not earlier: where nothing may be deleted, each run would write the same backups again.
        unwritten = keeper.write([entries[key] for key in without_receipt if key not in pinned])
        refused = _delete_without_receipts(store, free, kept, pinned)
        keeper.write_late(unwritten)
    except Exception as error:  # noqa: BLE001 - whatever it is, the receipts must come back
        refused = dict.fromkeys((backup.key for backup in free), _known(error))
    left = _restore_all(store, receipts, refused, stop)
    timed = {
        key: error for key, error in refused.items() if isinstance(error, ObjectLockedError) and error.until
    }
    whole = {key: error for key, error in {**pinned, **timed}.items() if left.get(key) is error}
    errors = {key: error for key, error in left.items() if key not in whole}
    return _Left({**unread, **waiting, **errors}, locked | whole)


def _change(store: Store, plan: Plan) -> BaoBackupError | None:
    """Why the plan must not be carried out any further. None: nothing has changed."""
    try:
        check_newest_kept(store, plan)
    except Exception as error:  # noqa: BLE001 - whoever cannot look must not delete
        return _known(error)
    return None


def _known(error: Exception) -> BaoBackupError:
    return error if isinstance(error, BaoBackupError) else InternalError.unforeseen("prune", error)


def _delete_without_receipts(
    store: Store,
    backups: Sequence[StoredBackup],
    kept: Mapping[str, StorageError],
    pinned: Mapping[str, BaoBackupError],
) -> dict[str, BaoBackupError]:
    """Delete backups and their statements, but not the pinned ones and those whose receipts were `kept`.

    Returns the errors by backup.
    """
    refused: dict[str, BaoBackupError] = dict(pinned)
    refused |= {
        backup.key: kept[receipt_key(backup.key)] for backup in backups if receipt_key(backup.key) in kept
    }
    refused |= _delete_attestations(store, [backup for backup in backups if backup.key not in refused])
    keys = [backup.key for backup in backups if backup.key not in refused]
    refused |= _delete_bodies(store, keys)
    refused |= _still_there(store, [key for key in keys if key not in refused])
    return refused


def _delete_attestations(store: Store, backups: Sequence[StoredBackup]) -> dict[str, StorageError]:
    """Delete the statements about the backups. Returns the errors by backup.

    A locked statement does not prevent the deletion of its backup. A later prune deletes it, and the
    trace of `accept` and `unpin`.
    """
    backup_of = {key: backup.key for backup in backups for key in backup.attestations if not _is_release(key)}
    kept = store.delete_many(list(backup_of)) if backup_of else {}
    return {backup_of[key]: error for key, error in kept.items() if not isinstance(error, ObjectLockedError)}


def _ending(stop: Cancellation | None) -> BaoBackupError | None:
    return None if stop is None else stop.error()


def _still_locked(
    store: Store, receipts: Mapping[str, bytes | None], now: datetime | None
) -> dict[str, StorageError]:
    """The backups that are locked according to their receipts."""
    locked: dict[str, StorageError] = {}
    for key, body in receipts.items():
        until = locked_until(body) if body and now else None
        if until is not None and now is not None and until > now:
            why = f"the backup is locked until {until:%Y-%m-%d %H:%M:%S} UTC, according to its receipt"
            locked[key] = ObjectLockedError(f"delete {store.location}/{key}", why)
    return locked


def _delete_bodies(store: Store, keys: Sequence[str]) -> dict[str, StorageError]:
    """Delete the backups. Transient failures are tried once more: their receipts are deleted already."""
    refused = dict(store.delete_many(keys))
    again = [key for key, error in refused.items() if error.transient]
    for key in again:
        del refused[key]
    return refused | dict(store.delete_many(again))


def _still_there(store: Store, keys: Sequence[str]) -> dict[str, StorageError]:
    """The backups that still exist although the store reported their deletion.

    One LIST finds them. Some stores list deleted objects for a while, so each found one is looked at.
    """
    if not keys:
        return {}
    listed = {stored.key for stored in list_between(store, min(keys), max(keys))}

    def look(key: str) -> StorageError | None:
        try:
            check_deleted(store, key)
        except StorageError as error:
            return error
        return None

    found = concurrently(look, [key for key in keys if key in listed])
    return {key: error for key, error in found.items() if error is not None}


def _restore_all(
    store: Store,
    receipts: Mapping[str, bytes | None],
    refused: Mapping[str, BaoBackupError],
    stop: Cancellation | None,
) -> dict[str, BaoBackupError]:
    """Write back the receipts of backups that could not be deleted. Returns the reason for each.

    If the store does not respond, each attempt may take minutes, so a cancelled run stops after the first
    failure.
    """
    failures: list[BaoBackupError] = []

    def restore(key: str) -> BaoBackupError | None:
        if failures and _ending(stop) is not None:
            return _not_written_back(refused[key], failures[0])
        try:
            return refused[key] if _restore(store, key, receipts.get(key)) else None
        except BaoBackupError as second:
            failures.append(second)
            return _not_written_back(refused[key], second)

    restored = concurrently(restore, list(refused))
    return {key: error for key, error in restored.items() if error is not None}


def _restore(store: Store, key: str, receipt: bytes | None) -> bool:
    """Write a receipt back. Returns False if the backup was deleted, and only the answer was lost."""
    try:
        store.head(key)
        if receipt is not None:
            store.create(receipt_key(key), receipt)
    except ObjectNotFoundError:
        return False
    except ObjectExistsError:
        return True  # the receipt was never deleted
    return True


def _not_written_back(error: BaoBackupError, second: BaoBackupError) -> BaoBackupError:
    why = f"{error.why}; restoring its receipt also failed: {second.why}"
    hint = "bao-backup verify writes a new receipt; without one, only maxAge drops the backup"
    return type(error)(error.doing, why, hint=hint, details=error.details)


def _is_release(key: str) -> bool:
    return bool(named_statements([key], RELEASES))


def delete_orphaned_statements(
    store: Store, folder: str, now: datetime | None, listed: AbstractSet[str] | None
) -> AbstractSet[str]:
    """Delete them, but the trace of `accept` and `unpin` only when its time is over.

    `listed` are the keys of an earlier listing. What they show is looked at again: a backup may have arrived.
    Returns the keys that were listed, here or earlier.
    """
    with suppress(StorageError):  # the next prune tries again
        if listed is None:
            listed = {stored.key for stored in store.list(folder)}
            store.delete_many(list(_orphans(listed, now)))
        elif before := _orphans(listed, now):
            near = list_between(store, min(before.values()), max(before.values()))
            store.delete_many([key for key in _orphans({each.key for each in near}, now) if key in before])
    return listed or set()


def _orphans(keys: AbstractSet[str], now: datetime | None) -> dict[str, str]:
    """The key of each statement to delete, with that of its missing backup."""

    def has_ended(name: AttestationName) -> bool:
        return name.what not in RELEASES or (now is not None and now - name.moment > RELEASE_LASTS)

    named = ((key, parse_attestation_key(key)) for key in keys)
    return {key: name.backup for key, name in named if name and name.backup not in keys and has_ended(name)}


def check_newest_kept(store: Store, plan: Plan) -> None:
    """Raise VerificationError if the newest good backup that the plan keeps is not good any more."""
    newest = next((each.backup for each in plan.decisions if each.keep and each.counted), None)
    if newest is None or any(backup.good for backup in _backups_between(store, newest.key, newest.key)):
        return
    # rclone lists by age, so a part of its listing can miss the backup.
    folder = newest.key.rpartition("/")[0]
    if any(each.good and each.key == newest.key for each in catalogue(store.list(folder), folder)):
        return
    raise VerificationError(
        f"delete backups older than {newest.key}",
        "that backup, the newest good one, was deleted or found damaged after the plan was made",
        hint="run bao-backup prune again",
    )


def find_pinned(store: Store, keys: Sequence[str], now: datetime | None) -> set[str]:
    """Which of these backups, all in one folder, are pinned beyond `now`. None: every pin counts.

    Raises StorageError.
    """
    if not keys:
        return set()
    found = _backups_between(store, min(keys), max(keys))
    pinned = {b.key for b in found if b.pinned_until is not None and (now is None or b.pinned_until > now)}
    return pinned.intersection(keys)


def list_between(store: Store, first: str, last: str) -> Iterator[Stored]:
    """List the objects of a folder from the first key to the last one, with what is beside the last one.

    Raises StorageError.
    """
    for stored in store.list(first.rpartition("/")[0], after=first[:-1]):
        if stored.key > last and not stored.key.startswith(last):
            break
        yield stored


def _backups_between(store: Store, first: str, last: str) -> tuple[StoredBackup, ...]:
    return catalogue(list_between(store, first, last), first.rpartition("/")[0])
