"""Jobs that finish, or fail to start, in each of the ways that the manager distinguishes.

They run on a real Kubernetes. `record_jobs.py` records the resulting objects, and `test_job_outcomes.py`
checks that the node still behaves the same.
"""

import json
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, field
from datetime import UTC, datetime
from typing import Any

from tests.adapters.kubernetes.job_outcome.recorded import Seen
from tests.harness.errors import HarnessError
from tests.harness.kubernetes.control_plane import ControlPlane

from bao_backup.core.run.outcome import Outcome, Result
from bao_backup.core.run.result import encode_result

Json = dict[str, Any]

PYTHON = "/usr/local/bin/python3"
KEY = "jobs/prod/2026-11-22T02-00-00Z-1a2b3c4d.snap"
#: A node without a kubelet, so nothing ever reports its status.
GHOST = "ghost"
_WARNINGS = ("FailedMount", "FailedCreate", "FailedScheduling")


def is_over(seen: Seen) -> bool:
    """Return whether the Job has completed or failed."""
    conditions = seen.job["status"].get("conditions", [])
    return any(each["type"] in ("Complete", "Failed") and each["status"] == "True" for each in conditions)


def is_running(seen: Seen) -> bool:
    """Return whether the container of one of the Job's Pods is running."""
    return any("running" in state for state in _states(seen))


def is_troubled(seen: Seen) -> bool:
    """Return whether the Pod fails to start for a reason that is not transient."""
    waiting = [state["waiting"] for state in _states(seen) if "waiting" in state]
    if any(map(_is_slow_cache, waiting)):
        return False
    reasons = {state.get("reason", "") for state in waiting}
    return bool(reasons - {"", "ContainerCreating", "PodInitializing"}) or any(
        event["reason"] in _WARNINGS and not _is_slow_cache(event) for event in seen.events
    )


def _is_slow_cache(report: Json) -> bool:
    """A busy kubelet reports this for a Secret or a ConfigMap before it knows whether the object exists."""
    return "cache: timed out waiting for the condition" in report.get("message", "")


def is_lost(seen: Seen) -> bool:
    """Return whether the Pod is marked for deletion, which a lost node never confirms."""
    return any("deletionTimestamp" in pod["metadata"] for pod in seen.pods)


def _states(seen: Seen) -> list[Json]:
    return [each["state"] for pod in seen.pods for each in pod["status"].get("containerStatuses", [])]


def nothing(plane: ControlPlane, seen: Seen) -> None:
    """Do nothing."""


def delete_pod(plane: ControlPlane, seen: Seen) -> None:
    """Delete the pod as a user would."""
    metadata = seen.pods[0]["metadata"]
    plane.request("DELETE", f"/api/v1/namespaces/{metadata['namespace']}/pods/{metadata['name']}")


def evict_pod(plane: ControlPlane, seen: Seen) -> None:
    """Evict the pod as `kubectl drain` would."""
    metadata = {name: seen.pods[0]["metadata"][name] for name in ("namespace", "name")}
    path = f"/api/v1/namespaces/{metadata['namespace']}/pods/{metadata['name']}/eviction"
    plane.create(path, {"apiVersion": "policy/v1", "kind": "Eviction", "metadata": metadata})


@dataclass(frozen=True)
class Case:
    """A Job, and the state to wait for."""

    name: str
    #: The Python program that the container runs.
    script: str = ""
    container: Mapping[str, Any] = field(default_factory=dict)
    pod: Mapping[str, Any] = field(default_factory=dict)
    deadline: int = 3600
    #: The objects are recorded when this condition holds.
    until: Callable[[Seen], bool] = is_over
    #: An action to take once the container runs.
    act: Callable[[ControlPlane, Seen], None] = nothing
    #: Labels and other objects for the namespace. A case with either gets a namespace of its own.
    labels: Mapping[str, str] = field(default_factory=dict)
    beside: tuple[Json, ...] = ()
    #: Whether the case needs a node with a kubelet.
    needs_node: bool = True

    @property
    def namespace(self) -> str:
        """The namespace of the case's Job."""
        return f"job-{self.name}" if self.labels or self.beside else "jobs"

    @property
    def stuck(self) -> bool:
        """Whether the case's Pod is expected not to start."""
        return self.until is is_troubled


