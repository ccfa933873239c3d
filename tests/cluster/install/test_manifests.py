"""A real API server accepts the objects of runs, in a namespace that enforces Pod Security."""

from collections.abc import Callable
from copy import deepcopy
from typing import Any

import pytest
from tests.adapters.kubernetes.manifests.expected import (
    CASES,
    RESTORE_CASES,
    made,
    objects_of,
    objects_of_restore,
)
from tests.harness.client import Answer
from tests.harness.kubernetes.control_plane import ControlPlane

pytestmark = pytest.mark.servers

NAMESPACE = "manifests-restricted"
PATHS = {
    "ServiceAccount": f"/api/v1/namespaces/{NAMESPACE}/serviceaccounts",
    "NetworkPolicy": f"/apis/networking.k8s.io/v1/namespaces/{NAMESPACE}/networkpolicies",
    "Job": f"/apis/batch/v1/namespaces/{NAMESPACE}/jobs",
    "Pod": f"/api/v1/namespaces/{NAMESPACE}/pods",
}

Submit = Callable[[dict[str, Any]], Answer]


@pytest.fixture(scope="module")
def submit(control_plane: ControlPlane) -> Submit:
    """A function that creates an object as a dry run, with strict field validation."""
    control_plane.create_namespace(NAMESPACE, {"pod-security.kubernetes.io/enforce": "restricted"})

    def dry_run(manifest: dict[str, Any]) -> Answer:
        query = "?dryRun=All&fieldValidation=Strict"
        return control_plane.request("POST", PATHS[manifest["kind"]] + query, manifest)

    return dry_run


def objects(case: str) -> list[dict[str, Any]]:
    """Return the case's objects, moved to this module's namespace."""
    found = deepcopy(made(objects_of_restore(case) if case in RESTORE_CASES else objects_of(case)))
    for each in found:
        each["metadata"]["namespace"] = NAMESPACE
    return found


def pod(control_plane: ControlPlane, case: str) -> dict[str, Any]:
    """Return the pod that the Job controller would create for the case, and create its ServiceAccount."""
    job = objects(case)[-1]
    template = job["spec"]["template"]
    account = {"name": template["spec"]["serviceAccountName"], "namespace": NAMESPACE}
    control_plane.apply({"apiVersion": "v1", "kind": "ServiceAccount", "metadata": account})
    metadata = {"name": job["metadata"]["name"], "namespace": NAMESPACE} | template["metadata"]
    return {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": template["spec"]}


@pytest.mark.parametrize("case", [*CASES, *RESTORE_CASES])
def test_each_object_of_a_run_passes_the_api_servers_strict_validation(submit: Submit, case: str) -> None:
    for each in objects(case):
        answer = submit(each)
        assert answer.status == 201, answer.body.decode()


@pytest.mark.parametrize("case", [*CASES, *RESTORE_CASES])
def test_each_runs_pod_is_admitted_at_the_restricted_pod_security_level(
    control_plane: ControlPlane, submit: Submit, case: str
) -> None:
    """The test submits the pod, because Pod Security only warns about a Job."""
    answer = submit(pod(control_plane, case))
    assert answer.status == 201, answer.body.decode()


def test_a_runs_pod_with_privilege_escalation_allowed_is_refused(
    control_plane: ControlPlane, submit: Submit
) -> None:
    """This shows that Pod Security is really enforced here."""
    less = pod(control_plane, "managed")
    less["spec"]["containers"][0]["securityContext"]["allowPrivilegeEscalation"] = True
    answer = submit(less)
    assert answer.status == 403
    assert b"allowPrivilegeEscalation" in answer.body


def test_a_job_with_a_misspelt_field_is_refused_with_400(submit: Submit) -> None:
    """The API server validates strictly, so a misspelt field in our own objects would be caught too."""
    job = objects("managed")[-1]
    job["spec"]["template"]["spec"]["enableServiceLink"] = False
    answer = submit(job)
    assert answer.status == 400
    assert b"enableServiceLink" in answer.body


def test_each_field_of_a_job_is_stored_as_it_was_sent(submit: Submit) -> None:
    """A real API server gets a backup's Job as a dry run, and may add defaults.

    An empty string counts as an absent field.
    """
    job = objects("everything")[-1]
    stored = submit(job).json()
    assert _missing(job, stored) == []


def _missing(sent: Any, stored: Any, path: str = "") -> list[str]:
    """Return the paths of the fields that were not stored as they were sent."""
    if isinstance(sent, dict) and isinstance(stored, dict):
        return [
            found
            for name, value in sent.items()
            if value != ""
            for found in _missing(value, stored.get(name), f"{path}.{name}")
        ]
    if isinstance(sent, list) and isinstance(stored, list) and len(sent) == len(stored):
        return [
            found
            for number, (one, other) in enumerate(zip(sent, stored, strict=True))
            for found in _missing(one, other, f"{path}[{number}]")
        ]
    return [] if sent == stored else [path]
