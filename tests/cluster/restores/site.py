"""Helpers that request, inspect and wait for restores in a site's namespace."""

from collections.abc import Callable
from typing import Any, Protocol

from tests.cluster.operator.site import JOBS, RESTORES, Site
from tests.harness.kubernetes.control_plane import TIMEOUT, ControlPlane

from bao_backup.adapters.kubernetes.api.objects import COMPONENT, MANAGED_BY, MANAGER_NAME, RESTORE_NAME

Json = dict[str, Any]
KEY = "vault/prod/2026-11-22T02-00-00Z-1a2b3c4d.snap"


class Namespace(Protocol):
    """What these helpers need from a site, whether its pods are real or simulated."""

    namespace: str
    plane: ControlPlane

    def until(self, what: str, probe: Callable[[], object], *, seconds: float = TIMEOUT) -> None:
        """Wait until `probe` returns true."""
        ...


def restore_document(site: Namespace, name: str, cluster: str = "bao", **spec: Any) -> Json:
    """Return the document of a restore by key. `spec` holds further fields."""
    return {
        "apiVersion": "openbao.org/v1alpha1",
        "kind": "OpenBaoRestore",
        "metadata": {"name": name, "namespace": site.namespace},
        "spec": {"cluster": cluster, "source": {"key": KEY}, "jwtAuthRole": "restore", **spec},
    }


def request_restore(site: Namespace, name: str, cluster: str = "bao", **spec: Any) -> Json:
    """Create the document of a restore by key. `spec` holds further fields."""
    document = restore_document(site, name, cluster, **spec)
    return site.plane.create(RESTORES.format(site.namespace), document)


def path_of_restore(site: Namespace, name: str) -> str:
    """Return the API path of a restore."""
    return f"{RESTORES.format(site.namespace)}/{name}"


def status_of_restore(site: Namespace, name: str) -> Json:
    """Return the status of a restore, or {} if there is none."""
    found: Json = site.plane.request("GET", path_of_restore(site, name)).json()
    return found.get("status") or {}


def restore_jobs(site: Namespace, name: str = "") -> list[Json]:
    """Return our Jobs for the named restore, or for all restores in the namespace, oldest first."""
    path = f"{JOBS.format(site.namespace)}?labelSelector={MANAGED_BY}={MANAGER_NAME},{COMPONENT}=restore"
    items: list[Json] = site.plane.request("GET", path).json()["items"]
    found = [job for job in items if name in ("", job["metadata"]["annotations"][RESTORE_NAME])]
    return sorted(found, key=lambda job: int(job["metadata"]["resourceVersion"]))


def is_under_way(site: Namespace, name: str) -> bool:
    """Whether the restore's pod runs."""
    return any(job["status"].get("ready") for job in restore_jobs(site, name))


def restore_event_reasons(site: Namespace, name: str) -> list[str]:
    """Reasons of the restore's events, in the order of creation."""
    selector = f"involvedObject.kind=OpenBaoRestore,involvedObject.name={name}"
    path = f"/api/v1/namespaces/{site.namespace}/events?fieldSelector={selector}"
    items: list[Json] = site.plane.request("GET", path).json()["items"]
    return [
        each["reason"] for each in sorted(items, key=lambda each: int(each["metadata"]["resourceVersion"]))
    ]


def until_phase(site: Namespace, name: str, phase: str, seconds: float = TIMEOUT) -> Json:
    """Wait until the restore is in this phase, and return its status."""
    site.until(
        f"{name} to be {phase}",
        lambda: status_of_restore(site, name).get("phase") == phase,
        seconds=seconds,
    )
    return status_of_restore(site, name)


def until_recorded(site: Namespace, name: str) -> Json:
    """Wait until the restore's only Job has a time to live, which comes after all events. Returns the Job."""
    site.until(
        f"the Job of {name} to be recorded",
        lambda: ["ttlSecondsAfterFinished" in job["spec"] for job in restore_jobs(site, name)] == [True],
    )
    return restore_jobs(site, name)[0]


def until_unlocked(site: Site, cluster: str = "bao") -> None:
    """Wait until nobody holds the cluster's lock."""
    site.until("the lock to be given back", lambda: "operationLock" not in site.status(cluster))
