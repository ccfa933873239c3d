"""Deletes objects with concurrent requests, for stores without a bulk delete."""

from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor

from bao_backup.core.errors.storage import StorageError

#: The number of concurrent requests.
DELETE_CONCURRENCY = 8


def delete_concurrently(delete: Callable[[str], None], keys: Sequence[str]) -> dict[str, StorageError]:
    """Call `delete` for each key, concurrently. Return the keys that failed, each with its StorageError."""
    with ThreadPoolExecutor(DELETE_CONCURRENCY) as pool:
        results = zip(keys, pool.map(lambda key: _try_delete(delete, key), keys), strict=True)
        return {key: error for key, error in results if error is not None}


def _try_delete(delete: Callable[[str], None], key: str) -> StorageError | None:
    try:
        delete(key)
    except StorageError as error:
        return error
    return None
