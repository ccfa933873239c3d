"""If a restore's Job is deleted at any time, even while the manager dies, it gets at most one pod."""

import itertools
from collections.abc import Callable
from typing import Any

import pytest
from tests.cluster.operator.program import Operator
from tests.cluster.operator.site import JOBS, Site, of
from tests.cluster.restores.site import (
    path_of_restore,
    request_restore,
    restore_event_reasons,
    restore_jobs,
    status_of_restore,
    until_recorded,
    until_unlocked,
)
from tests.harness.kubernetes.api_request import ApiRequest, Match

pytestmark = pytest.mark.servers

Json = dict[str, Any]
#: The writes that start a restore, in order.
WRITES: dict[str, tuple[str, str, Callable[[Json], bool]]] = {
    "validating": ("PATCH", "openbaorestores", lambda body: body["status"].get("phase") == "Validating"),
    "lock": ("PATCH", "openbaoclusters", lambda body: bool(body["status"].get("operationLock"))),
    "job": ("POST", "jobs", lambda body: bool(body["spec"]["suspend"])),
    "running": ("PATCH", "openbaorestores", lambda body: body["status"].get("phase") == "Running"),
    "release": ("PATCH", "jobs", lambda body: body["spec"].get("suspend") is False),
}
POINTS = [
    ("after", "job"),
    ("before", "running"),
    ("after", "running"),
    ("before", "release"),
    ("after", "release"),
]
#: A manager that dies at these points has not written Running, so the restore cannot have begun.
NEVER_BEGUN = POINTS[:2]
_numbers = itertools.count()


def that(site: Site, write: str) -> Match:
    """Match the write of this name."""
    method, resource, fits = WRITES[write]
    return of(site, resource, method, where=lambda request: fits(request.json()))


def new_cluster(site: Site) -> str:
    """Create a cluster with a unique name, and return the name."""
    name = f"r{next(_numbers)}"
    site.add(name)
    return name


def pods_made(site: Site, name: str) -> int:
    """Return how many pods were ever created for the restore's Jobs."""
    selector = f"involvedObject.kind=Job,involvedObject.name=restore-{name},reason=SuccessfulCreate"
    path = f"/api/v1/namespaces/{site.namespace}/events?fieldSelector={selector}"
    return sum(each.get("count") or 1 for each in site.plane.request("GET", path).json()["items"])


def until_over(site: Site, name: str) -> Json:
    """Wait until the restore has ended, its lock is free and the manager is idle. Return its status."""
    site.until(
        "the restore's end", lambda: status_of_restore(site, name).get("phase") in {"Completed", "Failed"}
    )
    until_unlocked(site, name)
    if status_of_restore(site, name)["phase"] == "Completed":
        site.until("the event of its pod", lambda: pods_made(site, name))
    site.until_at_rest()
    return status_of_restore(site, name)


def test_a_restores_job_is_created_suspended_and_resumed_once_the_phase_is_running(
    shared_site: Site, operator: Operator
) -> None:
    """The order of writes is: phase Validating, lock, suspended Job, phase Running, resumption.

    The restore gets one pod. The other tests inject their faults around these writes. A write that gets a
    conflict (409) changes nothing and is repeated, so it is not counted.
    """
    site, name = shared_site, new_cluster(shared_site)
    site.until_at_rest()
    site.proxy.clear()
    request_restore(site, name, name)
    until_over(site, name)
    until_recorded(site, name)
    begun = []
    for request in site.proxy.writes(without=("events", "serviceaccounts", "networkpolicies", "leases")):
        names = [write for write in WRITES if request.status != 409 and that(site, write).fits(request)]
        if names:
            begun += names
        if "release" in names:
            break
    assert begun == list(WRITES)
    assert pods_made(site, name) == 1
    assert restore_event_reasons(site, name) == [
        "RestoreValidationStarted",
        "RestoreStarted",
        "RestoreCompleted",
    ]
    metrics = operator.metrics().splitlines()
    for metric, value in (("total", 1), ("success_total", 1), ("failure_total", 0), ("unknown_total", 0)):
        assert (
            f'openbao_restore_{metric}{{name="{name}",namespace="{site.namespace}"}} {value:.1f}' in metrics
        )


@pytest.mark.parametrize("killed", [False, True], ids=["lives", "killed"])
@pytest.mark.parametrize(("when", "write"), POINTS, ids=lambda word: word)
def test_a_deleted_restore_job_is_recreated_or_given_up_but_gets_no_second_pod(
    shared_site: Site, operator: Operator, when: str, write: str, *, killed: bool
) -> None:
    """The Job is deleted while the restore starts, which then completes or fails as RestoreUnknown.

    If the manager is killed too, the restore completes only if its phase was not yet Running.
    """
    site, name = shared_site, new_cluster(shared_site)

    def delete(_: ApiRequest) -> None:
        (job,) = restore_jobs(site, name)
        site.delete(f"{JOBS.format(site.namespace)}/{job['metadata']['name']}")
        if killed:
            operator.kill()

    if when == "before":
        site.proxy.before(that(site, write), delete, forward=not killed)
    else:
        site.proxy.after(that(site, write), delete)
    request_restore(site, name, name)
    if killed:
        operator.wait_ended()
        operator.start()
    status = until_over(site, name)
    if status["phase"] == "Completed":
        assert pods_made(site, name) == 1
    else:
        assert status["reason"] == "RestoreUnknown"
        assert pods_made(site, name) <= 1
        site.until("no Job to be left", lambda: restore_jobs(site, name) == [])
    if killed:  # otherwise the outcome is a race
        assert (status["phase"] == "Completed") == ((when, write) in NEVER_BEGUN)


def test_deleting_a_restore_before_its_job_is_released_removes_the_suspended_job(
    shared_site: Site, operator: Operator
) -> None:
    """The manager has not yet unsuspended the Job. If the Job stayed, backups would wait for it forever."""
    site, name = shared_site, new_cluster(shared_site)
    site.proxy.before(that(site, "running"), lambda _: site.delete(path_of_restore(site, name)), forward=True)
    request_restore(site, name, name)
    path = path_of_restore(site, name)
    site.until("the document to be gone", lambda: site.plane.request("GET", path).status == 404)
    until_unlocked(site, name)
    site.until("the Job to be gone", lambda: restore_jobs(site, name) == [])
    assert pods_made(site, name) == 0
    site.trigger_backup("please", name)
    assert site.until_settled(name)["successfulBackups"] == 1
    assert operator.running
