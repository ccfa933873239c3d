"""Explains a run that ended without a result."""

from collections.abc import Sequence
from datetime import datetime, timedelta

from bao_backup.adapters.kubernetes.job_outcome import event_messages
from bao_backup.adapters.kubernetes.job_outcome.job import Event, Job
from bao_backup.adapters.kubernetes.job_outcome.not_started import find_start_failure, has_executor_started
from bao_backup.adapters.kubernetes.job_outcome.pod import Pod, Terminated
from bao_backup.adapters.kubernetes.job_outcome.reasons import RunExplanation, sanitize_message
from bao_backup.core.run.job_reasons import RESOURCES_FIELDS
from bao_backup.core.schedule.duration import format_duration

#: If a Pod still exists this long after it should be gone, its node is lost.
NODE_LOST_AFTER = timedelta(minutes=1)

#: Reasons of the condition `DisruptionTarget` which mean that the node is gone or unreachable.
_NODE_LOST_REASONS = frozenset({"DeletionByTaintManager", "DeletionByPodGC"})
#: Reasons of a Pod that a node rejected or evicted.
_EVICTION_REASONS = frozenset({"Evicted", "Preempting", "Terminated", "NodeShutdown"})
#: Reasons of a container whose program was never executed.
NEVER_EXECUTED_REASONS = frozenset({"StartError", "ContainerCannotRun"})
#: Reason of a container that the kubelet could not find any more. The exit code is not a real one.
_STATUS_UNKNOWN = "ContainerStatusUnknown"
_SIGKILL_EXIT_CODE = 137
_SIGTERM_EXIT_CODE = 143


def explain_end(job: Job, pods: Sequence[Pod], events: Sequence[Event], now: datetime) -> RunExplanation:
    """Explain why a run ended without a result, from its newest Pod, else its Events, else the Job."""
    pod = pods[-1] if pods else None
    if pod is not None:
        explanation = (
            _explain_init_container(job, pod) or _explain_container(job, pod) or _explain_pod(job, pod, now)
        )
        if explanation is not None:
            return explanation
    return (
        _explain_deleted_pod(job, pod, events)
        or _explain_start_failure(job, pod, events)
        or _explain_deadline(job)
        or _explain_missing_result(job, pod)
    )


def is_stuck_terminating(pod: Pod, now: datetime) -> bool:
    """Return whether the Pod's deletion is overdue by `NODE_LOST_AFTER`, so its node is not responding."""
    deletion_deadline = pod.metadata.deletion_timestamp
    return (
        deletion_deadline is not None and not pod.is_terminal and now >= deletion_deadline + NODE_LOST_AFTER
    )


def last_termination(job: Job, pod: Pod) -> Terminated | None:
    """Return the most recent termination of the executor's container, if any."""
    status = pod.container_status(job.container.name)
    return next(iter(status.terminations), None) if status is not None else None


def _explain_init_container(job: Job, pod: Pod) -> RunExplanation | None:
    """Explain a failure of the init container that copies the server binary for a drill.

    The executor's container never starts in that case.
    """
    failed_names = (
        status.name
        for status in pod.status.init_container_statuses or ()
        if any(termination.exit_code for termination in status.terminations)
    )
    name = next(failed_names, None)
    if name is None:
        return None
    return RunExplanation(
        reason="ContainerRefused",
        summary=(
            f"cannot start {job.metadata.name}: "
            f"no server binary was found in the image {pod.container_image(name)}"
        ),
        hint="restoreTest.server.image needs sh, cp, and bao or vault on its PATH",
    )


def _explain_container(job: Job, pod: Pod) -> RunExplanation | None:
    """Explain an executor container that was OOM-killed or could not be executed."""
    run = job.metadata.name
    termination = last_termination(job, pod)
    if termination is None:
        return None
    if termination.reason == "OOMKilled":
        return _explain_out_of_memory(job, pod)
    if termination.reason in NEVER_EXECUTED_REASONS:
        return RunExplanation(
            reason="ContainerRefused", summary=f"cannot start {run}: {sanitize_message(termination.message)}"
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
            hint=f"set memory requests and limits in {RESOURCES_FIELDS}",
        )
    return RunExplanation(reason="OutOfMemory", summary=f"{summary}for exceeding its memory limit of {limit}")


