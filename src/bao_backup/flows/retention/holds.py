"""Reads a target's holds (pins, marks and damage), and the releases by which users cleared them."""

from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from datetime import datetime
from hashlib import sha256
from typing import NamedTuple

import msgspec
from msgspec.structs import replace

from bao_backup.core.attestations.predicates import DamagedBackup, ForkedBackup, ShrunkBackup
from bao_backup.core.attestations.statement import MAX_ATTESTATION_BYTES, AttestationKind, PublicKey
from bao_backup.core.bounds import decode_json
from bao_backup.core.catalog.backups import StoredBackup
from bao_backup.core.catalog.names import (
    EXPLICIT_ONLY_KINDS,
    AttestationName,
    attestation_key,
    companion_key_for,
    folder_of,
    parse_attestation_keys,
    plain_key,
    relocate_key,
)
from bao_backup.core.errors.base import BaoBackupError, one_line
from bao_backup.core.errors.storage import ObjectArchivedError, ObjectNotFoundError, StorageError
from bao_backup.core.errors.verification import UntrustedBackupError, VerificationError
from bao_backup.core.retention.continuity import (
    ContinuityBreak,
    Mark,
    break_from_mark,
    describe_break,
    describe_restore_cause,
)
from bao_backup.core.retention.holds import (
    MARK_KINDS,
    MARKS_BY_RELEASE,
    PINNED,
    ClearedMark,
    Hold,
    HoldKind,
    Pin,
    Release,
    ReleasedBackup,
    describe_mark,
)
from bao_backup.flows.attestations.statements import read_attestation
from bao_backup.flows.storage.read import Readable, read_small

_UNREADABLE_REASON = "its record cannot be read"


def read_holds(store: Readable, backup: StoredBackup, now: datetime) -> Iterator[Hold]:
    """Yield the holds on this backup. Sends no request if it has none. Raises StorageError."""
    for name in parse_attestation_keys(backup.attestations, {PINNED, *MARK_KINDS}):
        if name.kind != PINNED or name.moment > now:
            with suppress(ObjectNotFoundError):  # released since the LIST
                yield read_hold(store, name)
    if backup.damaged:
        *_, newest = parse_attestation_keys(backup.attestations, {AttestationKind.DAMAGED})
        with suppress(ObjectNotFoundError):
            yield _read_damage_hold(store, newest)
    for key in backup.unknown:
        reason = f"this release does not recognise {key.rpartition('/')[2]}"
        yield Hold(kind=HoldKind.UNKNOWN, backup=backup.key, reason=reason)
    if backup.kind in EXPLICIT_ONLY_KINDS:
        yield Hold(
            kind=HoldKind.CLASS, backup=backup.key, reason=f"retention never deletes {backup.kind} backups"
        )


def describe_pins(store: Readable, backup: StoredBackup, now: datetime) -> str:
    """Describe the expiry, author and reason of each pin in force, since `unpin` removes them all."""
    try:
        pins = [hold for hold in read_holds(store, backup, now) if hold.kind is HoldKind.PINNED]
    except StorageError:
        return _UNREADABLE_REASON
    return one_line("; ".join(pin.description for pin in pins))


def read_pin(store: Readable, key: str) -> Pin:
    """Read a pin. If its content is unreadable, the reason says so. Raises StorageError."""
    try:
        return decode_json(read_small(store, key, MAX_ATTESTATION_BYTES), Pin)
    except msgspec.MsgspecError, UnicodeDecodeError, RecursionError, ObjectArchivedError:
        return Pin(reason=_UNREADABLE_REASON)


def read_hold(store: Readable, name: AttestationName) -> Hold:
    """Read a pin, or a `shrunk` or `forked` mark, as a hold. Raises StorageError.

    The object's existence is what holds the backup, so a hold is returned even if the content is unreadable.
    """
    if name.kind == PINNED:
        pin = read_pin(store, attestation_key(*name))
        kind = HoldKind.PINNED
        return Hold(
            kind=kind, backup=name.backup, time=pin.time, until=name.moment, by=pin.by, reason=pin.reason
        )
    mark = read_break_mark(store, name)
    reason = describe_break(mark) if mark else _UNREADABLE_REASON
    return Hold(kind=HoldKind(name.kind), backup=name.backup, time=name.moment, reason=reason)


