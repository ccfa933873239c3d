"""Derives the outcome of a run from its Job, its Pods and their Events.

Everything here is a pure function of API objects as plain JSON.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from datetime import datetime, timedelta

from msgspec.structs import replace

from bao_backup.adapters.kubernetes.api import objects
from bao_backup.adapters.kubernetes.api.objects import LONG_AGO, JsonObject
from bao_backup.adapters.kubernetes.job_outcome import event_messages
from bao_backup.adapters.kubernetes.job_outcome.job import Event, Job, read_events, read_job, read_pods
from bao_backup.adapters.kubernetes.job_outcome.not_started import StartFailure, find_start_failure, has_run
from bao_backup.adapters.kubernetes.job_outcome.pod import ContainerStatus, Pod
from bao_backup.adapters.kubernetes.job_outcome.reasons import (
    RunExplanation,
    exit_code_of_restore,
    parse_ended_because,
)
from bao_backup.adapters.kubernetes.job_outcome.without_result import (
    LOST_AFTER,
    NOT_BEGUN,
    end_of,
    explain_end,
    is_stuck,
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
)
from bao_backup.core.reconcile.backup.observed import Blocked, Run, RunState
from bao_backup.core.run.job_reasons import REASONS
from bao_backup.core.run.outcome import Outcome, Result
from bao_backup.core.run.result import decode_result, for_manager

#: After this time, the Job of a Pod that cannot start without a correction is ended.
START_LIMIT = timedelta(minutes=2)
#: Most Pods run after this time, and cost no request. The others are asked why not.
USUAL_START = timedelta(seconds=3)
#: The grace period of a Pod without its own value.
_USUAL_GRACE = timedelta(seconds=30)

_TRIGGERS = {kind: trigger for trigger, kind in BACKUP_TYPES.items()}


def is_finished(job: JsonObject) -> bool:
    """Whether the Job's condition Complete or Failed holds. Fast: it is called for thousands of Jobs."""
    conditions = (job.get("status") or {}).get("conditions") or ()
    return any(each["status"] == "True" and each["type"] in ("Complete", "Failed") for each in conditions)


def is_ours(job: JsonObject) -> bool:
    """Whether this program made the Job."""
    labels = job["metadata"].get("labels") or {}
    return bool(labels.get(objects.MANAGED_BY) == objects.OURS)


def is_held(job: JsonObject) -> bool:
    """Whether this is our Job of a restore that was not released. It never had a pod."""
    metadata = job["metadata"]
    restores = (metadata.get("labels") or {}).get(objects.COMPONENT) == objects.RESTORE_COMPONENT
    released = objects.RELEASED in (metadata.get("annotations") or {})
    return is_ours(job) and restores and not released and _is_suspended(job)


def _is_suspended(job: JsonObject) -> bool:
    return bool((job.get("spec") or {}).get("suspend"))


def needs_pods(job: JsonObject, now: datetime) -> bool:
    """Whether the outcome of the Job depends on its Pods and Events."""
    read = read_job(job)
    if read.finished is not None:
        return True
    due = _pods_due(read)
    return due is not None and now >= due


def hung(job: JsonObject, pods: Iterable[JsonObject], now: datetime) -> bool:
    """Whether the Job cannot finish because its node is lost: its remaining Pods should be deleted by now."""
    read = read_job(job)
    return _is_hung(read, read_pods(read, pods), now)


def could_not_start(
    job: JsonObject, pods: Iterable[JsonObject], events: Iterable[JsonObject], now: datetime
) -> tuple[str, str] | None:
    """Reason and message with which the unfinished Job must be ended now; None as long as it may go on.

    The Job must be ended if its Pod has not started within two minutes, for a reason that somebody must
    correct. A Job whose container runs or ran is never ended.
    """
    read = read_job(job)
    failure = _start_failure(read, pods, events)
    if failure is None or not failure.lasting or now < failure.since + START_LIMIT:
        return None
    return failure.explanation.reason, _message(read, failure.explanation)


def awaits_pod(job: JsonObject, now: datetime) -> bool:
    """Whether the unfinished Job should have a running Pod by now, and has none."""
    read = read_job(job)
    if read.status.ready or read.started is None or _is_suspended(job):
        return False
    return read.condition("FailureTarget") is None and now >= read.started + USUAL_START


