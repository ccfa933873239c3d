"""Leader election: only the replica that holds the Lease (coordination.k8s.io/v1) reconciles.

A Lease expires if it is not renewed for its duration as measured by the local clock, because other machines'
clocks may be wrong. Why not the library's own election: docs/decisions/0007-leader-election.md.
"""

import asyncio
from collections.abc import Callable, Sequence
from datetime import UTC, datetime

from bao_backup.adapters.kubernetes.api.client import LEASES, Json, KubernetesApi
from bao_backup.adapters.kubernetes.api.objects import (
    FINDINGS_ANNOTATION,
    MANAGED_BY,
    MANAGED_NAMESPACES,
    MANAGER_NAME,
    annotations_of,
    labels_of,
)
from bao_backup.core.errors.kubernetes import KubernetesConflictError, KubernetesError, KubernetesMissingError
from bao_backup.core.health.finding import Finding
from bao_backup.core.health.fleet import encode_findings
from bao_backup.ports import Clock

#: The defaults of Kubernetes' own controllers.
LEASE_DURATION_SECONDS = 15
RENEW_DEADLINE_SECONDS = 10.0
RETRY_PERIOD_SECONDS = 2.0


class LeaderElector:
    """Acquires and renews a Lease, which at most one `identity` holds at a time.

    Args:
        api: the Kubernetes API client.
        namespace: the Lease's namespace.
        name: the Lease's name.
        identity: this replica's unique identity.
        clock: measures durations.
        managed_namespaces: the namespaces that the holder manages; empty for all.
        findings: returns the holder's findings about itself. Each renewal publishes them.
        retry_period: the seconds between attempts to acquire or renew the Lease.
    """

    def __init__(
        self,
        api: KubernetesApi,
        namespace: str,
        name: str,
        identity: str,
        clock: Clock,
        *,
        managed_namespaces: Sequence[str] = (),
        findings: Callable[[], Sequence[Finding]] = tuple,
        retry_period: float = RETRY_PERIOD_SECONDS,
    ) -> None:
        self._api = api
        self._namespace = namespace
        self._name = name
        self._identity = identity
        self._clock = clock
        self._managed_namespaces = " ".join(managed_namespaces)
        self._findings = findings
        self._retry_period = retry_period
        #: The holder and renewTime as last read, and the monotonic time at which they last changed.
        self._observed_record: tuple[str, str] = ("", "")
        self._observed_at = clock.monotonic()
        #: The holder as last read; empty if there is none.
        self.holder = ""
        #: The error of the last attempt; None if it succeeded or lost a conflict.
        self.last_error: KubernetesError | None = None

    async def acquire(self) -> None:
        """Wait until this replica holds the Lease."""
        while not await self._try_acquire_or_renew():  # noqa: ASYNC110 - the holder is on another machine
            await asyncio.sleep(self._retry_period)

    async def renew_until_lost(self) -> None:
        """Renew the Lease until it is lost: another replica took it, or it was not renewed in time."""
        renewed_at = self._clock.monotonic()
        while (remaining := renewed_at + RENEW_DEADLINE_SECONDS - self._clock.monotonic()) > 0:
            attempt_started = self._clock.monotonic()
            try:
                # A request that hangs must not hide that the Lease is lost.
                async with asyncio.timeout(remaining):
                    is_leader = await self._try_acquire_or_renew()
            except TimeoutError:
                return
            if is_leader:
                renewed_at = attempt_started
            elif self.last_error is None and self.holder != self._identity:
                return
            await asyncio.sleep(self._retry_period)

    async def release(self) -> None:
        """Release the Lease, so that another replica takes over immediately. If that fails, it expires."""
        try:
            try:
                await self._clear_holder()
            except KubernetesConflictError:  # our last renewal was still in flight
                await self._clear_holder()
        except KubernetesError as error:
            self.last_error = error

    async def _clear_holder(self) -> None:
        lease = await self._api.get(LEASES, self._namespace, self._name)
        if (lease.get("spec") or {}).get("holderIdentity") == self._identity:
            lease["spec"] |= {"holderIdentity": "", "renewTime": _now_micro_time(), "leaseDurationSeconds": 1}
            await self._api.replace(LEASES, self._namespace, self._name, lease)

    async def _try_acquire_or_renew(self) -> bool:
        """Try to acquire or renew the Lease, and return whether that worked. Errors go to `last_error`."""
        try:
            is_leader = await self._acquire_or_renew()
        except KubernetesConflictError:  # another replica was faster
            self.last_error = None
            return False
        except KubernetesError as error:
            self.last_error = error
            return False
        self.last_error = None
        return is_leader

    async def _acquire_or_renew(self) -> bool:
        try:
            lease = await self._api.get(LEASES, self._namespace, self._name)
        except KubernetesMissingError:
            await self._api.create(LEASES, self._namespace, self._build_lease())
            self.holder = self._identity
            return True
        spec = lease.get("spec") or {}
        self.holder = spec.get("holderIdentity") or ""
        if self.holder != self._identity and self.holder and not self._has_expired(spec):
            return False
        update = {
            "holderIdentity": self._identity,
            "leaseDurationSeconds": LEASE_DURATION_SECONDS,
            "renewTime": _now_micro_time(),
        }
        if self.holder != self._identity:
            update |= {
                "acquireTime": _now_micro_time(),
                "leaseTransitions": spec.get("leaseTransitions", 0) + 1,
            }
        lease |= {"metadata": self._annotate(lease["metadata"]), "spec": spec | update}
        await self._api.replace(LEASES, self._namespace, self._name, lease)
        self.holder = self._identity
        return True

    def _has_expired(self, spec: Json) -> bool:
        """Return whether the holder and renewTime have stayed the same for the Lease's duration."""
        record = (spec.get("holderIdentity") or "", spec.get("renewTime") or "")
        if record != self._observed_record:
            self._observed_record = record
            self._observed_at = self._clock.monotonic()
        duration = spec.get("leaseDurationSeconds") or LEASE_DURATION_SECONDS
        return self._clock.monotonic() - self._observed_at > float(duration)

    def _annotate(self, metadata: Json) -> Json:
        """Return the metadata with the label and annotations that the commands `status` and `health` read."""
        annotations = {
            MANAGED_NAMESPACES: self._managed_namespaces,
            FINDINGS_ANNOTATION: encode_findings(self._findings()),
        }
        return metadata | {
            "labels": labels_of(metadata) | {MANAGED_BY: MANAGER_NAME},
            "annotations": annotations_of(metadata) | annotations,
        }

    def _build_lease(self) -> Json:
        now = _now_micro_time()
        return {
            "apiVersion": "coordination.k8s.io/v1",
            "kind": "Lease",
            "metadata": self._annotate({"name": self._name, "namespace": self._namespace}),
            "spec": {
                "holderIdentity": self._identity,
                "leaseDurationSeconds": LEASE_DURATION_SECONDS,
                "acquireTime": now,
                "renewTime": now,
                "leaseTransitions": 0,
            },
        }


def _now_micro_time() -> str:
    """Format the current time as a Kubernetes MicroTime. The election does not rely on its accuracy."""
    return datetime.now(UTC).strftime("%Y-%m-%dT%H:%M:%S.%fZ")
