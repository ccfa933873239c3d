"""Plans retention, and reads the receipts that justify the deletions.

It also has the checks around a prune: that the clocks agree before, and that a deleted object is gone after.
"""

from collections.abc import Container, Iterator, Mapping, Sequence
from contextlib import suppress
from datetime import datetime, timedelta
from typing import NamedTuple

from bao_backup.core.attestations.statement import PublicKey
from bao_backup.core.catalog.backups import StoredBackup
from bao_backup.core.catalog.doubts import Doubt, find_doubt
from bao_backup.core.catalog.names import receipt_key
from bao_backup.core.catalog.receipt import MAX_RECEIPT_BYTES, Receipt, decode_receipt
from bao_backup.core.errors.base import BaoBackupError
from bao_backup.core.errors.storage import (
    ObjectArchivedError,
    ObjectNotFoundError,
    StorageClockError,
    StorageDeniedError,
    StorageError,
    StorageFullError,
)
from bao_backup.core.errors.verification import ReceiptVersionError, UntrustedBackupError, VerificationError
from bao_backup.core.formatting import humanize_duration
from bao_backup.core.retention.plan import Plan, plan_retention
from bao_backup.core.retention.policy import RetentionPolicy
from bao_backup.core.schedule.clock_skew import clock_offset
from bao_backup.core.storage.objects import probe_keys
from bao_backup.core.storage.settings import MIB
from bao_backup.flows.attestations.signatures import verify_receipt_signature
from bao_backup.flows.cancellation import Cancellation
from bao_backup.flows.storage.read import find_concurrently, map_concurrently, read_small
from bao_backup.ports import Clock, Store

#: If the clocks differ by more than this, nothing is deleted: with a fast clock, every backup looks old.
MAX_RETENTION_CLOCK_SKEW = timedelta(minutes=1)
#: The number of receipts that are read into memory together.
RECEIPT_BATCH_SIZE = 500
#: Receipts are cached up to this size, to be written back if a deletion fails. The others are read again.
MAX_CACHED_RECEIPT_BYTES = 8 * MIB


class JustifiedPlan(NamedTuple):
    """A plan whose deletions are justified by receipts."""

    plan: Plan
    #: The errors of receipts that could not be read, by backup.
    read_errors: dict[str, BaoBackupError]
    #: The receipts of the backups to delete, up to `MAX_CACHED_RECEIPT_BYTES`.
    receipts: dict[str, bytes]
    #: The cluster whose backups the plan counts. Empty if that is unknown, or if no receipt had to be read.
    cluster_id: str
    #: The cluster ID in each receipt that was read, by backup. Empty for a moved backup.
    receipt_ids: dict[str, str]


def build_justified_plan(
    store: Store,
    backups: Sequence[StoredBackup],
    policy: RetentionPolicy,
    now: datetime,
    *,
    cluster_id: str = "",
    trusted: Sequence[PublicKey] = (),
    stop: Cancellation | None = None,
) -> JustifiedPlan:
    """Plan which of a cluster's backups to keep and to drop. Deletes nothing.

    Reads no receipt if nothing is to be dropped. Otherwise each backup that justifies a deletion, and each
    one to delete, needs a valid receipt. If any has none, the plan is repeated without counting it. Without
    `cluster_id`, the newest receipt identifies the cluster. With `trusted` keys, one of them must have signed
    the receipt.
    """
    by_key = {backup.key: backup for backup in backups}
    doubts: dict[str, Doubt] = {}
    read_errors: dict[str, BaoBackupError] = {}
    checked_keys: set[str] = set()
    cached_receipts: dict[str, bytes] = {}
    receipt_ids: dict[str, str] = {}
    plan = plan_retention(backups, policy, now)
    while keys := [key for key in plan.evidence if key not in checked_keys][:RECEIPT_BATCH_SIZE]:
        checked_keys.update(keys)
        bodies, errors = read_receipts(store, keys, stop)
        if stop is not None:
            stop.raise_if_cancelled()
        dropped = {decision.backup.key for decision in plan.dropped}
        read_errors |= _retention_failures(errors, dropped)
        _cache_receipts(
            cached_receipts, {key: body for key, body in bodies.items() if body and key in dropped}
        )
        receipts: list[Receipt] = []
        lost_receipts: list[Receipt] = []
        for key in keys:
            decoded = _decode_or_doubt(key, bodies.get(key), errors.get(key))
            if isinstance(decoded, Doubt):
                doubts[key] = decoded
                continue
            if by_key[key].lost:
                lost_receipts.append(decoded)
                continue
            receipt_ids[key] = "" if decoded.moved else decoded.cluster.id
            cluster_id = cluster_id or receipt_ids[key]
            doubt = find_doubt(
                by_key[key], decoded, cluster_id=cluster_id, count_adopted=policy.count_adopted
            )
            if doubt is None:
                receipts.append(decoded)
            else:
                doubts[key] = doubt
        doubts |= _loss_doubts(store, lost_receipts, cluster_id)
        if trusted:
            doubts |= _signature_doubts(store, receipts, trusted)
        if not doubts.keys().isdisjoint(keys):
            plan = plan_retention(backups, policy, now, doubts)
    return JustifiedPlan(plan, read_errors, cached_receipts, cluster_id, receipt_ids)


