"""Scheduled work beside the backups: when it starts, and what its end means.

`upkeep_table` has the kinds. Their runs hold no lock and block no backup. A cluster has one at a time.
"""

from __future__ import annotations

from datetime import datetime, timedelta

from msgspec.structs import replace

from bao_backup.core.catalog.names import Task, task_run_name
from bao_backup.core.documents.cluster import OpenBaoCluster
from bao_backup.core.documents.secondary_targets import COPY
from bao_backup.core.documents.status import ActiveUpkeep, FinishedUpkeep, ObservedSchedule, UpkeepStatus
from bao_backup.core.errors.base import InterruptedRunError
from bao_backup.core.errors.drill import DAMAGE
from bao_backup.core.reconcile.backup.conditions import forget_holds, record_holds_of_copy
from bao_backup.core.reconcile.backup.fallback import PRIMARY_WORKS
from bao_backup.core.reconcile.backup.maintenance_kinds import Upkeep, UpkeepSpec, kinds_of
from bao_backup.core.reconcile.backup.maintenance_retries import failure_stands, repeat_after_copy
from bao_backup.core.reconcile.backup.observed import Run, RunState, StartTask
from bao_backup.core.reconcile.backup.preflight import restore_hold
from bao_backup.core.reconcile.backup.round import Round
from bao_backup.core.reconcile.backup.run_status import record_checks, record_holdings, record_warnings
from bao_backup.core.run.outcome import Outcome, Result
from bao_backup.core.schedule.cron import Schedule
from bao_backup.core.verify.scrub import NOTHING_READ

#: A run that is not observed so long after its start is lost.
LOST_AFTER = timedelta(minutes=5)
#: How soon to check whether another run has ended.
REQUEUE_AFTER = timedelta(seconds=60)
#: How soon to repeat a copy that failed, if it has no schedule.
RETRY_COPY_AFTER = timedelta(minutes=15)
#: A success that is valid until the second slot after it is valid at least so long.
LEAST_VALID = timedelta(days=1)
#: The existing operator's limits for `restoreTest`.
_LONGEST_REASON, _LONGEST_MESSAGE = 64, 512


def settle_upkeep(current: Round) -> list[datetime]:
    """Record the runs that ended, and start those that are due. Returns when to look again.

    While no valid document is in force, runs are followed and none starts.
    """
    kinds = _kinds(current)
    for kind in kinds:
        _settle_end(current, kind)
    # One runs at a time. The kind that ran longest ago comes first, so that a frequent one keeps none out.
    # Only a fallback's handover comes before it: the other targets then copy from a complete primary one.
    in_turn = sorted(
        kinds, key=lambda kind: (not _awaits_handover(current, kind), _last_end(_status_of(current, kind)))
    )
    wakes = [_settle_start(current, kind) for kind in in_turn]
    return [wake for wake in wakes if wake is not None]


def _kinds(current: Round) -> tuple[Upkeep, ...]:
    return kinds_of(current.document.spec.backup if current.document else None, current.status)


def _status_of(current: Round, kind: Upkeep) -> UpkeepStatus:
    return kind.status_in(current.status) or UpkeepStatus()


def _start_task(current: Round, kind: Upkeep, name: str) -> None:
    source = _source_of_copies(current, kind) if kind.task is Task.COPY else ""
    reads_primary = not source and (not kind.target or kind.task is Task.COPY)
    earlier = current.known_backup if reads_primary else ""
    current.act(StartTask(name=name, earlier=earlier, target=kind.target, source=source))


def _spec_of(current: Round, kind: Upkeep) -> UpkeepSpec | None:
    document = current.document
    return kind.spec(document.spec.backup) if document and document.spec.backup else None


def _last_end(status: UpkeepStatus) -> float:
    return status.last.finished_at.timestamp() if status.last and status.last.finished_at else 0.0


def _settle_end(current: Round, kind: Upkeep) -> None:
    status = _status_of(current, kind)
    if current.document is not None and _spec_of(current, kind) is None:
        if kind.status_in(current.status) is not None:
            current.status = kind.put_into(current.status, None)
            current.remove_condition(kind.condition)
            record_warnings(current, kind.words, None)
            if kind.task is Task.COPY:
                forget_holds(current, kind.target or COPY)
    elif status.active is not None:
        followed = _follow(current, kind, status, status.active)
        current.status = kind.put_into(current.status, followed)


