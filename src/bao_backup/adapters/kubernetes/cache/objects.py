"""The cache of clusters, restores and Jobs, filled by lists and watch events.

Events may be lost or late: older versions are ignored, and `relist` finds what was deleted while no watch
was open. Events keep coming while it lists.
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

_IDENTITY = ("namespace", "name", "uid", "resourceVersion")


class ObjectCache:
    """The objects as the API server last showed them.

    Args:
        changed: called with the uid of each cluster that changed.
        gone: called with the uid of each cluster that was deleted.
        plain_http: the hosts that targets may ask over plain HTTP.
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
        #: The versions of its lists, from which watches go on.
        self.listed_at: Mapping[Scope, str] = {}
        #: The lists that it was denied.
        self.denied: Sequence[Scope] = ()
        #: The clusters by uid. Of two documents with one name, only the one in force is here.
        self.clusters: dict[str, CachedCluster] = {}
        #: cluster's uid -> its Lease
        self.memories: dict[str, Memory] = {}
        #: All documents of clusters, by uid; and their uids by namespace, label and API version.
        self._documents: dict[str, CachedCluster] = {}
        self._document_uids: dict[tuple[str, str, str], str] = {}
        self.jobs = JobCache()
        #: (namespace, label of the cluster) -> its uid
        self._uids: dict[tuple[str, str], str] = {}
        self._restores = RestoreCache(plain_http)
        #: uids of objects deleted since `relist` began: its lists may still contain them.
        self._deleted: set[str] | None = None

    def subscribe_to_restores(self, changed: Callable[[str], None], gone: Callable[[str], None]) -> None:
        """Report the uid of each restore that changed or was deleted, or whose cluster or run changed."""
        self._restore_changed, self._restore_gone = changed, gone

    def cluster(self, uid: str) -> CachedCluster:
        """The cluster. Raises InternalError if it is not in the cache."""
        cached = self.document(uid)
        if cached is None:
            raise InternalError(f"find the cluster {uid}", "no object has this UID")
        return cached

    def document(self, uid: str) -> CachedCluster | None:
        """The cluster, even if its twin has just taken over. None if it is not in the cache."""
        return self.clusters.get(uid) or self._documents.get(uid)

    def objects_in(self, scope: Scope) -> dict[str, Mapping[str, Any]]:
        """The objects of a kind and a namespace by uid, with the metadata that tell them apart."""
        kind, namespace = scope
        if kind == JOBS:
            jobs = self.jobs.all()
            return {
                job["metadata"]["uid"]: job for job in jobs if namespace in ("", job["metadata"]["namespace"])
            }
        cached = self._documents.values() if kind in CLUSTER_KINDS else self._restores.all()
        return {
            each.uid: {
                "metadata": dict(
                    zip(_IDENTITY, (each.namespace, each.name, each.uid, each.version), strict=True)
                )
            }
            for each in cached
            if each.kind == kind and namespace in ("", each.namespace)
        }

    def has_version(self, body: Mapping[str, Any]) -> bool:
        """Whether exactly this version of a cluster is in the cache."""
        cached = self._documents.get(body["metadata"]["uid"])
        return cached is not None and cached.version == body["metadata"]["resourceVersion"]

    def named(self, namespace: str, name: str) -> CachedCluster | None:
        """The cluster with this name. None if there is none."""
        cached = self.clusters.get(self._uids.get((namespace, label_value(name)), ""))
        return cached if cached is not None and cached.name == name else None

    def restore(self, uid: str) -> CachedRestore:
        """The restore. Raises InternalError if it is not in the cache."""
        cached = self._restores.get(uid)
        if cached is None:
            raise InternalError(f"find the restore {uid}", "no object has this UID")
        return cached

    def find_restore(self, uid: str) -> CachedRestore | None:
        """The restore. None if it is not in the cache."""
        return self._restores.get(uid)

    def repeats_another(self, restore: CachedRestore) -> bool:
        """Whether the other group had a restore of this name first."""
        return self._restores.repeats_another(restore)

    def all_restores(self) -> list[CachedRestore]:
        """All restores in the cache, finished ones included."""
        return self._restores.all()

    def restores_of(self, cached: CachedCluster) -> tuple[UnfinishedRestore, ...] | None:
        """The unfinished restores of the cluster; None where there is no such kind."""
        return self._restores.of((cached.namespace, cached.name)) if self.has_restores else None

    # --- changes -------------------------------------------------------------------------------

    def see(self, kind: Kind, body: Mapping[str, Any], *, gone: bool = False) -> None:
        """Store a cluster, a restore or a Job, or remove one that is gone."""
        if kind == JOBS:
            (self.drop_job if gone else self.store_job)(body)
        elif kind in CLUSTER_KINDS:
            (self.drop_cluster if gone else self.store_cluster)(body)
        else:
            (self.drop_restore if gone else self.store_restore)(body)

    def store_cluster(self, body: Mapping[str, Any], *, by_us: bool = False, just_read: bool = False) -> None:
        """Store a new or changed cluster. Changes `by_us` are not reported.

        With `just_read` it replaces the cached object whatever its version is: versions go back when the API
        server's own data are restored.
        """
        if not just_read and self.has_version(body):
            return
        new = CachedCluster.of(body)._replace(plain_http=self._plain_http)
        key = (*_place(new), new.api_version)
        before = self._documents.get(new.uid) or self._documents.get(self._document_uids.get(key, ""))
        if before is not None and not just_read and not is_newer(new.version, before.version):
            return
        if by_us and new.uid not in self._documents:
            return  # it was deleted before our write was answered
        if before is not None and before.uid != new.uid:
            self._drop(before.uid)  # deleted and created again, without an event
        self._documents[new.uid] = with_memory(new, self.memories.get(new.uid))
        self._document_uids[key] = new.uid
        self._choose(new, by_us=by_us)

    def store_memory(self, memory: Memory) -> None:
        """Store a cluster's Lease. The change is not reported."""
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
        """Store a new or changed Job. Changes `by_us` are not reported."""
        if self.jobs.take(body) and not by_us:
            self.notify_about_job(body)

    def drop_job(self, body: Mapping[str, Any]) -> None:
        """Remove a deleted Job."""
        self._note_deleted(body)
        self.jobs.drop(body)
        self.notify_about_job(body)

    def store_restore(self, body: Mapping[str, Any], *, by_us: bool = False) -> None:
        """Store a new or changed restore. Changes `by_us` are not reported."""
        uid = body["metadata"]["uid"]
        old = self._restores.get(uid)
        if (old is None and by_us) or not self._restores.take(body):
            return  # deleted before the answer to our write came, or older than the cached object
        self.has_restores = True
        new = self._restores.get(uid)
        assert new is not None  # noqa: S101 - it was just taken in
        if not by_us:
            self._restore_changed(uid)
        if old is None or old.place != new.place:
            for place in {new.place} | ({old.place} if old is not None else set()):
                self._notify_about_cluster(place, but=uid)

    def drop_restore(self, body: Mapping[str, Any]) -> None:
        """Remove a deleted restore."""
        self._note_deleted(body)
        self._drop_restore(body["metadata"]["uid"])

    async def relist(self, api: KubernetesApi, namespaces: Sequence[str]) -> dict[str, KubernetesError]:
        """List everything, and remove what does not exist any more.

        Returns the errors of namespaces that could not be listed; the clusters of the others are managed.
        Raises where no namespace could be listed. The CRD of restores may be missing.
        """
        clusters, restores = set(self._documents), self._restores.uids()
        jobs = {job["metadata"]["uid"]: job for job in self.jobs.all()}
        self._deleted = set()
        try:
            there, refused = await self._list(api, namespaces)
        finally:
            self._deleted = None
        for uid in clusters - there:
            self._drop(uid)
        for uid in jobs.keys() - there:
            self.drop_job(jobs[uid])
        for uid in restores - there:
            self._drop_restore(uid)
        return refused

    async def _list(
        self, api: KubernetesApi, namespaces: Sequence[str]
    ) -> tuple[set[str], dict[str, KubernetesError]]:
        """List the objects into the cache. Returns their uids, and the errors by namespace."""
        there: set[str] = set()

        def see(kind: Kind, body: Mapping[str, Any]) -> None:
            uid = body["metadata"]["uid"]
            there.add(uid)
            if uid in (self._deleted or ()):
                return
            if kind == LEASES:
                self._store_listed(Memory.of(body))
            else:
                self.see(kind, body)

        listing = Listing(api, see)
        await listing.run(namespaces)
        self.kinds, self.listed_at, self.denied = frozenset(listing.kinds), listing.versions, listing.denied
        self.has_restores = not self.kinds.isdisjoint(RESTORE_KINDS)
        return there, listing.refused

    # --- the rest ------------------------------------------------------------------------------

    def _note_deleted(self, body: Mapping[str, Any]) -> None:
        if self._deleted is not None:
            self._deleted.add(body["metadata"]["uid"])

    def _store_listed(self, memory: Memory) -> None:
        known = self.memories.get(memory.uid)
        if known is None or is_newer(memory.version, known.version):
            self.store_memory(memory)

    def _drop(self, uid: str) -> None:
        cached = self._documents.pop(uid, None)
        if cached is not None:
            del self._document_uids[*_place(cached), cached.api_version]
            self._choose(cached, by_us=False)

    def _choose(self, changed: CachedCluster, *, by_us: bool) -> None:
        """Put in force the document that counts among those with this name, and report what changed."""
        place = _place(changed)
        uids = (self._document_uids.get((*place, version)) for version, _ in CLUSTER_KINDS)
        documents = [self._documents[uid] for uid in uids if uid]
        chosen, before = in_force(documents) if documents else None, self._uids.get(place)
        if before is not None and (chosen is None or chosen.uid != before):
            del self.clusters[before], self._uids[place]
            self._gone(before)
        if chosen is not None:
            self.clusters[chosen.uid], self._uids[place] = chosen, chosen.uid
            if not by_us or chosen.uid != before:
                self._changed(chosen.uid)
        self._notify_restores((changed.namespace, changed.name))

    def _drop_restore(self, uid: str) -> None:
        cached = self._restores.drop(uid)
        if cached is not None:
            self._restore_gone(uid)
            # Also for a finished restore: its run may still exist, and the cluster's round deletes it.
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
        """Report a change to the restores that may wait for it."""
        for uid in self._restores.uids_of(place):
            if uid != but:
                self._restore_changed(uid)


def _place(cached: CachedCluster) -> tuple[str, str]:
    return cached.namespace, label_value(cached.name)


def _ignore(_: str) -> None:
    """Ignore changes of restores."""
