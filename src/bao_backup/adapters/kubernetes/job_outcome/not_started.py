"""Finds out why the Pod of a Job does not start, and since when, from its state and its Events."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from datetime import datetime, timedelta

from bao_backup.adapters.kubernetes.api.objects import FALLBACK, LONG_AGO
from bao_backup.adapters.kubernetes.job_outcome import event_messages
from bao_backup.adapters.kubernetes.job_outcome.job import Event, Job
from bao_backup.adapters.kubernetes.job_outcome.pod import Pod, WaitingState
from bao_backup.adapters.kubernetes.job_outcome.reasons import RunExplanation, quoted
from bao_backup.core.values import Value

#: Reasons of a waiting container, of pkg/kubelet/kuberuntime.
CONFIGURATION = frozenset({"CreateContainerConfigError"})
CREATION = frozenset({"CreateContainerError", "RunContainerError", "PreCreateHookError", "PreStartHookError"})
#: Events of a Pod that got further than its volumes.
_PAST_VOLUMES = frozenset({"Pulling", "Pulled", "Created", "Started", "BackOff", "Failed"})
#: Events that say why a container does not start.
_OF_CONTAINERS = frozenset({"Failed", "BackOff", "ErrImageNeverPull", "InspectFailed"})
#: An Event that names the missing object is preferred to a newer, general one for this time.
_STILL_TELLING = timedelta(minutes=5)


class StartFailure(Value, frozen=True, kw_only=True):
    """The reason why a Pod does not start."""

    explanation: RunExplanation
    #: The time of the first Event or condition about it.
    since: datetime
    #: Whether somebody must correct something: waiting does not help.
    lasting: bool


def find_start_failure(job: Job, pod: Pod | None, events: Sequence[Event]) -> StartFailure | None:
    """Why the Pod did not start; None if no cause is known. `pod` is None if it was deleted."""
    waiting = _waiting(job, pod)
    if pod is not None and waiting is not None:
        found = _explain_waiting(job, pod, *waiting, events)
        if found is not None:
            return found
    about_pod = [event for event in events if event.involved_object.kind == "Pod"]
    if any(event.reason == "Started" for event in about_pod):
        return None
    tries = (
        _explain_volumes(job, pod, about_pod),
        _explain_attachment(job, about_pod),
        _explain_sandbox(job, about_pod),
        _explain_scheduling(job, pod, about_pod),
    )
    found = next((trouble for trouble in tries if trouble is not None), None)
    if found is None and (pod is None or pod.is_over):
        return _explain_gone_container(job, about_pod) or _explain_missing_pod(job, events)
    return found


def has_run(job: Job, pod: Pod) -> bool:
    """Whether the executor's container runs, or ran."""
    status = pod.main(job.container.name)
    if pod.is_over:
        return True
    return status is not None and bool(status.state.running or status.ended)


def _waiting(job: Job, pod: Pod | None) -> tuple[str, WaitingState] | None:
    """The name and state of the container that does not start: one before the executor's, it, or another."""
    if pod is None:
        return None
    statuses = sorted(pod.status.container_statuses or (), key=lambda each: each.name != job.container.name)
    in_order = (*(pod.status.init_container_statuses or ()), *statuses)
    return next(((each.name, each.state.waiting) for each in in_order if each.state.waiting), None)


def _explain_waiting(
    job: Job, pod: Pod, name: str, waiting: WaitingState, events: Sequence[Event]
) -> StartFailure | None:
    run = job.metadata.name
    if waiting.reason in event_messages.IMAGE_REASONS:
        image = pod.image_of(name)
        explanation = event_messages.explain_image(waiting.message, image, run)
        marks: tuple[str, ...] = (
            f'"{image}"',
            *(f"Error: {reason}" for reason in event_messages.IMAGE_REASONS),
        )
    elif waiting.reason in CONFIGURATION:
        explanation = event_messages.explain_container_config(waiting.message, run)
        marks = (waiting.message,)
    elif waiting.reason in CREATION:
        explanation = RunExplanation(
            reason="ContainerRefused", summary=f"cannot start {run}: {quoted(waiting.message)}"
        )
        marks = (waiting.message,)
    else:
        return None
    reports = (
        event.first
        for event in events
        if event.type == "Warning" and any(mark and mark in event.message for mark in marks)
    )
    return StartFailure(explanation=explanation, since=min(reports, default=_since(pod)), lasting=True)


