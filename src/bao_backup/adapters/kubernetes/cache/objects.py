"""The cache of clusters, restores and Jobs, filled by lists and watch events.

Events may be lost or late: older versions are ignored, and `relist` detects deletions that happened while no
watch was open. Events keep arriving during a relist.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from typing import Any

from bao_backup.adapters.kubernetes.api.client import (
    CLUSTER_KINDS,
    JOBS,
    LEASES,
    RESTORE_KINDS,
    Kind,
    KubernetesApi,
)
from bao_backup.adapters.kubernetes.api.objects import CLUSTER, label_value
from bao_backup.adapters.kubernetes.cache.cluster import CachedCluster, in_force, is_newer
from bao_backup.adapters.kubernetes.cache.jobs import JobCache, cluster_uid, restore_uid
from bao_backup.adapters.kubernetes.cache.listing import Listing, Scope
from bao_backup.adapters.kubernetes.cache.restores import CachedRestore, Place, RestoreCache
from bao_backup.adapters.kubernetes.cache.state_lease import Memory, with_memory
from bao_backup.core.errors.base import InternalError
from bao_backup.core.errors.kubernetes import KubernetesError
from bao_backup.core.reconcile.backup.observed import UnfinishedRestore


class ObjectCache:
    """The last known state of the watched objects, with callbacks for changes.

    Args:
        on_change: called with the uid of each cluster that changed.
        on_delete: called with the uid of each cluster that was deleted.
        plain_http: the hosts that targets may reach over plain HTTP.
    """

    def __init__(
        self, changed: Callable[[str], None], gone: Callable[[str], None], plain_http: tuple[str, ...] = ()
    ) -> None:
        self._plain_http = plain_http
        self._changed = changed
        self._gone = gone
        self._restore_changed: Callable[[str], None] = _ignore
        self._restore_gone: Callable[[str], None] = _ignore
        #: Whether the CRD of restores is installed.
        self.has_restores = False
        #: The kinds of documents that the last `relist` found.
        self.kinds: frozenset[Kind] = frozenset()
        #: The resourceVersions of the last `relist`, from which watches start.
        self.listed_at: Mapping[Scope, str] = {}
        #: The scopes that the last `relist` was not permitted to list.
        self.denied: Sequence[Scope] = ()
        #: The clusters by uid. Of two twins, only the one in effect is here.
        self.clusters: dict[str, CachedCluster] = {}
        #: The state Leases, by cluster uid.
        self.memories: dict[str, Memory] = {}
        #: All cluster documents by uid, including twins; and their uids by namespace, label and API version.
        self._documents: dict[str, CachedCluster] = {}
        self._document_uids: dict[tuple[str, str, str], str] = {}
        self.jobs = JobCache()
        #: (namespace, label of the cluster) -> its uid
        self._uids: dict[tuple[str, str], str] = {}
        self._restores = RestoreCache(plain_http)
        #: uids of objects deleted since `relist` began: its lists may still contain them.
        self._deleted: set[str] | None = None

    def subscribe_to_restores(self, changed: Callable[[str], None], gone: Callable[[str], None]) -> None:
        """Register callbacks for restores. `on_change` also fires if a restore's cluster or run changes."""
        self._restore_changed = changed
        self._restore_gone = gone

    def cluster(self, uid: str) -> CachedCluster:
        """Return the cluster. Raise InternalError if it is not cached."""
        cached = self.document(uid)
        if cached is None:
            raise InternalError(f"find the cluster {uid}", "no object has this UID")
        return cached

    def document(self, uid: str) -> CachedCluster | None:
        """Return the cluster, even if its twin has just taken over, or None if it is not cached."""
        return self.clusters.get(uid) or self._documents.get(uid)

    def objects_in(self, scope: Scope) -> dict[str, Mapping[str, Any]]:
        """Return the scope's cached objects by uid, each with at least its identifying metadata."""
        kind, namespace = scope
        if kind == JOBS:
            jobs = self.jobs.all()
            return {
                job["metadata"]["uid"]: job for job in jobs if namespace in ("", job["metadata"]["namespace"])
            }
        cached = self._documents.values() if kind in CLUSTER_KINDS else self._restores.all()
        objects: dict[str, Mapping[str, Any]] = {}
        for entry in cached:
            if entry.kind == kind and namespace in ("", entry.namespace):
                metadata = {
                    "namespace": entry.namespace,
                    "name": entry.name,
                    "uid": entry.uid,
                    "resourceVersion": entry.version,
                }
                objects[entry.uid] = {"metadata": metadata}
        return objects

    def has_version(self, body: Mapping[str, Any]) -> bool:
        """Return whether exactly this resourceVersion of a cluster is cached."""
        cached = self._documents.get(body["metadata"]["uid"])
        return cached is not None and cached.version == body["metadata"]["resourceVersion"]

    def named(self, namespace: str, name: str) -> CachedCluster | None:
        """Return the cluster with this name, or None."""
        cached = self.clusters.get(self._uids.get((namespace, label_value(name)), ""))
        return cached if cached is not None and cached.name == name else None

    def restore(self, uid: str) -> CachedRestore:
        """Return the restore. Raise InternalError if it is not cached."""
        cached = self._restores.get(uid)
        if cached is None:
            raise InternalError(f"find the restore {uid}", "no object has this UID")
        return cached

    def find_restore(self, uid: str) -> CachedRestore | None:
        """Return the restore, or None if it is not cached."""
        return self._restores.get(uid)

    def repeats_another(self, restore: CachedRestore) -> bool:
        """Return whether the other API group has an earlier restore with the same name."""
        return self._restores.repeats_another(restore)

    def all_restores(self) -> list[CachedRestore]:
        """Return all cached restores, including finished ones."""
        return self._restores.all()

    def restores_of(self, cached: CachedCluster) -> tuple[UnfinishedRestore, ...] | None:
        """Return the cluster's unfinished restores, or None if the restore CRD is not installed."""
        return self._restores.of((cached.namespace, cached.name)) if self.has_restores else None

    # --- changes -------------------------------------------------------------------------------

    def see(self, kind: Kind, body: Mapping[str, Any], *, gone: bool = False) -> None:
        """Store a cluster, restore or Job, or remove it if it was deleted."""
        handler: Callable[[Mapping[str, Any]], None]
        if kind == JOBS:
            handler = self.drop_job if gone else self.store_job
        elif kind in CLUSTER_KINDS:
            handler = self.drop_cluster if gone else self.store_cluster
        else:
            handler = self.drop_restore if gone else self.store_restore
        handler(body)

    def store_cluster(self, body: Mapping[str, Any], *, by_us: bool = False, just_read: bool = False) -> None:
        """Store a new or changed cluster. The result of an `own_write` is not reported as a change.

        `force` is for an object that was just read. It replaces the cached one regardless of resourceVersion,
        because versions go back when the API server's own data is restored.
        """
        if not just_read and self.has_version(body):
            return
        new = CachedCluster.of(body)._replace(plain_http=self._plain_http)
        key = (*_place(new), new.api_version)
        old = self._documents.get(new.uid) or self._documents.get(self._document_uids.get(key, ""))
        if old is not None and not just_read and not is_newer(new.version, old.version):
            return
        if by_us and new.uid not in self._documents:
            return  # it was deleted before the response to our write arrived
        if old is not None and old.uid != new.uid:
            self._drop(old.uid)  # deleted and created again, without an event
        self._documents[new.uid] = with_memory(new, self.memories.get(new.uid))
        self._document_uids[key] = new.uid
        self._choose(new, by_us=by_us)

    def store_memory(self, memory: Memory) -> None:
        """Store a cluster's state Lease, without reporting a change."""
        self.memories[memory.uid] = memory
        if (cached := self._documents.get(memory.uid)) is not None:
            self._documents[memory.uid] = with_memory(cached, memory)
            self._choose(cached, by_us=True)

    def drop_cluster(self, body: Mapping[str, Any]) -> None:
        """Remove a deleted cluster."""
        self._note_deleted(body)
        self._drop(body["metadata"]["uid"])
        self.memories.pop(body["metadata"]["uid"], None)

    def store_job(self, body: Mapping[str, Any], *, by_us: bool = False) -> None:
        """Store a new or changed Job. The result of an `own_write` is not reported as a change."""
        if self.jobs.take(body) and not by_us:
            self.notify_about_job(body)

    def drop_job(self, body: Mapping[str, Any]) -> None:
        """Remove a deleted Job."""
        self._note_deleted(body)
        self.jobs.drop(body)
        self.notify_about_job(body)

    def store_restore(self, body: Mapping[str, Any], *, by_us: bool = False) -> None:
        """Store a new or changed restore. The result of an `own_write` is not reported as a change."""
        uid = body["metadata"]["uid"]
        old = self._restores.get(uid)
        if (old is None and by_us) or not self._restores.take(body):
            return  # deleted before the response to our write arrived, or older than the cached object
        self.has_restores = True
        new = self._restores.get(uid)
        assert new is not None  # noqa: S101 - it was just stored
        if not by_us:
            self._restore_changed(uid)
        if old is None or old.place != new.place:
            cluster_keys = {new.place}
            if old is not None:
                cluster_keys.add(old.place)
            for cluster_key in cluster_keys:
                self._notify_about_cluster(cluster_key, but=uid)

    def drop_restore(self, body: Mapping[str, Any]) -> None:
        """Remove a deleted restore."""
        self._note_deleted(body)
        self._drop_restore(body["metadata"]["uid"])

    async def relist(self, api: KubernetesApi, namespaces: Sequence[str]) -> dict[str, KubernetesError]:
        """List everything, and evict the objects that no longer exist.

        Returns the errors of the namespaces that could not be listed; the others are still managed. Raises if
        no namespace could be listed. The restore CRD may be missing.
        """
        cluster_uids = set(self._documents)
        restore_uids = self._restores.uids()
        jobs = {job["metadata"]["uid"]: job for job in self.jobs.all()}
        self._deleted = set()
        try:
            listed_uids, errors = await self._list(api, namespaces)
        finally:
            self._deleted = None
        for uid in cluster_uids - listed_uids:
            self._drop(uid)
        for uid in jobs.keys() - listed_uids:
            self.drop_job(jobs[uid])
        for uid in restore_uids - listed_uids:
            self._drop_restore(uid)
        return errors

    async def _list(
        self, api: KubernetesApi, namespaces: Sequence[str]
    ) -> tuple[set[str], dict[str, KubernetesError]]:
        """List the objects into the cache. Returns their uids, and the errors by namespace."""
        listed_uids: set[str] = set()

        def on_object(kind: Kind, body: Mapping[str, Any]) -> None:
            uid = body["metadata"]["uid"]
            listed_uids.add(uid)
            if uid in (self._deleted or ()):
                return
            if kind == LEASES:
                self._store_listed(Memory.of(body))
            else:
                self.see(kind, body)

        listing = Listing(api, on_object)
        await listing.run(namespaces)
        self.kinds = frozenset(listing.kinds)
        self.listed_at = listing.versions
        self.denied = listing.denied
        self.has_restores = not self.kinds.isdisjoint(RESTORE_KINDS)
        return listed_uids, listing.refused

    # --- helpers -------------------------------------------------------------------------------

    def _note_deleted(self, body: Mapping[str, Any]) -> None:
        if self._deleted is not None:
            self._deleted.add(body["metadata"]["uid"])

    def _store_listed(self, memory: Memory) -> None:
        cached = self.memories.get(memory.uid)
        if cached is None or is_newer(memory.version, cached.version):
            self.store_memory(memory)

    def _drop(self, uid: str) -> None:
        cached = self._documents.pop(uid, None)
        if cached is not None:
            del self._document_uids[*_place(cached), cached.api_version]
            self._choose(cached, by_us=False)

    def _choose(self, changed: CachedCluster, *, by_us: bool) -> None:
        """Recompute which of the documents with this name is in effect, and report the changes."""
        cluster_key = _place(changed)
        uids = (self._document_uids.get((*cluster_key, version)) for version, _ in CLUSTER_KINDS)
        documents = [self._documents[uid] for uid in uids if uid]
        effective = in_force(documents) if documents else None
        previous_uid = self._uids.get(cluster_key)
        if previous_uid is not None and (effective is None or effective.uid != previous_uid):
            del self.clusters[previous_uid]
            del self._uids[cluster_key]
            self._gone(previous_uid)
        if effective is not None:
            self.clusters[effective.uid] = effective
            self._uids[cluster_key] = effective.uid
            if not by_us or effective.uid != previous_uid:
                self._changed(effective.uid)
        self._notify_restores((changed.namespace, changed.name))

    def _drop_restore(self, uid: str) -> None:
        cached = self._restores.drop(uid)
        if cached is not None:
            self._restore_gone(uid)
            # Even a finished restore may still have a run, which the cluster's reconcile deletes.
            self._notify_about_cluster((cached.namespace, cached.cluster), but=uid)

    def notify_about_job(self, job: Mapping[str, Any]) -> None:
        """Report a change of this Job to its cluster and its restore."""
        metadata = job["metadata"]
        label = (metadata.get("labels") or {}).get(CLUSTER, "")
        uid = cluster_uid(job)
        if uid not in self.clusters:
            # A Job of another manager, or of an earlier cluster of this name: the new cluster waits for it.
            uid = self._uids.get((metadata["namespace"], label), "")
        cached = self.clusters.get(uid)
        if cached is not None:
            self._changed(uid)
            self._notify_restores((cached.namespace, cached.name))
        if self._restores.get(restore_uid(job)) is not None:
            self._restore_changed(restore_uid(job))

    def _notify_about_cluster(self, place: Place, *, but: str) -> None:
        namespace, cluster = place
        uid = self._uids.get((namespace, label_value(cluster)))
        if uid is not None:
            self._changed(uid)
        self._notify_restores(place, but=but)

    def _notify_restores(self, place: Place, *, but: str = "") -> None:
        """Report a change to the cluster's unfinished restores, which may be waiting for it."""
        for uid in self._restores.uids_of(place):
            if uid != but:
                self._restore_changed(uid)


def _place(cached: CachedCluster) -> tuple[str, str]:
    return cached.namespace, label_value(cached.name)


def _ignore(_: str) -> None:
    """Do nothing: the default callback for restores."""
