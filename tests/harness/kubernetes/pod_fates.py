"""The simulated outcomes of a run's pod, and the status that a kubelet would write for each."""

from collections.abc import Mapping
from dataclasses import dataclass
from datetime import UTC, datetime
from typing import Any

from bao_backup.adapters.kubernetes.api.objects import (
    BACKUP_TYPE,
    COMPONENT,
    KEY_ANNOTATION,
    RESTORE_COMPONENT,
)
from bao_backup.core.catalog.backups import Trigger, VerifyLevel
from bao_backup.core.catalog.names import Task
from bao_backup.core.check.report import CheckReport, report_to_result
from bao_backup.core.run.outcome import Outcome, Result, RetentionOutcome
from bao_backup.core.run.result import encode_result
from bao_backup.core.server.nodes import StaleStandbys

SIZE, SHA256, RAFT_INDEX = 123_456, "ab" * 32, 4711
CLUSTER_ID = "5d0f6c1e-7b52-4c7a-9d3e-2a8f41b6c907"
_TRIGGERS = {"scheduled": Trigger.SCHEDULED, "manual": Trigger.MANUAL, "pre-upgrade": Trigger.PRE_UPGRADE}

Json = dict[str, Any]


@dataclass(frozen=True)
class Succeeds:
    """The pod succeeds, with the result of a stored backup at the Job's key, of a restore, or of a check."""

    #: For a restore: the source's key if the Job names none, and the key of the safety backup.
    key: str = ""
    safety_key: str = ""
    stale_standbys: StaleStandbys | None = None
    warnings: tuple[str, ...] = ()
    size: int = SIZE
    retention: RetentionOutcome | None = None
    #: How long the pod is shown as running, in seconds.
    after: float = 0.0


@dataclass(frozen=True)
class Fails:
    """The pod fails, with an executor's error as its result."""

    reason: str = "SnapshotFailed"
    message: str = "read the snapshot: as the test wants it"
    exit_code: int = 4
    after: float = 0.0


@dataclass(frozen=True)
class SaysNothing:
    """The pod exits without a result. `reason` is the container runtime's, such as OOMKilled."""

    exit_code: int = 1
    reason: str = "Error"
    after: float = 0.0


@dataclass(frozen=True)
class NeverStarts:
    """The pod's image cannot be pulled."""

    reason: str = "ImagePullBackOff"
    message: str = "failed to pull and unpack image: not found"


@dataclass(frozen=True)
class Hangs:
    """The pod keeps running until the test chooses another fate."""


Fate = Succeeds | Fails | SaysNothing | NeverStarts | Hangs


def ran_for(fate: Fate) -> float:
    """Return the number of seconds that the pod runs before it exits by itself."""
    return 0.0 if isinstance(fate, NeverStarts | Hangs) else fate.after


def running(pod: Mapping[str, Any], started: datetime) -> Json:
    """Return the status of a pod whose container is running."""
    state = {"running": {"startedAt": _moment(started)}}
    return _status(pod, "Running", state, started, ready=True)


def waiting(pod: Mapping[str, Any], fate: NeverStarts, started: datetime) -> Json:
    """Return the status of a pod whose container cannot be started."""
    state = {"waiting": {"reason": fate.reason, "message": fate.message}}
    return _status(pod, "Pending", state, started, ready=False)


def ended(pod: Mapping[str, Any], fate: Fate, started: datetime, finished: datetime) -> Json:
    """Return the status of a pod whose container has terminated."""
    code, reason, message = 0, "Completed", ""
    match fate:
        case Succeeds():
            message = encode_result(_success(pod, fate, started, finished)).decode()
        case Fails():
            code, reason = fate.exit_code, "Error"
            message = encode_result(_failure(pod, fate, started, finished)).decode()
        case SaysNothing():
            code, reason = fate.exit_code, fate.reason
        case _:
            code, reason = 143, "Error"  # terminated by SIGTERM
    terminated = {
        "exitCode": code,
        "reason": reason,
        "message": message,
        "startedAt": _moment(started),
        "finishedAt": _moment(finished),
    }
    phase = "Failed" if code else "Succeeded"
    return _status(pod, phase, {"terminated": terminated}, started, ready=False)