def result_script(outcome: Outcome) -> str:
    """Return a script that writes a result and exits, as the executor does."""
    now, good = datetime(2026, 11, 22, 2, 0, 5, tzinfo=UTC), outcome is Outcome.SUCCEEDED
    result = Result(
        outcome=outcome,
        reason="BackupSucceeded" if good else "StorageDenied",
        message="said by the executor",
        exit_code=0 if good else 5,
        key=KEY,
        size=7 if good else 0,
        started=now,
        finished=now,
    )
    body = encode_result(result).decode()
    return f"open('/dev/termination-log', 'w').write({body!r}); raise SystemExit({result.exit_code})"


#: The kubelet ignores a volume that no container mounts.
MOUNT = {"volumeMounts": [{"name": "credentials", "mountPath": "/credentials", "readOnly": True}]}


def volume(**source: Json) -> Json:
    """Return the Pod settings for a volume with this source."""
    return {"volumes": [{"name": "credentials", **source}]}


def variable(name: str, key: str) -> Json:
    """Return the container settings for a variable that is read from a Secret's key."""
    return {"env": [{"name": "TOKEN", "valueFrom": {"secretKeyRef": {"name": name, "key": key}}}]}


ROOT = {"securityContext": {"runAsUser": 0, "runAsNonRoot": True}}
REMOTE = {"image": "127.0.0.1:1/none:1", "imagePullPolicy": "Always"}
SLEEP = "import time; time.sleep(600)"
SECRET = {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "empty"}, "stringData": {"other": "x"}}
ITEMS = [{"key": "ca.crt", "path": "ca.crt"}]
CA = {"secretName": "empty", "items": ITEMS}
PROJECTED = volume(projected={"sources": [{"secret": {"name": "empty", "items": ITEMS}}]})
QUOTA = {
    "apiVersion": "v1",
    "kind": "ResourceQuota",
    "metadata": {"name": "few"},
    "spec": {"hard": {"pods": "0"}},
}
NOWHERE = {"nodeSelector": {"nowhere": "true"}}
#: A Pod that is already bound to the ghost node, and is evicted as soon as that node is lost.
ON_GHOST = {
    "nodeName": GHOST,
    "terminationGracePeriodSeconds": 1,
    "tolerations": [
        {
            "key": f"node.kubernetes.io/{what}",
            "operator": "Exists",
            "effect": "NoExecute",
            "tolerationSeconds": 1,
        }
        for what in ("unreachable", "not-ready")
    ],
}

CASES = (
    Case("success", result_script(Outcome.SUCCEEDED)),
    Case("failure", result_script(Outcome.FAILED)),
    Case("silent", "raise SystemExit(3)"),
    Case(
        "memory",
        "x = [bytearray(1 << 20) for _ in range(1000)]",
        container={"resources": {"limits": {"memory": "32Mi"}}},
    ),
    Case("deadline", SLEEP, deadline=5),
    Case("deleted", SLEEP, act=delete_pod),
    Case("evicted", SLEEP, act=evict_pod),
    Case("no-program", container={"command": ["/nowhere"]}),
    Case("no-image", container=REMOTE, until=is_troubled),
    Case("image-not-here", container={"image": "localhost/none:1"}, until=is_troubled),
    Case("no-image-name", container={"image": "NONE:1"}, until=is_troubled),
    Case("no-secret", container=MOUNT, pod=volume(secret={"secretName": "none"}), until=is_troubled),
    Case("no-secret-for-variable", container=variable("none", "token"), until=is_troubled),
    Case("no-key", container=MOUNT, pod=volume(secret=CA), beside=(SECRET,), until=is_troubled),
    Case("no-projected-key", container=MOUNT, pod=PROJECTED, beside=(SECRET,), until=is_troubled),
    Case("no-key-for-variable", container=variable("empty", "token"), beside=(SECRET,), until=is_troubled),
    Case("root", container=ROOT, until=is_troubled),
    Case("unschedulable", pod=NOWHERE, deadline=20),
    Case("no-account", pod={"serviceAccountName": "none"}, until=is_troubled, needs_node=False),
    Case(
        "pod-security",
        pod={"hostNetwork": True},
        labels={"pod-security.kubernetes.io/enforce": "restricted"},
        until=is_troubled,
        needs_node=False,
    ),
    Case("quota", beside=(QUOTA,), until=is_troubled, needs_node=False),
    # Kubernetes evicts nothing while no node is ready, so this needs a real node beside the ghost.
    Case("lost", SLEEP, pod=ON_GHOST, until=is_lost),
)  # fmt: skip


def name_of(case: Case) -> str:
    """The name of the case's Job."""
    return f"backup-{case.name}-20261122-020000"


