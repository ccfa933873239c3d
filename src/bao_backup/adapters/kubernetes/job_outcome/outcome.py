"""Derives the outcome of a run from its Job, its Pods and their Events.

Everything here is a pure function of API objects as plain JSON.
"""

from collections.abc import Iterable, Sequence
from datetime import datetime, timedelta

from msgspec.structs import replace

from bao_backup.adapters.kubernetes.api import objects
from bao_backup.adapters.kubernetes.api.objects import EPOCH, JsonObject
from bao_backup.adapters.kubernetes.job_outcome import event_messages
from bao_backup.adapters.kubernetes.job_outcome.job import (
    Event,
    Job,
    parse_job,
    parse_owned_pods,
    parse_related_events,
)
from bao_backup.adapters.kubernetes.job_outcome.not_started import (
    StartFailure,
    find_start_failure,
    has_executor_started,
)
from bao_backup.adapters.kubernetes.job_outcome.pod import ContainerStatus, Pod
from bao_backup.adapters.kubernetes.job_outcome.reasons import (
    RunExplanation,
    parse_ended_because,
    restore_exit_code,
)
from bao_backup.adapters.kubernetes.job_outcome.without_result import (
    NEVER_EXECUTED_REASONS,
    NODE_LOST_AFTER,
    explain_end,
    is_stuck_terminating,
    last_termination,
)
from bao_backup.adapters.kubernetes.manifests.work import BACKUP_TYPES
from bao_backup.core.catalog.backups import Trigger
from bao_backup.core.errors.restore import (
    AlreadyInitializedError,
    InitIncompleteError,
    NodesNotJoinedError,
    RestoreNotAppliedError,
    RestoreSealedError,
    RestoreUnknownError,
    SealKeyRetiredError,
)
from bao_backup.core.reconcile.backup.observed import Blocked, Run, RunState
from bao_backup.core.run.job_reasons import JOB_FAILURE_REASONS
from bao_backup.core.run.outcome import Outcome, Result
from bao_backup.core.run.result import decode_result, reword_for_manager

#: A Job is terminated once its Pod has been unable to start for this long, for a permanent reason.
START_TIMEOUT = timedelta(minutes=2)
#: Most Pods are running after this time, and cost no request. Only the others are diagnosed.
TYPICAL_START_TIME = timedelta(seconds=3)
#: Kubernetes' default termination grace period.
_DEFAULT_GRACE_PERIOD = timedelta(seconds=30)

_TRIGGERS_BY_LABEL = {kind: trigger for trigger, kind in BACKUP_TYPES.items()}


def is_finished(job: JsonObject) -> bool:
    """Return whether the Job is Complete or Failed. Skips parsing, as it is called for thousands of Jobs."""
    conditions = (job.get("status") or {}).get("conditions") or ()
    return any(
        condition["status"] == "True" and condition["type"] in ("Complete", "Failed")
        for condition in conditions
    )


def is_managed(job: JsonObject) -> bool:
    """Return whether bao-backup created the Job."""
    labels = objects.labels_of(job["metadata"])
    return labels.get(objects.MANAGED_BY) == objects.MANAGER_NAME


def is_held(job: JsonObject) -> bool:
    """Return whether this is our restore Job, still suspended and not released. It has never had a pod."""
    metadata = job["metadata"]
    is_restore = objects.labels_of(metadata).get(objects.COMPONENT) == objects.RESTORE_COMPONENT
    is_released = objects.RELEASED_ANNOTATION in objects.annotations_of(metadata)
    return is_managed(job) and is_restore and not is_released and _is_suspended(job)


def _is_suspended(job: JsonObject) -> bool:
    return bool((job.get("spec") or {}).get("suspend"))


def needs_pods(job: JsonObject, now: datetime) -> bool:
    """Return whether the Job's Pods and Events must be fetched to determine its outcome."""
    parsed = parse_job(job)
    if parsed.terminal_condition is not None:
        return True
    check_at = _pod_check_time(parsed)
    return check_at is not None and now >= check_at


