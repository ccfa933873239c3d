"""Reads the health of operators and clusters from the API server, for commands."""

from __future__ import annotations

from collections.abc import Sequence
from datetime import datetime

from bao_backup.adapters.kubernetes.api.client import KubernetesApi
from bao_backup.adapters.kubernetes.cache.cluster import CachedCluster
from bao_backup.adapters.kubernetes.cache.reading import list_with_creation
from bao_backup.adapters.kubernetes.runtime.installation import read_installation
from bao_backup.core.health.cluster import assess
from bao_backup.core.health.fleet import ClusterHealth, Fleet
from bao_backup.core.health.installation import judge_installation


async def read_fleet(
    api: KubernetesApi, namespaces: Sequence[str], now: datetime, helm_options: Sequence[str] = ()
) -> Fleet:
    """The health in these namespaces, or in all. Printed Helm commands get `helm_options`."""
    installation = await read_installation(api, namespaces)
    clusters, created = [], {}
    for namespace in namespaces or ("",):
        for cached, since in await list_with_creation(api, namespace):
            created[cached.uid] = since
            clusters.append(_health_of(cached, since, now))
    clusters.sort(key=lambda each: each[:2])
    return judge_installation(installation, clusters, namespaces, now, created, helm_options)


async def read_manager_of(
    api: KubernetesApi, cluster: CachedCluster, now: datetime, helm_options: Sequence[str] = ()
) -> Fleet:
    """As `read_fleet`, for one cluster: this needs no permission to list the others."""
    namespaces = (cluster.namespace,)
    installation = await read_installation(api, namespaces)
    return judge_installation(
        installation, [_health_of(cluster, now, now)], namespaces, now, {}, helm_options
    )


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