def _cache_receipts(cache: dict[str, bytes], bodies: Mapping[str, bytes]) -> None:
    """Add the bodies to the cache, if they all fit."""
    if sum(map(len, (*cache.values(), *bodies.values()))) <= MAX_CACHED_RECEIPT_BYTES:
        cache |= bodies


def _retention_failures(
    errors: Mapping[str, BaoBackupError], dropped: Container[str]
) -> Iterator[tuple[str, BaoBackupError]]:
    """Yield the errors from reading receipts that count as failures of the prune, with the backups' keys.

    Every error counts, except that of an archived receipt whose backup is kept anyway. `dropped` has the keys
    of the backups that the plan deletes.
    """
    for key, error in errors.items():
        if not isinstance(error, ObjectArchivedError):
            yield key, error
        elif key in dropped:
            why = "kept because its receipt is archived: thaw the receipt, or let a lifecycle rule expire it"
            yield key, ObjectArchivedError(error.doing, why, hint=error.hint)


def _signature_doubts(
    store: Store, receipts: Sequence[Receipt], trusted: Sequence[PublicKey]
) -> dict[str, Doubt]:
    """Return a doubt for each backup whose signature is untrusted or unreadable, by key."""
    by_key = {receipt.key: receipt for receipt in receipts}

    def check_signature(key: str) -> Doubt | None:
        try:
            verify_receipt_signature(store, by_key[key], trusted)
        except UntrustedBackupError as error:
            return Doubt(why=f"not trusted: {error.why}", discard=("--untrusted",))
        except StorageError as error:
            return Doubt(why=f"its signature cannot be read now: {error.why}", keep=True)
        return None

    return find_concurrently(check_signature, list(by_key))


def _loss_doubts(store: Store, receipts: Sequence[Receipt], cluster_id: str) -> dict[str, Doubt]:
    """Return a doubt for each lost backup that is another cluster's, or whose snapshot may exist, by key.

    A listing may be stale or incomplete, so each snapshot is also requested directly.
    """
    by_key = {receipt.key: receipt for receipt in receipts}

    def check_loss(key: str) -> Doubt | None:
        try:
            check_deleted(store, key)
        except StorageError:
            return Doubt(why="its snapshot is not listed, but may exist", keep=True)
        return None if by_key[key].cluster.id in {"", cluster_id} else Doubt(why="lost, of another cluster")

    return find_concurrently(check_loss, list(by_key))


def _decode_or_doubt(key: str, body: bytes | None, error: BaoBackupError | None) -> Receipt | Doubt:
    """Decode a receipt, or return a doubt if it is unreadable, missing or invalid."""
    if error is not None:
        return Doubt(why=f"its receipt cannot be read now: {error.why}", keep=True)
    if body is None:
        return Doubt(why="its receipt is missing")
    try:
        return decode_receipt(body, key)
    except ReceiptVersionError:
        return Doubt(why="a newer version of bao-backup wrote its receipt", keep=True)
    except VerificationError:
        return Doubt(why="its receipt is invalid")


