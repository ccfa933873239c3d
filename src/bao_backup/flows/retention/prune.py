"""Executes a retention plan: deletes backups, receipts first, and saves their evidence in the history.

Each batch checks for changes since the plan was made: new pins, and damage to the newest good backup.
Afterwards, orphaned attestations are deleted. They remain if the store refuses to delete them, or if a pin
arrives too late.
"""

from collections.abc import Callable, Iterator, Mapping, Sequence
from collections.abc import Set as AbstractSet
from contextlib import suppress
from datetime import datetime
from itertools import chain, islice
from types import MappingProxyType
from typing import NamedTuple

from bao_backup.core import shell
from bao_backup.core.catalog.backups import FOREVER, StoredBackup
from bao_backup.core.catalog.listing import build_catalog
from bao_backup.core.catalog.names import (
    AttestationName,
    display_id,
    parse_attestation_key,
    parse_attestation_keys,
    plain_key,
    receipt_key,
)
from bao_backup.core.catalog.receipt import parse_lock_expiry
from bao_backup.core.errors.base import BaoBackupError, wrap_if_unexpected
from bao_backup.core.errors.storage import (
    ObjectExistsError,
    ObjectLockedError,
    ObjectNotFoundError,
    StorageError,
)
from bao_backup.core.errors.verification import VerificationError
from bao_backup.core.retention.holds import MARKS_BY_RELEASE, RELEASE_RETENTION
from bao_backup.core.retention.plan import Plan
from bao_backup.core.retention.policy import EVIDENCE_DAYS
from bao_backup.core.run.outcome import RetentionOutcome
from bao_backup.core.storage.objects import Stored, stale_probes
from bao_backup.flows.cancellation import Cancellation
from bao_backup.flows.retention.plan import check_deleted, read_receipts
from bao_backup.flows.retention.save_history import HistoryWriter
from bao_backup.flows.storage.read import find_concurrently, map_concurrently
from bao_backup.ports import Store

#: The number of backups per batch. If a prune is killed, those in the running batches lose their receipts.
BATCH_SIZE = 50
#: Each batch costs three listings, so batches grow after this many deletions without a failure.
LARGE_BATCH_THRESHOLD = 500
#: A large batch still fits the short page of a listing.
LARGE_BATCH_SIZE = 190
#: The store serves the listings of one large batch while it deletes the other.
CONCURRENT_LARGE_BATCHES = 2


class _Undeleted(NamedTuple):
    """The backups that were not deleted, each with the reason."""

    errors: Mapping[str, BaoBackupError]
    #: Locked until a known time, or pinned. These are not failures.
    locked: Mapping[str, BaoBackupError] = MappingProxyType({})


def _ignore(_value: object) -> None:
    """Do nothing: the default callback."""


