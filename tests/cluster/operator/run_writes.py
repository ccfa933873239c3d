"""Names for the API writes that the manager makes during a requested backup."""

from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from typing import Any

from tests.cluster.operator.site import Site
from tests.harness.kubernetes.api_request import ApiRequest, Match
from tests.harness.kubernetes.pod_fates import Hangs, Succeeds

from bao_backup.adapters.kubernetes.api.objects import TRIGGER_ANNOTATION

#: The writes in their order, except that "forget-request" may also come after the run's end.
WRITES = (
    "accept",
    "tell-accepted",
    "clear-annotation",
    "account",
    "policy",
    "job",
    "tell-started",
    "forget-request",
    "outcome",
    "tell-completed",
    "time-to-live",
)
#: Patches of objects that somebody else may have changed meanwhile.
PATCHES = ("accept", "clear-annotation", "forget-request", "outcome", "time-to-live")

_EVENTS = {
    "BackupManualTriggerAccepted": "tell-accepted",
    "BackupStarted": "tell-started",
    "BackupCompleted": "tell-completed",
}
_CREATED = {"serviceaccounts": "account", "networkpolicies": "policy", "jobs": "job"}


def write_of(request: ApiRequest) -> str:
    """Return the name of a write, or "" if it does not belong to a successful run."""
    match request.method, request.resource, request.subresource:
        case "POST", "events", _:
            return _EVENTS.get(request.json()["reason"], "")
        case "POST", resource, _:
            return _CREATED.get(resource, "")
        case "PATCH", "jobs", _:
            return "time-to-live"
        case "PATCH", "openbaoclusters", "":
            annotations = request.json()["metadata"].get("annotations", {})
            return "clear-annotation" if TRIGGER_ANNOTATION in annotations else "remember"
        case "PATCH", "openbaoclusters", "status":
            return _of_status(request.json()["status"].get("backup", {}))
    return ""


def _of_status(backup: dict[str, Any]) -> str:
    if backup.get("acceptedTrigger"):
        return "accept"
    if "lastBackupName" in backup:
        return "outcome"
    return "forget-request" if "acceptedTrigger" in backup else ""


def cluster_of(request: ApiRequest) -> str:
    """Return the name of the cluster that a write concerns."""
    if request.resource == "openbaoclusters":
        return request.name
    if request.method == "PATCH":
        # backup-NAME-20260101-000000
        return request.name.removeprefix("backup-").rsplit("-", 2)[0]
    body = request.json()
    if request.resource == "events":
        return str(body["involvedObject"]["name"])
    return str(body["metadata"]["ownerReferences"][0]["name"])


def that(name: str, cluster: str) -> Match:
    """Match one of the `WRITES` for one cluster."""
    return Match(
        where=lambda request: (
            request.method in ("POST", "PATCH")
            and bool(request.namespace)
            and request.resource != "leases"
            and write_of(request) == name
            and cluster_of(request) == cluster
        )
    )


@contextmanager
def runs_go_on(site: Site, cluster: str) -> Iterator[None]:
    """Keep the cluster's runs from finishing. Otherwise "forget-request" may be merged into "outcome"."""
    site.node.decide(site.namespace, cluster, Hangs())
    yield
    site.node.decide(site.namespace, cluster, Succeeds())


def faults_in(site: Site, cluster: str, *, jobs: int = 1) -> dict[str, Any]:
    """Return how a cluster differs from the state after one successful requested run; {} if it does not."""
    return faults_of(site.cluster(cluster), site.jobs(cluster), expected=jobs)


def faults_of(
    document: dict[str, Any], jobs: Sequence[dict[str, Any]], *, expected: int = 1
) -> dict[str, Any]:
    """Return the same as `faults_in`, for a cluster and Jobs that have already been read."""
    status = document.get("status") or {}
    backup = status.get("backup") or {}
    keys = [job["metadata"]["annotations"]["openbao.org/backup-key"] for job in jobs]
    last = backup.get("lastSuccessfulBackup") or {}
    found = {
        "jobs": (len(jobs), expected),
        "locks": (status.get("operationLock"), None),
        "successes": (backup.get("successfulBackups"), 1),
        "failures": (backup.get("consecutiveFailures"), 0),
        "name": (backup.get("lastBackupName"), keys[0] if keys else ""),
        "last": (last.get("key"), backup.get("lastBackupName")),
        "accepted": (backup.get("acceptedTrigger"), None),
        "waiting": (backup.get("waiting"), None),
        "annotation": (document["metadata"].get("annotations", {}).get(TRIGGER_ANNOTATION), None),
        "failure": (backup.get("lastFailureReason"), None),
    }
    return {name: pair for name, pair in found.items() if pair[0] != pair[1]}
