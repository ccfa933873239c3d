"""Writes the manager's memory of a cluster into its Lease, and a copy into the document's annotation.

Either is enough. Admission policies of other operators refuse the annotation, and an older Role lacks Leases.
"""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import suppress

from bao_backup.adapters.kubernetes.api.client import LEASES, Json, KubernetesApi
from bao_backup.adapters.kubernetes.api.names import MEMORY
from bao_backup.adapters.kubernetes.cache.cluster import CachedCluster
from bao_backup.adapters.kubernetes.cache.memory import Memory, lease_name, lease_of
from bao_backup.adapters.kubernetes.cache.objects import ObjectCache
from bao_backup.core.errors.kubernetes import KubernetesConflictError, KubernetesError, KubernetesMissingError
from bao_backup.ports import Clock

#: Seconds until a refused annotation is tried again. A webhook that is down takes long to fail.
ANNOTATE_AGAIN_AFTER = 3600.0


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
