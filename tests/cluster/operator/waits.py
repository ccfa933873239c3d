"""Waits for states that no single object shows: an idle manager, and a quota that is in force."""

from collections.abc import Sequence

from tests.cluster.operator.program import Operator
from tests.harness.kubernetes.api_proxy import ApiProxy
from tests.harness.kubernetes.api_request import Match
from tests.harness.kubernetes.control_plane import TIMEOUT, ControlPlane
from tests.harness.process import wait_until

#: Seconds between two polls of a manager.
STEP = 0.25


def wait_for_rest(
    plane: ControlPlane, proxy: ApiProxy, operators: Sequence[Operator], quiet: float, *, without: str
) -> None:
    """Wait for `quiet` seconds without a request, apart from those for the object named `without`.

    This counts polls instead of seconds, and every program must respond to each poll, so that a stalled
    program is not mistaken for an idle one.
    """
    others = Match(where=lambda request: request.name != without)
    count = polls = 0

    def rests() -> bool:
        nonlocal count, polls
        awake = plane.request("GET", "/version").status == 200 and all(each.is_alive() for each in operators)
        requests = proxy.requests(others)
        calm = awake and len(requests) == count and all(each.over or each.watch for each in requests)
        count, polls = len(requests), polls + 1 if calm else 0
        return polls * STEP > quiet

    log = operators[-1].log if operators else None
    wait_until("the manager to be at rest", rests, seconds=TIMEOUT, every=STEP, log=log)


def forbid_jobs(plane: ControlPlane, namespace: str) -> None:
    """Create a quota that allows no Job, and wait until it is in force."""
    quota = {"metadata": {"name": "none"}, "spec": {"hard": {"count/jobs.batch": "0"}}}
    plane.create(f"/api/v1/namespaces/{namespace}/resourcequotas", quota)
    wait_until("the quota", lambda: b"exceeded quota" in _try_a_job(plane, namespace), seconds=TIMEOUT)


def allow_jobs(plane: ControlPlane, namespace: str) -> None:
    """Delete the quota of `forbid_jobs`, and wait until Jobs are allowed again."""
    plane.request("DELETE", f"/api/v1/namespaces/{namespace}/resourcequotas/none")
    wait_until("the quota to go", lambda: b"quota:" not in _try_a_job(plane, namespace), seconds=TIMEOUT)


def _try_a_job(plane: ControlPlane, namespace: str) -> bytes:
    pod = {"restartPolicy": "Never", "containers": [{"name": "probe", "image": "registry.example/probe:1"}]}
    job = {"metadata": {"name": "probe"}, "spec": {"template": {"spec": pod}}}
    return plane.request("POST", f"/apis/batch/v1/namespaces/{namespace}/jobs?dryRun=All", job).body