def _explain_pod(job: Job, pod: Pod, now: datetime) -> RunExplanation | None:
    """Explain a Pod that lost its node, was evicted, or was rejected by the kubelet."""
    run = job.metadata.name
    node = pod.spec.node_name or "unknown"
    disruption = pod.true_condition("DisruptionTarget")
    disruption_reason = disruption.reason if disruption is not None else ""
    disruption_message = disruption.message if disruption is not None else ""
    if (
        pod.status.reason == "NodeLost"
        or disruption_reason in _NODE_LOST_REASONS
        or is_stuck_terminating(pod, now)
    ):
        detail = sanitize_message(disruption_message or pod.status.message)
        return _explain_lost_node(run, node, detail)
    if disruption is not None or pod.status.reason in _EVICTION_REASONS:
        detail = sanitize_message(pod.status.message or disruption_message or "")
        return RunExplanation(
            reason="Evicted", summary=f"cannot finish {run}: the pod was evicted from node {node}: {detail}"
        )
    if pod.status.phase == "Failed" and pod.status.reason and not pod.status.container_statuses:
        # The kubelet did not admit it: OutOfcpu, NodeAffinity, UnexpectedAdmissionError, …
        detail = sanitize_message(f"{pod.status.reason}: {pod.status.message}")
        return RunExplanation(
            reason="PodNotStarted", summary=f"cannot start {run}: node {node} rejected the pod: {detail}"
        )
    return None


def _explain_lost_node(run: str, node: str, detail: str) -> RunExplanation:
    suffix = f": {detail}" if detail else ""
    return RunExplanation(reason="NodeLost", summary=f"cannot finish {run}: node {node} was lost{suffix}")


def _explain_deleted_pod(job: Job, pod: Pod | None, events: Sequence[Event]) -> RunExplanation | None:
    """Explain a deleted Pod from its Events."""
    if pod is not None:
        return None
    run = job.metadata.name
    pod_events = [event for event in events if event.involved_object.kind == "Pod"]
    for event in reversed(pod_events):
        if event.reason == "TaintManagerEviction" and event_messages.is_taint_eviction(event.message):
            return RunExplanation(
                reason="NodeLost",
                summary=f"cannot finish {run}: the node was lost, and the pod is being deleted",
            )
        if event.reason in ("Evicted", "Preempted", "Preempting"):
            return RunExplanation(
                reason="Evicted",
                summary=f"cannot finish {run}: the pod was evicted: {sanitize_message(event.message)}",
            )
    return None


def _explain_start_failure(job: Job, pod: Pod | None, events: Sequence[Event]) -> RunExplanation | None:
    if pod is not None and _has_container_run(job, pod):
        return None
    failure = find_start_failure(job, pod, events)
    return failure.explanation if failure is not None else None


def _has_container_run(job: Job, pod: Pod) -> bool:
    """Return whether the executor's container is known to have run."""
    termination = last_termination(job, pod)
    if termination is None:
        return has_executor_started(job, pod) and not pod.is_terminal
    return termination.reason != _STATUS_UNKNOWN


def _explain_deadline(job: Job) -> RunExplanation | None:
    condition = job.true_condition("Failed") or job.true_condition("FailureTarget")
    if condition is None or condition.reason != "DeadlineExceeded":
        return None
    limit = timedelta(seconds=job.spec.active_deadline_seconds or 0)
    summary = f"cannot finish {job.metadata.name}: the deadline of {format_duration(limit)} was exceeded"
    return RunExplanation(reason="DeadlineExceeded", summary=summary)


def _explain_missing_result(job: Job, pod: Pod | None) -> RunExplanation:
    """Explain a missing result when no more specific cause is known."""
    run = job.metadata.name
    if pod is None:
        if job.true_condition("Complete"):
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
    termination = last_termination(job, pod)
    if termination is None or termination.reason == _STATUS_UNKNOWN:
        return RunExplanation(
            reason="NoResult",
            summary=f"cannot read the result of {run}: the pod ended without an exit status",
        )
    return RunExplanation(
        reason="NoResult",
        summary=f"cannot finish {run}: the container ended {_format_exit(termination)} without a result",
    )


def _format_exit(termination: Terminated) -> str:
    """Format the exit code and signal. The termination message is omitted, as it may contain log output."""
    signals_by_code = {_SIGKILL_EXIT_CODE: ", killed by SIGKILL,", _SIGTERM_EXIT_CODE: ", killed by SIGTERM,"}
    signal = (
        f", killed by signal {termination.signal},"
        if termination.signal
        else signals_by_code.get(termination.exit_code, "")
    )
    return f"with exit code {termination.exit_code}{signal}"
