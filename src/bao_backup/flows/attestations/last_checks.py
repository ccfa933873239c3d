"""Finds when a stored backup last passed a check, whoever ran it: a manager, cron or a user."""

from collections.abc import Callable, Iterable, Sequence
from contextlib import suppress
from datetime import datetime
from typing import NamedTuple

from bao_backup.core.attestations.predicates import DrilledBackup, VerifiedPredicate
from bao_backup.core.attestations.statement import AttestationKind, PublicKey
from bao_backup.core.catalog.backups import StoredBackup
from bao_backup.core.catalog.names import AttestationName, parse_attestation_keys
from bao_backup.core.errors.storage import StorageError
from bao_backup.core.errors.verification import VerificationError
from bao_backup.flows.attestations.statements import read_attestation
from bao_backup.flows.storage.read import Readable

#: At most this many attestations are read, newest first.
_MAX_ATTESTATIONS_READ = 5


class PassedDrill(NamedTuple):
    """When a drill passed, and the level that it reached."""

    time: datetime
    level: str


def find_last_verification(
    store: Readable, backups: Iterable[StoredBackup], trusted: Sequence[PublicKey], now: datetime
) -> datetime | None:
    """Return the time of the newest valid `verified` attestation. None if none is found."""
    names = _newest_attestations(backups, AttestationKind.VERIFIED, now)
    return _first_valid_result(
        names, lambda name: name.moment if read_attestation(store, name, VerifiedPredicate, trusted) else None
    )


def find_last_drill(
    store: Readable, backups: Iterable[StoredBackup], trusted: Sequence[PublicKey], now: datetime
) -> PassedDrill | None:
    """Return the newest passed drill that has a valid attestation. None if none is found."""

    def read(name: AttestationName) -> PassedDrill | None:
        drill = read_attestation(store, name, DrilledBackup, trusted).predicate
        return PassedDrill(name.moment, drill.level) if drill.passed else None

    return _first_valid_result(_newest_attestations(backups, AttestationKind.DRILLED, now), read)


def _newest_attestations(
    backups: Iterable[StoredBackup], kind: AttestationKind, now: datetime
) -> list[AttestationName]:
    """Return the names of the few newest attestations of this kind, newest first.

    Future ones do not count, nor do those of a backup that has since proved damaged.
    """
    intact = (backup for backup in backups if not backup.damaged)
    keys = (key for backup in intact for key in backup.attestations if f".{kind}-" in key)
    names = [name for name in reversed(parse_attestation_keys(keys, {kind})) if name.moment <= now]
    return names[:_MAX_ATTESTATIONS_READ]


def _first_valid_result[T](
    names: Iterable[AttestationName], read: Callable[[AttestationName], T | None]
) -> T | None:
    """Return the first result of `read` that is not None, skipping invalid and unreadable attestations."""
    for name in names:
        try:
            with suppress(VerificationError):
                if (result := read(name)) is not None:
                    return result
        except StorageError as error:
            if error.transient:
                break  # giving no result is safe: it cannot clear a health finding
    return None
