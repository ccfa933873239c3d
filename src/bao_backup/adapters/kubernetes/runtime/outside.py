"""Reads the health of operators and clusters from the API server, for commands."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from datetime import datetime, timedelta

from bao_backup.adapters.kubernetes.api.client import LEASES, Json, KubernetesApi
from bao_backup.adapters.kubernetes.api.names import FINDINGS, MANAGED_BY, MANAGED_NAMESPACES, OURS
from bao_backup.adapters.kubernetes.cache.cluster import CachedCluster
from bao_backup.adapters.kubernetes.cache.reading import list_with_creation
from bao_backup.core.errors.kubernetes import KubernetesDeniedError
from bao_backup.core.health.cluster import assess
from bao_backup.core.health.finding import worst_first
from bao_backup.core.health.fleet import ClusterHealth, Fleet
from bao_backup.core.health.manager import SeenLease, lease_findings, unattended
from bao_backup.core.health.published import decode_findings


async def read_fleet(api: KubernetesApi, namespaces: Sequence[str], now: datetime) -> Fleet:
    """The health in these namespaces, or in all.

    Without a Lease, or the right to list it, a dead manager shows once a status is ten minutes late.
    """
    leases = await _leases(api, namespaces)
    clusters, created = [], {}
    for namespace in namespaces or ("",):
        for cached, since in await list_with_creation(api, namespace):
            created[cached.uid] = since
            clusters.append(_health_of(cached, since, now))
    clusters.sort(key=lambda each: each[:2])
    asked = [
        each for each in leases if not (namespaces and each.namespaces) or {*namespaces} & {*each.namespaces}
    ]
    own = [finding for each in asked if now <= each.abandoned_at for finding in each.findings]
    absent = lease_findings(leases, clusters, now) or unattended(clusters, now, created)
    findings = worst_first((*absent, *own))
    return Fleet(at=now, clusters=tuple(clusters), findings=findings)


def _health_of(cached: CachedCluster, created: datetime, now: datetime) -> ClusterHealth:
    (document, problems), status = cached.read_document(), cached.read_status()
    result = assess(document, status, now, problems=problems, known_since=created)
    return ClusterHealth(
        cached.namespace,
        cached.name,
        cached.uid,
        status,
        result.findings,
        result.deadline,
        lambda: cached.read_document()[0],
    )


async def _leases(api: KubernetesApi, namespaces: Sequence[str]) -> list[SeenLease]:
    """The operators' Leases: of all namespaces, or else of those that may be listed."""
    found: list[SeenLease] = []
    for namespace in ("", *namespaces):
        with suppress(KubernetesDeniedError):
            listed = api.list(LEASES, namespace, labelSelector=f"{MANAGED_BY}={OURS}")
            found += [_seen(body) async for body in listed]
            if not namespace:
                break
    return found


def _seen(body: Json) -> SeenLease:
    metadata, spec = body["metadata"], body.get("spec") or {}
    notes = metadata.get("annotations") or {}
    renewed = datetime.fromisoformat(spec.get("renewTime") or metadata["creationTimestamp"])
    return SeenLease(
        name=f"{metadata['namespace']}/{metadata['name']}",
        namespaces=tuple(notes.get(MANAGED_NAMESPACES, "").split()),
        renewed=renewed,
        duration=timedelta(seconds=spec.get("leaseDurationSeconds") or 0),
        findings=tuple(decode_findings(notes.get(FINDINGS, ""))),
    )