def is_job_hung(job: JsonObject, pods: Iterable[JsonObject], now: datetime) -> bool:
    """Return whether the Job cannot finish because its remaining Pods are stuck on a lost node."""
    parsed = parse_job(job)
    return _is_hung(parsed, parse_owned_pods(parsed, pods), now)


def find_fatal_start_failure(
    job: JsonObject, pods: Iterable[JsonObject], events: Iterable[JsonObject], now: datetime
) -> tuple[str, str] | None:
    """Return the reason and message to terminate the unfinished Job with, or None if it may continue.

    A Job is terminated if a permanent problem has kept its Pod from starting for `START_TIMEOUT`, but never
    once its container has started.
    """
    parsed = parse_job(job)
    failure = _diagnose_start(parsed, pods, events)
    if failure is None or not failure.lasting or now < failure.since + START_TIMEOUT:
        return None
    return failure.explanation.reason, _format_explanation(parsed, failure.explanation)


def is_pod_overdue(job: JsonObject, now: datetime) -> bool:
    """Return whether the unfinished Job should have a running Pod by now, but has none."""
    parsed = parse_job(job)
    if parsed.status.ready or parsed.started_at is None or _is_suspended(job):
        return False
    return parsed.true_condition("FailureTarget") is None and now >= parsed.started_at + TYPICAL_START_TIME


def explain_pending(
    job: JsonObject, pods: Iterable[JsonObject], events: Iterable[JsonObject]
) -> Blocked | None:
    """Return why the unfinished Job's Pod has not started, even if that is transient; None if unknown."""
    parsed = parse_job(job)
    failure = _diagnose_start(parsed, pods, events)
    if failure is None:
        return None
    explanation = failure.explanation
    message = explanation.pending_restore_message if _is_restore(parsed) else explanation.message
    return Blocked(reason=explanation.reason, message=message)


def _diagnose_start(
    job: Job, pods: Iterable[JsonObject], events: Iterable[JsonObject]
) -> StartFailure | None:
    """Return the start failure of a Job that is still waiting for its executor to start, if any."""
    owned = parse_owned_pods(job, pods)
    if job.terminal_condition is not None or job.metadata.deletion_timestamp is not None or job.status.ready:
        return None
    if any(has_executor_started(job, pod) or pod.metadata.deletion_timestamp is not None for pod in owned):
        return None
    if not owned and job.status.active:
        return None  # its Pod is not visible yet
    return find_start_failure(job, owned[-1] if owned else None, parse_related_events(job, owned, events))


def run_from_job(
    job: JsonObject, pods: Iterable[JsonObject], events: Iterable[JsonObject], now: datetime
) -> Run:
    """Convert the Job to a `Run`: unfinished, or finished with its result.

    The result is the executor's termination message, or else the reason why the manager terminated the Job,
    or else inferred from the Job, Pods and Events. It is dated `now` only if none of them has a timestamp.
    """
    parsed = parse_job(job)
    owned_pods = parse_owned_pods(parsed, pods)
    managed = is_managed(job)
    name = parsed.metadata.name
    uid = parsed.metadata.uid
    if parsed.terminal_condition is None and not _is_hung(parsed, owned_pods, now):
        held = is_held(job)
        suspended = managed and _is_restore(parsed) and not held and _is_suspended(job)
        return Run(
            name=name, state=RunState.UNFINISHED, is_managed=managed, uid=uid, held=held, suspended=suspended
        )
    result = None
    if managed:
        events = tuple(events)
        related_events = parse_related_events(parsed, owned_pods, events)
        result = _read_reported_result(parsed, owned_pods) or _infer_result(
            parsed, owned_pods, related_events, now
        )
        silent_pods = _pods_without_result(parsed, owned_pods)
        deleted_pods = _deleted_started_pods(job, owned_pods, events)
        if _is_restore(parsed) and not _is_final(result) and (silent_pods or deleted_pods):
            inferred = _infer_result(parsed, silent_pods, related_events if silent_pods else (), now)
            result = _unknown_result(result, inferred)
    return Run(name=name, state=RunState.FINISHED, is_managed=managed, result=result, uid=uid)


