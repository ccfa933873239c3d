"""Reads which losses and forks a target has marked, and which ones people have accepted there."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from typing import NamedTuple

from bao_backup.core.catalog.attestation import AttestationKind, PublicKey
from bao_backup.core.catalog.backups import StoredBackup
from bao_backup.core.catalog.continuity import Break, break_of
from bao_backup.core.catalog.holds import MARKS, ReleasedBackup
from bao_backup.core.catalog.names import named_statements
from bao_backup.core.errors.storage import ObjectArchivedError, ObjectNotFoundError
from bao_backup.core.errors.verification import VerificationError
from bao_backup.flows.catalog.attestations import read_statement
from bao_backup.flows.catalog.holds.read import marks_of, read_break, still_there
from bao_backup.flows.catalog.read import Readable


class Acceptance(NamedTuple):
    """A break that a person has accepted."""

    what: Break
    by: str
    reason: str


def breaks_of(store: Readable, backup: StoredBackup) -> Iterator[Break]:
    """What the backup's marks stand for. Reads nothing for a backup without any. Raises StorageError."""
    for name in named_statements(backup.attestations, MARKS):
        with suppress(ObjectNotFoundError):  # accepted since the LIST
            mark = read_break(store, name)
            yield break_of(backup.key, mark) if mark else Break(AttestationKind(name.what), backup.key)


def acceptances_in(store: Readable, prefix: str, trusted: Sequence[PublicKey]) -> Iterator[Acceptance]:
    """The acceptances in a cluster's folder, also of backups that were deleted since.

    One counts only if its mark is gone, and with `trusted` keys only if it is signed. Raises StorageError.
    """
    keys = [stored.key for stored in store.list(prefix)]
    for name in named_statements(keys, {AttestationKind.ACCEPTED}):
        try:
            released = read_statement(store, name, ReleasedBackup, trusted).predicate
        except (VerificationError, ObjectNotFoundError, ObjectArchivedError):
            continue  # the hold stays, and each copy warns of it
        for mark in marks_of(name, released):
            if not still_there(store, [mark]):
                (ended,) = named_statements([mark.key], MARKS)
                what = Break(AttestationKind(ended.what), name.backup, mark.previous, mark.areas)
                yield Acceptance(what, released.by, released.reason)


def known_breaks(
    store: Readable, prefix: str, backups: Iterable[StoredBackup], trusted: Sequence[PublicKey]
) -> list[Break]:
    """What is marked on these backups, or accepted in their folder, and so needs no further mark.

    A later backup meets the same break again if the marked one is damaged or does not count. Raises
    StorageError.
    """
    marked = [found for backup in backups for found in breaks_of(store, backup)]
    return [*marked, *(accepted.what for accepted in acceptances_in(store, prefix, trusted))]
