"""Finds when a stored backup last passed a check, whoever ran it: a manager, cron or a person."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from contextlib import suppress
from datetime import datetime

from bao_backup.core.catalog.attestation import AttestationKind, PublicKey
from bao_backup.core.catalog.backups import StoredBackup
from bao_backup.core.catalog.evidence import DrilledBackup, ReadBackup
from bao_backup.core.catalog.names import AttestationName, named_statements
from bao_backup.core.errors.storage import StorageError
from bao_backup.core.errors.verification import VerificationError
from bao_backup.flows.catalog.attestations import read_statement
from bao_backup.flows.catalog.read import Readable

#: At most so many statements are read, the newest first.
_TRIED = 5


def last_verification(
    store: Readable, backups: Iterable[StoredBackup], trusted: Sequence[PublicKey], now: datetime
) -> datetime | None:
    """The time of the newest `verified` that counts. None if none is known."""
    names = _newest(backups, AttestationKind.VERIFIED, now)
    return _first(names, lambda name: bool(read_statement(store, name, ReadBackup, trusted)))


def last_drill(
    store: Readable, backups: Iterable[StoredBackup], trusted: Sequence[PublicKey], now: datetime
) -> datetime | None:
    """The time of the newest drill that passed, and counts. None if none is known."""
    names = _newest(backups, AttestationKind.DRILLED, now)
    return _first(names, lambda name: read_statement(store, name, DrilledBackup, trusted).predicate.passed)


def _newest(backups: Iterable[StoredBackup], kind: AttestationKind, now: datetime) -> list[AttestationName]:
    keys = (key for backup in backups for key in backup.attestations if f".{kind}-" in key)
    return [name for name in reversed(named_statements(keys, {kind})) if name.moment <= now][:_TRIED]


def _first(names: Iterable[AttestationName], counts: Callable[[AttestationName], bool]) -> datetime | None:
    for name in names:
        try:
            with suppress(VerificationError):
                if counts(name):
                    return name.moment
        except StorageError as error:
            if error.transient:
                break  # not knowing ends no finding
    return None
