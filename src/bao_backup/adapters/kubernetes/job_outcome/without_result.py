"""Explains a run that ended without a result."""

from __future__ import annotations

from collections.abc import Sequence
from datetime import datetime, timedelta

from bao_backup.adapters.kubernetes.job_outcome import event_messages
from bao_backup.adapters.kubernetes.job_outcome.job import Event, Job
from bao_backup.adapters.kubernetes.job_outcome.not_started import find_start_failure, has_run
from bao_backup.adapters.kubernetes.job_outcome.pod import Pod, Terminated
from bao_backup.adapters.kubernetes.job_outcome.reasons import RunExplanation, quoted
from bao_backup.core.schedule.duration import format_duration

#: If a Pod still exists this long after it should be gone, its node is lost.
LOST_AFTER = timedelta(minutes=1)

#: Why the condition `DisruptionTarget` holds: the node is gone, or does not answer.
_NODE_IS_LOST = frozenset({"DeletionByTaintManager", "DeletionByPodGC"})
#: Reasons of a Pod that a node rejected or evicted.
_EVICTED = frozenset({"Evicted", "Preempting", "Terminated", "NodeShutdown"})
#: Reasons of a container whose program was never executed.
NOT_BEGUN = frozenset({"StartError", "ContainerCannotRun"})
#: Reason of a container that the kubelet could not find any more. The exit code is not a real one.
_UNKNOWN = "ContainerStatusUnknown"
_KILLED = 137
_TERMINATED = 143


def explain_end(job: Job, pods: Sequence[Pod], events: Sequence[Event], now: datetime) -> RunExplanation:
    """Explain the end of the run from the most precise source that exists."""
    pod = pods[-1] if pods else None
    return (
        (_explain_first_container(job, pod) if pod is not None else None)
        or (_explain_container(job, pod) if pod is not None else None)
        or (_explain_pod(job, pod, now) if pod is not None else None)
        or _explain_by_events(job, pod, events)
        or _explain_start(job, pod, events)
        or _explain_deadline(job)
        or _explain_missing_result(job, pod)
    )


def is_stuck(pod: Pod, now: datetime) -> bool:
    """Whether the Pod should have been gone for a minute: then its node does not respond."""
    gone_by = pod.metadata.deletion_timestamp
    return gone_by is not None and not pod.is_over and now >= gone_by + LOST_AFTER


def end_of(job: Job, pod: Pod) -> Terminated | None:
    """The newest end of the executor's container."""
    status = pod.main(job.container.name)
    return next(iter(status.ended), None) if status is not None else None


def _explain_first_container(job: Job, pod: Pod) -> RunExplanation | None:
    """Explain the end of the container that copies a drill's server: the executor's never starts then."""
    ends = ((each.name, end) for each in pod.status.init_container_statuses or () for end in each.ended)
    name, end = next(((name, end) for name, end in ends if end.exit_code), ("", None))
    if end is None:
        return None
    return RunExplanation(
        reason="ContainerRefused",
        summary=(
            f"cannot start {job.metadata.name}: no server binary was found in the image {pod.image_of(name)}"
        ),
        hint="restoreTest.server.image needs sh, cp, and bao or vault on its PATH",
    )


def _explain_container(job: Job, pod: Pod) -> RunExplanation | None:
    run, end = job.metadata.name, end_of(job, pod)
    if end is None:
        return None
    if end.reason == "OOMKilled":
        return _explain_out_of_memory(job, pod)
    if end.reason in NOT_BEGUN:
        return RunExplanation(reason="ContainerRefused", summary=f"cannot start {run}: {quoted(end.message)}")
    return None


def _explain_out_of_memory(job: Job, pod: Pod) -> RunExplanation:
    container = next((c for c in pod.spec.containers if c.name == job.container.name), job.container)
    limit = (container.resources.limits or {}).get("memory")
    summary = f"cannot finish {job.metadata.name}: the container was killed "
    if limit is None:
        return RunExplanation(
            reason="OutOfMemory",
            summary=f"{summary}because the node ran out of memory (no memory limit is set)",
            hint="set memory requests and limits in spec.backup.jobTemplate.resources",
        )
    return RunExplanation(reason="OutOfMemory", summary=f"{summary}for exceeding its memory limit of {limit}")


