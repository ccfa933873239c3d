"""Diagnoses why a Job's Pod does not start, and since when, from its state and its Events."""

from collections.abc import Iterable, Sequence
from datetime import datetime, timedelta

from bao_backup.adapters.kubernetes.api.objects import EPOCH, FALLBACK_ANNOTATION
from bao_backup.adapters.kubernetes.job_outcome import event_messages
from bao_backup.adapters.kubernetes.job_outcome.job import Event, Job
from bao_backup.adapters.kubernetes.job_outcome.pod import Pod, WaitingState
from bao_backup.adapters.kubernetes.job_outcome.reasons import RunExplanation, sanitize_message
from bao_backup.core.values import Value

#: The waiting reasons of a container, from pkg/kubelet/kuberuntime.
CONFIG_ERROR_REASONS = frozenset({"CreateContainerConfigError"})
CREATE_ERROR_REASONS = frozenset(
    {"CreateContainerError", "RunContainerError", "PreCreateHookError", "PreStartHookError"}
)
#: Event reasons which show that a Pod's volumes were mounted.
_POST_MOUNT_REASONS = frozenset({"Pulling", "Pulled", "Created", "Started", "BackOff", "Failed"})
#: Event reasons that explain why a container does not start.
_CONTAINER_FAILURE_REASONS = frozenset({"Failed", "BackOff", "ErrImageNeverPull", "InspectFailed"})
#: For this long, an Event that names the missing object is preferred to a newer, generic one.
_SPECIFIC_EVENT_WINDOW = timedelta(minutes=5)


class StartFailure(Value, frozen=True, kw_only=True):
    """The reason why a Pod does not start."""

    explanation: RunExplanation
    #: The time of the first Event or condition about it.
    since: datetime
    #: Whether it needs a user's fix, so that waiting does not help.
    lasting: bool


def find_start_failure(job: Job, pod: Pod | None, events: Sequence[Event]) -> StartFailure | None:
    """Return why the Pod did not start, or None if no cause is known. `pod` is None if it was deleted."""
    waiting = _find_waiting_container(job, pod)
    if pod is not None and waiting is not None:
        failure = _explain_waiting(job, pod, *waiting, events)
        if failure is not None:
            return failure
    pod_events = [event for event in events if event.involved_object.kind == "Pod"]
    if any(event.reason == "Started" for event in pod_events):
        return None
    candidates = (
        _explain_volumes(job, pod, pod_events),
        _explain_attachment(job, pod_events),
        _explain_sandbox(job, pod_events),
        _explain_scheduling(job, pod, pod_events),
    )
    failure = next((candidate for candidate in candidates if candidate is not None), None)
    if failure is None and (pod is None or pod.is_terminal):
        return _explain_container_events(job, pod_events) or _explain_missing_pod(job, events)
    return failure


def has_executor_started(job: Job, pod: Pod) -> bool:
    """Return whether the executor's container is running or has run, or the Pod has terminated."""
    status = pod.container_status(job.container.name)
    if pod.is_terminal:
        return True
    return status is not None and bool(status.state.running or status.terminations)


def _find_waiting_container(job: Job, pod: Pod | None) -> tuple[str, WaitingState] | None:
    """Return the name and state of the first waiting container.

    Init containers come first, then the executor's, then any others.
    """
    if pod is None:
        return None
    statuses = sorted(
        pod.status.container_statuses or (), key=lambda status: status.name != job.container.name
    )
    init_statuses = pod.status.init_container_statuses or ()
    for status in (*init_statuses, *statuses):
        if status.state.waiting:
            return status.name, status.state.waiting
    return None


def _explain_waiting(
    job: Job, pod: Pod, name: str, waiting: WaitingState, events: Sequence[Event]
) -> StartFailure | None:
    """Return the start failure that the `waiting` state of the container `name` shows, if it is an error.

    The failure is dated by the first warning Event that mentions it, or else by the earliest time at which
    the container could have started.
    """
    run = job.metadata.name
    if waiting.reason in event_messages.IMAGE_REASONS:
        image = pod.container_image(name)
        explanation = event_messages.explain_image(waiting.message, image, run)
        fragments: tuple[str, ...] = (
            f'"{image}"',
            *(f"Error: {reason}" for reason in event_messages.IMAGE_REASONS),
        )
    elif waiting.reason in CONFIG_ERROR_REASONS:
        explanation = event_messages.explain_container_config(waiting.message, run)
        fragments = (waiting.message,)
    elif waiting.reason in CREATE_ERROR_REASONS:
        explanation = RunExplanation(
            reason="ContainerRefused", summary=f"cannot start {run}: {sanitize_message(waiting.message)}"
        )
        fragments = (waiting.message,)
    else:
        return None
    event_times = (
        event.first_seen
        for event in events
        if event.type == "Warning" and any(fragment and fragment in event.message for fragment in fragments)
    )
    return StartFailure(
        explanation=explanation, since=min(event_times, default=_earliest_container_start(pod)), lasting=True
    )


