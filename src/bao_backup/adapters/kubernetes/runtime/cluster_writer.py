"""Writes a cluster's status, lock, saved state and trigger annotation; never its `spec`.

Each write carries the resourceVersion that the decision was based on. The response goes into the cache
immediately, before its watch event arrives.

The saved state goes into a Lease, with a copy in an annotation of the document. Either is enough: other
operators' admission policies reject the annotation, and an older Role does not allow Leases.
"""

from collections import defaultdict
from collections.abc import Mapping
from contextlib import suppress

from bao_backup.adapters.kubernetes.api.client import LEASES, Json, KubernetesApi
from bao_backup.adapters.kubernetes.api.objects import STATE_ANNOTATION
from bao_backup.adapters.kubernetes.api.status_patch import (
    backup_patch,
    conditions_patch,
    encode_saved_state,
    lock_patch,
    pruned_backup_fields,
)
from bao_backup.adapters.kubernetes.cache.cluster import CachedCluster
from bao_backup.adapters.kubernetes.cache.object_cache import ObjectCache
from bao_backup.adapters.kubernetes.cache.state_lease import StateLease, build_state_lease, state_lease_name
from bao_backup.core.documents.status import BackupStatus, Condition, OperationLock
from bao_backup.core.errors.kubernetes import (
    KubernetesConflictError,
    KubernetesError,
    KubernetesMissingError,
    KubernetesRefusedError,
    KubernetesUnreachableError,
)
from bao_backup.ports import Clock

#: Stop trying to clear a request after this many consecutive server errors, as a webhook that is down causes.
MAX_FAILED_CLEARS = 3
#: Status fields that exist only for the OpenBao operator. If they are pruned, no saved state is needed.
_COMPATIBILITY_FIELDS = frozenset({"latestSnapshot"})

#: The delay before retrying a rejected annotation. A webhook that is down takes long to fail.
ANNOTATION_RETRY_SECONDS = 3600.0


class ClusterWriter:
    """Writes to OpenBaoCluster objects.

    Writes raise KubernetesConflictError if the object has changed, KubernetesMissingError if it was deleted,
    and another KubernetesError if the API server rejects them.
    """

    def __init__(self, api: KubernetesApi, cache: ObjectCache, clock: Clock) -> None:
        self._api = api
        self._cache = cache
        self._state_writer = StateWriter(api, cache, clock)
        #: API version -> fields of the status that its installed CRD does not have
        self._unsupported_fields: defaultdict[str, frozenset[str]] = defaultdict(frozenset)
        #: API versions whose installed CRD has pruned `status.conditions`.
        self._versions_without_conditions: set[str] = set()
        #: By cluster uid: the request that could not be cleared, and the number of failed attempts.
        self._uncleared_requests: dict[str, tuple[str, int]] = {}

    async def write_status(
        self, cached: CachedCluster, status: BackupStatus, lock: OperationLock | None, ready: Condition | None
    ) -> None:
        """Write status, lock and the `Ready` condition in one request, or skip it if nothing changed.

        Fields that the installed CRD lacks go into the saved state, which is written after the status.
        """
        updated = await self._patch_changed_fields(cached, status, lock, ready)
        pruned_fields = self._unsupported_fields[cached.api_version] - _COMPATIBILITY_FIELDS
        try:
            await self._state_writer.write(
                updated, encode_saved_state(cached.uid, status) if pruned_fields else ""
            )
        except KubernetesError as error:
            if not error.transient and lock is not None and cached.read_lock() is None:
                # No run will start, so release the lock that this write has just taken.
                with suppress(KubernetesError):  # report the first error
                    await self.write_lock(self._cache.find_cluster(cached.uid) or updated, None)
            raise

    def would_change_ready(self, cached: CachedCluster, ready: Condition | None) -> bool:
        """Return whether `write_status` would change the `Ready` condition."""
        return self._conditions_patch(cached, ready) is not None

    async def write_lock(self, cached: CachedCluster, lock: OperationLock | None) -> None:
        """Write only the lock."""
        await self._patch_status(cached, {"operationLock": lock_patch(cached.raw_status(), lock)})

    async def clear_trigger(self, cached: CachedCluster) -> KubernetesError | None:
        """Remove the annotation that requests a manual run. Return None on success.

        An error that is worth a retry is raised. If the error is permanent, or the removal has failed
        `MAX_FAILED_CLEARS` times, the error is returned instead, and the manager stops trying.
        """
        try:
            updated = await self._state_writer.annotate(cached, {cached.trigger_key: None})
            if updated.trigger_key == cached.trigger_key:
                raise KubernetesRefusedError("remove an annotation", "the API server kept the annotation")
        except KubernetesConflictError, KubernetesMissingError, KubernetesUnreachableError:
            raise
        except KubernetesError as error:
            failures = self._failed_clears(cached) + 1 if error.transient else MAX_FAILED_CLEARS
            self._uncleared_requests[cached.uid] = cached.trigger, failures
            if failures < MAX_FAILED_CLEARS:
                raise
            return error
        self._uncleared_requests.pop(cached.uid, None)
        return None

    def is_trigger_read_only(self, cached: CachedCluster) -> bool:
        """Return whether the manager has stopped trying to remove the current request."""
        return self._failed_clears(cached) >= MAX_FAILED_CLEARS

    async def refresh(self, cached: CachedCluster) -> None:
        """Re-read the object into the cache, as after a conflict: its watch event may be late."""
        try:
            body = await self._api.get(cached.kind, cached.namespace, cached.name)
            self._cache.store_cluster(body, force=True)
        except KubernetesMissingError:
            self.evict(cached.uid)

    def evict(self, uid: str) -> None:
        """Remove a deleted object from the cache."""
        self._cache.remove_cluster({"metadata": {"uid": uid}})

    def forget_cluster(self, uid: str) -> None:
        """Discard the failure counts and backoff of a deleted cluster."""
        self._uncleared_requests.pop(uid, None)
        self._state_writer.reset_backoff(uid)

    def _failed_clears(self, cached: CachedCluster) -> int:
        request, failures = self._uncleared_requests.get(cached.uid, ("", 0))
        return failures if request == cached.trigger else 0

    def _conditions_patch(self, cached: CachedCluster, ready: Condition | None) -> list[object] | None:
        if cached.api_version in self._versions_without_conditions:
            return None
        return conditions_patch(cached.raw_status(), ready)

    async def _patch_changed_fields(
        self, cached: CachedCluster, status: BackupStatus, lock: OperationLock | None, ready: Condition | None
    ) -> CachedCluster:
        """Patch what differs, note which fields the CRD prunes, and return the updated cluster."""
        raw = cached.raw_status()
        patch: Json = {}
        if backup := backup_patch(raw, status, self._unsupported_fields[cached.api_version]):
            patch["backup"] = backup
        if lock != cached.read_lock():
            patch["operationLock"] = lock_patch(raw, lock)
        if (conditions := self._conditions_patch(cached, ready)) is not None:
            patch["conditions"] = conditions or None
        if not patch:
            return cached
        response = await self._patch_status(cached, patch)
        self._unsupported_fields[cached.api_version] |= pruned_backup_fields(
            response.get("status") or {}, status
        )
        if patch.get("conditions") and "conditions" not in (response.get("status") or {}):
            self._versions_without_conditions.add(cached.api_version)
        return CachedCluster.from_json(response)

    async def _patch_status(self, cached: CachedCluster, patch: Json) -> Json:
        body = {"metadata": {"resourceVersion": cached.resource_version}, "status": patch}
        response = await self._api.patch(
            cached.kind, cached.namespace, cached.name, body, subresource="status"
        )
        self._cache.store_cluster(response, own_write=True)
        return response