def created_pod_names(job: JsonObject, events: Iterable[JsonObject]) -> tuple[str, ...]:
    """Return the Pod names in the Job's own Events. They are needed to find the Events of deleted Pods."""
    names = (
        event_messages.parse_created_pod(event.message)
        for event in parse_related_events(parse_job(job), (), events)
        if event.reason == "SuccessfulCreate"
    )
    return tuple(name for name in names if name)


def _pod_check_time(job: Job) -> datetime | None:
    """Return the time from which an unfinished Job's Pods must be inspected for problems.

    For a failing Job, that is when a Pod that is still terminating counts as lost. Otherwise it is
    `START_TIMEOUT` after the Job's start. Returns None if a Pod is ready, or the start time is unknown.
    """
    if job.status.ready:
        return None
    failure_target = job.true_condition("FailureTarget")
    if failure_target is not None and failure_target.last_transition_time is not None:
        seconds = job.spec.template.spec.termination_grace_period_seconds
        grace = _DEFAULT_GRACE_PERIOD if seconds is None else timedelta(seconds=seconds)
        return failure_target.last_transition_time + grace + NODE_LOST_AFTER
    return job.started_at + START_TIMEOUT if job.started_at is not None else None


def _is_hung(job: Job, pods: Sequence[Pod], now: datetime) -> bool:
    remaining = [pod for pod in pods if not pod.is_terminal]
    return (
        job.terminal_condition is None
        and bool(remaining)
        and all(is_stuck_terminating(pod, now) for pod in remaining)
    )


def _read_reported_result(job: Job, pods: Sequence[Pod]) -> Result | None:
    """Return the result with the highest precedence among the Pods' termination messages, if any."""
    results = []
    for pod in pods:
        for status in pod.status.container_statuses or ():
            for termination in reversed(status.terminations):
                result = decode_result(termination.message.encode(errors="replace"))
                if result is not None and _matches_job(job, result):
                    results.append(result)
    return reword_for_manager(max(results, key=_precedence, default=None))


def _precedence(result: Result) -> tuple[bool, bool, bool, datetime]:
    """Return the sort key for choosing among the results of a run that Kubernetes started twice.

    The greatest key wins. In order, it prefers a success; a result whose Pod may have changed the server; any
    failure other than "already initialised", which the first Pod may have caused; and the later result.

    The later result alone would mislead: the second Pod may find the work of the first, or be interrupted.
    And if one Pod of a restore does not know the outcome, the other Pod cannot know it either.
    """
    found_initialized = result.reason == AlreadyInitializedError.reason
    return result.succeeded, _is_final(result), not found_initialized, result.finished


def _is_final(result: Result) -> bool:
    """Return whether the Pod that reported this result of a restore changed the server, or may have.

    Such a result is the outcome of the whole restore, regardless of what the Job's other Pods did.
    """
    is_unknown = result.exit_code == RestoreUnknownError.exit_code
    errors_after_change = (
        RestoreSealedError,
        RestoreNotAppliedError,
        InitIncompleteError,
        NodesNotJoinedError,
        SealKeyRetiredError,
    )
    return result.succeeded or is_unknown or result.reason in {error.reason for error in errors_after_change}


def _pods_without_result(job: Job, pods: Sequence[Pod]) -> tuple[Pod, ...]:
    """Return the Pods whose executor may have started, but left no result."""
    started = (pod for pod in pods if _may_have_started(pod.container_status(job.container.name)))
    return tuple(pod for pod in started if _read_reported_result(job, [pod]) is None)


def _deleted_started_pods(
    job: JsonObject, pods: Sequence[Pod], events: Sequence[JsonObject]
) -> frozenset[str]:
    """Return the names of the Job's Pods that started and no longer exist."""
    created = set(created_pod_names(job, events))
    started = {event["involvedObject"]["name"] for event in events if event.get("reason") == "Started"}
    existing = {pod.metadata.name for pod in pods}
    return frozenset((created & started) - existing)