def _settle_start(current: Round, kind: Upkeep) -> datetime | None:
    document, spec = current.document, _spec_of(current, kind)
    if document is None or spec is None:
        return None
    status, wake = _start_if_due(current, kind, _status_of(current, kind), document, spec)
    wake = _expire(current, kind, status, _valid_until(status, document, spec), wake)
    if status != UpkeepStatus():
        current.status = kind.put_into(current.status, status)
    return wake


# --- the start of a run ------------------------------------------------------------------------


def _start_if_due(
    current: Round, kind: Upkeep, status: UpkeepStatus, document: OpenBaoCluster, spec: UpkeepSpec
) -> tuple[UpkeepStatus, datetime | None]:
    """Start the run that is due, unless another one is under way. Returns when the next one is due."""
    observed, now, wake = current.observed, current.now, None
    slot: datetime | None = None
    if spec.every_successful_backups:
        count = current.status.successful_backups - status.last_backup_count
        wake = _retry_at(kind, status)
        if count >= spec.every_successful_backups or (wake is not None and wake <= now):
            slot, wake = now.replace(microsecond=0), None
    elif document.spec.backup is not None:
        status, since = _follow_schedule(status, spec.schedule, document.spec.backup.time_zone, now)
        schedule = Schedule.parse(spec.schedule, document.spec.backup.time_zone)
        slot, wake = schedule.latest_between(since, now), schedule.next_after(now)
    if slot is None and (status.repeat_due or _awaits_handover(current, kind)):
        slot = now.replace(microsecond=0)
    if slot is not None and slot == status.last_scheduled_at:  # the name is taken
        return status, slot + timedelta(seconds=1)
    if slot is None or status.active is not None:
        return status, wake
    if document.spec.paused or restore_hold(document) or observed.stopping or observed.terminating:
        return status, wake
    if (
        kind.target
        and kind.task is Task.COPY
        and _primary_fails(current)
        and not _source_of_copies(current, kind)
    ):
        return status, wake  # there is nothing to read; its next backup makes the copy due
    if not observed.upkeep_room or any(_status_of(current, each).active for each in _kinds(current)):
        return status, now + REQUEUE_AFTER
    name = task_run_name(kind.task, observed.name, slot, kind.target)
    _start_task(current, kind, name)
    current.report(f"{kind.event}Started", name)
    started = replace(
        status,
        active=ActiveUpkeep(name=name, started_at=now),
        last_scheduled_at=slot,
        last_backup_count=current.status.successful_backups,
        repeat_due=False,
    )
    return started, wake


def _retry_at(kind: Upkeep, status: UpkeepStatus) -> datetime | None:
    """When to repeat a failed copy that follows backups: the next one may be a day away. Damage stays."""
    last = status.last
    if kind.task is not Task.COPY or last is None or last.outcome == "Passed" or last.reason in DAMAGE:
        return None
    return None if status.active else last.finished_at + RETRY_COPY_AFTER


def _primary_fails(current: Round) -> bool:
    condition = current.status.condition(PRIMARY_WORKS)
    return condition is not None and condition.status == "False"


def _fallback_names(current: Round) -> tuple[str, ...]:
    backup = current.document.spec.backup if current.document else None
    return backup.fallback_names if backup else ()


def _source_of_copies(current: Round, kind: Upkeep) -> str:
    """The fallback that took the last backup, which the other targets then copy from. Else empty."""
    last = current.status.last_successful_backup
    source = last.target if last else ""
    return source if source != kind.target and source in _fallback_names(current) else ""


def _awaits_handover(current: Round, kind: Upkeep) -> bool:
    """Whether this is the copy to a fallback, and none has succeeded since the primary target came back.

    That copy first brings the fallback's own backups into the primary target. It does not wait for its
    schedule, and is tried once for each backup.
    """
    back, status = current.status.condition(PRIMARY_WORKS), _status_of(current, kind)
    if kind.task is not Task.COPY or kind.target not in _fallback_names(current):
        return False
    if back is None or back.status != "True" or status.last_backup_count >= current.status.successful_backups:
        return False
    return status.last_success_time is None or status.last_success_time < back.last_transition_time


def _follow_schedule(
    status: UpkeepStatus, expression: str, zone: str, now: datetime
) -> tuple[UpkeepStatus, datetime]:
    """Since when slots count: the last one that was handled, or when the schedule was first seen.

    If the last one is in the future, because a clock was wrong, slots count from now.
    """
    seen = status.schedule
    if seen is not None and (seen.expression, seen.time_zone) == (expression, zone):
        since = max(seen.since, status.last_scheduled_at or seen.since)
        if since <= now:
            return status, since
    seen = ObservedSchedule(expression=expression, time_zone=zone, since=now)
    return replace(status, schedule=seen, last_scheduled_at=None), now