def _explain_pod(job: Job, pod: Pod, now: datetime) -> RunExplanation | None:
    run, node = job.metadata.name, pod.spec.node_name or "unknown"
    target = pod.condition("DisruptionTarget")
    target = target if target is not None and target.status == "True" else None
    why = target.reason if target is not None else ""
    if pod.status.reason == "NodeLost" or why in _NODE_IS_LOST or is_stuck(pod, now):
        words = quoted((target.message if target is not None else "") or pod.status.message)
        return _node_lost(run, node, words)
    if target is not None or pod.status.reason in _EVICTED:
        words = quoted(pod.status.message or (target.message if target is not None else "") or "")
        return RunExplanation(
            reason="Evicted", summary=f"cannot finish {run}: the pod was evicted from node {node}: {words}"
        )
    if pod.status.phase == "Failed" and pod.status.reason and not pod.status.container_statuses:
        # The kubelet did not admit it: OutOfcpu, NodeAffinity, UnexpectedAdmissionError, …
        words = quoted(f"{pod.status.reason}: {pod.status.message}")
        return RunExplanation(
            reason="PodNotStarted", summary=f"cannot start {run}: node {node} rejected the pod: {words}"
        )
    return None


def _node_lost(run: str, node: str, words: str) -> RunExplanation:
    ending = f": {words}" if words else ""
    return RunExplanation(reason="NodeLost", summary=f"cannot finish {run}: node {node} was lost{ending}")


def _explain_by_events(job: Job, pod: Pod | None, events: Sequence[Event]) -> RunExplanation | None:
    """Explain a deleted Pod by its Events."""
    if pod is not None:
        return None
    run = job.metadata.name
    for event in reversed([each for each in events if each.involved_object.kind == "Pod"]):
        if event.reason == "TaintManagerEviction" and event_messages.marks_for_deletion(event.message):
            return RunExplanation(
                reason="NodeLost",
                summary=f"cannot finish {run}: the node was lost, and the pod is being deleted",
            )
        if event.reason in ("Evicted", "Preempted", "Preempting"):
            return RunExplanation(
                reason="Evicted", summary=f"cannot finish {run}: the pod was evicted: {quoted(event.message)}"
            )
    return None


def _explain_start(job: Job, pod: Pod | None, events: Sequence[Event]) -> RunExplanation | None:
    if pod is not None and _ended(job, pod):
        return None
    trouble = find_start_failure(job, pod, events)
    return trouble.explanation if trouble is not None else None


def _ended(job: Job, pod: Pod) -> bool:
    """Whether the container ran."""
    end = end_of(job, pod)
    if end is None:
        return has_run(job, pod) and not pod.is_over
    return end.reason != _UNKNOWN


def _explain_deadline(job: Job) -> RunExplanation | None:
    condition = job.condition("Failed") or job.condition("FailureTarget")
    if condition is None or condition.reason != "DeadlineExceeded":
        return None
    limit = timedelta(seconds=job.spec.active_deadline_seconds or 0)
    summary = f"cannot finish {job.metadata.name}: the deadline of {format_duration(limit)} was exceeded"
    return RunExplanation(reason="DeadlineExceeded", summary=summary)


def _explain_missing_result(job: Job, pod: Pod | None) -> RunExplanation:
    run = job.metadata.name
    if pod is None:
        if job.condition("Complete"):
            return RunExplanation(
                reason="NoResult",
                summary=f"cannot read the result of {run}: the Job completed, but its pod no longer exists",
                hint="run bao-backup list to see whether the backup was stored",
            )
        return RunExplanation(
            reason="PodDeleted", summary=f"cannot read the result of {run}: the pod no longer exists"
        )
    if pod.metadata.deletion_timestamp is not None:
        return RunExplanation(
            reason="PodDeleted", summary=f"cannot finish {run}: the pod was deleted while it was running"
        )
    end = end_of(job, pod)
    if end is None or end.reason == _UNKNOWN:
        return RunExplanation(
            reason="NoResult",
            summary=f"cannot read the result of {run}: the pod ended without an exit status",
        )
    return RunExplanation(
        reason="NoResult", summary=f"cannot finish {run}: the container ended {_ending(end)} without a result"
    )


def _ending(end: Terminated) -> str:
    """How the process ended. Without its message, which may be a part of its log."""
    codes = {_KILLED: ", killed by SIGKILL,", _TERMINATED: ", killed by SIGTERM,"}
    signal = f", killed by signal {end.signal}," if end.signal else codes.get(end.exit_code, "")
    return f"with exit code {end.exit_code}{signal}"
