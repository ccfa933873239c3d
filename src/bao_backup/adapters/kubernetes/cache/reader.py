"""Reads clusters and restores for commands as the manager sees them: both API groups, with saved state."""

from collections import defaultdict
from collections.abc import AsyncIterator, Callable, Iterable, Sequence
from contextlib import suppress
from datetime import UTC, datetime, timedelta

from bao_backup.adapters.kubernetes.api.client import (
    CLUSTER_KINDS,
    LEASES,
    PODS,
    RESTORE_KINDS,
    Json,
    Kind,
    KubernetesApi,
)
from bao_backup.adapters.kubernetes.cache.cluster import CachedCluster, merge_twins
from bao_backup.adapters.kubernetes.cache.restores import CachedRestore
from bao_backup.adapters.kubernetes.cache.state_lease import (
    STATE_LEASE_SELECTOR,
    StateLease,
    state_lease_name,
    with_lease_state,
)
from bao_backup.adapters.kubernetes.job_outcome.reasons import sanitize_message
from bao_backup.core import shell
from bao_backup.core.errors.kubernetes import KubernetesDeniedError, KubernetesError, KubernetesMissingError
from bao_backup.core.reconcile.backup.conditions import STORE_VERIFIED

#: The manager writes the annotation after the status, within this time.
MAX_ANNOTATION_DELAY = timedelta(minutes=1)


async def served_groups(api: KubernetesApi) -> tuple[str, ...]:
    """Return the API groups whose cluster CRD is installed. Needs no permissions."""
    return tuple([kind[0].partition("/")[0] for kind in CLUSTER_KINDS if await api.serves(kind)])


async def find_cluster(api: KubernetesApi, namespace: str, name: str) -> CachedCluster:
    """Fetch the named cluster. Raise KubernetesMissingError if no API group has it."""

    async def get(kind: Kind) -> AsyncIterator[Json]:
        yield await api.get(kind, namespace, name)

    documents = []
    for body in await _read_all_groups(api, CLUSTER_KINDS, get):
        cached = CachedCluster.from_json(body)
        lease = None
        if cached.needs_saved_state:
            try:
                lease = StateLease.from_json(await api.get(LEASES, namespace, state_lease_name(cached.uid)))
            except KubernetesMissingError:
                pass  # no manager has written it yet
            except KubernetesDeniedError as error:
                _require_fresh_annotations([cached], error)
        documents.append(with_lease_state(cached, lease))
    return _effective_cluster(documents)


async def resolve_cluster(
    api: KubernetesApi, cluster: str, if_ambiguous: Callable[[str], None]
) -> CachedCluster:
    """Fetch the cluster [NAMESPACE/]NAME.

    A bare name is looked up in `default`, then in the context's namespace; `if_ambiguous` is called with a
    warning if it exists in both. Raises the same errors as `find_cluster`.
    """
    namespace, _, name = cluster.rpartition("/")
    if namespace or api.namespace in ("", "default"):
        return await find_cluster(api, namespace or "default", name)
    try:
        in_default = await find_cluster(api, "default", name)
    except KubernetesMissingError, KubernetesDeniedError:
        return await find_cluster(api, api.namespace, name)
    with suppress(KubernetesMissingError, KubernetesDeniedError):
        await find_cluster(api, api.namespace, name)
        if_ambiguous(f"{name} means default/{name}; use {api.namespace}/{name} for the context's namespace")
    return in_default


async def list_clusters(api: KubernetesApi, namespace: str = "") -> list[CachedCluster]:
    """List the clusters in the namespace ("" for all namespaces), with twins merged."""
    return [cached for cached, _ in await list_clusters_with_creation_time(api, namespace)]


