"""Reads the health of operators and their clusters from the API server, for commands.

An operator's health is inferred from its Lease, its Deployment, and its ServiceAccount's permissions.
"""

from collections.abc import Sequence
from contextlib import suppress
from datetime import datetime, timedelta
from itertools import pairwise

from bao_backup.adapters.kubernetes.api.client import (
    CLUSTERS,
    CUSTOM_RESOURCE_DEFINITIONS,
    DEPLOYMENTS,
    LEASES,
    Json,
    Kind,
    KubernetesApi,
)
from bao_backup.adapters.kubernetes.api.objects import (
    APP_NAME,
    FINDINGS_ANNOTATION,
    MANAGED_BY,
    MANAGED_NAMESPACES,
    MANAGER_NAME,
    annotations_of,
)
from bao_backup.adapters.kubernetes.cache.cluster import CachedCluster
from bao_backup.adapters.kubernetes.cache.reader import list_clusters_with_creation_time
from bao_backup.core.errors.kubernetes import KubernetesDeniedError, KubernetesMissingError
from bao_backup.core.health.cluster import assess
from bao_backup.core.health.fleet import ClusterHealth, Fleet, decode_findings
from bao_backup.core.health.manager import (
    Installation,
    ObservedDeployment,
    ObservedLease,
    assess_installation,
)

_MANAGER_SELECTOR = f"{APP_NAME}={MANAGER_NAME},app.kubernetes.io/component=manager"
_RELEASE_NAME = "meta.helm.sh/release-name"
_RELEASE_NAMESPACE = "meta.helm.sh/release-namespace"
_AUTHORIZATION_API_VERSION = "authorization.k8s.io/v1"


async def read_fleet(
    api: KubernetesApi, namespaces: Sequence[str], now: datetime, helm_options: Sequence[str] = ()
) -> Fleet:
    """Read the health of the operators and clusters in these namespaces, or in all if none are given.

    `helm_options` are added to suggested Helm commands.
    """
    installation = await read_installation(api, namespaces)
    clusters = []
    creation_times = {}
    for namespace in namespaces or ("",):
        for cached, created_at in await list_clusters_with_creation_time(api, namespace):
            creation_times[cached.uid] = created_at
            clusters.append(_assess_cluster(cached, created_at, now))
    clusters.sort(key=lambda cluster: (cluster.namespace, cluster.name))
    return assess_installation(installation, clusters, namespaces, now, creation_times, helm_options)


async def read_fleet_for_cluster(
    api: KubernetesApi, cluster: CachedCluster, now: datetime, helm_options: Sequence[str] = ()
) -> Fleet:
    """Like `read_fleet`, but for one cluster, so it needs no permission to list the others."""
    namespaces = (cluster.namespace,)
    installation = await read_installation(api, namespaces)
    return assess_installation(
        installation, [_assess_cluster(cluster, now, now)], namespaces, now, {}, helm_options
    )


def _assess_cluster(cached: CachedCluster, created: datetime, now: datetime) -> ClusterHealth:
    document, problems = cached.read_document()
    status = cached.read_status()
    assessment = assess(document, status, now, problems=problems, known_since=created)
    return ClusterHealth(
        cached.namespace,
        cached.name,
        cached.uid,
        status,
        assessment.findings,
        assessment.deadline,
        lambda: cached.read_document()[0],
    )


async def read_installation(api: KubernetesApi, namespaces: Sequence[str]) -> Installation:
    """Read the operators' Leases and Deployments, as far as the user's permissions allow."""
    leases, leases_complete = await _list_visible(api, LEASES, namespaces, f"{MANAGED_BY}={MANAGER_NAME}")
    deployments, deployments_complete = await _list_visible(api, DEPLOYMENTS, namespaces, _MANAGER_SELECTOR)
    complete = {LEASES[1]: leases_complete, DEPLOYMENTS[1]: deployments_complete}
    unlistable = tuple(plural for plural, is_complete in complete.items() if not is_complete)
    return Installation(
        leases=[_parse_lease(body) for body in leases],
        deployments=[
            await _with_permissions(api, _parse_deployment(body), namespaces) for body in deployments
        ],
        unlistable=unlistable,
        uninstalled="" if deployments or unlistable else await _find_crd_release(api),
    )


