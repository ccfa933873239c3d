"""Finds out whether a write has arrived although it seemed to fail.

If the answer to a write is lost, the store refuses its retry: the object exists, or the upload has ended.
"""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress

from isal.isal_zlib import crc32

from bao_backup.core.errors.storage import (
    ObjectChangedError,
    ObjectExistsError,
    ObjectLockedError,
    StorageError,
)
from bao_backup.core.storage.objects import Stored
from bao_backup.ports import Store


def find_arrived(store: Store, key: str, size: int, crc: int) -> Stored | None:
    """The object at `key`, if it has this size and CRC-32. None also if it cannot be read."""
    with suppress(StorageError):
        there = store.head(key)
        if there.size == size:
            found = 0
            for chunk in store.get(key, etag=there.etag):
                found = crc32(chunk, found)
            return there if found == crc else None
    return None


def write_once(store: Store, key: str, body: bytes, write: Callable[[], Stored]) -> Stored:
    """Call `write`, a conditional write of `body`. A retry that only met its own first attempt succeeds."""
    try:
        return write()
    except (ObjectExistsError, ObjectChangedError, ObjectLockedError) as error:
        arrived = find_arrived(store, key, len(body), crc32(body)) if error.retries else None
        if arrived is None:
            raise
        return arrived
