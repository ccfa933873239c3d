"""Reads a target's holds (pins, marks and damage), and the releases by which users cleared them."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from datetime import datetime
from hashlib import sha256
from typing import NamedTuple

import msgspec
from msgspec.structs import replace

from bao_backup.core.attestations.predicates import DamagedBackup, ForkedBackup, ShrunkBackup
from bao_backup.core.attestations.statement import MAXIMUM_ATTESTATION_SIZE, AttestationKind, PublicKey
from bao_backup.core.bounds import decode_json
from bao_backup.core.catalog.backups import StoredBackup
from bao_backup.core.catalog.names import (
    KINDS_BY_NAME,
    AttestationName,
    attestation_key,
    beside,
    folder_of,
    moved_to,
    named_statements,
    plain_key,
)
from bao_backup.core.errors.storage import ObjectArchivedError, ObjectNotFoundError, StorageError
from bao_backup.core.errors.verification import UntrustedBackupError, VerificationError
from bao_backup.core.retention.continuity import Break, Mark, break_of, describe_break, describe_restore
from bao_backup.core.retention.holds import (
    MARKS,
    PINNED,
    RELEASES,
    EndedMark,
    Hold,
    HoldKind,
    Pin,
    Release,
    ReleasedBackup,
    describe_mark,
)
from bao_backup.flows.attestations.statements import read_statement
from bao_backup.flows.storage.read import DECODING, Readable, read_small

_UNREADABLE = "its record cannot be read"


def holds_of(store: Readable, backup: StoredBackup, now: datetime) -> Iterator[Hold]:
    """Yield the holds on this backup. Sends no request if it has none. Raises StorageError."""
    for name in named_statements(backup.attestations, {PINNED, *MARKS}):
        if name.what != PINNED or name.moment > now:
            with suppress(ObjectNotFoundError):  # released since the LIST
                yield read_mark(store, name)
    if backup.damaged:
        *_, newest = named_statements(backup.attestations, {AttestationKind.DAMAGED})
        with suppress(ObjectNotFoundError):
            yield _damage(store, newest)
    for key in backup.unknown:
        reason = f"this release does not recognise {key.rpartition('/')[2]}"
        yield Hold(kind=HoldKind.UNKNOWN, backup=backup.key, reason=reason)
    if backup.kind in KINDS_BY_NAME:
        yield Hold(
            kind=HoldKind.CLASS, backup=backup.key, reason=f"retention never deletes {backup.kind} backups"
        )


def read_mark(store: Readable, name: AttestationName) -> Hold:
    """Read a pin, or a `shrunk` or `forked` mark, as a hold. Raises StorageError.

    The key alone makes it a hold, even if the content is unreadable.
    """
    if name.what == PINNED:
        try:
            body = read_small(store, attestation_key(*name), MAXIMUM_ATTESTATION_SIZE)
            with DECODING:
                pin = decode_json(body, Pin)
        except (msgspec.MsgspecError, UnicodeDecodeError, RecursionError, ObjectArchivedError):
            pin = Pin(reason=_UNREADABLE)
        kind = HoldKind.PINNED
        return Hold(
            kind=kind, backup=name.backup, time=pin.time, until=name.moment, by=pin.by, reason=pin.reason
        )
    mark = read_break(store, name)
    reason = describe_break(mark) if mark else _UNREADABLE
    return Hold(kind=HoldKind(name.what), backup=name.backup, time=name.moment, reason=reason)


def read_break(store: Readable, name: AttestationName) -> Mark | None:
    """Read the predicate of a `shrunk` or `forked` mark. None if invalid or archived. Raises StorageError."""
    try:
        if name.what == AttestationKind.FORKED:
            return read_statement(store, name, ForkedBackup).predicate
        return read_statement(store, name, ShrunkBackup).predicate
    except (VerificationError, ObjectArchivedError):
        return None


def describe_fork(store: Readable, backups: Iterable[StoredBackup]) -> str:
    """Describe both sides of the newest unaccepted fork. Returns "" without a request if there is none."""
    forked = next((backup for backup in backups if backup.forked), None)
    if forked is None:
        return ""
    *_, name = named_statements(forked.attestations, {AttestationKind.FORKED})
    try:
        sides = read_mark(store, name).reason
    except StorageError:  # the key alone makes it a hold, so report it anyway
        sides = _UNREADABLE
    return f"{describe_mark(forked)}: {sides}"


def describe_loss(store: Readable, backups: Iterable[StoredBackup]) -> str:
    """Describe the newest unaccepted loss. Returns "" without a request if there is none.

    A loss that a restore caused has the lowest priority: it must not hide an unexplained one.
    """
    explained_loss = ""
    for backup in (backup for backup in backups if backup.shrunk):
        *_, name = named_statements(backup.attestations, {AttestationKind.SHRUNK})
        loss = f"{backup.key.rpartition('/')[2]} has shrunk"
        mark = None
        with suppress(StorageError):  # the key alone makes it a hold, so report it anyway
            mark = read_break(store, name)
        if not isinstance(mark, ShrunkBackup):
            return loss
        more = f", and {len(mark.areas) - 1} more" if len(mark.areas) > 1 else ""
        details = f" ({mark.areas[0].loss_in_words}{more})" if mark.areas else ""
        loss += f" since {mark.previous.rpartition('/')[2]}{details}"
        if mark.restore is None:
            return loss
        explained_loss = explained_loss or f"{loss}; {describe_restore(mark.restore)}"
    return explained_loss


def _damage(store: Readable, name: AttestationName) -> Hold:
    try:
        damaged = read_statement(store, name, DamagedBackup).predicate
    except (VerificationError, ObjectArchivedError):
        return Hold(kind=HoldKind.DAMAGED, backup=name.backup, reason=_UNREADABLE)
    return Hold(kind=HoldKind.DAMAGED, backup=name.backup, time=damaged.found, reason=damaged.message)


def read_release(store: Readable, name: AttestationName, trusted: Sequence[PublicKey]) -> Release:
    """Read an `accepted` or `unpinned` attestation, even an unsigned one: its marks are gone either way.

    Raises VerificationError if it is invalid or its marks still exist, and StorageError.
    """
    released = read_statement(store, name, ReleasedBackup).predicate
    if still_there(store, marks_of(name, released)):
        why = "the hold is still active: its marks were not deleted"
        raise VerificationError(f"read {attestation_key(*name)}", why)
    signed_by: tuple[str, ...] = ()
    if trusted:
        with suppress(UntrustedBackupError):
            signed_by = read_statement(store, name, ReleasedBackup, trusted).signed_by
    return Release(
        kind=AttestationKind(name.what),
        backup=name.backup,
        time=released.time,
        by=released.by,
        reason=released.reason,
        ended=tuple(mark.said for mark in released.marks),
        signed_by=next(iter(signed_by), ""),
    )


def marks_of(name: AttestationName, released: ReleasedBackup) -> list[EndedMark]:
    """Return the marks listed in a release that belong to its own backup and kind.

    Any others are ignored, since anybody may have written the release.
    """
    marks = [replace(mark, key=moved_to(folder_of(name.backup), mark.key)) for mark in released.marks]
    mark_names = named_statements((mark.key for mark in marks), RELEASES[name.what])
    allowed_keys = {
        attestation_key(*mark_name)
        for mark_name in mark_names
        if plain_key(mark_name.backup) == plain_key(name.backup)
    }
    # An encrypted copy keeps its original's releases unchanged, so their keys need translating.
    return [replace(mark, key=beside(name.backup, mark.key)) for mark in marks if mark.key in allowed_keys]


def still_there(store: Readable, marks: Iterable[EndedMark]) -> list[EndedMark]:
    """Return the marks that still exist in the store, with identical content."""
    return [mark for mark in marks if digest_of(store, mark.key) == mark.sha256]


def digest_of(store: Readable, key: str) -> str | None:
    """Return the SHA-256 of a small object, or None if it does not exist."""
    try:
        return sha256(read_small(store, key, MAXIMUM_ATTESTATION_SIZE)).hexdigest()
    except ObjectNotFoundError:
        return None


class Acceptance(NamedTuple):
    """A break that a user has accepted."""

    what: Break
    by: str
    reason: str


def breaks_of(store: Readable, backup: StoredBackup) -> Iterator[Break]:
    """Yield the breaks that the backup's marks record.

    Sends no request without marks. Raises StorageError.
    """
    for name in named_statements(backup.attestations, MARKS):
        with suppress(ObjectNotFoundError):  # accepted since the LIST
            mark = read_break(store, name)
            yield break_of(backup.key, mark) if mark else Break(AttestationKind(name.what), backup.key)


def acceptances_in(store: Readable, prefix: str, trusted: Sequence[PublicKey]) -> Iterator[Acceptance]:
    """Yield the acceptances in a cluster's folder, including those of deleted backups.

    An acceptance counts only if its mark is gone, and with `trusted` keys only if it is signed. Raises
    StorageError.
    """
    keys = [stored.key for stored in store.list(prefix)]
    for name in named_statements(keys, {AttestationKind.ACCEPTED}):
        try:
            released = read_statement(store, name, ReleasedBackup, trusted).predicate
        except (VerificationError, ObjectNotFoundError, ObjectArchivedError):
            continue  # the hold stays, and each copy warns of it
        for mark in marks_of(name, released):
            if not still_there(store, [mark]):
                (mark_name,) = named_statements([mark.key], MARKS)
                accepted_break = Break(
                    AttestationKind(mark_name.what), name.backup, mark.previous, mark.areas
                )
                yield Acceptance(accepted_break, released.by, released.reason)


def known_breaks(
    store: Readable, prefix: str, backups: Iterable[StoredBackup], trusted: Sequence[PublicKey]
) -> list[Break]:
    """Return the breaks that need no new mark: those marked on these backups, or accepted in their folder.

    A later backup detects the same break again if the marked one is damaged or does not count. Raises
    StorageError.
    """
    marked = [marked_break for backup in backups for marked_break in breaks_of(store, backup)]
    return [*marked, *(acceptance.what for acceptance in acceptances_in(store, prefix, trusted))]