async def _list_visible(
    api: KubernetesApi, kind: Kind, namespaces: Sequence[str], selector: str
) -> tuple[list[Json], bool]:
    """List the objects that the user may read. Return them, and whether the list is complete.

    If a cluster-wide list is denied, falls back to those of `namespaces` that can be listed.
    """
    with suppress(KubernetesDeniedError):
        return [body async for body in api.list(kind, labelSelector=selector)], True
    objects: list[Json] = []
    for namespace in namespaces:
        with suppress(KubernetesDeniedError):
            objects += [body async for body in api.list(kind, namespace, labelSelector=selector)]
    return objects, False


async def _find_crd_release(api: KubernetesApi) -> str:
    """Return the Helm release that installed our CRD, or "" if unknown. The CRD outlives its release."""
    try:
        crd = await api.get(CUSTOM_RESOURCE_DEFINITIONS, "", f"{CLUSTERS[1]}.{CLUSTERS[0].partition('/')[0]}")
    except KubernetesDeniedError, KubernetesMissingError:
        return ""
    annotations = annotations_of(crd["metadata"])
    return (
        f"{annotations.get(_RELEASE_NAMESPACE, '')}/{annotations[_RELEASE_NAME]}"
        if _RELEASE_NAME in annotations
        else ""
    )


async def _with_permissions(
    api: KubernetesApi, deployment: ObservedDeployment, namespaces: Sequence[str]
) -> ObservedDeployment:
    """Return the Deployment with `permitted` filled in: may its ServiceAccount create Jobs, by namespace.

    Checks the namespaces that the Deployment manages, limited to `namespaces` if any are given. A namespace
    that cannot be checked is omitted. Each check creates a SubjectAccessReview, which is not persisted.
    """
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
        kind = (
            _AUTHORIZATION_API_VERSION,
            "localsubjectaccessreviews" if namespace else "subjectaccessreviews",
        )
        with suppress(KubernetesDeniedError):
            review = (await api.create(kind, namespace, {"spec": spec}))["status"]
            if review["allowed"] or not review.get("evaluationError"):
                permitted[namespace] = review["allowed"]
    return deployment._replace(permitted=permitted)


def _parse_deployment(body: Json) -> ObservedDeployment:
    metadata = body["metadata"]
    pod = body["spec"]["template"]["spec"]
    status = body.get("status") or {}
    arguments = [argument for container in pod["containers"] for argument in container.get("args") or ()]
    # An option's value follows an equals sign, or is the next argument.
    tokens = [token for argument in arguments for token in argument.split("=", 1)]
    unavailable_times = (
        datetime.fromisoformat(condition["lastTransitionTime"])
        for condition in status.get("conditions") or ()
        if (condition["type"], condition["status"]) == ("Available", "False")
    )
    return ObservedDeployment(
        namespace=metadata["namespace"],
        name=metadata["name"],
        release=annotations_of(metadata).get(_RELEASE_NAME, ""),
        version=metadata["labels"].get("app.kubernetes.io/version", ""),
        namespaces=tuple(value for option, value in pairwise(tokens) if option == "--namespace"),
        account=pod.get("serviceAccountName") or "default",
        uses_lease="--no-lease" not in arguments,
        replicas=body["spec"].get("replicas", 1),
        ready_replicas=status.get("readyReplicas", 0),
        unavailable_since=next(unavailable_times, None),
        permitted={},
    )


def _parse_lease(body: Json) -> ObservedLease:
    metadata = body["metadata"]
    spec = body.get("spec") or {}
    annotations = annotations_of(metadata)
    renewed = datetime.fromisoformat(spec.get("renewTime") or metadata["creationTimestamp"])
    return ObservedLease(
        name=f"{metadata['namespace']}/{metadata['name']}",
        namespaces=tuple(annotations.get(MANAGED_NAMESPACES, "").split()),
        renewed=renewed,
        duration=timedelta(seconds=spec.get("leaseDurationSeconds") or 0),
        findings=tuple(decode_findings(annotations.get(FINDINGS_ANNOTATION, ""))),
    )
