"""Tracks changes of the schedule, and records missed slots as failures."""

from datetime import datetime, timedelta

from msgspec.structs import replace

from bao_backup.core.catalog.backups import Trigger
from bao_backup.core.documents.backup import BackupSpec
from bao_backup.core.documents.slot_history import PastSlot, SlotState
from bao_backup.core.documents.status import ObservedSchedule, WaitingSlot
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.reconcile.backup.context import ReconcileContext
from bao_backup.core.reconcile.backup.due_run import (
    get_slot_deadline,
    handled_until,
    is_schedule_stopped,
    newest_unhandled_slot,
)
from bao_backup.core.reconcile.backup.observed import ProbeHealth
from bao_backup.core.reconcile.backup.preflight import is_leader_problem
from bao_backup.core.reconcile.backup.run_status import record_failure
from bao_backup.core.schedule.cron import Schedule

#: The maximum number of missed slots that are counted in one step.
MAX_MISSED_SLOTS = 1000


def track_schedule(context: ReconcileContext, backup: BackupSpec) -> None:
    """Record when the schedule is first seen, changed or resumed. Slots count from that time.

    A slot that is still pending when the schedule changes is missed.
    """
    if context.status.first_seen is None or context.status.first_seen > context.now:
        context.update_status(first_seen=context.now.replace(microsecond=0))
    stopped = is_schedule_stopped(context.observed)
    _set_suspended_condition(context, stopped=stopped)
    if stopped:
        context.update_status(schedule=None)
        return
    previous = context.status.schedule
    if previous is None or (previous.expression, previous.time_zone) != (backup.schedule, backup.time_zone):
        if previous is not None:
            _close_old_schedule(context, previous, backup)
        new_schedule = ObservedSchedule(
            expression=backup.schedule, time_zone=backup.time_zone, since=context.now
        )
        context.update_status(schedule=new_schedule)


def record_missed_slots(context: ReconcileContext, schedule: Schedule) -> None:
    """Record a failure for each slot that passed without a run."""
    since = handled_until(context.status)
    newest = newest_unhandled_slot(schedule, context.status, context.now)
    if since is None or newest is None:
        return
    last_missed: datetime | None = newest
    if context.now < get_slot_deadline(context.document, newest):
        last_missed = schedule.latest_between(since, newest - timedelta(microseconds=1))
    if last_missed is not None:
        _record_missed_until(
            context, schedule, last_missed, "SlotMissed", "no manager was able to start a run"
        )


def mark_slot_handled(context: ReconcileContext, slot: datetime) -> None:
    """Record that the slot was attempted or missed.

    The previously handled time is kept in `schedule.since`: if the clock turns out to have been ahead, slots
    are counted from there.
    """
    last_handled = handled_until(context.observed.status)
    schedule = context.status.schedule
    if schedule is not None and last_handled is not None and schedule.since < last_handled < slot:
        context.update_status(schedule=replace(schedule, since=last_handled))
    context.update_status(last_attempt_scheduled_time=slot)


def _close_old_schedule(context: ReconcileContext, previous: ObservedSchedule, backup: BackupSpec) -> None:
    """Count every slot of the `previous` schedule that has had no run as missed."""
    observed = context.observed
    identity = observed.document.identity if observed.document else observed.uid
    try:
        old_schedule = Schedule.parse(
            previous.expression, previous.time_zone, backup.jitter_seconds, identity
        )
    except ConfigurationError:  # its time zone is no longer in the database: its slots are unknown
        return
    slot = newest_unhandled_slot(old_schedule, context.status, context.now)
    if slot is not None:
        _record_missed_until(
            context, old_schedule, slot, "ScheduleChanged", "the schedule changed before a run could start"
        )


def _record_missed_until(
    context: ReconcileContext, schedule: Schedule, slot: datetime, reason: str, detail: str
) -> None:
    """Record the unhandled slots up to and including `slot` as missed.

    If the status shows why the last one was blocked, that overrides `reason` and `detail`.
    """
    since = handled_until(context.status) or slot
    count = schedule.count_between(since, slot, MAX_MISSED_SLOTS)
    waiting = context.status.waiting
    ready = context.status.condition("BackupReady")
    if waiting is not None and (waiting.slot == slot or waiting.trigger is not Trigger.SCHEDULED):
        reason, detail = _explain_wait(context, waiting)
    elif ready is not None and ready.reason == "InvalidDocument":
        reason = ready.reason
        detail = ready.message
    summary = f"the slot {_format_slot(slot)} was missed"
    if count > 1:
        or_more = " or more" if count == MAX_MISSED_SLOTS else ""
        summary = (
            f"{count}{or_more} slots from {_format_slot(schedule.next_after(since))} "
            f"to {_format_slot(slot)} were missed"
        )
    message = f"{summary}: {detail}"
    record_failure(context, PastSlot(slot, SlotState.MISSED, count), reason, message, new_failures=count)
    mark_slot_handled(context, slot)
    context.update_status(waiting=None)
    context.add_event("BackupMissed", message, warning=True)


def _explain_wait(context: ReconcileContext, waiting: WaitingSlot) -> tuple[str, str]:
    """Return the reason and message for a slot that was blocked.

    If the server was the cause, it is probed again, since the earlier result may be stale.
    """
    health = context.observed.health
    if not (context.observed.can_probe_health and is_leader_problem(waiting.reason)):
        return waiting.reason, waiting.message
    if health is None:
        context.add_action(ProbeHealth())  # `decide` runs again with the result
        return waiting.reason, waiting.message
    if health.ready:
        return "SlotMissed", f"the server is ready now, but was not at the last probe ({waiting.reason})"
    return health.reason, health.message


def _format_slot(slot: datetime) -> str:
    return f"{slot:%Y-%m-%dT%H:%M:%SZ}"


def _set_suspended_condition(context: ReconcileContext, *, stopped: bool) -> None:
    if not stopped and context.status.condition("Suspended") is None:
        return
    if stopped:
        paused = context.document is not None and context.document.spec.paused
        reason = "Paused" if paused else "Suspended"
        context.set_condition("Suspended", "True", reason, "scheduled backups are skipped until resumed")
    else:
        context.set_condition("Suspended", "False", "Scheduled", "the schedule is active")
