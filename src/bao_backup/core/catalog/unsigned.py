"""Tells from a listing which backups have no signature, and where that is to be expected."""

from collections.abc import Sequence
from datetime import UTC, datetime

from bao_backup.core.catalog.backups import StoredBackup
from bao_backup.core.catalog.names import EXPLICIT_ONLY_KINDS, PRE_RESTORE_KIND, parse_attestation_keys


def is_signed(backup: StoredBackup) -> bool:
    """Whether the backup has a signature. Only reading it shows whether that is valid."""
    return bool(parse_attestation_keys(backup.attestations, {"taken"}))


def is_unsigned_safety_backup(key: str, backups: Sequence[StoredBackup]) -> bool:
    """Whether `key` is a good safety backup without any signature, as a restore without the key leaves it."""
    return key in unsigned_keys([backup for backup in backups if backup.kind == PRE_RESTORE_KIND])


def unsigned_keys(backups: Sequence[StoredBackup]) -> frozenset[str]:
    """Return the keys of the good backups whose missing signature is no failure. They still do not count.

    These are the backups from before the first signed one, safety backups and break-glass copies. Any other
    unsigned backup has lost its signature, or was written by somebody without the key.
    """
    signed_times = [backup.taken for backup in backups if backup.good and is_signed(backup)]
    first_signed = min(signed_times, default=datetime.min.replace(tzinfo=UTC))
    unsigned = (backup for backup in backups if backup.good and not is_signed(backup))
    return frozenset(
        backup.key
        for backup in unsigned
        if backup.taken <= first_signed or backup.kind in EXPLICIT_ONLY_KINDS
    )
