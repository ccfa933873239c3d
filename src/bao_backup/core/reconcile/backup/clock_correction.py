"""Corrects a status that was written while the manager's clock was ahead.

Without the correction no slot would be due until the false time has come.
"""

from __future__ import annotations

from datetime import datetime, timedelta

from msgspec.structs import replace

from bao_backup.core.documents.status import Attempt, BackupStatus, ObservedSchedule, RepeatedSlots
from bao_backup.core.reconcile.backup.due_run import handled_until
from bao_backup.core.reconcile.backup.round import Round

#: A time that is later than now by more than this was written while a clock was ahead.
TOLERANCE = timedelta(minutes=1)
#: The newest slot is looked for in this time before now.
_SEARCHED = timedelta(days=366)


def correct_clock(current: Round) -> None:
    """Replace times in the future, and count slots from the last one that was handled at a right time."""
    repeated, handled = current.status.repeated_slots, handled_until(current.status)
    if repeated is not None and repeated.until < current.now:
        current.change(repeated_slots=None)
    if handled is not None and _is_future(handled, current.now):
        _count_slots_again(current, handled)
    corrected = _without_future(current.status, current.now)
    if corrected != current.status or corrected.schedule != current.observed.status.schedule:
        message = "the clock was ahead when the status was written: its times have been corrected"
        current.report("ClockWasAhead", message, warning=True)
    current.status = corrected


def _count_slots_again(current: Round, handled: datetime) -> None:
    """Forget the slots that were handled ahead of time. The names of their runs stay taken."""
    status, now = current.status, current.now
    numbers = [each.number for each in (status.attempt, status.repeated_slots) if each is not None]
    schedule = status.schedule
    if schedule is not None and _is_future(schedule.since, now):
        schedule = replace(schedule, since=_before_newest_slot(current, schedule))
    current.change(
        schedule=schedule,
        last_attempt_scheduled_time=None,
        repeated_slots=RepeatedSlots(until=handled, number=max(numbers, default=1) + 1),
    )


def _before_newest_slot(current: Round, seen: ObservedSchedule) -> datetime:
    """The moment from which the newest slot is due. It is unknown whether that slot was handled."""
    document, now = current.document, current.now
    if document is None or document.spec.backup is None or document.spec.backup.schedule != seen.expression:
        return now
    newest = document.schedule.newest_started(now - _SEARCHED, now)
    return now if newest is None else newest - timedelta(microseconds=1)


def _without_future(status: BackupStatus, now: datetime) -> BackupStatus:
    """The status with now in place of each time in the future that says when something happened."""

    def corrected(moment: datetime | None) -> datetime | None:
        return now if moment is not None and _is_future(moment, now) else moment

    success, check = status.last_successful_backup, status.check
    return replace(
        status,
        last_backup_time=corrected(status.last_backup_time),
        last_attempt_time=corrected(status.last_attempt_time),
        last_failure_time=corrected(status.last_failure_time),
        last_successful_backup=replace(success, time=corrected(success.time)) if success else None,
        attempt=_corrected_attempt(status.attempt, now),
        deferred=_corrected_attempt(status.deferred, now),
        check=replace(check, accepted=corrected(check.accepted)) if check else None,
        conditions=tuple(
            replace(each, last_transition_time=corrected(each.last_transition_time))
            for each in status.conditions
        ),
    )


def _corrected_attempt(attempt: Attempt | None, now: datetime) -> Attempt | None:
    """The attempt without a start in the future; a slot in the future is not tried again."""
    if attempt is None:
        return None
    if _is_future(attempt.accepted, now):
        attempt = replace(attempt, accepted=now)
    if attempt.retry_at is not None and not attempt.settled and _is_future(attempt.slot, now):
        attempt = replace(attempt, settled=True)
    return attempt


def _is_future(moment: datetime, now: datetime) -> bool:
    return moment > now + TOLERANCE
