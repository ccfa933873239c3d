"""Follows the schedule: since when its slots count, and which of them were missed."""

from __future__ import annotations

from datetime import datetime, timedelta

from msgspec.structs import replace

from bao_backup.core.catalog.backups import Trigger
from bao_backup.core.documents.backup import BackupSpec
from bao_backup.core.documents.slot_history import PastSlot, SlotState
from bao_backup.core.documents.status import ObservedSchedule, WaitingSlot
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.reconcile.backup.due_run import (
    deadline_of_slot,
    handled_until,
    newest_slot,
    schedule_stopped,
)
from bao_backup.core.reconcile.backup.observed import ProbeHealth
from bao_backup.core.reconcile.backup.preflight import is_of_server
from bao_backup.core.reconcile.backup.round import Round
from bao_backup.core.reconcile.backup.run_status import record_failure
from bao_backup.core.schedule.cron import Schedule

#: So many missed slots are counted at once, at most.
MOST_COUNTED = 1000


def follow_schedule(current: Round, backup: BackupSpec) -> None:
    """Count slots from the moment that a schedule is first seen, changed or resumed.

    A slot that is open when the schedule changes is missed.
    """
    if current.status.first_seen is None or current.status.first_seen > current.now:
        current.change(first_seen=current.now.replace(microsecond=0))
    stopped = schedule_stopped(current.observed)
    _set_suspended(current, stopped=stopped)
    if stopped:
        current.change(schedule=None)
        return
    seen = current.status.schedule
    if seen is None or (seen.expression, seen.time_zone) != (backup.schedule, backup.time_zone):
        if seen is not None:
            _leave(current, seen, backup)
        started = ObservedSchedule(expression=backup.schedule, time_zone=backup.time_zone, since=current.now)
        current.change(schedule=started)


def record_missed(current: Round, schedule: Schedule) -> None:
    """Count the slots that no run could start for: a backup that was not made is a failure."""
    since, newest = handled_until(current.status), newest_slot(schedule, current.status, current.now)
    if since is None or newest is None:
        return
    slot: datetime | None = newest
    if current.now < deadline_of_slot(current.document, newest):
        slot = schedule.latest_between(since, newest - timedelta(microseconds=1))
    if slot is not None:
        _miss(current, schedule, slot, "SlotMissed", "no manager was able to start a run")


def mark_handled(current: Round, slot: datetime) -> None:
    """Write down that the slot was attempted or missed.

    The time up to which slots were handled before is kept, too: where the clock turns out to have been
    ahead, slots are counted from there.
    """
    before, schedule = handled_until(current.observed.status), current.status.schedule
    if schedule is not None and before is not None and schedule.since < before < slot:
        current.change(schedule=replace(schedule, since=before))
    current.change(last_attempt_scheduled_time=slot)


def _leave(current: Round, seen: ObservedSchedule, backup: BackupSpec) -> None:
    observed = current.observed
    identity = observed.document.identity if observed.document else observed.uid
    try:
        old = Schedule.parse(seen.expression, seen.time_zone, backup.jitter_seconds, identity)
    except ConfigurationError:  # its time zone is no longer in the database: its slots are unknown
        return
    slot = newest_slot(old, current.status, current.now)
    if slot is not None:
        _miss(current, old, slot, "ScheduleChanged", "the schedule changed before a run could start")


def _miss(current: Round, schedule: Schedule, slot: datetime, reason: str, why: str) -> None:
    """Count the slots up to this one as failures, with the reason why the last one waited if it is known."""
    since = handled_until(current.status) or slot
    count = schedule.count_between(since, slot, MOST_COUNTED)
    waiting, ready = current.status.waiting, current.status.condition("BackupReady")
    if waiting is not None and (waiting.slot == slot or waiting.trigger is not Trigger.SCHEDULED):
        reason, why = _why_it_waits(current, waiting)
    elif ready is not None and ready.reason == "InvalidDocument":
        reason, why = ready.reason, ready.message
    which = f"the slot {_time(slot)} was missed"
    if count > 1:
        more = " or more" if count == MOST_COUNTED else ""
        which = f"{count}{more} slots from {_time(schedule.next_after(since))} to {_time(slot)} were missed"
    message = f"{which}: {why}"
    record_failure(current, PastSlot(slot, SlotState.MISSED, count), reason, message, slots=count)
    mark_handled(current, slot)
    current.change(waiting=None)
    current.report("BackupMissed", message, warning=True)


def _why_it_waits(current: Round, waiting: WaitingSlot) -> tuple[str, str]:
    """The reason and the message of a slot that waited. The answer of an earlier probe may be outdated."""
    health = current.observed.health
    if not (current.observed.can_probe_health and is_of_server(waiting.reason)):
        return waiting.reason, waiting.message
    if health is None:
        current.act(ProbeHealth())  # this decision is made again, with the answer
        return waiting.reason, waiting.message
    if health.ready:
        return "SlotMissed", f"the server is ready now, but was not at the last probe ({waiting.reason})"
    return health.reason, health.message


def _time(slot: datetime) -> str:
    return f"{slot:%Y-%m-%dT%H:%M:%SZ}"


def _set_suspended(current: Round, *, stopped: bool) -> None:
    if not stopped and current.status.condition("Suspended") is None:
        return
    if stopped:
        paused = current.document is not None and current.document.spec.paused
        reason = "Paused" if paused else "Suspended"
        current.set_condition("Suspended", "True", reason, "scheduled backups are skipped until resumed")
    else:
        current.set_condition("Suspended", "False", "Scheduled", "the schedule is active")