def pulling_failed(pod: Mapping[str, Any], node: str, at: datetime) -> Json:
    """Return the event that the kubelet records for a failed image pull."""
    metadata = pod["metadata"]
    container = pod["spec"]["containers"][0]
    return {
        "apiVersion": "v1",
        "kind": "Event",
        "metadata": {"generateName": f"{metadata['name'][:50]}.", "namespace": metadata["namespace"]},
        "involvedObject": {
            "apiVersion": "v1",
            "kind": "Pod",
            "namespace": metadata["namespace"],
            "name": metadata["name"],
            "uid": metadata["uid"],
            "fieldPath": f"spec.containers{{{container['name']}}}",
        },
        "type": "Warning",
        "reason": "Failed",
        "message": f'Failed to pull image "{container["image"]}": not found',
        "source": {"component": "kubelet", "host": node},
        "firstTimestamp": _moment(at),
        "lastTimestamp": _moment(at),
        "count": 1,
    }


def _success(pod: Mapping[str, Any], fate: Succeeds, started: datetime, finished: datetime) -> Result:
    if pod["metadata"]["labels"].get(BACKUP_TYPE) in set(Task):
        report = CheckReport(namespace="any", name="any", lines=())
        return report_to_result(report, started=started, finished=finished)
    key = _key(pod) or fate.key
    restored = pod["metadata"]["labels"][COMPONENT] == RESTORE_COMPONENT
    return Result(
        outcome=Outcome.SUCCEEDED,
        reason="RestoreSucceeded" if restored else "BackupSucceeded",
        message=f"{key} is restored" if restored else f"{key} is stored and proven",
        exit_code=0,
        key=key,
        safety_key=fate.safety_key,
        stale_standbys=fate.stale_standbys,
        warnings=fate.warnings,
        size=fate.size,
        sha256=SHA256,
        started=started,
        finished=finished,
        trigger=_trigger(pod),
        tries=1,
        raft_index=RAFT_INDEX,
        raft_term=3,
        server_version="2.4.4",
        cluster_id=CLUSTER_ID,
        verification=VerifyLevel.HEAD,
        retention=fate.retention,
        stored=0 if restored else 1,
    )


def _failure(pod: Mapping[str, Any], fate: Fails, started: datetime, finished: datetime) -> Result:
    return Result(
        outcome=Outcome.FAILED,
        reason=fate.reason,
        message=fate.message,
        exit_code=fate.exit_code,
        key=_key(pod),
        started=started,
        finished=finished,
        trigger=_trigger(pod),
        tries=1,
    )


def _status(pod: Mapping[str, Any], phase: str, state: Json, started: datetime, *, ready: bool) -> Json:
    container, at = pod["spec"]["containers"][0], _moment(started)
    conditions = [
        {"type": "PodScheduled", "status": "True", "lastTransitionTime": at},
        {"type": "PodReadyToStartContainers", "status": "True", "lastTransitionTime": at},
        {"type": "Ready", "status": "True" if ready else "False", "lastTransitionTime": at},
    ]
    status = {
        "name": container["name"],
        "image": container["image"],
        "imageID": "",
        "restartCount": 0,
        "ready": ready,
        "state": state,
    }
    return {
        "status": {
            "phase": phase,
            "startTime": at,
            "conditions": conditions,
            "containerStatuses": [status],
        }
    }


def _key(pod: Mapping[str, Any]) -> str:
    return str(pod["metadata"].get("annotations", {}).get(KEY_ANNOTATION, ""))


def _trigger(pod: Mapping[str, Any]) -> Trigger:
    return _TRIGGERS.get(pod["metadata"]["labels"].get(BACKUP_TYPE, ""), Trigger.SCHEDULED)


def _moment(moment: datetime) -> str:
    return moment.astimezone(UTC).strftime("%Y-%m-%dT%H:%M:%SZ")