def _explain_volumes(job: Job, pod: Pod | None, events: Iterable[Event]) -> StartFailure | None:
    """Explain an Event `FailedMount`, unless the Pod has passed this step since."""
    events = tuple(events)
    if pod is not None and _is_true(pod, "PodReadyToStartContainers"):
        return None
    failed = [event for event in events if event.reason == "FailedMount"]
    if not failed:
        return None
    newest = failed[-1]
    if any(event.reason in _PAST_VOLUMES for event in events):
        return None
    spec = pod.spec if pod is not None else job.spec.template.spec
    reports = [
        (event, event_messages.explain_mount(event.message, spec, job.metadata.name)) for event in failed
    ]
    # After two minutes the kubelet only reports a general timeout.
    naming = (
        (event, explanation)
        for event, explanation in reversed(reports)
        if explanation.reason != "VolumeNotMounted" and event.last >= newest.last - _STILL_TELLING
    )
    _, explanation = next(naming, reports[-1])
    since = min(event.first for event, summary in reports if summary == explanation)
    return StartFailure(explanation=explanation, since=since, lasting=True)


def _explain_attachment(job: Job, events: Sequence[Event]) -> StartFailure | None:
    """Explain a disk that is not attached to the node. It may still come, as from a node that was lost."""
    failed = [event for event in events if event.reason == "FailedAttachVolume"]
    if not failed or any(event.reason in {*_PAST_VOLUMES, "SuccessfulAttachVolume"} for event in events):
        return None
    summary = f"cannot start {job.metadata.name}: {quoted(failed[-1].message)}"
    explanation = RunExplanation(reason="VolumeNotMounted", summary=summary)
    return StartFailure(explanation=explanation, since=failed[0].first, lasting=_has_fallback(job))


def _has_fallback(job: Job) -> bool:
    """Whether another target waits for the backup, so that a volume is not worth waiting for."""
    return FALLBACK in (job.metadata.annotations or {})


def _explain_sandbox(job: Job, events: Iterable[Event]) -> StartFailure | None:
    """Explain a fault of the node's network or runtime, which may be temporary."""
    failed = [event for event in events if event.reason == "FailedCreatePodSandBox"]
    if not failed:
        return None
    summary = f"cannot start {job.metadata.name}: {quoted(failed[-1].message)}"
    return StartFailure(
        explanation=RunExplanation(reason="PodNotStarted", summary=summary),
        since=failed[0].first,
        lasting=False,
    )


def _explain_scheduling(job: Job, pod: Pod | None, events: Iterable[Event]) -> StartFailure | None:
    """Explain a Pod without a node. An autoscaler may still add one."""
    condition = pod.condition("PodScheduled") if pod is not None else None
    if condition is not None and condition.status == "True":
        return None
    failed = [event for event in events if event.reason == "FailedScheduling"]
    if condition is not None and condition.reason == "Unschedulable":
        text, since = condition.message or "", condition.last_transition_time or LONG_AGO
    elif pod is None and failed and not any(event.reason == "Scheduled" for event in events):
        text, since = failed[-1].message, failed[0].first
    else:
        return None
    explanation = RunExplanation(
        reason="Unschedulable", summary=f"cannot start {job.metadata.name}: {quoted(text)}"
    )
    # The scheduler names a claim that is missing or unbound, or a volume whose node is gone.
    lasting = _has_fallback(job) and "volume" in text.lower()
    return StartFailure(explanation=explanation, since=since, lasting=lasting)


def _explain_gone_container(job: Job, events: Sequence[Event]) -> StartFailure | None:
    """Explain a container that never started."""
    for event in reversed(events):
        if event.reason in _OF_CONTAINERS and event.type == "Warning":
            explanation = event_messages.explain_failure(
                event.message, job.container.image, job.metadata.name
            )
            if explanation is not None:
                return StartFailure(explanation=explanation, since=event.first, lasting=True)
    return None


def _explain_missing_pod(job: Job, events: Iterable[Event]) -> StartFailure | None:
    """Explain a Pod that the API server refused."""
    about_job = [event for event in events if event.involved_object.kind == "Job"]
    refused = [event for event in about_job if event.reason == "FailedCreate"]
    if not refused or any(event.reason == "SuccessfulCreate" for event in about_job):
        return None
    explanation = event_messages.explain_refused_pod(refused[-1].message, job.metadata.name)
    return StartFailure(explanation=explanation, since=min(event.first for event in refused), lasting=True)


def _since(pod: Pod) -> datetime:
    """The time at which the Pod's container could have started."""
    ready = pod.condition("PodReadyToStartContainers")
    at = ready.last_transition_time if ready is not None and ready.status == "True" else None
    return at or pod.status.start_time or pod.metadata.creation_timestamp or LONG_AGO


def _is_true(pod: Pod, kind: str) -> bool:
    condition = pod.condition(kind)
    return condition is not None and condition.status == "True"