# --- its end -----------------------------------------------------------------------------------


def _follow(current: Round, kind: Upkeep, status: UpkeepStatus, active: ActiveUpkeep) -> UpkeepStatus:
    run = next((run for run in current.observed.task_runs if run.name == active.name), None)
    if run is not None and run.state is RunState.UNFINISHED:
        return status
    if run is None and current.document is not None and current.now < active.started_at + LOST_AFTER:
        _start_task(current, kind, active.name)
        return status
    return _record(current, kind, status, _result_of(run, active, current.now))


def _result_of(run: Run | None, active: ActiveUpkeep, now: datetime) -> Result:
    """The result of the run. A run without one has failed."""
    if run is not None and run.result is not None:
        return run.result
    reason = "RunLost" if run is None else "AnotherManager"
    why = "no longer exists" if run is None else "belongs to another manager"
    return Result(
        outcome=Outcome.FAILED,
        reason=reason,
        message=f"the run {active.name} {why}; the next one starts on schedule",
        exit_code=InterruptedRunError.exit_code,
        started=active.started_at,
        finished=now,
    )


def _record(current: Round, kind: Upkeep, status: UpkeepStatus, result: Result) -> UpkeepStatus:
    assert status.active is not None  # noqa: S101 - it was followed
    last = FinishedUpkeep(
        name=status.active.name,
        finished_at=result.finished,
        outcome="Passed" if result.succeeded else "Failed",
        reason=result.reason[:_LONGEST_REASON],
        message=result.message[:_LONGEST_MESSAGE],
        key=result.key,
        digest=f"sha256:{result.sha256}" if result.sha256 else "",
    )
    # A run that began before the repair may fail, and its repeat stays due.
    had_failed = status.last is not None and status.last.outcome != "Passed"
    status = replace(status, active=None, last=last, repeat_due=status.repeat_due and not result.succeeded)
    record_warnings(current, kind.words, result)
    if kind.task is Task.COPY:
        record_holdings(current, kind.target or COPY, result, after_failure=had_failed)
        record_holds_of_copy(current, kind.target or COPY, result)
        repeat_after_copy(current, kind.target, result)
    if not kind.target:
        record_checks(current, result)
    if result.succeeded:
        holds = "Unknown" if result.reason == NOTHING_READ else "True"
        if not failure_stands(current, kind, result):
            current.set_condition(kind.condition, holds, result.reason, result.message, since=result.finished)
        current.report(f"{kind.event}Completed", "; ".join((result.message, *result.warnings)))
        if kind.task is Task.DRILL:
            seconds = result.recovery_seconds
            current.change(last_recovery_duration=f"{seconds:.1f}s" if seconds else "")
        # A scrub that had nothing to read is no success for an objective.
        return status if result.reason == NOTHING_READ else replace(status, last_success_time=result.finished)
    # An interrupted run says nothing about the backups: the previous result stays valid.
    # Nor does a run that could not read them end the damage that an earlier one found.
    before = current.status.condition(kind.condition)
    hides_damage = before is not None and before.reason in DAMAGE and result.reason not in DAMAGE
    if result.exit_code != InterruptedRunError.exit_code and not hides_damage:
        current.set_condition(kind.condition, "False", result.reason, result.message, since=result.finished)
    current.report(f"{kind.event}Failed", f"{result.reason}: {result.message}", warning=True)
    return status


def _valid_until(status: UpkeepStatus, document: OpenBaoCluster, spec: UpkeepSpec) -> datetime | None:
    """How long the last success speaks for the backups. None without one."""
    success, backup = status.last_success_time, document.spec.backup
    if success is None or backup is None:
        return None
    if spec.valid_for is not None:
        return success + spec.valid_for
    schedule = Schedule.parse(spec.schedule, backup.time_zone)
    # A run may take longer than the time between two slots.
    return max(schedule.next_after(schedule.next_after(success)), success + LEAST_VALID)


def _expire(
    current: Round, kind: Upkeep, status: UpkeepStatus, end: datetime | None, wake: datetime | None
) -> datetime | None:
    """Change the condition where the last success is too old. Returns when to look again."""
    condition, success = current.status.condition(kind.condition), status.last_success_time
    if condition is None or condition.status != "True" or success is None or end is None:
        return wake
    if current.now < end:
        return end if wake is None else min(wake, end)
    message = f"the last success was at {success:%Y-%m-%d %H:%M} UTC"
    current.set_condition(kind.condition, "False", "Overdue", message)
    current.report(f"{kind.event}Overdue", message, warning=True)
    return wake
