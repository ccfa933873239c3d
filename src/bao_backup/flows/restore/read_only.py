"""A read-only wrapper for the stores of a dry run."""

from typing import Any, NoReturn, cast

from bao_backup.core.errors.storage import StorageDeniedError
from bao_backup.ports import Store

#: The members that a dry run may use. Excludes `now`, which may write an object to get the store's time.
_READ_ONLY_MEMBERS = frozenset({"location", "conditional", "get", "head", "list", "list_tiers", "describe"})


class _ReadOnlyStore:
    def __init__(self, store: Store) -> None:
        self._store = store

    def __getattr__(self, name: str) -> Any:
        member = getattr(self._store, name)
        return member if name in _READ_ONLY_MEMBERS else self._deny_write

    def _deny_write(self, *_arguments: object, **_options: object) -> NoReturn:
        raise StorageDeniedError(f"write to {self._store.location}", "a dry run writes nothing")


def read_only_store(store: Store) -> Store:
    """Wrap `store` so that every write raises StorageDeniedError.

    A dry run needs this because even reading a backup can write: it records any damage that it finds.
    """
    return cast("Store", _ReadOnlyStore(store))