def execute_plan(  # noqa: PLR0913 - what the caller has read already is optional
    store: Store,
    plan: Plan,
    stop: Cancellation | None = None,
    *,
    on_failure: Callable[[BaoBackupError], None] = _ignore,
    on_locked: Callable[[BaoBackupError], None] = _ignore,
    read_errors: Mapping[str, BaoBackupError] = MappingProxyType({}),
    receipts: Mapping[str, bytes] = MappingProxyType({}),
    listed_keys: AbstractSet[str] | None = None,
    batch_size: int = BATCH_SIZE,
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
        read_errors: errors of backups kept only because their receipts are unreadable. They are failures.
        receipts: receipts that were read for the plan, by backup. The others are read here.
        listed_keys: the folder's keys when the plan was made. If None, it is listed again to find orphans.
        batch_size: how many backups are deleted together, at first.
        evidence_days: how long the history keeps the evidence of the deleted backups.
        warn: receives a warning if evidence is lost.
    """
    history = HistoryWriter(store, plan, evidence_days, warn)
    dropped: list[str] = []
    failed: list[str] = []
    locked_count = 0
    for key, read_error in read_errors.items():
        failed.append(f"{key}: {read_error.why}")
        on_failure(read_error)
    pending = (decision.backup for decision in plan.dropped)
    while batches := _next_batches(
        pending, batch_size, large=not failed and len(dropped) >= LARGE_BATCH_THRESHOLD
    ):
        undeleted = _delete_batches(store, batches, plan, receipts, stop, history)
        for backup in chain.from_iterable(batches):
            error = undeleted.errors.get(backup.key)
            if backup.key in undeleted.locked:
                on_locked(undeleted.locked[backup.key])
                locked_count += 1
            elif error is None:
                dropped.append(backup.key)
            else:
                failed.append(_describe_failure(backup.key, error))
                on_failure(error)
    if dropped:
        folder = dropped[0].rpartition("/")[0]
        history.delete_expired(folder, delete_orphaned_attestations(store, folder, plan.made, listed_keys))
    return RetentionOutcome(
        kept=len(plan.kept) + locked_count + len(failed) - len(read_errors),
        dropped=tuple(dropped),
        failed=tuple(failed),
    )


def _describe_failure(key: str, error: BaoBackupError) -> str:
    """Say why a backup was not deleted. A hold without a known end fails every run, until a pin covers it."""
    if isinstance(error, ObjectLockedError):
        command = f"bao-backup pin {shell.operands(display_id(key))}"
        return f"{key}: {error.why}; to keep it on purpose, run {command}"
    return f"{key}: {error.why}"


def _next_batches(pending: Iterator[StoredBackup], size: int, *, large: bool) -> list[list[StoredBackup]]:
    """Take the next backups from `pending`: one batch of `size`, or several large batches if `large`."""
    sizes = [LARGE_BATCH_SIZE] * CONCURRENT_LARGE_BATCHES if large else [size]
    batches = [list(islice(pending, batch_size)) for batch_size in sizes]
    return [batch for batch in batches if batch]


def _delete_batches(
    store: Store,
    batches: Sequence[Sequence[StoredBackup]],
    plan: Plan,
    cached_receipts: Mapping[str, bytes],
    stop: Cancellation | None,
    history: HistoryWriter,
) -> _Undeleted:
    """Delete the batches concurrently, and merge their results."""
    by_key = {batch[0].key: batch for batch in batches}
    results = map_concurrently(
        lambda key: _delete_batch(store, by_key[key], plan, cached_receipts, stop, history), list(by_key)
    )
    errors = {key: error for result in results.values() for key, error in result.errors.items()}
    locked = {key: error for result in results.values() for key, error in result.locked.items()}
    return _Undeleted(errors, locked)


def _delete_batch(
    store: Store,
    backups: Sequence[StoredBackup],
    plan: Plan,
    cached_receipts: Mapping[str, bytes],
    stop: Cancellation | None,
    history: HistoryWriter,
) -> _Undeleted:
    """Delete one batch of backups. Returns those that still exist, each with the reason.

    First, the receipts and attestations are read, locked backups are set aside, and the plan is checked to be
    still valid. Then the receipts are deleted, newly pinned backups are set aside, the history is written,
    and the remaining objects are deleted. Finally, each backup that is left gets its receipt back.
    """
    lost = {backup.key for backup in backups if backup.lost}
    keys = [backup.key for backup in backups if backup.proven or backup.lost]
    receipts, read_errors = read_receipts(store, [key for key in keys if key not in cached_receipts], stop)
    receipts |= {key: cached_receipts[key] for key in keys if key in cached_receipts}
    locked = _find_locked(store, receipts, plan.made)
    deletable = [backup for backup in backups if backup.key not in read_errors and backup.key not in locked]
    entries, evidence_errors = history.collect_entries(
        [] if _cancellation_error(stop) else deletable, receipts
    )
    abort_error = _cancellation_error(stop) or _stale_plan_error(store, plan)
    if abort_error is not None:
        return _Undeleted({backup.key: abort_error for backup in backups})
    deletable = [backup for backup in deletable if backup.key in entries]
    receipt_errors = store.delete_many([receipt_key(backup.key) for backup in deletable])
    pinned: Mapping[str, BaoBackupError] = {}
    try:
        # `pin` checks for the receipt after writing the pin. So either it fails, or the pin is seen here.
        without_receipt = [
            backup.key for backup in deletable if receipt_key(backup.key) not in receipt_errors
        ]
        pinned = {
            key: ObjectLockedError(f"delete {store.location}/{key}", "the backup was just pinned")
            for key in find_pinned(store, without_receipt, plan.made)
        }
        # Write the history only now: if deletions are denied, every run would save the same backups again.
        unwritten = history.write_before_deletion(
            [entries[key] for key in without_receipt if key not in pinned]
        )
        delete_errors = _delete_snapshots_and_attestations(store, deletable, receipt_errors, pinned)
        history.write_after_deletion(unwritten)
    except Exception as error:  # noqa: BLE001 - the receipts must be written back after any error
        delete_errors = dict.fromkeys(
            (backup.key for backup in deletable), wrap_if_unexpected("prune", error)
        )
    undeleted = _write_back_receipts(store, receipts, delete_errors, lost, stop)
    timed_locks = {
        key: error
        for key, error in delete_errors.items()
        if isinstance(error, ObjectLockedError) and error.until
    }
    # A pin or a timed lock is no failure, provided that the receipt was written back.
    intact = {key: error for key, error in {**pinned, **timed_locks}.items() if undeleted.get(key) is error}
    errors = {key: error for key, error in undeleted.items() if key not in intact}
    return _Undeleted({**read_errors, **evidence_errors, **errors}, locked | intact)


def _stale_plan_error(store: Store, plan: Plan) -> BaoBackupError | None:
    """Return an error if the plan's newest good backup is no longer good, or cannot be checked."""
    try:
        check_newest_kept(store, plan)
    except Exception as error:  # noqa: BLE001 - never delete if the check fails
        return wrap_if_unexpected("prune", error)
    return None


def _delete_snapshots_and_attestations(
    store: Store,
    backups: Sequence[StoredBackup],
    receipt_errors: Mapping[str, StorageError],
    pinned: Mapping[str, BaoBackupError],
) -> dict[str, BaoBackupError]:
    """Delete snapshots and then attestations, except of pinned backups and those whose receipts remain.

    Returns the errors by backup.
    """
    errors: dict[str, BaoBackupError] = dict(pinned)
    errors |= {
        backup.key: receipt_errors[receipt_key(backup.key)]
        for backup in backups
        if receipt_key(backup.key) in receipt_errors
    }
    remaining = [backup for backup in backups if backup.key not in errors]
    # If the snapshot of a lost backup has come back, it stays, and gets its receipt back.
    errors |= _delete_snapshots(store, [backup.key for backup in remaining if not backup.lost])
    errors |= _find_undeleted(store, [backup.key for backup in remaining if backup.key not in errors])
    # These go last, since a snapshot that stays needs its signature.
    _delete_attestations(store, [backup for backup in remaining if backup.key not in errors])
    return errors


def _delete_attestations(store: Store, backups: Sequence[StoredBackup]) -> None:
    """Delete the attestations of deleted backups, except releases.

    Those that the store refuses to delete are orphans. A later prune deletes them, as well as the `accepted`
    and `unpinned` attestations.
    """
    if keys := [key for backup in backups for key in backup.attestations if not _is_release(key)]:
        store.delete_many(keys)


def _cancellation_error(stop: Cancellation | None) -> BaoBackupError | None:
    return None if stop is None else stop.error()


def _find_locked(
    store: Store, receipts: Mapping[str, bytes | None], now: datetime | None
) -> dict[str, StorageError]:
    """Return an error for each backup that is still locked according to its receipt."""
    locked: dict[str, StorageError] = {}
    for key, body in receipts.items():
        until = parse_lock_expiry(body) if body and now else None
        if until is not None and now is not None and until > now:
            why = f"the backup is locked until {until:%Y-%m-%d %H:%M:%S} UTC, according to its receipt"
            locked[key] = ObjectLockedError(f"delete {store.location}/{key}", why)
    return locked


def _delete_snapshots(store: Store, keys: Sequence[str]) -> dict[str, StorageError]:
    """Delete the snapshots. Transient failures are retried once, since the receipts are already deleted."""
    errors = dict(store.delete_many(keys))
    retry_keys = [key for key, error in errors.items() if error.transient]
    for key in retry_keys:
        del errors[key]
    return errors | dict(store.delete_many(retry_keys))


def _find_undeleted(store: Store, keys: Sequence[str]) -> dict[str, StorageError]:
    """Return an error for each backup that still exists although the store reported its deletion.

    One LIST finds them. Some stores list deleted objects for a while, so each is confirmed with a HEAD.
    """
    if not keys:
        return {}
    listed = {stored.key for stored in list_between(store, min(keys), max(keys))}

    def deletion_error(key: str) -> StorageError | None:
        try:
            check_deleted(store, key)
        except StorageError as error:
            return error
        return None

    return find_concurrently(deletion_error, [key for key in keys if key in listed])


def _write_back_receipts(
    store: Store,
    receipts: Mapping[str, bytes | None],
    delete_errors: Mapping[str, BaoBackupError],
    lost: AbstractSet[str],
    stop: Cancellation | None,
) -> dict[str, BaoBackupError]:
    """Write back the receipts of backups that could not be deleted. Returns the reason for each.

    If the store does not respond, each attempt may take minutes, so a cancelled run stops after the first
    failure.
    """
    failures: list[BaoBackupError] = []

    def write_back(key: str) -> BaoBackupError | None:
        if failures and _cancellation_error(stop) is not None:
            return _write_back_error(delete_errors[key], failures[0])
        try:
            remains = _write_back_receipt(store, key, receipts.get(key), is_lost=key in lost)
            return delete_errors[key] if remains else None
        except BaoBackupError as write_error:
            failures.append(write_error)
            return _write_back_error(delete_errors[key], write_error)

    return find_concurrently(write_back, list(delete_errors))


def _write_back_receipt(store: Store, key: str, receipt: bytes | None, *, is_lost: bool) -> bool:
    """Restore the receipt of a backup whose deletion failed, and return whether the backup still exists.

    If it does not, the deletion succeeded and only the store's response was lost. Nothing is written then.
    A lost backup consists of its receipt alone.
    """
    try:
        if not is_lost:
            store.head(key)
        if receipt is not None:
            store.create(receipt_key(key), receipt)
    except ObjectNotFoundError:
        return False
    except ObjectExistsError:
        return True  # the receipt was never deleted
    return True


def _write_back_error(error: BaoBackupError, write_error: BaoBackupError) -> BaoBackupError:
    """Extend a deletion's error with the failure to write the receipt back."""
    why = f"{error.why}; restoring its receipt also failed: {write_error.why}"
    hint = "bao-backup verify writes a new receipt; without one, only maxAge drops the backup"
    return type(error)(error.doing, why, hint=hint, details=error.details)


def _is_release(key: str) -> bool:
    """Whether the key is that of an `accepted` or `unpinned` attestation."""
    return bool(parse_attestation_keys([key], MARKS_BY_RELEASE))


def delete_orphaned_attestations(
    store: Store, folder: str, now: datetime | None, listed_keys: AbstractSet[str] | None
) -> AbstractSet[str]:
    """Delete attestations whose backup is gone. Releases are kept until `RELEASE_RETENTION` has passed.

    `listed_keys` come from an earlier listing. Orphans among them are listed again, since their backup may
    have arrived. Returns the folder's keys, from that listing or a new one. With a new listing, the probes
    that checks had no permission to delete are deleted, too.
    """
    with suppress(StorageError):  # the next prune tries again
        if listed_keys is None:
            objects = list(store.list(folder))
            listed_keys = {stored.key for stored in objects}
            store_now = max((stored.modified for stored in objects), default=FOREVER)
            store.delete_many([*_find_orphans(listed_keys, now), *stale_probes(objects, folder, store_now)])
        elif candidates := _find_orphans(listed_keys, now):
            relisted = list_between(store, min(candidates.values()), max(candidates.values()))
            orphans = _find_orphans({stored.key for stored in relisted}, now)
            store.delete_many([key for key in orphans if key in candidates])
    return listed_keys or set()


def _find_orphans(keys: AbstractSet[str], now: datetime | None) -> dict[str, str]:
    """Map the key of each deletable orphaned attestation to the key of its missing backup.

    A lost backup still has its receipt, and keeps its attestations: its pin or mark must go on holding.
    """

    def is_expired(name: AttestationName) -> bool:
        return name.kind not in MARKS_BY_RELEASE or (
            now is not None and now - name.moment > RELEASE_RETENTION
        )

    parsed = ((key, parse_attestation_key(key)) for key in keys)
    return {
        key: name.backup
        for key, name in parsed
        if name and keys.isdisjoint((name.backup, receipt_key(name.backup))) and is_expired(name)
    }


def check_newest_kept(store: Store, plan: Plan) -> None:
    """Raise VerificationError if the newest good backup that the plan keeps is not good any more."""
    newest = next(
        (decision.backup for decision in plan.decisions if decision.keep and decision.counted), None
    )
    if newest is None or _is_good(newest.key, _backups_between(store, newest.key, newest.key)):
        return
    # rclone lists by age, so a part of its listing can miss the backup.
    folder = newest.key.rpartition("/")[0]
    if _is_good(newest.key, build_catalog(store.list(folder), folder)):
        return
    raise VerificationError(
        f"delete backups older than {newest.key}",
        "that backup, the newest good one, was deleted or found damaged after the plan was made",
        hint="run bao-backup prune again",
    )


def _is_good(key: str, backups: Sequence[StoredBackup]) -> bool:
    return any(backup.good and backup.key == key for backup in backups)


def find_pinned(store: Store, keys: Sequence[str], now: datetime | None) -> set[str]:
    """Return those of the backup `keys` that have an unexpired pin, according to a fresh listing.

    All keys must be in one folder. If `now` is None, expired pins count too. Raises StorageError.
    """
    if not keys:
        return set()
    backups = _backups_between(store, min(keys), max(keys))
    pinned = {
        backup.key
        for backup in backups
        if backup.pinned_until is not None and (now is None or backup.pinned_until > now)
    }
    return pinned.intersection(keys)


def list_between(store: Store, first: str, last: str) -> Iterator[Stored]:
    """List a folder's objects from key `first` to key `last`, including the companion objects of `last`.

    The companions of a plaintext backup sort after its encrypted twin, so they are included, too. Raises
    StorageError.
    """
    for stored in store.list(first.rpartition("/")[0], after=first[:-1]):
        if stored.key > last and not stored.key.startswith(plain_key(last)):
            break
        yield stored


def _backups_between(store: Store, first: str, last: str) -> tuple[StoredBackup, ...]:
    return build_catalog(list_between(store, first, last), first.rpartition("/")[0])
