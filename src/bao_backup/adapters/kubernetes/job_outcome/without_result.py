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

#: Reasons of the condition `DisruptionTarget` which mean that the node is gone or unreachable.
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
    if pod is not None:
        explanation = (
            _explain_first_container(job, pod) or _explain_container(job, pod) or _explain_pod(job, pod, now)
        )
        if explanation is not None:
            return explanation
    return (
        _explain_by_events(job, pod, events)
        or _explain_start(job, pod, events)
        or _explain_deadline(job)
        or _explain_missing_result(job, pod)
    )


def is_stuck(pod: Pod, now: datetime) -> bool:
    """Return whether the Pod's deletion is overdue by `NODE_LOST_AFTER`, so its node is not responding."""
    deletion_deadline = pod.metadata.deletion_timestamp
    return deletion_deadline is not None and not pod.is_over and now >= deletion_deadline + LOST_AFTER


def end_of(job: Job, pod: Pod) -> Terminated | None:
    """Return the most recent termination of the executor's container, if any."""
    status = pod.main(job.container.name)
    return next(iter(status.ended), None) if status is not None else None


def _explain_first_container(job: Job, pod: Pod) -> RunExplanation | None:
    """Explain a failure of the init container that copies the server binary for a drill.

    The executor's container never starts in that case.
    """
    failed_names = (
        status.name
        for status in pod.status.init_container_statuses or ()
        if any(termination.exit_code for termination in status.ended)
    )
    name = next(failed_names, None)
    if name is None:
        return None
    return RunExplanation(
        reason="ContainerRefused",
        summary=(
            f"cannot start {job.metadata.name}: no server binary was found in the image {pod.image_of(name)}"
        ),
        hint="restoreTest.server.image needs sh, cp, and bao or vault on its PATH",
    )


def _explain_container(job: Job, pod: Pod) -> RunExplanation | None:
    """Explain an executor container that was OOM-killed or could not be executed."""
    run = job.metadata.name
    termination = end_of(job, pod)
    if termination is None:
        return None
    if termination.reason == "OOMKilled":
        return _explain_out_of_memory(job, pod)
    if termination.reason in NOT_BEGUN:
        return RunExplanation(
            reason="ContainerRefused", summary=f"cannot start {run}: {quoted(termination.message)}"
        )
    return None


def _explain_out_of_memory(job: Job, pod: Pod) -> RunExplanation:
    container = next(
        (entry for entry in pod.spec.containers if entry.name == job.container.name), job.container
    )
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
    """Explain a Pod that lost its node, was evicted, or was rejected by the kubelet."""
    run = job.metadata.name
    node = pod.spec.node_name or "unknown"
    disruption = pod.condition("DisruptionTarget")
    if disruption is not None and disruption.status != "True":
        disruption = None
    disruption_reason = disruption.reason if disruption is not None else ""
    disruption_message = disruption.message if disruption is not None else ""
    if pod.status.reason == "NodeLost" or disruption_reason in _NODE_IS_LOST or is_stuck(pod, now):
        detail = quoted(disruption_message or pod.status.message)
        return _node_lost(run, node, detail)
    if disruption is not None or pod.status.reason in _EVICTED:
        detail = quoted(pod.status.message or disruption_message or "")
        return RunExplanation(
            reason="Evicted", summary=f"cannot finish {run}: the pod was evicted from node {node}: {detail}"
        )
    if pod.status.phase == "Failed" and pod.status.reason and not pod.status.container_statuses:
        # The kubelet did not admit it: OutOfcpu, NodeAffinity, UnexpectedAdmissionError, …
        detail = quoted(f"{pod.status.reason}: {pod.status.message}")
        return RunExplanation(
            reason="PodNotStarted", summary=f"cannot start {run}: node {node} rejected the pod: {detail}"
        )
    return None


def _node_lost(run: str, node: str, words: str) -> RunExplanation:
    suffix = f": {words}" if words else ""
    return RunExplanation(reason="NodeLost", summary=f"cannot finish {run}: node {node} was lost{suffix}")


def _explain_by_events(job: Job, pod: Pod | None, events: Sequence[Event]) -> RunExplanation | None:
    """Explain a deleted Pod from its Events."""
    if pod is not None:
        return None
    run = job.metadata.name
    pod_events = [event for event in events if event.involved_object.kind == "Pod"]
    for event in reversed(pod_events):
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
    failure = find_start_failure(job, pod, events)
    return failure.explanation if failure is not None else None


def _ended(job: Job, pod: Pod) -> bool:
    """Return whether the executor's container is known to have run."""
    termination = end_of(job, pod)
    if termination is None:
        return has_run(job, pod) and not pod.is_over
    return termination.reason != _UNKNOWN


def _explain_deadline(job: Job) -> RunExplanation | None:
    condition = job.condition("Failed") or job.condition("FailureTarget")
    if condition is None or condition.reason != "DeadlineExceeded":
        return None
    limit = timedelta(seconds=job.spec.active_deadline_seconds or 0)
    summary = f"cannot finish {job.metadata.name}: the deadline of {format_duration(limit)} was exceeded"
    return RunExplanation(reason="DeadlineExceeded", summary=summary)


def _explain_missing_result(job: Job, pod: Pod | None) -> RunExplanation:
    """Explain a missing result when no more specific cause is known."""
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
    termination = end_of(job, pod)
    if termination is None or termination.reason == _UNKNOWN:
        return RunExplanation(
            reason="NoResult",
            summary=f"cannot read the result of {run}: the pod ended without an exit status",
        )
    return RunExplanation(
        reason="NoResult",
        summary=f"cannot finish {run}: the container ended {_ending(termination)} without a result",
    )


def _ending(end: Terminated) -> str:
    """Format the exit code and signal. The termination message is omitted, as it may contain log output."""
    signals_by_code = {_KILLED: ", killed by SIGKILL,", _TERMINATED: ", killed by SIGTERM,"}
    signal = f", killed by signal {end.signal}," if end.signal else signals_by_code.get(end.exit_code, "")
    return f"with exit code {end.exit_code}{signal}"
