"""Plans retention, and reads the receipts that justify the deletions.

Reads many receipts at once before retention deletes backups, and checks the deletions afterwards.
"""

from __future__ import annotations

from collections.abc import Container, Iterator, Mapping, Sequence
from contextlib import suppress
from datetime import datetime, timedelta
from typing import NamedTuple

from bao_backup.core.attestations.statement import PublicKey
from bao_backup.core.catalog.backups import StoredBackup
from bao_backup.core.catalog.doubts import Doubt, doubt_about
from bao_backup.core.catalog.names import receipt_key
from bao_backup.core.catalog.receipt import MAXIMUM_RECEIPT_SIZE, Receipt, decode_receipt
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
from bao_backup.core.retention.plan import Plan, plan_retention
from bao_backup.core.retention.policy import RetentionPolicy
from bao_backup.core.schedule.clock_skew import clock_offset
from bao_backup.core.storage.objects import probe_keys
from bao_backup.core.storage.settings import MIB
from bao_backup.core.text import duration_in_words
from bao_backup.flows.attestations.signatures import signer_of
from bao_backup.flows.cancellation import Cancellation
from bao_backup.flows.storage.read import concurrently
from bao_backup.ports import Clock, Store

#: If the clocks differ by more than this, nothing is deleted: with a fast clock, every backup looks old.
CLOCKS_AGREE = timedelta(minutes=1)
#: Receipts in memory at the same time.
BATCH = 500
#: Bytes of receipts that are held, to be written back if a deletion fails. The others are read again.
HELD = 8 * MIB


class JustifiedPlan(NamedTuple):
    """A plan whose deletions are justified by receipts."""

    plan: Plan
    #: The errors of receipts that could not be read, by backup.
    unread: dict[str, BaoBackupError]
    #: The receipts of backups to delete, as far as they fit into `HELD`.
    receipts: dict[str, bytes]


