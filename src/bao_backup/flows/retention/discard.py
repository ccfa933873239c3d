"""Deletes one backup from a target, and records that in the history.

The snapshot is deleted first, so that a lock fails the command before anything has changed, and a full disk
has room for the record. After a crash the backup counts as lost, and the next `discard` finishes the work.
"""

from collections.abc import Callable, Sequence
from contextlib import suppress
from datetime import datetime

from msgspec.structs import replace

from bao_backup.core import shell
from bao_backup.core.attestations.predicates import DiscardedBackup
from bao_backup.core.attestations.statement import AttestationKind, SigningKey, encode_attestation
from bao_backup.core.catalog.backups import StoredBackup
from bao_backup.core.catalog.names import attestation_key, display_id, parse_attestation_keys, receipt_key
from bao_backup.core.catalog.receipt import Receipt
from bao_backup.core.documents.secondary_targets import PRIMARY
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.errors.storage import (
    ObjectChangedError,
    ObjectLockedError,
    StorageError,
    StorageFullError,
)
from bao_backup.core.formatting import format_time
from bao_backup.core.retention.holds import MARKS_BY_RELEASE, describe_mark, is_held_by, marked_backups
from bao_backup.core.storage.objects import Stored
from bao_backup.flows.attestations.history import collect_history_entry, write_history_entries
from bao_backup.flows.retention.holds import describe_pins
from bao_backup.flows.retention.pins import MAX_LOOK_AGE, delete_mark
from bao_backup.flows.retention.plan import check_deleted
from bao_backup.flows.retention.prune import find_pinned
from bao_backup.flows.storage.read import Readable, head_if_exists
from bao_backup.ports import Clock, Store

#: A look for new pins is valid this many times as long as it took, but at most `MAX_LOOK_AGE` seconds.
WORK_PER_LOOK = 4


class NewPins:
    """Finds the pins that arrive while a batch of backups is being deleted.

    One look would not do: `pin` waits only `MAX_LOOK_AGE` for a deletion before it succeeds. In a cloud, a
    look precedes every deletion. In a large folder, where it takes longer than a deletion, it serves several.
    """

    def __init__(self, store: Store, keys: Sequence[str], clock: Clock) -> None:
        self._store = store
        self._keys = keys
        self._clock = clock
        self._pinned: set[str] = set()
        self._next_look = clock.monotonic()

    def __contains__(self, key: str) -> bool:
        started = self._clock.monotonic()
        if started >= self._next_look:
            keys = self._keys[self._keys.index(key) :]
            self._pinned = find_pinned(self._store, keys, self._clock.now())
            ended = self._clock.monotonic()
            self._next_look = ended + min(WORK_PER_LOOK * (ended - started), MAX_LOOK_AGE)
        return key in self._pinned


def suggest_unpin(backup: StoredBackup, target_name: str = PRIMARY) -> str:
    """Return the hint to unpin this file. Its ID would select a good twin instead."""
    in_target = "" if target_name == PRIMARY else f"--target-name {shell.quote(target_name)} "
    return f"run bao-backup unpin {in_target}{shell.operands(backup.key.rpartition('/')[2])} first"


def check_not_held(
    store: Readable,
    backup: StoredBackup,
    backups: Sequence[StoredBackup],
    receipt: Receipt | None,
    now: datetime,
    hint_if_pinned: Callable[[StoredBackup], str] = suggest_unpin,
) -> None:
    """Check that no pin, `shrunk` or `forked` mark, unknown attestation or lock protects the backup.

    Raises ObjectLockedError for an object lock, and ConfigurationError for the rest.
    """
    doing = f"discard {backup.key}"
    if backup.is_pinned(now):
        why = f"the backup is pinned ({describe_pins(store, backup, now)})"
        raise ConfigurationError(doing, why, hint=hint_if_pinned(backup))
    for marked in marked_backups(backups, now):
        if is_held_by(marked, backup):
            name = shell.operands(display_id(marked.key))
            hint = (
                "the backup may contain the missing data; pin any backup that you still need, "
                f"and run bao-backup accept {name} first"
            )
            raise ConfigurationError(
                doing, f"the backup is on hold because {describe_mark(marked)}", hint=hint
            )
    if backup.unknown:
        why = f"the backup is held by {backup.unknown[0]}, which this release does not recognise"
        raise ConfigurationError(doing, why, hint="use a newer bao-backup")
    until = receipt.locked_until if receipt else None
    if until is not None and until > now:
        raise ObjectLockedError(
            doing, f"the backup is locked until {format_time(until)}, according to its receipt"
        )


def discard(  # noqa: PLR0913 - what the caller has read already
    store: Store,
    key: str,
    checked: Stored | None,
    receipt: Receipt | None,
    predicate: DiscardedBackup,
    *,
    backups: Sequence[StoredBackup],
    new_pins: NewPins,
    signing_key: SigningKey | None,
    evidence_days: int,
    warn: Callable[[str], None],
) -> None:
    """Delete the backup `key` with its receipt and attestations, and record that in the history.

    `checked` is the snapshot's metadata from when the caller checked it, or None if it was missing.
    `predicate` says who discards the backup, and why. `backups` are the cluster's, from a recent listing.
    `new_pins` has the keys of those that were pinned since.

    Raises ObjectChangedError if the snapshot has changed since, and like `check_not_held` if the backup has a
    hold. After any other StorageError, the remaining objects still show the damage.
    """
    doing = f"discard {store.location}/{key}"
    backup = next((candidate for candidate in backups if candidate.key == key), None)
    if backup is None or head_if_exists(store, key) != checked:
        raise ObjectChangedError(doing, "the backup was replaced or deleted after it was checked")
    check_not_held(store, backup, backups, receipt, predicate.time)
    entry, errors = collect_history_entry(store, backup)
    if errors:
        raise errors[0]
    kind = AttestationKind.DISCARDED
    attestation = encode_attestation(kind, key, receipt.sha256 if receipt else "", predicate, signing_key)
    objects = {**entry.objects, attestation_key("", kind, predicate.time): attestation.decode()}
    entry = replace(entry, objects=objects, last=_is_last(store, key, backups))
    if key in new_pins:
        raise ObjectChangedError(doing, "the backup was just pinned")
    if checked is not None:
        store.delete(key)
        check_deleted(store, key)
    try:
        write_history_entries(store, [entry], predicate.time, evidence_days)
    except StorageError as error:
        if receipt is not None and not isinstance(error, StorageFullError):
            why = f"the snapshot is deleted, but recording that failed, so its receipt remains: {error.why}"
            raise type(error)(doing, why, hint="retry with credentials that have write permission") from error
        warn(f"reports will not show that it was discarded: {error.why}")
    store.delete(receipt_key(key))
    releases = {
        attestation_key(*name) for name in parse_attestation_keys(backup.attestations, MARKS_BY_RELEASE)
    }
    for companion_key in sorted(set(backup.attestations) - releases):
        with suppress(ObjectLockedError):  # without its backup it counts for nothing, and a prune deletes it
            delete_mark(store, companion_key)


def _is_last(store: Store, key: str, backups: Sequence[StoredBackup]) -> bool:
    """Whether `key` is the only one of `backups` that is left. The command may have deleted the others."""
    others = (receipt_key(other.key) if other.lost else other.key for other in backups if other.key != key)
    return not any(head_if_exists(store, other) for other in others)
