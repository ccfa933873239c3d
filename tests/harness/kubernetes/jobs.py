"""The result of a Job on a real cluster: whether it succeeded, and its container's message."""

from typing import Any

from tests.harness.errors import HarnessError
from tests.harness.kubernetes.control_plane import ControlPlane
from tests.harness.process import wait_until


def ended(
    control_plane: ControlPlane, name: str, namespace: str = "default", *, seconds: float = 60
) -> dict[str, Any]:
    """Wait until the Job has completed or failed, and return it. Raises HarnessError on a timeout."""
    path = f"/apis/batch/v1/namespaces/{namespace}/jobs/{name}"
    job: dict[str, Any] = {}

    def is_over() -> bool:
        nonlocal job
        job = control_plane.request("GET", path).json()
        return condition(job, "Complete") or condition(job, "Failed")

    try:
        wait_until(f"the Job {name} to end", is_over, seconds=seconds, every=0.1)
    except HarnessError as error:
        raise HarnessError(f"{error}; its pods: {_describe_pods(control_plane, name, namespace)}") from error
    return job


def condition(item: dict[str, Any], kind: str) -> bool:
    """Whether the object's condition of type `kind` is True."""
    conditions = item.get("status", {}).get("conditions", [])
    return any(each["type"] == kind and each["status"] == "True" for each in conditions)


def message(control_plane: ControlPlane, name: str, namespace: str = "default") -> str:
    """Return the termination message of a Job's only pod, or "" if there is none."""
    (pod,) = pods(control_plane, name, namespace)
    (container,) = pod["status"]["containerStatuses"]
    text: str = container["state"]["terminated"].get("message", "")
    return text


def pods(control_plane: ControlPlane, name: str, namespace: str = "default") -> list[dict[str, Any]]:
    """Return the pods of a Job."""
    return control_plane.pods(namespace, f"batch.kubernetes.io/job-name={name}")


def _describe_pods(control_plane: ControlPlane, name: str, namespace: str) -> str:
    """Return the status of the Job's pods and the namespace's latest events, for an error message."""
    states = [pod["status"] for pod in pods(control_plane, name, namespace)]
    events = control_plane.kubectl("get", "events", "-n", namespace, "--sort-by=.lastTimestamp")
    return f"{states}; events:\n{events[-2000:]}"
