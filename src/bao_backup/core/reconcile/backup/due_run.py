"""Decides which run is due now: a slot, the retry of a slot, or a manual request."""

from datetime import UTC, datetime, timedelta

from bao_backup.core.catalog.backups import Trigger
from bao_backup.core.catalog.names import backup_key, cluster_prefix, run_name, short_id, stored_key
from bao_backup.core.documents.cluster import OpenBaoCluster
from bao_backup.core.documents.secondary_targets import PRIMARY
from bao_backup.core.documents.status import Attempt, BackupStatus
from bao_backup.core.errors.base import InternalError
from bao_backup.core.reconcile.backup.context import ReconcileContext
from bao_backup.core.reconcile.backup.observed import Gate, Observed
from bao_backup.core.run.request import kind_for_trigger, trigger_for_request
from bao_backup.core.schedule.cron import Schedule
from bao_backup.core.values import Value

_SECOND = timedelta(seconds=1)
_UNKNOWN_DEADLINE = datetime.max.replace(tzinfo=UTC)


class DueRun(Value, frozen=True, kw_only=True):
    """A run that starts now if preflight allows it."""

    slot: datetime
    trigger: Trigger
    number: int = 1
    #: Whether `consecutiveFailures` already includes this slot.
    counted: bool = False
    #: The value of the request, for a manual run.
    request: str = ""
    #: When the slot expires.
    deadline: datetime | None = None


def is_schedule_stopped(observed: Observed) -> bool:
    """Return whether the schedule is inactive: missing, suspended, or paused with the whole cluster."""
    document = observed.document
    backup = document.spec.backup if document else None
    return document is None or backup is None or backup.suspend or document.spec.paused


def get_slot_deadline(document: OpenBaoCluster | None, slot: datetime) -> datetime:
    """Return the time at which a slot of the document's schedule expires."""
    if document is None or document.spec.backup is None:
        raise InternalError("find the deadline of a slot", "the document is not valid, or has no schedule")
    return document.schedule.slot_deadline(slot, document.spec.backup.starting_deadline)


def retry_deadline(observed: Observed, attempt: Attempt) -> datetime | None:
    """Return the time after which the attempt's slot is no longer retried.

    None means no retries: the run is manual, or the schedule is stopped. While there is no valid document,
    the deadline is unknown, and a time in the far future is returned.
    """
    if attempt.trigger is not Trigger.SCHEDULED:
        return None
    if observed.document is None:
        return _UNKNOWN_DEADLINE
    return None if is_schedule_stopped(observed) else get_slot_deadline(observed.document, attempt.slot)


def handled_until(status: BackupStatus) -> datetime | None:
    """Return the time up to which all slots were attempted or missed; None without an active schedule."""
    if status.schedule is None:
        return None
    last_slot = status.last_attempt_scheduled_time
    return max(status.schedule.since, last_slot) if last_slot else status.schedule.since


def newest_unhandled_slot(schedule: Schedule, status: BackupStatus, now: datetime) -> datetime | None:
    """Return the newest slot that has started, and was neither attempted nor counted as missed."""
    since = handled_until(status)
    return None if since is None else schedule.newest_started(since, now)


def find_requested_run(context: ReconcileContext) -> DueRun | None:
    """Return the run for the first manual request that is neither accepted nor withdrawn, if any."""
    observed = context.observed
    withdrawn = observed.trigger if observed.gate is Gate.ENDED else ""
    pending = (
        value
        for value in _observed_requests(context)
        if value != withdrawn and not is_accepted(context, value)
    )
    is_newly_applied = observed.applied_trigger != context.status.last_applied_trigger
    request = next(pending, observed.applied_trigger if is_newly_applied else "")
    if not request:
        return None
    run_time = context.now.replace(microsecond=0)
    document = observed.document
    if document is not None and document.spec.backup is not None:
        # Run names are derived from the time, so avoid a time that belongs to a scheduled slot.
        is_slot = document.schedule.next_after(run_time - _SECOND) == run_time
        if is_slot:
            run_time += _SECOND
    return DueRun(
        slot=run_time,
        trigger=trigger_for_request(request),
        number=next_attempt_number(context, run_time),
        request=request,
    )