def read_break_mark(store: Readable, name: AttestationName) -> Mark | None:
    """Read the predicate of a `shrunk` or `forked` mark. None if invalid or archived. Raises StorageError."""
    try:
        if name.kind == AttestationKind.FORKED:
            return read_attestation(store, name, ForkedBackup).predicate
        return read_attestation(store, name, ShrunkBackup).predicate
    except VerificationError, ObjectArchivedError:
        return None


def describe_fork(store: Readable, backups: Iterable[StoredBackup]) -> str:
    """Describe the newest unaccepted fork. If there is none, returns "" without reading the store."""
    forked = next((backup for backup in backups if backup.forked), None)
    if forked is None:
        return ""
    *_, name = parse_attestation_keys(forked.attestations, {AttestationKind.FORKED})
    try:
        sides = read_hold(store, name).reason
    except StorageError:  # the key alone makes it a hold, so report it anyway
        sides = _UNREADABLE_REASON
    return f"{describe_mark(forked)}: {sides}"


def describe_loss(store: Readable, backups: Iterable[StoredBackup]) -> str:
    """Describe the newest unaccepted loss of data. If there is none, returns "" without reading the store.

    A loss that a restore caused has the lowest priority: it must not hide an unexplained one.
    """
    explained_loss = ""
    for backup in (backup for backup in backups if backup.shrunk):
        *_, name = parse_attestation_keys(backup.attestations, {AttestationKind.SHRUNK})
        loss = f"{backup.key.rpartition('/')[2]} has shrunk"
        mark = None
        with suppress(StorageError):  # the key alone makes it a hold, so report it anyway
            mark = read_break_mark(store, name)
        if not isinstance(mark, ShrunkBackup):
            return loss
        more = f", and {len(mark.areas) - 1} more" if len(mark.areas) > 1 else ""
        details = f" ({mark.areas[0].loss_description}{more})" if mark.areas else ""
        loss += f" since {mark.previous.rpartition('/')[2]}{details}"
        if mark.restore is None:
            return loss
        explained_loss = explained_loss or f"{loss}; {describe_restore_cause(mark.restore)}"
    return explained_loss


def _read_damage_hold(store: Readable, name: AttestationName) -> Hold:
    try:
        damaged = read_attestation(store, name, DamagedBackup).predicate
    except VerificationError, ObjectArchivedError:
        return Hold(kind=HoldKind.DAMAGED, backup=name.backup, reason=_UNREADABLE_REASON)
    return Hold(kind=HoldKind.DAMAGED, backup=name.backup, time=damaged.found, reason=damaged.message)


def read_releases(
    store: Readable, names: Sequence[AttestationName], trusted: Sequence[PublicKey]
) -> tuple[list[Release], dict[AttestationName, BaoBackupError]]:
    """Read the `accepted` and `unpinned` attestations `names`, which are sorted oldest first.

    Returns the releases in the same order, and the error of each attestation that is rejected. A release is
    recorded before its deletion, which may fail, so only the last record of each pin or mark counts.
    """
    releases = []
    rejected: dict[AttestationName, BaoBackupError] = {}
    cleared_later: set[tuple[str, str]] = set()
    for name in reversed(names):
        try:
            released, signed_by = _read_completed_release(store, name, trusted)
        except (VerificationError, ObjectNotFoundError, ObjectArchivedError) as error:
            rejected[name] = error.detached()
            continue
        marks = {(mark.key, mark.sha256): mark.said for mark in releasable_marks(name, released)}
        if ended := tuple(said for mark, said in marks.items() if mark not in cleared_later):
            releases.append(
                Release(
                    kind=AttestationKind(name.kind),
                    backup=name.backup,
                    time=released.time,
                    by=released.by,
                    reason=released.reason,
                    ended=ended,
                    signed_by=signed_by,
                )
            )
        cleared_later.update(marks)
    return releases[::-1], rejected


