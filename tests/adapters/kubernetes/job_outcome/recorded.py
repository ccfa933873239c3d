"""Jobs recorded on a real Kubernetes 1.36 (`tests/data/jobs`), and the expected outcome of each case."""

import json
from dataclasses import dataclass
from datetime import datetime
from pathlib import Path
from typing import Any

FOLDER = Path(__file__).parents[3] / "data" / "jobs"


@dataclass(frozen=True)
class Seen:
    """A Job with its Pods and Events at one point in time."""

    at: datetime
    job: dict[str, Any]
    pods: list[dict[str, Any]]
    events: list[dict[str, Any]]


@dataclass(frozen=True)
class Expected:
    """The expected reason, and a part of the expected message."""

    reason: str
    words: str
    #: Whether the Pod never starts, so that the manager terminates the Job.
    stuck: bool = False


EXPECTED = {
    "success": Expected("BackupSucceeded", "said by the executor"),
    "failure": Expected("StorageDenied", "said by the executor"),
    "silent": Expected("NoResult", "with exit code 3 without a result"),
    "memory": Expected("OutOfMemory", "its memory limit of 32Mi"),
    "deadline": Expected("DeadlineExceeded", "the deadline of 5s was exceeded"),
    "deleted": Expected("PodDeleted", "the pod no longer exists"),
    "evicted": Expected("PodDeleted", "the pod no longer exists"),
    "no-program": Expected("ContainerRefused", "/nowhere"),
    "no-image": Expected("ImageNotFound", '"127.0.0.1:1/none:1"', stuck=True),
    "image-not-here": Expected("ImageNotFound", '"localhost/none:1"', stuck=True),
    "no-image-name": Expected("ImageNotFound", '"NONE:1"', stuck=True),
    "no-secret": Expected("SecretNotFound", 'no Secret "none"', stuck=True),
    "no-secret-for-variable": Expected("SecretNotFound", 'no Secret "none"', stuck=True),
    "no-key": Expected("SecretKeyNotFound", 'the Secret "empty" has no key "ca.crt"', stuck=True),
    "no-projected-key": Expected("SecretKeyNotFound", '"empty" has no key "ca.crt"', stuck=True),
    "no-key-for-variable": Expected("SecretKeyNotFound", 'the Secret "empty" has no key "token"', stuck=True),
    "root": Expected("ContainerRefused", "root", stuck=True),
    "unschedulable": Expected("Unschedulable", "node"),
    "no-account": Expected("ServiceAccountNotFound", 'no ServiceAccount "none"', stuck=True),
    "pod-security": Expected("PodRefused", 'violates PodSecurity "restricted:latest"', stuck=True),
    "quota": Expected("PodRefused", "exceeded quota: few", stuck=True),
    "lost": Expected("NodeLost", "node ghost was lost"),
}


def recorded(case: str) -> list[Seen]:
    """Return the recorded states of a case, oldest first."""
    return [
        Seen(datetime.fromisoformat(each["at"]), each["job"], each["pods"], each["events"])
        for each in json.loads((FOLDER / f"{case}.json").read_text(encoding="utf-8"))
    ]


def cases() -> list[str]:
    """Return the names of the recorded cases."""
    return sorted(file.stem for file in FOLDER.glob("*.json"))
