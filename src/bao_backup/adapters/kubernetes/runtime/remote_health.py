"""Reads the health of operators and clusters from the API server, for commands.

Reads the traces of operators for commands: Leases, Deployments, and the permissions of their accounts.
"""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from datetime import datetime, timedelta
from itertools import pairwise

from bao_backup.adapters.kubernetes.api.client import (
    CLUSTERS,
    DEFINITIONS,
    DEPLOYMENTS,
    LEASES,
    Json,
    Kind,
    KubernetesApi,
)
from bao_backup.adapters.kubernetes.api.objects import (
    APP_NAME,
    FINDINGS,
    MANAGED_BY,
    MANAGED_NAMESPACES,
    OURS,
)
from bao_backup.adapters.kubernetes.cache.cluster import CachedCluster
from bao_backup.adapters.kubernetes.cache.reader import list_with_creation
from bao_backup.core.errors.kubernetes import KubernetesDeniedError, KubernetesMissingError
from bao_backup.core.health.cluster import assess
from bao_backup.core.health.fleet import ClusterHealth, Fleet, decode_findings
from bao_backup.core.health.manager import Installation, SeenDeployment, SeenLease, judge_installation

_MANAGERS = f"{APP_NAME}={OURS},app.kubernetes.io/component=manager"
_RELEASE_NAME, _RELEASE_NAMESPACE = "meta.helm.sh/release-name", "meta.helm.sh/release-namespace"
_AUTHORIZATION = "authorization.k8s.io/v1"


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


async def read_installation(api: KubernetesApi, namespaces: Sequence[str]) -> Installation:
    """What the user may read of the operators of these namespaces, or of all."""
    leases, all_leases = await _list_visible(api, LEASES, namespaces, f"{MANAGED_BY}={OURS}")
    deployments, all_deployments = await _list_visible(api, DEPLOYMENTS, namespaces, _MANAGERS)
    complete = {LEASES[1]: all_leases, DEPLOYMENTS[1]: all_deployments}
    unlistable = tuple(plural for plural, listed in complete.items() if not listed)
    return Installation(
        leases=[_lease_of(body) for body in leases],
        deployments=[await _with_permissions(api, _deployment_of(body), namespaces) for body in deployments],
        unlistable=unlistable,
        uninstalled="" if deployments or unlistable else await _release_of_crd(api),
    )


async def _list_visible(
    api: KubernetesApi, kind: Kind, namespaces: Sequence[str], selector: str
) -> tuple[list[Json], bool]:
    """The objects of all namespaces and True, or else those of the listable ones among these and False."""
    with suppress(KubernetesDeniedError):
        return [body async for body in api.list(kind, labelSelector=selector)], True
    found: list[Json] = []
    for namespace in namespaces:
        with suppress(KubernetesDeniedError):
            found += [body async for body in api.list(kind, namespace, labelSelector=selector)]
    return found, False


async def _release_of_crd(api: KubernetesApi) -> str:
    """The Helm release that installed our CRD, which outlives it. Empty if that is unknown."""
    try:
        crd = await api.get(DEFINITIONS, "", f"{CLUSTERS[1]}.{CLUSTERS[0].partition('/')[0]}")
    except (KubernetesDeniedError, KubernetesMissingError):
        return ""
    notes = crd["metadata"].get("annotations") or {}
    return f"{notes.get(_RELEASE_NAMESPACE, '')}/{notes[_RELEASE_NAME]}" if _RELEASE_NAME in notes else ""


async def _with_permissions(
    api: KubernetesApi, deployment: SeenDeployment, namespaces: Sequence[str]
) -> SeenDeployment:
    """Ask the API server whether the Deployment's account may create Jobs. A review stores nothing."""
    permitted = {}
    for namespace in deployment.namespaces or ("",):
        if namespace and namespaces and namespace not in namespaces:
            continue
        spec = {
            "user": f"system:serviceaccount:{deployment.namespace}:{deployment.account}",
            "groups": [
                "system:authenticated",
                "system:serviceaccounts",
                f"system:serviceaccounts:{deployment.namespace}",
            ],
            "resourceAttributes": {
                "namespace": namespace,
                "verb": "create",
                "group": "batch",
                "resource": "jobs",
            },
        }
        # The administrator of a namespace may only create the local kind.
        kind = (_AUTHORIZATION, "localsubjectaccessreviews" if namespace else "subjectaccessreviews")
        with suppress(KubernetesDeniedError):
            verdict = (await api.create(kind, namespace, {"spec": spec}))["status"]
            if verdict["allowed"] or not verdict.get("evaluationError"):
                permitted[namespace] = verdict["allowed"]
    return deployment._replace(permitted=permitted)


def _deployment_of(body: Json) -> SeenDeployment:
    metadata, pod, status = body["metadata"], body["spec"]["template"]["spec"], body.get("status") or {}
    arguments = [argument for container in pod["containers"] for argument in container.get("args") or ()]
    # An option's value follows an equals sign, or is the next argument.
    words = [word for argument in arguments for word in argument.split("=", 1)]
    unavailable = (
        datetime.fromisoformat(condition["lastTransitionTime"])
        for condition in status.get("conditions") or ()
        if (condition["type"], condition["status"]) == ("Available", "False")
    )
    return SeenDeployment(
        namespace=metadata["namespace"],
        name=metadata["name"],
        release=(metadata.get("annotations") or {}).get(_RELEASE_NAME, ""),
        version=metadata["labels"].get("app.kubernetes.io/version", ""),
        namespaces=tuple(value for option, value in pairwise(words) if option == "--namespace"),
        account=pod.get("serviceAccountName") or "default",
        uses_lease="--no-lease" not in arguments,
        replicas=body["spec"].get("replicas", 1),
        ready_replicas=status.get("readyReplicas", 0),
        unavailable_since=next(unavailable, None),
        permitted={},
    )


def _lease_of(body: Json) -> SeenLease:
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
