"""Leader election: the replica that holds the Lease (coordination.k8s.io/v1) manages.

A Lease has expired when it was not renewed for its duration by our own clock: the clocks of other machines
may be wrong. Why not the library's own election: docs/decisions/0007-leader-election.md.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Sequence
from datetime import UTC, datetime

from bao_backup.adapters.kubernetes.api.client import LEASES, Json, KubernetesApi
from bao_backup.adapters.kubernetes.api.objects import FINDINGS, MANAGED_BY, MANAGED_NAMESPACES, OURS
from bao_backup.core.errors.kubernetes import KubernetesConflictError, KubernetesError, KubernetesMissingError
from bao_backup.core.health.finding import Finding
from bao_backup.core.health.fleet import encode_findings
from bao_backup.ports import Clock

#: The values of Kubernetes' own controllers, in seconds.
DURATION = 15
RENEW_WITHIN = 10.0
RETRY_EVERY = 2.0


class Lease:
    """A Lease object, which at most one `identity` holds at a time.

    Args:
        api: the API server.
        namespace: where the Lease is.
        name: its name.
        identity: of this replica; no two replicas may have the same.
        clock: for durations.
        manages: the namespaces that the holder manages. Empty: all.
        findings: the holder's findings about itself. Each renewal publishes them.
        retry_every: how often to try to take or renew the Lease, in seconds.
    """

    def __init__(
        self,
        api: KubernetesApi,
        namespace: str,
        name: str,
        identity: str,
        clock: Clock,
        *,
        manages: Sequence[str] = (),
        findings: Callable[[], Sequence[Finding]] = tuple,
        retry_every: float = RETRY_EVERY,
    ) -> None:
        self._api = api
        self._namespace = namespace
        self._name = name
        self._identity = identity
        self._clock = clock
        self._manages = " ".join(manages)
        self._findings = findings
        self._retry_every = retry_every
        #: Holder and renewal as last read, and when they last changed.
        self._seen: tuple[str, str] = ("", "")
        self._seen_at = clock.monotonic()
        #: The holder as last read; empty: none.
        self.holder = ""
        #: The API server's error at the last attempt; None: it answered.
        self.trouble: KubernetesError | None = None

    async def acquire(self) -> None:
        """Wait until this replica has the Lease."""
        while not await self._try():  # noqa: ASYNC110 - the holder is on another machine
            await asyncio.sleep(self._retry_every)

    async def keep(self) -> None:
        """Renew the Lease until it is lost: another replica took it, or it was not renewed in time."""
        renewed = self._clock.monotonic()
        while (left := renewed + RENEW_WITHIN - self._clock.monotonic()) > 0:
            before = self._clock.monotonic()
            try:
                # A request that hangs must not hide that the Lease is lost.
                async with asyncio.timeout(left):
                    ours = await self._try()
            except TimeoutError:
                return
            if ours:
                renewed = before
            elif self.trouble is None and self.holder != self._identity:
                return
            await asyncio.sleep(self._retry_every)

    async def release(self) -> None:
        """Release the Lease, so that another replica takes over at once. After an error it expires."""
        try:
            try:
                await self._give_back()
            except KubernetesConflictError:  # our last renewal was still on its way
                await self._give_back()
        except KubernetesError as error:
            self.trouble = error

    async def _give_back(self) -> None:
        lease = await self._api.get(LEASES, self._namespace, self._name)
        if (lease.get("spec") or {}).get("holderIdentity") == self._identity:
            lease["spec"] |= {"holderIdentity": "", "renewTime": _moment(), "leaseDurationSeconds": 1}
            await self._api.replace(LEASES, self._namespace, self._name, lease)

    async def _try(self) -> bool:
        """Take or renew the Lease; returns whether this replica has it now. An error is kept in `trouble`."""
        try:
            ours = await self._take()
        except KubernetesConflictError:
            ours, self.trouble = False, None  # another replica was faster
        except KubernetesError as error:
            ours, self.trouble = False, error
        else:
            self.trouble = None
        return ours

    async def _take(self) -> bool:
        try:
            lease = await self._api.get(LEASES, self._namespace, self._name)
        except KubernetesMissingError:
            await self._api.create(LEASES, self._namespace, self._new())
            self.holder = self._identity
            return True
        spec = lease.get("spec") or {}
        self.holder = spec.get("holderIdentity") or ""
        if self.holder != self._identity and self.holder and not self._has_expired(spec):
            return False
        renewed = {
            "holderIdentity": self._identity,
            "leaseDurationSeconds": DURATION,
            "renewTime": _moment(),
        }
        if self.holder != self._identity:
            renewed |= {"acquireTime": _moment(), "leaseTransitions": spec.get("leaseTransitions", 0) + 1}
        lease |= {"metadata": self._marked(lease["metadata"]), "spec": spec | renewed}
        await self._api.replace(LEASES, self._namespace, self._name, lease)
        self.holder = self._identity
        return True

    def _has_expired(self, spec: Json) -> bool:
        seen = (spec.get("holderIdentity") or "", spec.get("renewTime") or "")
        if seen != self._seen:
            self._seen, self._seen_at = seen, self._clock.monotonic()
        duration = spec.get("leaseDurationSeconds") or DURATION
        return self._clock.monotonic() - self._seen_at > float(duration)

    def _marked(self, metadata: Json) -> Json:
        """The metadata with what `status` and `health` read."""
        notes = {MANAGED_NAMESPACES: self._manages, FINDINGS: encode_findings(self._findings())}
        return metadata | {
            "labels": (metadata.get("labels") or {}) | {MANAGED_BY: OURS},
            "annotations": (metadata.get("annotations") or {}) | notes,
        }

    def _new(self) -> Json:
        moment = _moment()
        return {
            "apiVersion": "coordination.k8s.io/v1",
            "kind": "Lease",
            "metadata": self._marked({"name": self._name, "namespace": self._namespace}),
            "spec": {
                "holderIdentity": self._identity,
                "leaseDurationSeconds": DURATION,
                "acquireTime": moment,
                "renewTime": moment,
                "leaseTransitions": 0,
            },
        }


def _moment() -> str:
    """The time as a MicroTime, for people."""
    return datetime.now(UTC).strftime("%Y-%m-%dT%H:%M:%S.%fZ")
