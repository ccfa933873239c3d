"""Makes one cluster of the documents that have its namespace and name in both API groups."""

from __future__ import annotations

from collections.abc import Collection

from bao_backup.adapters.kubernetes.api.status_patch import memory_of
from bao_backup.adapters.kubernetes.cache.cluster import CachedCluster, decode_object
from bao_backup.core.documents.groups import API_VERSIONS
from bao_backup.core.documents.status import LOCK_HOLDER
from bao_backup.core.reconcile.backup.operation_lock import restore_holding


def in_force(documents: Collection[CachedCluster]) -> CachedCluster:
    """The document that counts.

    It has the other one's restore hold. Until it has a status of the manager, it has the other one's, so that
    no slot is backed up twice.
    """
    if len(documents) == 1:
        return next(iter(documents))
    other, chosen = sorted(documents, key=_rank)
    chosen = chosen._replace(twin=other.api_version, hold=chosen.hold or other.hold)
    if other.is_remembered and not chosen.is_remembered:
        return chosen._replace(newer_memory=memory_of(chosen.uid, other.read_status()))
    return chosen


def _rank(cached: CachedCluster) -> tuple[bool, bool, bool, int]:
    """In this order: a run is under way; it asks for backups; its servers are known; the newer group."""
    spec, lock = decode_object(cached.spec), cached.read_lock()
    return (
        lock is not None and (lock.holder == LOCK_HOLDER or bool(restore_holding(lock))),
        bool(spec.get("backup")),
        bool(spec.get("connection") or cached.raw_status().get("phase")),
        API_VERSIONS.index(cached.api_version),
    )
