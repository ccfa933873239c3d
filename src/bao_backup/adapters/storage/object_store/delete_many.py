"""Deletes objects with concurrent requests, for stores without a bulk delete."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor

from bao_backup.core.errors.storage import StorageError

#: The number of concurrent requests.
AT_ONCE = 8


def delete_each(delete: Callable[[str], None], keys: Sequence[str]) -> dict[str, StorageError]:
    """Call `delete` for each key, concurrently. Return the keys that failed, each with its StorageError."""
    with ThreadPoolExecutor(AT_ONCE) as pool:
        results = zip(keys, pool.map(lambda key: _failure(delete, key), keys), strict=True)
        return {key: error for key, error in results if error is not None}


def _failure(delete: Callable[[str], None], key: str) -> StorageError | None:
    try:
        delete(key)
    except StorageError as error:
        return error
    return None
