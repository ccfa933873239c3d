"""Writes and deletes pins.

Retention does not delete a backup until its pin expires, even if a prune is already running. A lifecycle rule
may: `exemptions` deals with those.
"""

import time
from contextlib import suppress
from datetime import datetime

from bao_backup.core import shell
from bao_backup.core.catalog.backups import StoredBackup
from bao_backup.core.catalog.names import pin_key, receipt_key
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.errors.storage import (
    ObjectExistsError,
    ObjectLockedError,
    ObjectNotFoundError,
    StorageError,
)
from bao_backup.flows.storage.read import read_small
from bao_backup.ports import Store

#: A running `discard` may overlook a new pin for this many seconds.
MAX_LOOK_AGE = 0.1


def pin_backup(store: Store, backup: StoredBackup, until: datetime, body: bytes) -> None:
    """Write a pin next to the backup. `body` is its content: who pinned the backup, and why.

    Raises ConfigurationError for a backup without a receipt, ObjectNotFoundError if the backup is being
    deleted at this moment, and StorageError.
    """
    if not (backup.proven or backup.damaged):
        hint = (
            f"run bao-backup verify --adopt {shell.operands(backup.id)} first; in the folder of a running "
            "OpenBao operator, which may count a pin as a backup, download the backup instead"
        )
        raise ConfigurationError(f"pin {backup.key}", "the backup has no receipt", hint=hint)
    name = pin_key(backup.key, until)
    with suppress(ObjectExistsError):  # the same pin exists
        store.create(name, body)
    try:
        # Retention deletes the receipt and then checks for pins, so in a race one side always sees the other.
        store.head(receipt_key(backup.key))
        # `discard` deletes the snapshot first. After this wait, it has begun that, or will see the pin.
        time.sleep(MAX_LOOK_AGE)
        store.head(backup.key)
    except ObjectNotFoundError:
        _delete_if_orphaned(store, backup.key, name)
        hint = "bao-backup list shows whether the backup still exists; if it does, pin it again"
        raise ObjectNotFoundError(
            f"pin {backup.key}", "a prune or a discard is deleting the backup", hint=hint
        ) from None


def renew_pin(store: Store, key: str, body: bytes) -> str | None:
    """Rewrite the pin `key`, so that no earlier `unpin` matches it. Returns a warning on failure."""
    try:
        if read_small(store, key, len(body)) != body:
            store.replace(store.head(key), body)
    except StorageError as error:
        return (
            f"the earlier pin in {store.location} was not rewritten: {error.why}. If you have unpinned the "
            "backup in the primary target, the next copy removes that pin; "
            "to prevent that, pin it with a different --until"
        )
    return None


def _delete_if_orphaned(store: Store, key: str, pin: str) -> None:
    """Delete the pin if its backup is gone. Otherwise keep it: another user may have set the same pin."""
    try:
        store.head(key)
    except ObjectNotFoundError:
        store.delete(pin)


def delete_mark(store: Store, mark_key: str) -> None:
    """Delete a mark or a pin, removing the object hold that it may have. Raises StorageError."""
    try:
        store.delete(mark_key)
    except ObjectLockedError:
        # The obstacle may be a lock instead, so the error to report is that of the deletion.
        with suppress(StorageError):
            store.exempt(mark_key, None)
        store.delete(mark_key)


def delete_pin(store: Store, key: str, until: datetime) -> None:
    """Delete a pin that ends at `until`, like `delete_mark`. If the pin remains, so does its object hold."""
    try:
        store.delete(key)
    except ObjectLockedError:
        try:
            delete_mark(store, key)
        except StorageError:
            with suppress(StorageError):  # the next backup or copy tries again
                store.exempt(key, until)
            raise
