"""Corrects a status that was written while the manager's clock was ahead.

Without the correction no slot would be due until the clock reaches the wrongly recorded time.
"""

from datetime import datetime, timedelta

from msgspec.structs import replace

from bao_backup.core.documents.status import Attempt, BackupStatus, ObservedSchedule, RepeatedSlots
from bao_backup.core.reconcile.backup.context import ReconcileContext
from bao_backup.core.reconcile.backup.due_run import handled_until

#: A timestamp that is further in the future than this was written while a clock was ahead.
MAX_CLOCK_SKEW = timedelta(minutes=1)
#: How far back to search for the newest slot.
_SLOT_SEARCH_WINDOW = timedelta(days=366)


def correct_future_times(context: ReconcileContext) -> None:
    """Clamp future timestamps to now, and rewind the schedule to the last slot handled at a valid time."""
    repeated_slots = context.status.repeated_slots
    last_handled = handled_until(context.status)
    if repeated_slots is not None and repeated_slots.until < context.now:
        context.update_status(repeated_slots=None)
    if last_handled is not None and _is_future(last_handled, context.now):
        _rewind_schedule(context, last_handled)
    corrected = _clamp_status_times(context.status, context.now)
    if corrected != context.status or corrected.schedule != context.observed.status.schedule:
        message = "the clock was ahead when the status was written: its times have been corrected"
        context.add_event("ClockWasAhead", message, warning=True)
    context.status = corrected


def _rewind_schedule(context: ReconcileContext, last_handled: datetime) -> None:
    """Make the slots that were handled ahead of time due again. Their run names are not reused."""
    status = context.status
    now = context.now
    attempt_numbers = [entry.number for entry in (status.attempt, status.repeated_slots) if entry is not None]
    schedule = status.schedule
    if schedule is not None and _is_future(schedule.since, now):
        schedule = replace(schedule, since=_time_before_newest_slot(context, schedule))
    context.update_status(
        schedule=schedule,
        last_attempt_scheduled_time=None,
        repeated_slots=RepeatedSlots(until=last_handled, number=max(attempt_numbers, default=1) + 1),
    )


def _time_before_newest_slot(context: ReconcileContext, schedule: ObservedSchedule) -> datetime:
    """Return the time just before the newest slot that has started, or now if that slot is unknown.

    Counting slots from the returned time makes the newest slot due. That is the safe choice, because the
    status no longer shows whether it was backed up.
    """
    document = context.document
    now = context.now
    if (
        document is None
        or document.spec.backup is None
        or document.spec.backup.schedule != schedule.expression
    ):
        return now
    newest_slot = document.schedule.newest_started(now - _SLOT_SEARCH_WINDOW, now)
    return now if newest_slot is None else newest_slot - timedelta(microseconds=1)


def _clamp_status_times(status: BackupStatus, now: datetime) -> BackupStatus:
    """Return the status with the timestamps of past events set to `now` if they are in the future."""

    def clamp(moment: datetime | None) -> datetime | None:
        return now if moment is not None and _is_future(moment, now) else moment

    success = status.last_successful_backup
    check = status.check
    return replace(
        status,
        last_backup_time=clamp(status.last_backup_time),
        last_attempt_time=clamp(status.last_attempt_time),
        last_failure_time=clamp(status.last_failure_time),
        last_successful_backup=replace(success, time=clamp(success.time)) if success else None,
        attempt=_clamp_attempt_times(status.attempt, now),
        deferred=_clamp_attempt_times(status.deferred, now),
        check=replace(check, accepted=clamp(check.accepted)) if check else None,
        conditions=tuple(
            replace(condition, last_transition_time=clamp(condition.last_transition_time))
            for condition in status.conditions
        ),
    )


def _clamp_attempt_times(attempt: Attempt | None, now: datetime) -> Attempt | None:
    """Clamp a future acceptance time to `now`, and cancel the retry of a slot that is in the future."""
    if attempt is None:
        return None
    if _is_future(attempt.accepted, now):
        attempt = replace(attempt, accepted=now)
    if attempt.retry_at is not None and not attempt.settled and _is_future(attempt.slot, now):
        attempt = replace(attempt, settled=True)
    return attempt


def _is_future(moment: datetime, now: datetime) -> bool:
    return moment > now + MAX_CLOCK_SKEW
