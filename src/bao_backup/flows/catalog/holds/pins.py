"""Pins a backup: retention does not delete it before the end of the pin, even if it has begun already."""

from __future__ import annotations

from contextlib import suppress
from datetime import datetime

from bao_backup.core.catalog.backups import StoredBackup
from bao_backup.core.catalog.names import pin_key, receipt_key
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.errors.storage import ObjectExistsError, ObjectNotFoundError
from bao_backup.ports import Store


def pin_backup(store: Store, backup: StoredBackup, end: datetime, about: bytes) -> None:
    """Write the pin beside the backup. `about` tells people who wrote it, and why.

    Raises ConfigurationError for a backup without a receipt, ObjectNotFoundError if retention is deleting the
    backup at this moment, and StorageError.
    """
    if not (backup.proven or backup.damaged):
        hint = "run bao-backup verify first"
        raise ConfigurationError(f"pin {backup.key}", "the backup has no receipt", hint=hint)
    name = pin_key(backup.key, end)
    with suppress(ObjectExistsError):  # the same pin exists
        store.create(name, about)
    try:
        # Retention deletes the receipt first, and looks for pins then. So one of the two sees the other.
        store.head(receipt_key(backup.key))
    except ObjectNotFoundError:
        _delete_if_orphaned(store, backup.key, name)
        hint = "bao-backup list shows whether the backup still exists; if it does, pin it again"
        raise ObjectNotFoundError(
            f"pin {backup.key}", "retention is deleting the backup", hint=hint
        ) from None


def _delete_if_orphaned(store: Store, key: str, pin: str) -> None:
    """Delete the pin of a backup that is gone. Otherwise it stays: it may be somebody else's, too."""
    try:
        store.head(key)
    except ObjectNotFoundError:
        store.delete(pin)