def why_pending(job: JsonObject, pods: Iterable[JsonObject], events: Iterable[JsonObject]) -> Blocked | None:
    """Why the Pod of the unfinished Job has not started so far, also if that may pass. None: unknown."""
    read = read_job(job)
    failure = _start_failure(read, pods, events)
    if failure is None:
        return None
    explanation = failure.explanation
    message = explanation.message_of_pending_restore if _restores(read) else explanation.message
    return Blocked(reason=explanation.reason, message=message)


def _start_failure(job: Job, pods: Iterable[JsonObject], events: Iterable[JsonObject]) -> StartFailure | None:
    owned = read_pods(job, pods)
    if job.finished is not None or job.metadata.deletion_timestamp is not None or job.status.ready:
        return None
    if any(has_run(job, pod) or pod.metadata.deletion_timestamp is not None for pod in owned):
        return None
    if not owned and job.status.active:
        return None  # its Pod is not seen yet
    return find_start_failure(job, owned[-1] if owned else None, read_events(job, owned, events))


def run_of(job: JsonObject, pods: Iterable[JsonObject], events: Iterable[JsonObject], now: datetime) -> Run:
    """The Job as a run: unfinished, or finished with its result.

    The result is the executor's termination message, or else the reason why we ended the Job, or else a
    result from Job, Pods and Events. `now` is only used if none of them has a time.
    """
    read = read_job(job)
    owned = read_pods(read, pods)
    ours = is_ours(job)
    name, uid = read.metadata.name, read.metadata.uid
    if read.finished is None and not _is_hung(read, owned, now):
        held = is_held(job)
        suspended = ours and _restores(read) and not held and _is_suspended(job)
        return Run(name=name, state=RunState.UNFINISHED, ours=ours, uid=uid, held=held, suspended=suspended)
    result = None
    if ours:
        events = tuple(events)
        seen = read_events(read, owned, events)
        result = _reported_result(read, owned) or _inferred_result(read, owned, seen, now)
        silent, gone = _silent(read, owned), _gone(read, owned, events)
        if _restores(read) and not _is_final(result) and (silent or gone):
            result = _unknown_result(result, _inferred_result(read, silent, seen if silent else (), now))
    return Run(name=name, state=RunState.FINISHED, ours=ours, result=result, uid=uid)


def created_pods(job: JsonObject, events: Iterable[JsonObject]) -> tuple[str, ...]:
    """The names of the Job's Pods, from the Job's own Events. They find the Events of deleted Pods."""
    read = read_job(job)
    made = (e for e in read_events(read, (), events) if e.reason == "SuccessfulCreate")
    return tuple(name for name in (event_messages.created_pod(event.message) for event in made) if name)


def _pods_due(job: Job) -> datetime | None:
    """When to look at the Pods next; None while nothing is wrong."""
    if job.status.ready:
        return None
    ending = job.condition("FailureTarget")
    if ending is not None and ending.last_transition_time is not None:
        seconds = job.spec.template.spec.termination_grace_period_seconds
        grace = _USUAL_GRACE if seconds is None else timedelta(seconds=seconds)
        return ending.last_transition_time + grace + LOST_AFTER
    return job.started + START_LIMIT if job.started is not None else None


def _is_hung(job: Job, pods: Sequence[Pod], now: datetime) -> bool:
    left = [pod for pod in pods if not pod.is_over]
    return job.finished is None and bool(left) and all(is_stuck(pod, now) for pod in left)


def _reported_result(job: Job, pods: Sequence[Pod]) -> Result | None:
    """The executor's result: a success if there is one, else the last result."""
    results = []
    for pod in pods:
        statuses = pod.status.container_statuses or ()
        for end in (end for status in statuses for end in reversed(status.ended)):
            result = decode_result(end.message.encode(errors="replace"))
            if result is not None and _is_about(job, result):
                results.append(result)
    return for_manager(max(results, key=_precedence, default=None))


def _precedence(result: Result) -> tuple[bool, bool, bool, datetime]:
    """Kubernetes may start a run twice. The result with the highest precedence counts.

    The second start may find the backup of the first, or the server that it initialised, or be interrupted.
    If one start of a restore does not know the outcome, the other one cannot know it either.
    """
    found_initialized = result.reason == AlreadyInitializedError.reason
    return result.succeeded, _is_final(result), not found_initialized, result.finished


def _is_final(result: Result) -> bool:
    """Whether the result is final, whatever other Pods of the restore did: this one changed the server."""
    unknown = result.exit_code == RestoreUnknownError.exit_code
    changed = (RestoreSealedError, RestoreNotAppliedError, InitIncompleteError, NodesNotJoinedError)
    return result.succeeded or unknown or result.reason in {error.reason for error in changed}


