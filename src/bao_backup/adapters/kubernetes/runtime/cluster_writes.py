"""Writes status, lock and two annotations of a cluster's object; never its `spec`.

Each write names the resourceVersion that the decision was made from. The answer goes into the cache at once,
before its watch event comes.

Writes the manager's memory of a cluster into its Lease, and a copy into the document's annotation.

Either is enough. Admission policies of other operators refuse the annotation, and an older Role lacks Leases.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Mapping
from contextlib import suppress

from bao_backup.adapters.kubernetes.api.client import LEASES, Json, KubernetesApi
from bao_backup.adapters.kubernetes.api.objects import MEMORY
from bao_backup.adapters.kubernetes.api.status_patch import (
    backup_patch,
    conditions_patch,
    lacks,
    lock_patch,
    memory_of,
)
from bao_backup.adapters.kubernetes.cache.cluster import CachedCluster
from bao_backup.adapters.kubernetes.cache.objects import ObjectCache
from bao_backup.adapters.kubernetes.cache.state_lease import Memory, lease_name, lease_of
from bao_backup.core.documents.status import BackupStatus, Condition, OperationLock
from bao_backup.core.errors.kubernetes import (
    KubernetesConflictError,
    KubernetesError,
    KubernetesMissingError,
    KubernetesRefusedError,
    KubernetesUnreachableError,
)
from bao_backup.ports import Clock

#: After so many server errors in a row a request stays: a webhook that is down refuses it in this way.
MOST_FAILED_CLEARS = 3
#: A field of the status that is only there for the other operator. No memory is needed for it.
_FOR_OTHERS = frozenset({"latestSnapshot"})

#: Seconds until a refused annotation is tried again. A webhook that is down takes long to fail.
ANNOTATE_AGAIN_AFTER = 3600.0


class ClusterWrites:
    """Writes to the objects of clusters.

    All methods raise KubernetesConflictError where the object was changed meanwhile, KubernetesMissingError
    where it was deleted, and other KubernetesError types where the API server refuses the write.
    """

    def __init__(self, api: KubernetesApi, objects: ObjectCache, clock: Clock) -> None:
        self._api = api
        self._objects = objects
        self._memory = MemoryWrites(api, objects, clock)
        #: API version -> fields of the status that its installed CRD does not have
        self._lacking: defaultdict[str, frozenset[str]] = defaultdict(frozenset)
        #: API versions whose installed CRD has pruned `status.conditions`.
        self._without_conditions: set[str] = set()
        #: cluster's uid -> the request that could not be cleared, and how often
        self._uncleared: dict[str, tuple[str, int]] = {}

    async def status(
        self, cached: CachedCluster, status: BackupStatus, lock: OperationLock | None, ready: Condition | None
    ) -> None:
        """Write status, lock and the condition `Ready` in one request, or none if nothing changed.

        Fields that the installed CRD does not have go into the memory, which is written after the status.
        """
        written = await self._status(cached, status, lock, ready)
        needed = self._lacking[cached.api_version] - _FOR_OTHERS
        try:
            await self._memory.write(written, memory_of(cached.uid, status) if needed else "")
        except KubernetesError as error:
            if not error.transient and lock is not None and cached.read_lock() is None:
                with suppress(KubernetesError):  # report the first error
                    await self.lock(self._objects.document(cached.uid) or written, None)  # no run will start
            raise

    def changes_ready(self, cached: CachedCluster, ready: Condition | None) -> bool:
        """Whether `status` would write this condition."""
        return self._conditions_patch(cached, ready) is not None

    async def lock(self, cached: CachedCluster, lock: OperationLock | None) -> None:
        """Write the lock alone."""
        await self._patch_status(cached, {"operationLock": lock_patch(cached.raw_status(), lock)})

    async def clear_trigger(self, cached: CachedCluster) -> KubernetesError | None:
        """Remove the request for a manual run. Returns the refusal if the request stays for good."""
        try:
            answer = await self._memory.annotate(cached, {cached.trigger_key: None})
            if answer.trigger_key == cached.trigger_key:
                raise KubernetesRefusedError("remove an annotation", "the API server kept the annotation")
        except (KubernetesConflictError, KubernetesMissingError, KubernetesUnreachableError):
            raise
        except KubernetesError as error:
            failures = self._failed_clears(cached) + 1 if error.transient else MOST_FAILED_CLEARS
            self._uncleared[cached.uid] = cached.trigger, failures
            if failures < MOST_FAILED_CLEARS:
                raise
            return error
        self._uncleared.pop(cached.uid, None)
        return None

    def trigger_stays(self, cached: CachedCluster) -> bool:
        """Whether the API server does not let the manager remove the present request."""
        return self._failed_clears(cached) >= MOST_FAILED_CLEARS

    async def refresh(self, cached: CachedCluster) -> None:
        """Read an object that was changed meanwhile: its watch event may be late."""
        try:
            body = await self._api.get(cached.kind, cached.namespace, cached.name)
            self._objects.store_cluster(body, just_read=True)
        except KubernetesMissingError:
            self.forget(cached.uid)

    def forget(self, uid: str) -> None:
        """Remove a deleted object from the cache."""
        self._objects.drop_cluster({"metadata": {"uid": uid}})

    def cluster_gone(self, uid: str) -> None:
        """Forget what was refused for a cluster."""
        self._uncleared.pop(uid, None)
        self._memory.forget(uid)

    def _failed_clears(self, cached: CachedCluster) -> int:
        request, failures = self._uncleared.get(cached.uid, ("", 0))
        return failures if request == cached.trigger else 0

    def _conditions_patch(self, cached: CachedCluster, ready: Condition | None) -> list[object] | None:
        if cached.api_version in self._without_conditions:
            return None
        return conditions_patch(cached.raw_status(), ready)

    async def _status(
        self, cached: CachedCluster, status: BackupStatus, lock: OperationLock | None, ready: Condition | None
    ) -> CachedCluster:
        raw = cached.raw_status()
        change: Json = {}
        if backup := backup_patch(raw, status, self._lacking[cached.api_version]):
            change["backup"] = backup
        if lock != cached.read_lock():
            change["operationLock"] = lock_patch(raw, lock)
        if (conditions := self._conditions_patch(cached, ready)) is not None:
            change["conditions"] = conditions or None
        if not change:
            return cached
        answer = await self._patch_status(cached, change)
        self._lacking[cached.api_version] |= lacks(answer.get("status") or {}, status)
        if change.get("conditions") and "conditions" not in (answer.get("status") or {}):
            self._without_conditions.add(cached.api_version)
        return CachedCluster.of(answer)

    async def _patch_status(self, cached: CachedCluster, change: Json) -> Json:
        body = {"metadata": {"resourceVersion": cached.version}, "status": change}
        answer = await self._api.patch(cached.kind, cached.namespace, cached.name, body, part="status")
        self._objects.store_cluster(answer, by_us=True)
        return answer


class MemoryWrites:
    """Sends no request while the memory is unchanged, or the CRD has room for the whole status."""

    def __init__(self, api: KubernetesApi, objects: ObjectCache, clock: Clock) -> None:
        self._api = api
        self._objects = objects
        self._clock = clock
        #: cluster's uid -> until when its annotation is left alone
        self._refused: dict[str, float] = {}

    async def write(self, cached: CachedCluster, text: str) -> None:
        """Store the memory; an empty text removes it. Raises a KubernetesError if neither place takes it."""
        now = self._clock.monotonic()
        if cached.memory != text and self._refused.get(cached.uid, now) <= now:
            try:
                cached = await self.annotate(cached, {MEMORY: text or None})
            except (KubernetesConflictError, KubernetesMissingError):
                raise
            except KubernetesError:
                self._refused[cached.uid] = now + ANNOTATE_AGAIN_AFTER
        try:
            await self._write_lease(cached, text)
        except KubernetesError:
            self.forget(cached.uid)
            if not self._holds(cached.uid, text):
                raise

    async def annotate(self, cached: CachedCluster, annotations: Mapping[str, str | None]) -> CachedCluster:
        """Set or remove annotations of the document, and return it."""
        metadata = {"resourceVersion": cached.version, "annotations": annotations}
        answer = await self._api.patch(cached.kind, cached.namespace, cached.name, {"metadata": metadata})
        self._objects.store_cluster(answer, by_us=True)
        return CachedCluster.of(answer)

    def forget(self, uid: str) -> None:
        """Try the annotation again at the next write."""
        self._refused.pop(uid, None)

    def _holds(self, uid: str, text: str) -> bool:
        cached = self._objects.document(uid)
        return cached is not None and cached.newest_memory == text

    async def _write_lease(self, cached: CachedCluster, text: str) -> None:
        known, body = self._objects.memories.get(cached.uid), lease_of(cached, text)
        if known is None and not text and not cached.memory:
            return
        if known is not None and known.text == text and self._holds(cached.uid, text):
            return
        try:
            self._objects.store_memory(Memory.of(await self._send(body, known)))
        except KubernetesConflictError:
            # Another manager wrote it. Leases are not watched, so read it for the next round.
            with suppress(KubernetesMissingError):
                found = await self._api.get(LEASES, cached.namespace, lease_name(cached.uid))
                self._objects.store_memory(Memory.of(found))
            raise

    async def _send(self, body: Json, known: Memory | None) -> Json:
        namespace, name = body["metadata"]["namespace"], body["metadata"]["name"]
        if known is not None:
            with suppress(KubernetesMissingError):  # somebody deleted it
                change = {"metadata": body["metadata"] | {"resourceVersion": known.version}}
                return await self._api.patch(LEASES, namespace, name, change)
        return await self._api.create(LEASES, namespace, body)