def job_of(case: Case, image: str) -> Json:
    """Return the case's Job. The image must contain Python."""
    container: Json = {
        "name": "backup",
        "image": image,
        "imagePullPolicy": "Never",
        "command": [PYTHON, "-c", case.script],
        "securityContext": {
            "allowPrivilegeEscalation": False,
            "capabilities": {"drop": ["ALL"]},
            "readOnlyRootFilesystem": True,
        },
    }
    return {
        "apiVersion": "batch/v1",
        "kind": "Job",
        "metadata": {
            "name": name_of(case),
            "namespace": case.namespace,
            "labels": {"app.kubernetes.io/managed-by": "bao-backup", "openbao.org/backup-type": "scheduled"},
            "annotations": {"openbao.org/backup-key": KEY, "openbao.org/slot": "2026-11-22T02:00:00Z"},
        },
        "spec": {
            "backoffLimit": 0,
            "activeDeadlineSeconds": case.deadline,
            "template": {
                "spec": {
                    "restartPolicy": "Never",
                    "terminationGracePeriodSeconds": 5,
                    "automountServiceAccountToken": False,
                    "enableServiceLinks": False,
                    "securityContext": {
                        "runAsNonRoot": True,
                        "runAsUser": 1000,
                        "seccompProfile": {"type": "RuntimeDefault"},
                    },
                    "containers": [container | dict(case.container)],
                }
                | dict(case.pod)
            },
        },
    }


def prepare(plane: ControlPlane, cases: Iterable[Case]) -> None:
    """Create the cases' namespaces and other objects, and the ghost node if a case needs it."""
    chosen = list(cases)
    for namespace, labels in {case.namespace: case.labels for case in chosen}.items():
        plane.create_namespace(namespace, labels)
    for case in chosen:
        for each in case.beside:
            plane.apply(each | {"metadata": each["metadata"] | {"namespace": case.namespace}})
    if any(case.pod.get("nodeName") == GHOST for case in chosen):
        _make_ghost(plane)


def _make_ghost(plane: ControlPlane) -> None:
    """Create a node that was ready once. For one that never was, Kubernetes waits a minute."""
    spec = {"unschedulable": True}
    plane.apply({"apiVersion": "v1", "kind": "Node", "metadata": {"name": GHOST}, "spec": spec})
    now = datetime.now(UTC).strftime("%Y-%m-%dT%H:%M:%SZ")
    well = {"type": "Ready", "status": "True", "lastHeartbeatTime": now, "lastTransitionTime": now}
    how = (
        "--subresource=status",
        "--type",
        "merge",
        "--patch",
        json.dumps({"status": {"conditions": [well]}}),
    )
    plane.kubectl("patch", "node", GHOST, *how)


def clear(plane: ControlPlane, cases: Iterable[Case]) -> None:
    """Remove the objects of `prepare`, and the Pods on the ghost node."""
    plane.delete("node", GHOST)
    for namespace in {case.namespace for case in cases}:
        plane.delete("namespace", namespace)


def look(plane: ControlPlane, case: Case) -> Seen:
    """Return the current state of the case's Job, its Pods, and their Events."""
    name = name_of(case)
    read = _get(plane, f"/apis/batch/v1/namespaces/{case.namespace}/jobs/{name}")
    selector = f"labelSelector=batch.kubernetes.io/controller-uid={read['metadata']['uid']}"
    pods = _get(plane, f"/api/v1/namespaces/{case.namespace}/pods?{selector}")["items"]
    events = _get(plane, f"/api/v1/namespaces/{case.namespace}/events")["items"]
    about = [event for event in events if event["involvedObject"]["name"].startswith(name)]
    for each in (read, *pods, *about):
        del each["metadata"]["managedFields"]
    return Seen(at=datetime.now(UTC), job=read, pods=pods, events=about)


def end(plane: ControlPlane, case: Case, because: str) -> None:
    """End the Job as the manager does."""
    change = {
        "metadata": {"annotations": {"openbao.org/ended-because": because}},
        "spec": {"activeDeadlineSeconds": 1},
    }
    how = ("--type", "merge", "--patch", json.dumps(change))
    plane.kubectl("patch", "job", name_of(case), "--namespace", case.namespace, *how)


def _get(plane: ControlPlane, path: str) -> Json:
    answer = plane.request("GET", path)
    if answer.status != 200:
        raise HarnessError(f"GET {path}: {answer.status}")
    read: Json = answer.json()
    return read