def _silent(job: Job, pods: Sequence[Pod]) -> tuple[Pod, ...]:
    """Pods whose executor may have started, but that have no result."""
    begun = (pod for pod in pods if _began(pod.main(job.container.name)))
    return tuple(pod for pod in begun if _reported_result(job, [pod]) is None)


def _gone(job: Job, pods: Sequence[Pod], events: Sequence[JsonObject]) -> frozenset[str]:
    """Names of the Job's Pods that started and are gone."""
    made = (each for each in read_events(job, (), events) if each.reason == "SuccessfulCreate")
    names_made = {event_messages.created_pod(event.message) for event in made}
    about = (event["involvedObject"]["name"] for event in events if event.get("reason") == "Started")
    return frozenset(names_made & set(about) - {pod.metadata.name for pod in pods})


def _unknown_result(reported: Result, inferred: Result) -> Result:
    """The result of a restore if one pod reports that nothing was applied, and another one has no result."""
    message = inferred.message
    if reported.reason != inferred.reason:
        message = (
            f"{message}; another pod of this run ended with {reported.reason}, which says nothing about "
            "what this pod did"
        )
    return replace(
        inferred, message=message, exit_code=RestoreUnknownError.exit_code, safety_key=reported.safety_key
    )


def _is_about(job: Job, result: Result) -> bool:
    """Whether the result is about the Job's own backup. A failed run may not know its key.

    A restore's Job has only the name that was asked for, such as a short id. Its run finds the key.
    """
    if _restores(job):
        return True
    key = job.metadata.annotation(objects.KEY)
    return not key or result.key == key or (not result.key and not result.succeeded)


def _inferred_result(job: Job, pods: Sequence[Pod], events: Sequence[Event], now: datetime) -> Result:
    started, finished = _times(job, pods, now)
    noted = parse_ended_because(job.metadata.annotation(objects.ENDED_BECAUSE))
    if noted is not None:
        reason, message = noted
    else:
        explanation = explain_end(job, pods, events, now)
        reason, message = explanation.reason, _message(job, explanation)
    return Result(
        outcome=Outcome.FAILED,
        reason=reason,
        message=message,
        exit_code=_exit_code(job, pods, events, reason),
        key=job.metadata.annotation(objects.KEY),
        started=started,
        finished=max(started, finished),
        slot=_slot(job),
        trigger=_TRIGGERS.get(job.metadata.label(objects.BACKUP_TYPE), Trigger.SCHEDULED),
    )


def _restores(job: Job) -> bool:
    return job.metadata.label(objects.COMPONENT) == objects.RESTORE_COMPONENT


def _exit_code(job: Job, pods: Sequence[Pod], events: Sequence[Event], reason: str) -> int:
    if not _restores(job):
        return REASONS[reason].exit_code
    started = any(each.reason == "Started" and each.involved_object.kind == "Pod" for each in events)
    began = started or any(_began(pod.main(job.container.name)) for pod in pods)
    return exit_code_of_restore(reason, began=began)


def _began(status: ContainerStatus | None) -> bool:
    """Whether the executor may have started."""
    if status is None:
        return False
    return status.state.running is not None or any(end.reason not in NOT_BEGUN for end in status.ended)


def _message(job: Job, explanation: RunExplanation) -> str:
    return explanation.message_of_restore if _restores(job) else explanation.message


def _times(job: Job, pods: Sequence[Pod], now: datetime) -> tuple[datetime, datetime]:
    """Start and end: the container's, else the Pod's, else the Job's."""
    pod = pods[-1] if pods else None
    end = end_of(job, pod) if pod is not None else None
    condition = job.finished
    starts = (
        end.started_at if end is not None else None,
        pod.status.start_time if pod is not None else None,
        job.started,
    )
    ends = (
        end.finished_at if end is not None else None,
        job.status.completion_time,
        condition.last_transition_time if condition is not None else None,
        pod.metadata.deletion_timestamp if pod is not None else None,
    )
    # If a container could not be started, the runtime reports the year 1970.
    began = job.metadata.creation_timestamp or LONG_AGO
    finished = next((time for time in ends if time is not None and time >= began), now)
    return next((time for time in starts if time is not None and time >= began), finished), finished


def _slot(job: Job) -> datetime | None:
    try:
        slot = datetime.fromisoformat(job.metadata.annotation(objects.SLOT))
    except ValueError:
        return None
    return slot if slot.tzinfo is not None else None
