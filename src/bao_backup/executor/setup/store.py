"""Looks into a target whose permissions may not exist yet."""

from collections.abc import Mapping
from datetime import datetime
from typing import NamedTuple

from bao_backup.adapters.storage import open_store
from bao_backup.core.catalog.listing import build_catalog
from bao_backup.core.catalog.names import EXPLICIT_ONLY_KINDS
from bao_backup.core.documents.target import Target
from bao_backup.core.errors.storage import StorageDeniedError
from bao_backup.flows.catalog.unmanaged import read_cluster_id
from bao_backup.flows.storage.read import find_concurrently, read_receipt

#: A neighbour that still backs up is among this many of the newest backups.
_MAX_RECEIPTS = 50


class ExistingBackups(NamedTuple):
    """The good backups in a cluster's folder."""

    number: int = 0
    #: The time and the cluster of the newest.
    taken: datetime | None = None
    cluster_id: str | None = None
    #: Whether there are no others either, such as those without a receipt.
    is_empty: bool = True
    #: The clusters of the recent ones.
    cluster_ids: frozenset[str] = frozenset()


def may_have_backups(existing: ExistingBackups | None) -> bool:
    """Whether the folder is not known to be empty. None means that the store denies access."""
    return existing is None or not existing.is_empty


def find_backups(target: Target, prefix: str, credentials: Mapping[str, str]) -> ExistingBackups | None:
    """Return what the folder holds, or None if the store accepts the credentials but denies access.

    Raises ConfigurationError or StorageError for every other failure.
    """
    store = open_store(target, credentials)
    try:
        backups = list(build_catalog(store.list(prefix), prefix))
        good = [backup for backup in backups if backup.proven]
        if not good:
            return ExistingBackups(is_empty=not backups)
        cluster_id = read_receipt(store, good[0].key).cluster.id or None
        recent = {backup.key: backup for backup in good if backup.kind not in EXPLICIT_ONLY_KINDS}
        ids = find_concurrently(
            lambda key: read_cluster_id(store, [recent[key]]) or None, list(recent)[:_MAX_RECEIPTS]
        )
        return ExistingBackups(len(good), good[0].taken, cluster_id, False, frozenset(ids.values()))
    except StorageDeniedError:
        return None