async def list_clusters_with_creation_time(
    api: KubernetesApi, namespace: str
) -> list[tuple[CachedCluster, datetime]]:
    """Like `list_clusters`, but pair each cluster with its creation time."""
    bodies = await _read_all_groups(api, CLUSTER_KINDS, lambda kind: api.list(kind, namespace))
    created = {body["metadata"]["uid"]: body["metadata"]["creationTimestamp"] for body in bodies}
    documents = [CachedCluster.from_json(body) for body in bodies]
    leases: dict[str, StateLease] = {}
    if incomplete := [cached for cached in documents if cached.needs_saved_state]:
        try:
            async for body in api.list(LEASES, namespace, labelSelector=STATE_LEASE_SELECTOR):
                lease = StateLease.from_json(body)
                leases[lease.cluster_uid] = lease
        except KubernetesDeniedError as error:
            _require_fresh_annotations(incomplete, error)
    by_name: defaultdict[tuple[str, str], list[CachedCluster]] = defaultdict(list)
    for cached in documents:
        by_name[cached.namespace, cached.name].append(with_lease_state(cached, leases.get(cached.uid)))
    clusters = (_effective_cluster(twins) for twins in by_name.values())
    return [(cluster, datetime.fromisoformat(created[cluster.uid])) for cluster in clusters]


async def list_restores(api: KubernetesApi, namespace: str = "") -> list[CachedRestore]:
    """List the restores in the namespace ("" for all namespaces)."""
    bodies = await _read_all_groups(api, RESTORE_KINDS, lambda kind: api.list(kind, namespace))
    return [CachedRestore.from_json(body) for body in bodies]


async def describe_run(api: KubernetesApi, namespace: str, job: str) -> str:
    """Describe the Job's progress for users: why its pod has not started, or its last log line."""
    try:
        selector = f"batch.kubernetes.io/job-name={job}"
        pods = [pod async for pod in api.list(PODS, namespace, labelSelector=selector)]
        pod = max(pods, key=lambda item: item["metadata"]["creationTimestamp"], default=None)
        if pod is None:
            return "its pod does not exist yet"
        if pod["status"].get("phase") == "Pending":
            containers = pod["status"].get("containerStatuses", ())
            waiting_states = [container["state"].get("waiting", {}) for container in containers]
            conditions = pod["status"].get("conditions", ())
            reasons = (entry.get("reason") for entry in (*waiting_states, *conditions))
            return f"its pod has not started ({next(filter(None, reasons), 'Pending')})"
        return (
            sanitize_message(await api.last_log_line(namespace, pod["metadata"]["name"])) or "it has started"
        )
    except KubernetesError:
        return (
            "it is running, or waiting for a leader (for example, at a sealed server); to see which, run "
            f"kubectl -n {shell.quote(namespace)} logs job/{shell.quote(job)}"
        )


def _effective_cluster(documents: list[CachedCluster]) -> CachedCluster:
    """Merge the same-named documents of both API groups into the cluster that the manager sees.

    Commands cannot read the manager's allowlist of plain HTTP hosts. The condition `StoreVerified` exists
    only if the manager accepted an insecure target, so plain HTTP is allowed if the status has that
    condition.
    """
    cached = merge_twins(documents)
    return cached._replace(plain_http=("*",)) if cached.read_status().condition(STORE_VERIFIED) else cached


async def _read_all_groups(
    api: KubernetesApi, kinds: Sequence[Kind], read: Callable[[Kind], AsyncIterator[Json]]
) -> list[Json]:
    """Read the objects of all installed kinds. A denial is ignored if another API group has objects."""
    objects: list[Json] = []
    denied: list[KubernetesError] = []
    missing: list[KubernetesError] = []
    for kind in kinds:
        try:
            async with api.detect_missing_crd(kind):
                objects += [body async for body in read(kind)]
        except KubernetesDeniedError as error:
            denied.append(error)
        except KubernetesMissingError as error:
            missing.append(error)
    if not objects and (denied or len(missing) == len(kinds)):
        raise (denied or missing)[0]
    return objects


def _require_fresh_annotations(clusters: Iterable[CachedCluster], denied: KubernetesDeniedError) -> None:
    """Raise KubernetesDeniedError if any cluster's state annotation is stale.

    Without permission to read Leases the annotation is used instead, but a policy may have blocked its
    update.
    """
    for cached in clusters:
        if cached.is_state_annotation_stale(datetime.now(UTC) - MAX_ANNOTATION_DELAY):
            raise KubernetesDeniedError(
                f"read the status of {cached.namespace}/{cached.name}",
                f"part of the status is stored in a Lease: {denied.why}",
                hint="grant get and list on leases in this namespace",
            ) from denied