class StateWriter:
    """Writes the saved state: a copy of the status that is needed if the installed CRD prunes fields.

    Sends no request if the state is unchanged, or if the CRD has all fields.
    """

    def __init__(self, api: KubernetesApi, cache: ObjectCache, clock: Clock) -> None:
        self._api = api
        self._cache = cache
        self._clock = clock
        #: By cluster uid: the monotonic time before which a rejected annotation is not retried.
        self._annotation_retry_at: dict[str, float] = {}

    async def write(self, cached: CachedCluster, state: str) -> None:
        """Save the state, or remove it if it is empty.

        Raises a KubernetesError if neither the annotation nor the Lease could be written.
        """
        now = self._clock.monotonic()
        if cached.state_annotation != state and self._annotation_retry_at.get(cached.uid, now) <= now:
            try:
                cached = await self.annotate(cached, {STATE_ANNOTATION: state or None})
            except KubernetesConflictError, KubernetesMissingError:
                raise
            except KubernetesError:
                self._annotation_retry_at[cached.uid] = now + ANNOTATION_RETRY_SECONDS
        try:
            await self._write_lease(cached, state)
        except KubernetesError:
            self.reset_backoff(cached.uid)
            if not self._is_saved(cached.uid, state):
                raise

    async def annotate(self, cached: CachedCluster, annotations: Mapping[str, str | None]) -> CachedCluster:
        """Set or remove annotations of the document, and return the updated cluster."""
        metadata = {"resourceVersion": cached.resource_version, "annotations": annotations}
        response = await self._api.patch(cached.kind, cached.namespace, cached.name, {"metadata": metadata})
        self._cache.store_cluster(response, own_write=True)
        return CachedCluster.from_json(response)

    def reset_backoff(self, uid: str) -> None:
        """Let the next `write` try the cluster's state annotation again, even if it was just rejected."""
        self._annotation_retry_at.pop(uid, None)

    def _is_saved(self, uid: str, state: str) -> bool:
        cached = self._cache.find_cluster(uid)
        return cached is not None and cached.saved_state == state

    async def _write_lease(self, cached: CachedCluster, state: str) -> None:
        """Write the state to the cluster's state Lease, unless the Lease is up to date or not needed."""
        cached_lease = self._cache.state_leases.get(cached.uid)
        body = build_state_lease(cached, state)
        if cached_lease is None and not state and not cached.state_annotation:
            return
        if cached_lease is not None and cached_lease.state == state and self._is_saved(cached.uid, state):
            return
        try:
            self._cache.store_state_lease(StateLease.from_json(await self._upsert_lease(body, cached_lease)))
        except KubernetesConflictError:
            # Another manager wrote it. Leases are not watched, so read it for the next reconcile.
            with suppress(KubernetesMissingError):
                latest = await self._api.get(LEASES, cached.namespace, state_lease_name(cached.uid))
                self._cache.store_state_lease(StateLease.from_json(latest))
            raise

    async def _upsert_lease(self, body: Json, cached_lease: StateLease | None) -> Json:
        namespace = body["metadata"]["namespace"]
        name = body["metadata"]["name"]
        if cached_lease is not None:
            with suppress(KubernetesMissingError):  # somebody deleted it
                patch = {"metadata": body["metadata"] | {"resourceVersion": cached_lease.resource_version}}
                return await self._api.patch(LEASES, namespace, name, patch)
        return await self._api.create(LEASES, namespace, body)