def format_accepted_requests(context: ReconcileContext, new_request: str = "") -> str:
    """Return the value for `acceptedTrigger`: the accepted requests that still exist, one per line.

    `new_request` is a request for a manual run that is being accepted now, and is included.
    """
    return "\n".join(
        request
        for request in _observed_requests(context)
        if request == new_request or is_accepted(context, request)
    )


def is_accepted(context: ReconcileContext, request: str) -> bool:
    """Return whether `acceptedTrigger` contains the request, which may itself span several lines."""
    return bool(request) and f"\n{request}\n" in f"\n{context.status.accepted_trigger}\n"


def _observed_requests(context: ReconcileContext) -> list[str]:
    return [request for request in (context.observed.trigger, context.observed.second_trigger) if request]


def find_due_run(context: ReconcileContext, schedule: Schedule) -> DueRun | None:
    """Return the run that is due: a manual request, else the newest slot, else a pending retry."""
    request = find_requested_run(context)
    if request is not None:
        return request
    slot = newest_unhandled_slot(schedule, context.status, context.now)
    if slot is not None:
        return DueRun(
            slot=slot,
            trigger=Trigger.SCHEDULED,
            number=next_attempt_number(context, slot),
            deadline=get_slot_deadline(context.document, slot),
        )
    attempt = context.status.attempt
    if attempt is None or attempt.settled or attempt.retry_at is None or context.now < attempt.retry_at:
        return None
    return DueRun(
        slot=attempt.slot,
        trigger=attempt.trigger,
        number=next_attempt_number(context, attempt.slot, attempt.number + 1),
        counted=attempt.counted,
        deadline=retry_deadline(context.observed, attempt),
    )


def next_attempt_number(context: ReconcileContext, slot: datetime, number: int = 1) -> int:
    """Return the first attempt number, starting at `number`, that is unused for this slot.

    The last good backup's number is skipped too, even if its run was deleted: a new run with the same key
    would find that backup, and not create one.
    """
    observed = context.observed
    last_backup = context.status.last_successful_backup
    used_names = {run.name for run in observed.runs}
    if context.status.attempt is not None:
        used_names.add(context.status.attempt.name)
    repeated = context.status.repeated_slots
    if repeated is not None and slot <= repeated.until:
        number = max(number, repeated.number)
    while run_name(observed.name, slot, number) in used_names or (
        last_backup is not None and short_id(observed.uid + observed.secret, slot, number) in last_backup.key
    ):
        number += 1
    return number


def new_attempt(
    context: ReconcileContext, slot: datetime, trigger: Trigger, number: int, target: str = ""
) -> Attempt:
    """Build an attempt to back up to the fallback `target`, or to the primary target if it is empty."""
    observed = context.observed
    document = context.document
    if document is None or document.spec.backup is None:
        raise InternalError(
            f"start a run of {observed.name}", "its document is not valid, or asks for no backups"
        )
    target_spec = document.spec.backup.for_target(target or PRIMARY).target
    prefix = cluster_prefix(target_spec.path_prefix, observed.namespace, observed.name)
    backup_id = short_id(observed.uid + observed.secret, slot, number)
    return Attempt(
        name=run_name(observed.name, slot, number),
        key=stored_key(
            backup_key(prefix, slot, backup_id, kind_for_trigger(trigger)),
            encrypted=bool(target_spec.recipients),
        ),
        slot=slot,
        trigger=trigger,
        number=number,
        accepted=context.now,
        target=target,
        folder=target_spec.path,
        place=target_spec.canonical_place,
        # A manual request accepts the folder as it is, even without the earlier backup.
        earlier=context.expected_backup_key if trigger is Trigger.SCHEDULED and not target else "",
    )
