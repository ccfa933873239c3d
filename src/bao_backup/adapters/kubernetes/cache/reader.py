"""Reads clusters and restores for commands, as the manager sees them: of both groups, with its memory."""

from __future__ import annotations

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
from bao_backup.adapters.kubernetes.cache.cluster import CachedCluster, in_force
from bao_backup.adapters.kubernetes.cache.restores import CachedRestore
from bao_backup.adapters.kubernetes.cache.state_lease import MEMORY_SELECTOR, Memory, lease_name, with_memory
from bao_backup.adapters.kubernetes.job_outcome.reasons import quoted
from bao_backup.core.errors.kubernetes import KubernetesDeniedError, KubernetesError, KubernetesMissingError
from bao_backup.core.reconcile.backup.conditions import STORE_VERIFIED

#: The manager writes the annotation after the status, within this time.
ANNOTATED_WITHIN = timedelta(minutes=1)


async def served_groups(api: KubernetesApi) -> tuple[str, ...]:
    """The groups whose CRD of clusters is installed. Asking needs no rights."""
    return tuple([kind[0].partition("/")[0] for kind in CLUSTER_KINDS if await api.serves(kind)])


async def find_cluster(api: KubernetesApi, namespace: str, name: str) -> CachedCluster:
    """The cluster of this name. Raises KubernetesMissingError if no group has it."""

    async def get(kind: Kind) -> AsyncIterator[Json]:
        yield await api.get(kind, namespace, name)

    documents = []
    for body in await _of_both_groups(api, CLUSTER_KINDS, get):
        cached, memory = CachedCluster.of(body), None
        if cached.needs_memory:
            try:
                memory = Memory.of(await api.get(LEASES, namespace, lease_name(cached.uid)))
            except KubernetesMissingError:
                pass  # no manager has written it yet
            except KubernetesDeniedError as error:
                _require_annotations([cached], error)
        documents.append(with_memory(cached, memory))
    return _as_managed(documents)


async def find_named(api: KubernetesApi, cluster: str, warn: Callable[[str], None]) -> CachedCluster:
    """The cluster [NAMESPACE/]NAME. A name alone is looked up in `default`, then in the context's namespace.

    Calls `warn` if both have one. Raises as `find_cluster`.
    """
    namespace, _, name = cluster.rpartition("/")
    if namespace or api.namespace in ("", "default"):
        return await find_cluster(api, namespace or "default", name)
    try:
        found = await find_cluster(api, "default", name)
    except (KubernetesMissingError, KubernetesDeniedError):
        return await find_cluster(api, api.namespace, name)
    with suppress(KubernetesMissingError, KubernetesDeniedError):
        await find_cluster(api, api.namespace, name)
        warn(f"{name} means default/{name}; use {api.namespace}/{name} for the context's namespace")
    return found


async def list_clusters(api: KubernetesApi, namespace: str = "") -> list[CachedCluster]:
    """The clusters of the namespace ("": of all), each once."""
    return [cached for cached, _ in await list_with_creation(api, namespace)]


async def list_with_creation(api: KubernetesApi, namespace: str) -> list[tuple[CachedCluster, datetime]]:
    """As `list_clusters`, with the time at which each document was created."""
    bodies = await _of_both_groups(api, CLUSTER_KINDS, lambda kind: api.list(kind, namespace))
    created = {body["metadata"]["uid"]: body["metadata"]["creationTimestamp"] for body in bodies}
    documents = [CachedCluster.of(body) for body in bodies]
    memories: dict[str, Memory] = {}
    if foreign := [cached for cached in documents if cached.needs_memory]:
        try:
            async for body in api.list(LEASES, namespace, labelSelector=MEMORY_SELECTOR):
                memory = Memory.of(body)
                memories[memory.uid] = memory
        except KubernetesDeniedError as error:
            _require_annotations(foreign, error)
    places: defaultdict[tuple[str, str], list[CachedCluster]] = defaultdict(list)
    for cached in documents:
        places[cached.namespace, cached.name].append(with_memory(cached, memories.get(cached.uid)))
    return [(each, datetime.fromisoformat(created[each.uid])) for each in map(_as_managed, places.values())]


async def list_restores(api: KubernetesApi, namespace: str = "") -> list[CachedRestore]:
    """The restores of the namespace ("": of all)."""
    bodies = await _of_both_groups(api, RESTORE_KINDS, lambda kind: api.list(kind, namespace))
    return [CachedRestore.of(body) for body in bodies]


async def describe_run(api: KubernetesApi, namespace: str, job: str) -> str:
    """What the Job's pod does, for people: why it has not started, or the last line of its log."""
    try:
        selector = f"batch.kubernetes.io/job-name={job}"
        pods = [pod async for pod in api.list(PODS, namespace, labelSelector=selector)]
        pod = max(pods, key=lambda each: each["metadata"]["creationTimestamp"], default=None)
        if pod is None:
            return "its pod does not exist yet"
        if pod["status"].get("phase") == "Pending":
            states = [each["state"].get("waiting", {}) for each in pod["status"].get("containerStatuses", ())]
            reasons = (each.get("reason") for each in (*states, *pod["status"].get("conditions", ())))
            return f"its pod has not started ({next(filter(None, reasons), 'Pending')})"
        return quoted(await api.last_log_line(namespace, pod["metadata"]["name"])) or "it has started"
    except KubernetesError:
        return (
            "it is running, or waiting for a leader (for example, at a sealed server); to see which, run "
            f"kubectl -n {namespace} logs job/{job}"
        )


def _as_managed(documents: list[CachedCluster]) -> CachedCluster:
    """The document that counts. Commands lack the allowlist: the manager's warning shows what it accepted."""
    cached = in_force(documents)
    return cached._replace(plain_http=("*",)) if cached.read_status().condition(STORE_VERIFIED) else cached


async def _of_both_groups(
    api: KubernetesApi, kinds: Sequence[Kind], read: Callable[[Kind], AsyncIterator[Json]]
) -> list[Json]:
    """The objects of the kinds that are installed. Rights in one group are enough, if it has objects."""
    found: list[Json] = []
    denied: list[KubernetesError] = []
    missing: list[KubernetesError] = []
    for kind in kinds:
        try:
            async with api.if_served(kind):
                found += [body async for body in read(kind)]
        except KubernetesDeniedError as error:
            denied.append(error)
        except KubernetesMissingError as error:
            missing.append(error)
    if not found and (denied or len(missing) == len(kinds)):
        raise (denied or missing)[0]
    return found


def _require_annotations(clusters: Iterable[CachedCluster], denied: KubernetesDeniedError) -> None:
    """Without the right to read Leases the annotation serves, unless a policy kept it from being written."""
    for cached in clusters:
        if cached.annotation_lacks_run(datetime.now(UTC) - ANNOTATED_WITHIN):
            raise KubernetesDeniedError(
                f"read the status of {cached.namespace}/{cached.name}",
                f"part of the status is stored in a Lease: {denied.why}",
                hint="grant get and list on leases in this namespace",
            ) from denied