def _unknown_result(reported: Result, inferred: Result) -> Result:
    """Build the result of a restore whose outcome is unknown, because one of its Pods left no result.

    `inferred` explains how that Pod ended. `reported` is the result found for the Job, typically from another
    Pod that did not change the server.
    """
    message = inferred.message
    if reported.reason != inferred.reason:
        message = (
            f"{message}; another pod of this run ended with {reported.reason}, which says nothing about "
            "what this pod did"
        )
    return replace(
        inferred, message=message, exit_code=RestoreUnknownError.exit_code, safety_key=reported.safety_key
    )


def _matches_job(job: Job, result: Result) -> bool:
    """Return whether the result is about the Job's own backup. A failed run may not know its key.

    A restore's result always matches: its Job has only the requested name, such as a short id, which the run
    resolves to a key.
    """
    if _is_restore(job):
        return True
    key = job.metadata.annotation(objects.KEY_ANNOTATION)
    return not key or result.key == key or (not result.key and not result.succeeded)


def _infer_result(job: Job, pods: Sequence[Pod], events: Sequence[Event], now: datetime) -> Result:
    """Build the failed result for a Job whose executor reported none."""
    started, finished = _infer_times(job, pods, now)
    annotated = parse_ended_because(job.metadata.annotation(objects.ENDED_BECAUSE_ANNOTATION))
    if annotated is not None:
        reason, message = annotated
    else:
        explanation = explain_end(job, pods, events, now)
        reason = explanation.reason
        message = _format_explanation(job, explanation)
    return Result(
        outcome=Outcome.FAILED,
        reason=reason,
        message=message,
        exit_code=_infer_exit_code(job, pods, events, reason),
        key=job.metadata.annotation(objects.KEY_ANNOTATION),
        started=started,
        finished=max(started, finished),
        slot=_parse_slot(job),
        trigger=_TRIGGERS_BY_LABEL.get(job.metadata.label(objects.BACKUP_TYPE), Trigger.SCHEDULED),
    )


def _is_restore(job: Job) -> bool:
    return job.metadata.label(objects.COMPONENT) == objects.RESTORE_COMPONENT


def _infer_exit_code(job: Job, pods: Sequence[Pod], events: Sequence[Event], reason: str) -> int:
    if not _is_restore(job):
        return JOB_FAILURE_REASONS[reason].exit_code
    has_started_event = any(
        event.reason == "Started" and event.involved_object.kind == "Pod" for event in events
    )
    may_have_started = has_started_event or any(
        _may_have_started(pod.container_status(job.container.name)) for pod in pods
    )
    return restore_exit_code(reason, may_have_started=may_have_started)


def _may_have_started(status: ContainerStatus | None) -> bool:
    """Return whether the executor's process may have started in this container."""
    if status is None:
        return False
    return status.state.running is not None or any(
        termination.reason not in NEVER_EXECUTED_REASONS for termination in status.terminations
    )


def _format_explanation(job: Job, explanation: RunExplanation) -> str:
    return explanation.restore_message if _is_restore(job) else explanation.message


def _infer_times(job: Job, pods: Sequence[Pod], now: datetime) -> tuple[datetime, datetime]:
    """Return the start and finish times: the container's if known, else the Pod's or the Job's."""
    pod = pods[-1] if pods else None
    termination = last_termination(job, pod) if pod is not None else None
    condition = job.terminal_condition
    start_times = (
        termination.started_at if termination is not None else None,
        pod.status.start_time if pod is not None else None,
        job.started_at,
    )
    finish_times = (
        termination.finished_at if termination is not None else None,
        job.status.completion_time,
        condition.last_transition_time if condition is not None else None,
        pod.metadata.deletion_timestamp if pod is not None else None,
    )
    # If a container could not be started, the runtime reports the year 1970.
    created = job.metadata.creation_timestamp or EPOCH
    finished = next((time for time in finish_times if time is not None and time >= created), now)
    started = next((time for time in start_times if time is not None and time >= created), finished)
    return started, finished


def _parse_slot(job: Job) -> datetime | None:
    try:
        slot = datetime.fromisoformat(job.metadata.annotation(objects.SLOT_ANNOTATION))
    except ValueError:
        return None
    return slot if slot.tzinfo is not None else None