def check_clock_skew(offset: timedelta | None, peer: str) -> None:
    """Raise StorageClockError if the clocks are too far apart to delete by age.

    Args:
        offset: how far the other clock is ahead of this machine's. None if unknown.
        peer: the owner of the other clock: "server" or "store".
    """
    if offset is None or abs(offset) <= MAX_RETENTION_CLOCK_SKEW:
        return
    direction = "behind" if offset < timedelta() else "ahead of"
    skew = humanize_duration(abs(offset))
    why = f"the {peer}'s clock is {skew} {direction} this machine's, so nothing was deleted"
    raise StorageClockError("apply the retention policy", why, hint="synchronise this machine's clock (NTP)")


def check_store_clock(store: Store, prefix: str, clock: Clock, probe_number: int, *, required: bool) -> None:
    """Raise StorageClockError if the store's clock and this machine's are too far apart to delete by age.

    With `required`, raise StorageError if the store's clock is unknown.
    """
    try:
        offset = measure_store_clock_offset(store, prefix, clock, probe_number)
    except StorageError as error:
        if not required:
            return
        why = f"the store's clock is unknown, so nothing is deleted by age: {error.why}"
        hint = error.hint
        if isinstance(error, StorageFullError):
            hint = (
                "free some space; pruning by count needs no clock: bao-backup prune --dry-run --max-count N"
            )
        if isinstance(error, StorageDeniedError):
            key, _ = probe_keys(prefix, probe_number)
            hint = (
                f"allow these credentials to write, read and delete {key.rpartition('-')[0]}-*; "
                "bao-backup policy store --for prune prints all permissions"
            )
        raise type(error)("apply the retention policy", why, hint=hint, details=error.details) from error
    check_clock_skew(offset, "store")


def measure_store_clock_offset(store: Store, prefix: str, clock: Clock, probe_number: int) -> timedelta:
    """Measure how far the store's clock is ahead of this machine's.

    Writes a small probe object, reads its modification time, and deletes it. If the store is full, queries
    its time instead. Raises StorageError if the time is unknown.
    """
    key, _ = probe_keys(prefix, probe_number)
    before = clock.now()
    try:
        store.create(key, b"written to compare clocks\n")
    except StorageFullError:
        before = clock.now()
        if (store_time := store.now(prefix)) is None:
            raise
        return clock_offset(before, store_time, clock.now())
    try:
        modified = store.head(key).modified
        after = clock.now()
    finally:
        with suppress(StorageError):  # a lock may keep it
            store.delete(key)
    return clock_offset(before, modified, after)


def read_receipts(
    store: Store, keys: Sequence[str], stop: Cancellation | None
) -> tuple[dict[str, bytes | None], dict[str, BaoBackupError]]:
    """Read the backups' receipts concurrently. Returns their bodies and the read errors, each by key.

    A receipt is None if somebody has just deleted it.
    """

    def read_unless_cancelled(key: str) -> bytes | BaoBackupError | None:
        cancellation = stop.error() if stop else None
        return cancellation or _read_receipt_body(store, key)

    results = map_concurrently(read_unless_cancelled, keys)
    bodies = {key: body for key, body in results.items() if not isinstance(body, BaoBackupError)}
    errors = {key: error for key, error in results.items() if isinstance(error, BaoBackupError)}
    return bodies, errors


def check_deleted(store: Store, key: str) -> None:
    """Raise StorageError if an object still exists after its deletion, or if the store does not respond.

    Some stores and gateways accept deletions that a lock or a cache then prevents.
    """
    try:
        store.head(key)
    except ObjectNotFoundError, StorageDeniedError:
        return
    raise StorageError(
        f"delete {store.location}/{key}",
        "the store accepted the deletion, but the object still exists",
        hint="check for a lock, a hold, or a cache in front of the store",
    )


def _read_receipt_body(store: Store, key: str) -> bytes | BaoBackupError | None:
    """Return the bytes of a backup's receipt, None if it does not exist, or the error of a failed read."""
    try:
        body = read_small(store, receipt_key(key), MAX_RECEIPT_BYTES)
    except ObjectNotFoundError:
        return None
    except StorageError as error:
        return error.detached()
    if len(body) > MAX_RECEIPT_BYTES:
        why = f"not a receipt: larger than {MAX_RECEIPT_BYTES} bytes"
        hint = "check the object; bao-backup did not write it, and does not delete it"
        return VerificationError(f"read {store.location}/{receipt_key(key)}", why, hint=hint)
    return body