def _explain_volumes(job: Job, pod: Pod | None, events: Iterable[Event]) -> StartFailure | None:
    """Return the start failure that the Pod's `FailedMount` Events show, if any.

    Returns None if the Pod has since mounted its volumes. A recent Event that names the missing object is
    preferred to a newer, generic one.
    """
    events = tuple(events)
    if pod is not None and pod.true_condition("PodReadyToStartContainers"):
        return None
    failures = [event for event in events if event.reason == "FailedMount"]
    if not failures:
        return None
    newest = failures[-1]
    if any(event.reason in _POST_MOUNT_REASONS for event in events):
        return None
    spec = pod.spec if pod is not None else job.spec.template.spec
    explained = [
        (event, event_messages.explain_mount(event.message, spec, job.metadata.name)) for event in failures
    ]
    # After two minutes the kubelet only reports a generic timeout.
    specific = (
        (event, explanation)
        for event, explanation in reversed(explained)
        if explanation.reason != "VolumeNotMounted"
        and event.last_seen >= newest.last_seen - _SPECIFIC_EVENT_WINDOW
    )
    _, explanation = next(specific, explained[-1])
    since = min(event.first_seen for event, candidate in explained if candidate == explanation)
    return StartFailure(explanation=explanation, since=since, lasting=True)


def _explain_attachment(job: Job, events: Sequence[Event]) -> StartFailure | None:
    """Explain a volume that is not attached to the node. This may be transient, as after a node failure."""
    failures = [event for event in events if event.reason == "FailedAttachVolume"]
    if not failures or any(
        event.reason in {*_POST_MOUNT_REASONS, "SuccessfulAttachVolume"} for event in events
    ):
        return None
    summary = f"cannot start {job.metadata.name}: {sanitize_message(failures[-1].message)}"
    explanation = RunExplanation(reason="VolumeNotMounted", summary=summary)
    return StartFailure(explanation=explanation, since=failures[0].first_seen, lasting=_has_fallback(job))


def _has_fallback(job: Job) -> bool:
    """Return whether a fallback target can take the backup, so that a volume is not worth waiting for."""
    return FALLBACK_ANNOTATION in (job.metadata.annotations or {})


def _explain_sandbox(job: Job, events: Iterable[Event]) -> StartFailure | None:
    """Explain a fault of the node's network or runtime, which may be temporary."""
    failures = [event for event in events if event.reason == "FailedCreatePodSandBox"]
    if not failures:
        return None
    summary = f"cannot start {job.metadata.name}: {sanitize_message(failures[-1].message)}"
    return StartFailure(
        explanation=RunExplanation(reason="PodNotStarted", summary=summary),
        since=failures[0].first_seen,
        lasting=False,
    )


def _explain_scheduling(job: Job, pod: Pod | None, events: Iterable[Event]) -> StartFailure | None:
    """Explain a Pod without a node. An autoscaler may still add one."""
    condition = pod.condition("PodScheduled") if pod is not None else None
    if condition is not None and condition.status == "True":
        return None
    failures = [event for event in events if event.reason == "FailedScheduling"]
    if condition is not None and condition.reason == "Unschedulable":
        message = condition.message or ""
        since = condition.last_transition_time or EPOCH
    elif pod is None and failures and not any(event.reason == "Scheduled" for event in events):
        message = failures[-1].message
        since = failures[0].first_seen
    else:
        return None
    explanation = RunExplanation(
        reason="Unschedulable", summary=f"cannot start {job.metadata.name}: {sanitize_message(message)}"
    )
    # The scheduler names a claim that is missing or unbound, or a volume whose node is gone.
    is_permanent = _has_fallback(job) and "volume" in message.lower()
    return StartFailure(explanation=explanation, since=since, lasting=is_permanent)


def _explain_container_events(job: Job, events: Sequence[Event]) -> StartFailure | None:
    """Explain a container that never started, from the newest specific warning Event about it."""
    for event in reversed(events):
        if event.reason in _CONTAINER_FAILURE_REASONS and event.type == "Warning":
            explanation = event_messages.explain_container_event(
                event.message, job.container.image, job.metadata.name
            )
            if explanation is not None:
                return StartFailure(explanation=explanation, since=event.first_seen, lasting=True)
    return None


def _explain_missing_pod(job: Job, events: Iterable[Event]) -> StartFailure | None:
    """Explain a Pod that the API server rejected."""
    job_events = [event for event in events if event.involved_object.kind == "Job"]
    rejections = [event for event in job_events if event.reason == "FailedCreate"]
    if not rejections or any(event.reason == "SuccessfulCreate" for event in job_events):
        return None
    explanation = event_messages.explain_rejected_pod(rejections[-1].message, job.metadata.name)
    return StartFailure(
        explanation=explanation, since=min(event.first_seen for event in rejections), lasting=True
    )


def _earliest_container_start(pod: Pod) -> datetime:
    """Return the earliest time at which the Pod's container could have started."""
    ready = pod.true_condition("PodReadyToStartContainers")
    ready_at = ready.last_transition_time if ready is not None else None
    return ready_at or pod.status.start_time or pod.metadata.creation_timestamp or EPOCH
