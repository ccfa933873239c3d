"""Tests, before a folder's first backup, that receipts can be written and conditional writes work."""

from contextlib import suppress

from bao_backup.core.catalog.names import folder_of, restore_records_folder
from bao_backup.core.errors.storage import BackupsMissingError, ObjectExistsError, StorageError
from bao_backup.core.storage.objects import PROBE_CONTENT, probe_keys
from bao_backup.ports import Store

_OVERWRITE_RISK = "if the same run is started twice at once, one could overwrite the other's receipt"


def probe_empty_folder(store: Store, prefix: str, number: int, earlier: str = "") -> str:
    """If the folder is empty, test conditional writes with a temporary object. Returns a warning, or "".

    Args:
        store: where the backup will be.
        prefix: the folder.
        number: distinguishes the probes of two runs.
        earlier: the key of a backup that was stored there; empty: none is known.

    Raises:
        BackupsMissingError: the folder is empty, but had backups.
        StorageError: a receipt cannot be written, so a backup would not count.
    """
    if earlier.rpartition("/")[0] == prefix:
        with suppress(StorageError):
            store.head(earlier)
            return ""  # that saves a listing
    try:
        # A restore that failed may have left its record in an empty folder.
        if any(folder_of(stored.key) != restore_records_folder(prefix) for stored in store.list(prefix)):
            return ""
    except StorageError:
        return ""  # without list permission, the backup itself is the test
    if earlier:
        raise backups_missing_error(store, prefix, earlier)
    key, _ = probe_keys(prefix, number)
    try:
        if not enforces_conditional_create(store, key):
            return f"the store ignores conditional writes: {_OVERWRITE_RISK}"
        return "" if store.conditional else f"the store rejects conditional writes: {_OVERWRITE_RISK}"
    finally:
        with suppress(StorageError):  # a later check removes it
            store.delete(key)


def backups_missing_error(store: Store, prefix: str, earlier_key: str) -> BackupsMissingError:
    """Build the error for an empty folder in which the backup `earlier_key` was stored."""
    return BackupsMissingError(
        f"find any backup in {store.location}/{prefix}",
        f"the folder is empty, but {earlier_key} was stored there",
    )


def enforces_conditional_create(store: Store, key: str) -> bool:
    """Create the probe twice. Returns whether the store refuses the second one. Raises StorageError."""
    with suppress(ObjectExistsError):
        store.create(key, PROBE_CONTENT)
    try:
        # Use other bytes: the same ones would look like a retried request, and count as written.
        store.create(key, PROBE_CONTENT.upper())
    except ObjectExistsError:
        return True
    store.create(key, PROBE_CONTENT)
    return False