def _read_completed_release(
    store: Readable, name: AttestationName, trusted: Sequence[PublicKey]
) -> tuple[ReleasedBackup, str]:
    """Return the record of a release, and the ID of the trusted key that signed it, if any.

    An unsigned one counts too, because the hold is gone either way. Raises VerificationError if the
    attestation is invalid or the marks that it lists still exist, and StorageError.
    """
    released = read_attestation(store, name, ReleasedBackup).predicate
    if marks_still_stored(store, releasable_marks(name, released)):
        why = "the hold is still active: its marks were not deleted"
        raise VerificationError(f"read {attestation_key(*name)}", why)
    signed_by: tuple[str, ...] = ()
    if trusted:
        with suppress(UntrustedBackupError):
            signed_by = read_attestation(store, name, ReleasedBackup, trusted).signed_by
    return released, next(iter(signed_by), "")


def releasable_marks(name: AttestationName, released: ReleasedBackup) -> list[ClearedMark]:
    """Return the marks or pins that the release `name` lists as cleared, and is entitled to clear.

    Anybody with write access may have written the release. So it only counts for its own backup, and only for
    its own kind: `accepted` clears marks, and `unpinned` clears pins.
    """
    marks = [replace(mark, key=relocate_key(folder_of(name.backup), mark.key)) for mark in released.marks]
    mark_names = parse_attestation_keys((mark.key for mark in marks), MARKS_BY_RELEASE[name.kind])
    allowed_keys = {
        attestation_key(*mark_name)
        for mark_name in mark_names
        if plain_key(mark_name.backup) == plain_key(name.backup)
    }
    # An encrypted copy keeps its original's releases unchanged, so their keys need translating.
    return [
        replace(mark, key=companion_key_for(name.backup, mark.key))
        for mark in marks
        if mark.key in allowed_keys
    ]


def marks_still_stored(store: Readable, marks: Iterable[ClearedMark]) -> list[ClearedMark]:
    """Return the marks that still exist in the store, with identical content."""
    return [mark for mark in marks if read_digest(store, mark.key) == mark.sha256]


def read_digest(store: Readable, key: str) -> str | None:
    """Return the SHA-256 of a small object, or None if it does not exist."""
    try:
        return sha256(read_small(store, key, MAX_ATTESTATION_BYTES)).hexdigest()
    except ObjectNotFoundError:
        return None


class Acceptance(NamedTuple):
    """A break that a user has accepted."""

    accepted_break: ContinuityBreak
    by: str
    reason: str


def read_breaks(store: Readable, backup: StoredBackup) -> Iterator[ContinuityBreak]:
    """Yield the breaks that the backup's marks record.

    Sends no request without marks. Raises StorageError.
    """
    for name in parse_attestation_keys(backup.attestations, MARK_KINDS):
        with suppress(ObjectNotFoundError):  # accepted since the LIST
            mark = read_break_mark(store, name)
            yield (
                break_from_mark(backup.key, mark)
                if mark
                else ContinuityBreak(AttestationKind(name.kind), backup.key)
            )


def read_acceptances(store: Readable, prefix: str, trusted: Sequence[PublicKey]) -> Iterator[Acceptance]:
    """Yield the acceptances in a cluster's folder, including those of deleted backups.

    An acceptance counts only if its mark is gone, and with `trusted` keys only if it is signed. Raises
    StorageError.
    """
    keys = [stored.key for stored in store.list(prefix)]
    for name in parse_attestation_keys(keys, {AttestationKind.ACCEPTED}):
        try:
            released = read_attestation(store, name, ReleasedBackup, trusted).predicate
        except VerificationError, ObjectNotFoundError, ObjectArchivedError:
            continue  # the hold stays, and each copy warns of it
        for mark in releasable_marks(name, released):
            if not marks_still_stored(store, [mark]):
                (mark_name,) = parse_attestation_keys([mark.key], MARK_KINDS)
                accepted_break = ContinuityBreak(
                    AttestationKind(mark_name.kind), name.backup, mark.previous, mark.areas
                )
                yield Acceptance(accepted_break, released.by, released.reason)


def read_known_breaks(
    store: Readable, prefix: str, backups: Iterable[StoredBackup], trusted: Sequence[PublicKey]
) -> list[ContinuityBreak]:
    """Return the breaks that need no new mark: those marked on these backups, or accepted in their folder.

    A later backup detects the same break again if the marked one is damaged or does not count. Raises
    StorageError.
    """
    marked = [marked_break for backup in backups for marked_break in read_breaks(store, backup)]
    return [*marked, *(acceptance.accepted_break for acceptance in read_acceptances(store, prefix, trusted))]
