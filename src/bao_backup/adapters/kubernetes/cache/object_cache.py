"""The cache of clusters, restores and Jobs, filled by lists and watch events.

Events may be lost or late: older versions are ignored, and `relist` detects deletions that happened while no
watch was open. Events keep arriving during a relist.
"""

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
from bao_backup.adapters.kubernetes.api.objects import CLUSTER_LABEL, label_value, labels_of
from bao_backup.adapters.kubernetes.cache.cluster import CachedCluster, is_newer_version, merge_twins
from bao_backup.adapters.kubernetes.cache.jobs import JobCache, cluster_uid, restore_uid
from bao_backup.adapters.kubernetes.cache.listing import Listing, Scope
from bao_backup.adapters.kubernetes.cache.restores import CachedRestore, ClusterKey, RestoreCache
from bao_backup.adapters.kubernetes.cache.state_lease import StateLease, with_lease_state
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
        self,
        on_change: Callable[[str], None],
        on_delete: Callable[[str], None],
        plain_http: tuple[str, ...] = (),
    ) -> None:
        self._plain_http = plain_http
        self._on_change = on_change
        self._on_delete = on_delete
        self._on_restore_change: Callable[[str], None] = _ignore
        self._on_restore_delete: Callable[[str], None] = _ignore
        #: Whether the CRD of restores is installed.
        self.has_restore_crd = False
        #: The kinds of documents that the last `relist` found.
        self.kinds: frozenset[Kind] = frozenset()
        #: The resourceVersions of the last `relist`, from which watches start.
        self.list_versions: Mapping[Scope, str] = {}
        #: The scopes that the last `relist` was not permitted to list.
        self.denied_scopes: Sequence[Scope] = ()
        #: The clusters by uid. Of two twins, only the one in effect is here.
        self.clusters: dict[str, CachedCluster] = {}
        #: The state Leases, by cluster uid.
        self.state_leases: dict[str, StateLease] = {}
        #: All cluster documents by uid, including twins; and their uids by namespace, label and API version.
        self._documents: dict[str, CachedCluster] = {}
        self._document_uids: dict[tuple[str, str, str], str] = {}
        self.jobs = JobCache()
        #: (namespace, label of the cluster) -> its uid
        self._cluster_uids: dict[tuple[str, str], str] = {}
        self._restores = RestoreCache(plain_http)
        #: uids of objects deleted since `relist` began: its lists may still contain them.
        self._deleted_during_relist: set[str] | None = None

    def subscribe_to_restores(
        self, on_change: Callable[[str], None], on_delete: Callable[[str], None]
    ) -> None:
        """Register callbacks for restores. `on_change` also fires if a restore's cluster or run changes."""
        self._on_restore_change = on_change
        self._on_restore_delete = on_delete

    def get_cluster(self, uid: str) -> CachedCluster:
        """Return the cluster. Raise InternalError if it is not cached."""
        cached = self.find_cluster(uid)
        if cached is None:
            raise InternalError(f"find the cluster {uid}", "no object has this UID")
        return cached

    def find_cluster(self, uid: str) -> CachedCluster | None:
        """Return the cluster with this uid, or None if it is not cached.

        This also finds a document that is superseded by its twin, the same-named document in the other API
        group.
        """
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
                    "resourceVersion": entry.resource_version,
                }
                objects[entry.uid] = {"metadata": metadata}
        return objects

    def has_version(self, body: Mapping[str, Any]) -> bool:
        """Return whether exactly this resourceVersion of a cluster is cached."""
        cached = self._documents.get(body["metadata"]["uid"])
        return cached is not None and cached.resource_version == body["metadata"]["resourceVersion"]

    def find_cluster_by_name(self, namespace: str, name: str) -> CachedCluster | None:
        """Return the cluster with this name, or None."""
        cached = self.clusters.get(self._cluster_uids.get((namespace, label_value(name)), ""))
        return cached if cached is not None and cached.name == name else None

    def get_restore(self, uid: str) -> CachedRestore:
        """Return the restore. Raise InternalError if it is not cached."""
        cached = self._restores.get(uid)
        if cached is None:
            raise InternalError(f"find the restore {uid}", "no object has this UID")
        return cached

    def find_restore(self, uid: str) -> CachedRestore | None:
        """Return the restore, or None if it is not cached."""
        return self._restores.get(uid)

    def is_duplicate_restore(self, restore: CachedRestore) -> bool:
        """Return whether the other API group has an earlier restore with the same name."""
        return self._restores.is_duplicate(restore)

    def all_restores(self) -> list[CachedRestore]:
        """Return all cached restores, including finished ones."""
        return self._restores.all()

    def unfinished_restores(self, cached: CachedCluster) -> tuple[UnfinishedRestore, ...] | None:
        """Return the cluster's unfinished restores, or None if the restore CRD is not installed."""
        return self._restores.unfinished((cached.namespace, cached.name)) if self.has_restore_crd else None

    # --- changes -------------------------------------------------------------------------------

    def apply_event(self, kind: Kind, body: Mapping[str, Any], *, deleted: bool = False) -> None:
        """Store a cluster, restore or Job, or remove it if it was deleted."""
        handler: Callable[[Mapping[str, Any]], None]
        if kind == JOBS:
            handler = self.remove_job if deleted else self.store_job
        elif kind in CLUSTER_KINDS:
            handler = self.remove_cluster if deleted else self.store_cluster
        else:
            handler = self.remove_restore if deleted else self.store_restore
        handler(body)

    def store_cluster(self, body: Mapping[str, Any], *, own_write: bool = False, force: bool = False) -> None:
        """Store a new or changed cluster. The result of an `own_write` is not reported as a change.

        `force` is for an object that was just read. It replaces the cached one regardless of resourceVersion,
        because versions go back when the API server's own data is restored.
        """
        if not force and self.has_version(body):
            return
        new = CachedCluster.from_json(body)._replace(plain_http=self._plain_http)
        key = (*_cluster_key(new), new.api_version)
        old = self._documents.get(new.uid) or self._documents.get(self._document_uids.get(key, ""))
        if old is not None and not force and not is_newer_version(new.resource_version, old.resource_version):
            return
        if own_write and new.uid not in self._documents:
            return  # it was deleted before the response to our write arrived
        if old is not None and old.uid != new.uid:
            self._evict_cluster(old.uid)  # deleted and created again, without an event
        self._documents[new.uid] = with_lease_state(new, self.state_leases.get(new.uid))
        self._document_uids[key] = new.uid
        self._update_effective_cluster(new, own_write=own_write)

    def store_state_lease(self, lease: StateLease) -> None:
        """Store a cluster's state Lease, without reporting a change."""
        self.state_leases[lease.cluster_uid] = lease
        if (cached := self._documents.get(lease.cluster_uid)) is not None:
            self._documents[lease.cluster_uid] = with_lease_state(cached, lease)
            self._update_effective_cluster(cached, own_write=True)

    def remove_cluster(self, body: Mapping[str, Any]) -> None:
        """Remove a deleted cluster."""
        self._record_deletion(body)
        self._evict_cluster(body["metadata"]["uid"])
        self.state_leases.pop(body["metadata"]["uid"], None)

    def store_job(self, body: Mapping[str, Any], *, own_write: bool = False) -> None:
        """Store a new or changed Job. The result of an `own_write` is not reported as a change."""
        if self.jobs.store(body) and not own_write:
            self.notify_job_owners(body)

    def remove_job(self, body: Mapping[str, Any]) -> None:
        """Remove a deleted Job."""
        self._record_deletion(body)
        self.jobs.remove(body)
        self.notify_job_owners(body)

    def store_restore(self, body: Mapping[str, Any], *, own_write: bool = False) -> None:
        """Store a new or changed restore. The result of an `own_write` is not reported as a change."""
        uid = body["metadata"]["uid"]
        old = self._restores.get(uid)
        if (old is None and own_write) or not self._restores.store(body):
            return  # deleted before the response to our write arrived, or older than the cached object
        self.has_restore_crd = True
        new = self._restores.get(uid)
        assert new is not None  # noqa: S101 - it was just stored
        if not own_write:
            self._on_restore_change(uid)
        if old is None or old.cluster_key != new.cluster_key:
            cluster_keys = {new.cluster_key}
            if old is not None:
                cluster_keys.add(old.cluster_key)
            for cluster_key in cluster_keys:
                self._notify_cluster_and_restores(cluster_key, except_uid=uid)

    def remove_restore(self, body: Mapping[str, Any]) -> None:
        """Remove a deleted restore."""
        self._record_deletion(body)
        self._evict_restore(body["metadata"]["uid"])

    async def relist(self, api: KubernetesApi, namespaces: Sequence[str]) -> dict[str, KubernetesError]:
        """List everything, and evict the objects that no longer exist.

        Returns the errors of the namespaces that could not be listed; the others are still managed. Raises if
        no namespace could be listed. The restore CRD may be missing.
        """
        cluster_uids = set(self._documents)
        restore_uids = self._restores.uids()
        jobs = {job["metadata"]["uid"]: job for job in self.jobs.all()}
        self._deleted_during_relist = set()
        try:
            listed_uids, errors = await self._list_into_cache(api, namespaces)
        finally:
            self._deleted_during_relist = None
        for uid in cluster_uids - listed_uids:
            self._evict_cluster(uid)
        for uid in jobs.keys() - listed_uids:
            self.remove_job(jobs[uid])
        for uid in restore_uids - listed_uids:
            self._evict_restore(uid)
        return errors

    async def _list_into_cache(
        self, api: KubernetesApi, namespaces: Sequence[str]
    ) -> tuple[set[str], dict[str, KubernetesError]]:
        """List the objects into the cache. Returns their uids, and the errors by namespace."""
        listed_uids: set[str] = set()

        def on_object(kind: Kind, body: Mapping[str, Any]) -> None:
            uid = body["metadata"]["uid"]
            listed_uids.add(uid)
            if uid in (self._deleted_during_relist or ()):
                return
            if kind == LEASES:
                self._store_lease_if_newer(StateLease.from_json(body))
            else:
                self.apply_event(kind, body)

        listing = Listing(api, on_object)
        await listing.run(namespaces)
        self.kinds = frozenset(listing.kinds)
        self.list_versions = listing.versions
        self.denied_scopes = listing.denied
        self.has_restore_crd = not self.kinds.isdisjoint(RESTORE_KINDS)
        return listed_uids, listing.errors

    # --- helpers -------------------------------------------------------------------------------

    def _record_deletion(self, body: Mapping[str, Any]) -> None:
        if self._deleted_during_relist is not None:
            self._deleted_during_relist.add(body["metadata"]["uid"])

    def _store_lease_if_newer(self, lease: StateLease) -> None:
        cached = self.state_leases.get(lease.cluster_uid)
        if cached is None or is_newer_version(lease.resource_version, cached.resource_version):
            self.store_state_lease(lease)

    def _evict_cluster(self, uid: str) -> None:
        cached = self._documents.pop(uid, None)
        if cached is not None:
            del self._document_uids[*_cluster_key(cached), cached.api_version]
            self._update_effective_cluster(cached, own_write=False)

    def _update_effective_cluster(self, changed: CachedCluster, *, own_write: bool) -> None:
        """Update `clusters` after the document `changed` was stored or removed, and call the callbacks.

        Both API groups may have a document with that name, and `merge_twins` picks the one that takes effect.
        The manager's `own_write` is not reported as a change of the cluster, unless a different document now
        takes effect.
        """
        cluster_key = _cluster_key(changed)
        uids = (self._document_uids.get((*cluster_key, version)) for version, _ in CLUSTER_KINDS)
        documents = [self._documents[uid] for uid in uids if uid]
        effective = merge_twins(documents) if documents else None
        previous_uid = self._cluster_uids.get(cluster_key)
        if previous_uid is not None and (effective is None or effective.uid != previous_uid):
            del self.clusters[previous_uid]
            del self._cluster_uids[cluster_key]
            self._on_delete(previous_uid)
        if effective is not None:
            self.clusters[effective.uid] = effective
            self._cluster_uids[cluster_key] = effective.uid
            if not own_write or effective.uid != previous_uid:
                self._on_change(effective.uid)
        self._notify_restores((changed.namespace, changed.name))

    def _evict_restore(self, uid: str) -> None:
        cached = self._restores.remove(uid)
        if cached is not None:
            self._on_restore_delete(uid)
            # Even a finished restore may still have a run, which the cluster's reconcile deletes.
            self._notify_cluster_and_restores((cached.namespace, cached.cluster), except_uid=uid)

    def notify_job_owners(self, job: Mapping[str, Any]) -> None:
        """Call the change callbacks for the cluster and the restores that this Job affects."""
        metadata = job["metadata"]
        label = labels_of(metadata).get(CLUSTER_LABEL, "")
        uid = cluster_uid(job)
        if uid not in self.clusters:
            # A Job of another manager, or of an earlier cluster of this name: the new cluster waits for it.
            uid = self._cluster_uids.get((metadata["namespace"], label), "")
        cached = self.clusters.get(uid)
        if cached is not None:
            self._on_change(uid)
            self._notify_restores((cached.namespace, cached.name))
        if self._restores.get(restore_uid(job)) is not None:
            self._on_restore_change(restore_uid(job))

    def _notify_cluster_and_restores(self, cluster_key: ClusterKey, *, except_uid: str) -> None:
        namespace, cluster = cluster_key
        uid = self._cluster_uids.get((namespace, label_value(cluster)))
        if uid is not None:
            self._on_change(uid)
        self._notify_restores(cluster_key, except_uid=except_uid)

    def _notify_restores(self, cluster_key: ClusterKey, *, except_uid: str = "") -> None:
        """Call the change callback for each of the cluster's unfinished restores, except `except_uid`."""
        for uid in self._restores.unfinished_uids(cluster_key):
            if uid != except_uid:
                self._on_restore_change(uid)


def _cluster_key(cached: CachedCluster) -> tuple[str, str]:
    return cached.namespace, label_value(cached.name)


def _ignore(_: str) -> None:
    """Do nothing: the default callback for restores."""
