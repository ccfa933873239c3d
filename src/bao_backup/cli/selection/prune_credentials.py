"""Lets commands delete with a target's `prune` Secret, where its backup runs may not delete."""

import os
from collections.abc import Callable
from functools import cache, partial
from pathlib import Path
from typing import TYPE_CHECKING, Any, cast

from bao_backup.cli.selection.cluster import ClusterSelection, resolve_secrets_folder
from bao_backup.core.errors.storage import ObjectLockedError, StorageDeniedError
from bao_backup.core.restore.settings import BackupLocation
from bao_backup.core.storage.settings import CredentialFiles
from bao_backup.ports import Store
from bao_backup.wiring import open_store_at

if TYPE_CHECKING:  # runs that the environment configures do not read documents
    from bao_backup.core.documents.backup import BackupSpec


def prune_location(source: ClusterSelection, spec: BackupSpec | None, prefix: str) -> BackupLocation | None:
    """Return the spec's target with the credentials of its `prune` Secret, or None if it has no `prune`."""
    if spec is None or spec.prune is None:
        return None
    target = spec.with_prune_credentials().target
    secrets = resolve_secrets_folder(source.config or Path(), source.secrets)
    credentials = CredentialFiles(folder=f"{secrets}/{target.credentials_secret}")
    return BackupLocation(target=target, credentials=credentials, prefix=prefix)


def deleting_as_prune(store: Store, location: BackupLocation | None) -> Store:
    """Return the store, which now repeats a denied `delete` at the `prune_location`, if there is one."""
    return store if location is None else cast("Store", _StoreWithPruneSecret(store, location))


class _StoreWithPruneSecret:
    """Wraps a store. The `prune` Secret is read only once a deletion needs it."""

    def __init__(self, store: Store, location: BackupLocation) -> None:
        self._store = store
        self._folder = location.credentials.folder
        self._open_prune_store: Callable[[], Store] = cache(partial(open_store_at, location))

    def __getattr__(self, name: str) -> Any:
        return getattr(self._store, name)

    def delete(self, key: str) -> None:
        """Delete like `Store.delete`, with the `prune` Secret if the store's own credentials may not."""
        try:
            self._store.delete(key)
        except ObjectLockedError:
            raise  # a lock holds for any credentials
        except StorageDeniedError as error:
            if not os.path.isdir(self._folder):
                hint = f"only the prune Secret may delete: run this where you can read {self._folder}"
                raise StorageDeniedError(error.doing, error.why, hint=hint, details=error.details) from error
            self._open_prune_store().delete(key)