def justified_plan(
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
    one to delete, needs a valid receipt. The plan is repeated without the other backups. Without
    `cluster_id`, the newest receipt identifies the cluster. With `trusted` keys, one of them must have signed
    the receipt.
    """
    by_key = {backup.key: backup for backup in backups}
    doubts: dict[str, Doubt] = {}
    unread: dict[str, BaoBackupError] = {}
    read: set[str] = set()
    held: dict[str, bytes] = {}
    plan = plan_retention(backups, policy, now)
    while keys := [key for key in plan.evidence if key not in read][:BATCH]:
        read.update(keys)
        bodies, errors = read_receipts(store, keys, stop)
        if stop is not None:
            stop.raise_if_cancelled()
        dropped = {decision.backup.key for decision in plan.dropped}
        unread |= _failures(errors, dropped)
        _hold(held, {key: body for key, body in bodies.items() if body and key in dropped})
        receipts: list[Receipt] = []
        for key in keys:
            found = _decoded(key, bodies.get(key), errors.get(key))
            doubt = found if isinstance(found, Doubt) else None
            if isinstance(found, Receipt):
                cluster_id = cluster_id or ("" if found.moved else found.cluster.id)
                adopted = policy.count_adopted
                doubt = doubt_about(by_key[key], found, cluster_id=cluster_id, count_adopted=adopted)
            if doubt is not None:
                doubts[key] = doubt
            elif isinstance(found, Receipt):
                receipts.append(found)
        if trusted:
            doubts |= _unsigned(store, receipts, trusted)
        if not doubts.keys().isdisjoint(keys):
            plan = plan_retention(backups, policy, now, doubts)
    return JustifiedPlan(plan, unread, held)


def _hold(held: dict[str, bytes], more: Mapping[str, bytes]) -> None:
    if sum(map(len, (*held.values(), *more.values()))) <= HELD:
        held |= more


def _failures(
    errors: Mapping[str, BaoBackupError], dropped: Container[str]
) -> Iterator[tuple[str, BaoBackupError]]:
    """The errors that are failures of retention. An archived receipt is one only if its backup should go."""
    for key, error in errors.items():
        if not isinstance(error, ObjectArchivedError):
            yield key, error
        elif key in dropped:
            why = "kept because its receipt is archived: thaw the receipt, or let a lifecycle rule expire it"
            yield key, ObjectArchivedError(error.doing, why, hint=error.hint)


def _unsigned(store: Store, receipts: Sequence[Receipt], trusted: Sequence[PublicKey]) -> dict[str, Doubt]:
    """The backups whose receipts no trusted key signed, by key."""
    by_key = {receipt.key: receipt for receipt in receipts}

    def doubt(key: str) -> Doubt | None:
        try:
            signer_of(store, by_key[key], trusted)
        except UntrustedBackupError as error:
            return Doubt(why=f"not trusted: {error.why}")
        except StorageError as error:
            return Doubt(why=f"its signature cannot be read now: {error.why}", keep=True)
        return None

    found = concurrently(doubt, list(by_key))
    return {key: each for key, each in found.items() if each is not None}


def _decoded(key: str, body: bytes | None, error: BaoBackupError | None) -> Receipt | Doubt:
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


def refuse_wrong_clock(offset: timedelta | None, whose: str) -> None:
    """Raise StorageClockError if the clocks are too far apart to delete by age.

    Args:
        offset: how far the other clock is ahead of this machine's. None if unknown.
        whose: the owner of the other clock: "server" or "store".
    """
    if offset is None or abs(offset) <= CLOCKS_AGREE:
        return
    direction = "behind" if offset < timedelta() else "ahead of"
    apart = duration_in_words(abs(offset))
    why = f"the {whose}'s clock is {apart} {direction} this machine's, so nothing was deleted"
    raise StorageClockError("apply the retention policy", why, hint="synchronise this machine's clock (NTP)")


def check_store_clock(store: Store, prefix: str, clock: Clock, number: int, *, required: bool) -> None:
    """Raise StorageClockError if the store's clock and this machine's are too far apart to delete by age.

    With `required`, raise StorageError if the store's clock is unknown.
    """
    try:
        offset = store_clock_offset(store, prefix, clock, number)
    except StorageError as error:
        if not required:
            return
        why = f"the store's clock is unknown, so nothing is deleted by age: {error.why}"
        hint = error.hint
        if isinstance(error, StorageFullError):
            hint = "free some space with bao-backup prune --max-count N, which needs no clock"
        if isinstance(error, StorageDeniedError):
            key, _ = probe_keys(prefix, number)
            hint = (
                f"allow these credentials to write, read and delete {key.rpartition('-')[0]}-*; "
                "bao-backup policy store --for prune prints all permissions"
            )
        raise type(error)("apply the retention policy", why, hint=hint, details=error.details) from error
    refuse_wrong_clock(offset, "store")


def store_clock_offset(store: Store, prefix: str, clock: Clock, number: int) -> timedelta:
    """How far the store's clock is ahead of this machine's.

    It writes a small object, looks at its time, and deletes it. A full store is asked for its time instead.
    Raises StorageError if the time is unknown.
    """
    key, _ = probe_keys(prefix, number)
    before = clock.now()
    try:
        store.create(key, b"written to compare clocks\n")
    except StorageFullError:
        before = clock.now()
        if (theirs := store.now(prefix)) is None:
            raise
        return clock_offset(before, theirs, clock.now())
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
    """The receipts of backups, by key, and the errors of those that could not be read.

    A receipt is None if somebody has just deleted it.
    """
    read = concurrently(lambda key: (stop.error() if stop else None) or _read(store, key), keys)
    bodies = {key: body for key, body in read.items() if not isinstance(body, BaoBackupError)}
    return bodies, {key: error for key, error in read.items() if isinstance(error, BaoBackupError)}


def check_deleted(store: Store, key: str) -> None:
    """Raise StorageError if an object still exists after its deletion, or if the store does not respond.

    Some stores and gateways accept deletions that a lock or a cache then prevents.
    """
    try:
        store.head(key)
    except (ObjectNotFoundError, StorageDeniedError):
        return
    raise StorageError(
        f"delete {store.location}/{key}",
        "the store accepted the deletion, but the object still exists",
        hint="check for a lock, a hold, or a cache in front of the store",
    )


def _read(store: Store, key: str) -> bytes | BaoBackupError | None:
    body = bytearray()
    try:
        for chunk in store.get(receipt_key(key)):
            body += chunk
            if len(body) > MAXIMUM_RECEIPT_SIZE:
                why = f"not a receipt: larger than {MAXIMUM_RECEIPT_SIZE} bytes"
                hint = "check the object; bao-backup did not write it, and does not delete it"
                return VerificationError(f"read {store.location}/{receipt_key(key)}", why, hint=hint)
        return bytes(body)
    except ObjectNotFoundError:
        return None
    except StorageError as error:
        return error
