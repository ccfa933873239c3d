"""Starts scheduled maintenance (scrubs, drills, prunes, copies), and records its results.

`maintenance_kinds` lists the kinds. Their runs hold no lock and block no backup. Each cluster has at most one
maintenance run at a time.
"""

from datetime import datetime, timedelta

from msgspec.structs import replace

from bao_backup.core.catalog.names import Task, task_run_name
from bao_backup.core.documents.cluster import OpenBaoCluster
from bao_backup.core.documents.secondary_targets import COPY
from bao_backup.core.documents.status import (
    TARGET_MOVED,
    ActiveMaintenance,
    FinishedMaintenance,
    MaintenanceStatus,
    ObservedSchedule,
)
from bao_backup.core.errors.base import InterruptedRunError
from bao_backup.core.errors.drill import DAMAGE_REASONS
from bao_backup.core.reconcile.backup.conditions import record_copy_observations, remove_copy_observations
from bao_backup.core.reconcile.backup.context import ReconcileContext
from bao_backup.core.reconcile.backup.fallback import PRIMARY_WORKS
from bao_backup.core.reconcile.backup.last_backup import record_run_listing
from bao_backup.core.reconcile.backup.maintenance_kinds import (
    MaintenanceKind,
    MaintenanceSpec,
    list_maintenance_kinds,
)
from bao_backup.core.reconcile.backup.maintenance_retries import (
    is_failure_unresolved,
    retry_maintenance_after_copy,
)
from bao_backup.core.reconcile.backup.observed import Run, RunState, StartTask
from bao_backup.core.reconcile.backup.preflight import check_restore_hold
from bao_backup.core.reconcile.backup.run_status import record_check_times, record_holdings, record_warnings
from bao_backup.core.run.outcome import Outcome, Result
from bao_backup.core.schedule.cron import Schedule
from bao_backup.core.verify.scrub import NOTHING_READ

#: A run that does not exist this long after its start is considered lost.
LOST_AFTER = timedelta(minutes=5)
#: The delay before checking whether another maintenance run has finished. A runtime wakes the cluster sooner.
REQUEUE_AFTER = timedelta(seconds=60)
#: The delay before retrying a failed copy that has no schedule.
RETRY_COPY_AFTER = timedelta(minutes=15)
#: The lower bound for the default validity of a success, which lasts until the second slot after it.
MIN_VALIDITY = timedelta(days=1)
#: The OpenBao operator's schema limits for `restoreTest`.
_MAX_REASON_LENGTH = 64
_MAX_MESSAGE_LENGTH = 512


def reconcile_maintenance(context: ReconcileContext) -> list[datetime]:
    """Record finished maintenance runs, and start those that are due. Return the times to requeue.

    While there is no valid document, active runs are tracked but no new run starts.
    """
    kinds = _list_kinds(context)
    for kind in kinds:
        _reconcile_active_run(context, kind)
    # Only one kind runs at a time. The least recently run comes first, so that a frequent one cannot starve
    # the others. A fallback's handover takes priority, so that other targets copy from a complete primary.
    by_priority = sorted(
        kinds,
        key=lambda kind: (
            not _awaits_handover(context, kind),
            _last_finish_timestamp(_get_status(context, kind)),
        ),
    )
    requeue_times = [_reconcile_next_run(context, kind) for kind in by_priority]
    return [requeue_at for requeue_at in requeue_times if requeue_at is not None]


def _list_kinds(context: ReconcileContext) -> tuple[MaintenanceKind, ...]:
    return list_maintenance_kinds(context.backup_spec, context.status)


def _get_status(context: ReconcileContext, kind: MaintenanceKind) -> MaintenanceStatus:
    return kind.get_status(context.status) or MaintenanceStatus()


def _start_task(context: ReconcileContext, kind: MaintenanceKind, name: str) -> None:
    """Add the action that starts the maintenance run `name`."""
    source = _fallback_copy_source(context, kind) if kind.task is Task.COPY else ""
    reads_primary = not source and (not kind.target or kind.task is Task.COPY)
    expected_backup = context.expected_backup_key if reads_primary else ""
    latest = context.status.latest_snapshot
    cluster_id = latest.cluster_id if latest else ""
    context.add_action(
        StartTask(
            name=name, earlier=expected_backup, target=kind.target, source=source, cluster_id=cluster_id
        )
    )


def _get_spec(context: ReconcileContext, kind: MaintenanceKind) -> MaintenanceSpec | None:
    backup = context.backup_spec
    return kind.spec(backup) if backup else None


def _last_finish_timestamp(status: MaintenanceStatus) -> float:
    return status.last.finished_at.timestamp() if status.last and status.last.finished_at else 0.0


def _reconcile_active_run(context: ReconcileContext, kind: MaintenanceKind) -> None:
    """Track the kind's active run, or clear its status if the document no longer configures it."""
    status = _get_status(context, kind)
    if context.document is not None and _get_spec(context, kind) is None:
        if kind.get_status(context.status) is not None:
            context.status = kind.replace_status(context.status, None)
            context.remove_condition(kind.condition)
            record_warnings(context, kind.display_name, None)
            if kind.task is Task.COPY:
                remove_copy_observations(context, kind.target or COPY)
    elif status.active is not None:
        new_status = _track_run(context, kind, status, status.active)
        context.status = kind.replace_status(context.status, new_status)


def _reconcile_next_run(context: ReconcileContext, kind: MaintenanceKind) -> datetime | None:
    """Start the next run of this kind of maintenance if it is due. Return the time to requeue.

    Also sets the kind's condition to Overdue if its last successful run is too old.
    """
    document = context.document
    spec = _get_spec(context, kind)
    if document is None or spec is None:
        return None
    status, requeue_at = _start_if_due(context, kind, _get_status(context, kind), document, spec)
    requeue_at = _check_overdue(context, kind, status, _valid_until(status, document, spec), requeue_at)
    if status != MaintenanceStatus():
        context.status = kind.replace_status(context.status, status)
    return requeue_at


# --- starting a run ----------------------------------------------------------------------------


def _start_if_due(
    context: ReconcileContext,
    kind: MaintenanceKind,
    status: MaintenanceStatus,
    document: OpenBaoCluster,
    spec: MaintenanceSpec,
) -> tuple[MaintenanceStatus, datetime | None]:
    """Start a run if one is due and no other is active. Return the new status and the requeue time."""
    observed = context.observed
    now = context.now
    requeue_at: datetime | None = None
    slot: datetime | None = None
    assert document.spec.backup is not None  # noqa: S101 - `spec` is a part of it
    zone = document.spec.backup.time_zone
    if spec.every_successful_backups:
        if status.last is None:  # the first run is expected from now on, not since the cluster's first backup
            status, _ = _track_schedule(status, spec.schedule, zone, now)
        new_backups = context.status.successful_backups - status.last_backup_count
        requeue_at = _copy_retry_time(kind, status)
        if new_backups >= spec.every_successful_backups or (requeue_at is not None and requeue_at <= now):
            slot = now.replace(microsecond=0)
            requeue_at = None
    else:
        status, since = _track_schedule(status, spec.schedule, zone, now)
        schedule = Schedule.parse(spec.schedule, zone)
        slot = schedule.latest_between(since, now)
        requeue_at = schedule.next_after(now)
    if slot is None and (status.repeat_due or _awaits_handover(context, kind)):
        slot = now.replace(microsecond=0)
    if slot is None or status.active is not None:
        return status, requeue_at
    name = task_run_name(kind.task, observed.name, slot, kind.target)
    if status.last is not None and status.last.name == name:  # the last run began in this second
        return status, slot + timedelta(seconds=1)
    if document.spec.paused or check_restore_hold(document) or observed.stopping or observed.terminating:
        return status, requeue_at
    would_copy_plaintext = kind.task is Task.COPY and observed.unmet_encryption(kind.target or COPY)
    if would_copy_plaintext or _lacks_source(context, kind):
        return status, requeue_at  # it starts once the document is corrected, or after the next backup
    if not observed.has_maintenance_capacity or any(
        _get_status(context, other).active for other in _list_kinds(context)
    ):
        context.maintenance_waits = True
        return status, now + REQUEUE_AFTER
    _start_task(context, kind, name)
    context.add_event(f"{kind.event}Started", name)
    new_status = replace(
        status,
        active=ActiveMaintenance(name=name, started_at=now),
        last_scheduled_at=slot,
        last_backup_count=context.status.successful_backups,
        repeat_due=False,
    )
    return new_status, requeue_at


def _copy_retry_time(kind: MaintenanceKind, status: MaintenanceStatus) -> datetime | None:
    """Return when to retry a failed copy that has no schedule of its own, or None for no retry.

    Such a copy otherwise runs only after the next backup, which may be a day away. A copy that found damage
    is not retried, since the damage persists.
    """
    last_run = status.last
    if (
        kind.task is not Task.COPY
        or last_run is None
        or last_run.outcome == "Passed"
        or last_run.reason in DAMAGE_REASONS
    ):
        return None
    return None if status.active else last_run.finished_at + RETRY_COPY_AFTER


def _is_primary_failing(context: ReconcileContext) -> bool:
    condition = context.status.condition(PRIMARY_WORKS)
    return condition is not None and condition.status == "False"


def _lacks_source(context: ReconcileContext, kind: MaintenanceKind) -> bool:
    """Return whether a copy or a drill has nothing to read, because the primary target is new or fails."""
    if context.status.condition(TARGET_MOVED):
        return kind.task in {Task.COPY, Task.DRILL}
    is_secondary_copy = bool(kind.target) and kind.task is Task.COPY
    return is_secondary_copy and _is_primary_failing(context) and not _fallback_copy_source(context, kind)


def _fallback_names(context: ReconcileContext) -> tuple[str, ...]:
    backup = context.backup_spec
    return backup.fallback_names if backup else ()


def _fallback_copy_source(context: ReconcileContext, kind: MaintenanceKind) -> str:
    """Return the name of the fallback target that a copy must read from instead of the primary target.

    That is the fallback target that stored the last backup. Returns an empty string if the last backup went
    to the primary target, or to the copy's own destination.
    """
    last_backup = context.status.last_successful_backup
    source = last_backup.target if last_backup else ""
    return source if source != kind.target and source in _fallback_names(context) else ""


def _awaits_handover(context: ReconcileContext, kind: MaintenanceKind) -> bool:
    """Return whether `kind` is the copy for a fallback target that still has to hand over its backups.

    While the primary target fails, backups go to a fallback target. Once the primary has recovered, the copy
    run of that fallback first transfers them to the primary. Until that run succeeds, it is tried once after
    each backup, regardless of its schedule.
    """
    primary_works = context.status.condition(PRIMARY_WORKS)
    status = _get_status(context, kind)
    if kind.task is not Task.COPY or kind.target not in _fallback_names(context):
        return False
    if (
        primary_works is None
        or primary_works.status != "True"
        or status.last_backup_count >= context.status.successful_backups
    ):
        return False
    return status.last_success_time is None or status.last_success_time < primary_works.last_transition_time


def _track_schedule(
    status: MaintenanceStatus, expression: str, zone: str, now: datetime
) -> tuple[MaintenanceStatus, datetime]:
    """Return the status with the current schedule, and the time after which slots are due.

    That time is the last handled slot, or when the schedule was first seen. If it is in the future, because a
    clock was wrong, slots count from now.
    """
    schedule = status.schedule
    if schedule is not None and (schedule.expression, schedule.time_zone) == (expression, zone):
        since = max(schedule.since, status.last_scheduled_at or schedule.since)
        if since <= now:
            return status, since
    schedule = ObservedSchedule(expression=expression, time_zone=zone, since=now)
    return replace(status, schedule=schedule, last_scheduled_at=None), now


# --- recording a result ------------------------------------------------------------------------


def _track_run(
    context: ReconcileContext, kind: MaintenanceKind, status: MaintenanceStatus, active: ActiveMaintenance
) -> MaintenanceStatus:
    """Return the status after checking the active run: restart it if missing, record it if it ended."""
    run = next((run for run in context.observed.task_runs if run.name == active.name), None)
    if run is not None and run.state is RunState.UNFINISHED:
        return status
    if run is None and context.document is not None and context.now < active.started_at + LOST_AFTER:
        _start_task(context, kind, active.name)
        return status
    return _record_result(context, kind, status, _result_or_failure(run, active, context.now))


def _result_or_failure(run: Run | None, active: ActiveMaintenance, now: datetime) -> Result:
    """Return the run's result, or build a failure if the run is lost or belongs to another manager."""
    if run is not None and run.result is not None:
        return run.result
    reason = "RunLost" if run is None else "AnotherManager"
    detail = "no longer exists" if run is None else "belongs to another manager"
    return Result(
        outcome=Outcome.FAILED,
        reason=reason,
        message=f"the run {active.name} {detail}; the next one starts on schedule",
        exit_code=InterruptedRunError.exit_code,
        started=active.started_at,
        finished=now,
    )


def _record_result(
    context: ReconcileContext, kind: MaintenanceKind, status: MaintenanceStatus, result: Result
) -> MaintenanceStatus:
    """Record a finished run in conditions and events, and return the kind's new status."""
    assert status.active is not None  # noqa: S101 - only an active run has a result
    last_run = FinishedMaintenance(
        name=status.active.name,
        finished_at=result.finished,
        outcome="Passed" if result.succeeded else "Failed",
        reason=result.reason[:_MAX_REASON_LENGTH],
        message=result.message[:_MAX_MESSAGE_LENGTH],
        key=result.key,
        digest=f"sha256:{result.sha256}" if result.sha256 else "",
    )
    # `repeat_due` survives a failure, because this run may have started before the problem was repaired.
    had_failed = status.last is not None and status.last.outcome != "Passed"
    status = replace(
        status,
        active=None,
        last=last_run,
        repeat_due=status.repeat_due and not result.succeeded,
        last_verified_time=result.last_verified or status.last_verified_time,
    )
    record_warnings(context, kind.display_name, result)
    record_run_listing(context, result, status.last_backup_count)
    if kind.task is Task.COPY:
        record_holdings(context, kind.target or COPY, result, after_failure=had_failed)
        record_copy_observations(context, kind.target or COPY, result)
        retry_maintenance_after_copy(context, kind.target, result)
    if not kind.target:
        record_check_times(context, result)
    if result.succeeded:
        condition_status = "Unknown" if result.reason == NOTHING_READ else "True"
        if not is_failure_unresolved(context, kind, result):
            context.set_condition(
                kind.condition, condition_status, result.reason, result.message, since=result.finished
            )
        context.add_event(f"{kind.event}Completed", "; ".join((result.message, *result.warnings)))
        if kind.task is Task.DRILL:
            seconds = result.recovery_seconds
            context.update_status(last_recovery_duration=f"{seconds:.1f}s" if seconds else "")
        if result.reason != NOTHING_READ:
            return replace(status, last_success_time=result.finished)
        # A scrub that had nothing to read is no success. In a target that waits for its first backup, its
        # schedule starts anew, so that it does not become overdue.
        return (
            status
            if result.stored or _has_verify_objective(context, kind)
            else replace(status, schedule=None)
        )
    # An interrupted run says nothing about the backups, so the previous result stays valid. Likewise, a run
    # that could not read them does not clear damage that an earlier run found.
    previous = context.status.condition(kind.condition)
    hides_damage = (
        previous is not None and previous.reason in DAMAGE_REASONS and result.reason not in DAMAGE_REASONS
    )
    if result.exit_code != InterruptedRunError.exit_code and not hides_damage:
        context.set_condition(kind.condition, "False", result.reason, result.message, since=result.finished)
    context.add_event(f"{kind.event}Failed", f"{result.reason}: {result.message}", warning=True)
    return status


def _has_verify_objective(context: ReconcileContext, kind: MaintenanceKind) -> bool:
    """Return whether `maxVerifyAge` sets this scrub's deadline. It applies only to the primary target."""
    objectives = context.backup_spec.objectives if context.backup_spec else None
    return not kind.target and objectives is not None and bool(objectives.max_verify_age)


def _valid_until(
    status: MaintenanceStatus, document: OpenBaoCluster, spec: MaintenanceSpec
) -> datetime | None:
    """Return when the maintenance becomes overdue unless it succeeds again; None if it never succeeded."""
    last_success = status.last_success_time
    backup = document.spec.backup
    if last_success is None or backup is None:
        return None
    if spec.valid_for is not None:
        return last_success + spec.valid_for
    schedule = Schedule.parse(spec.schedule, backup.time_zone)
    # A run may take longer than the time between two slots.
    return max(schedule.next_after(schedule.next_after(last_success)), last_success + MIN_VALIDITY)


def _check_overdue(
    context: ReconcileContext,
    kind: MaintenanceKind,
    status: MaintenanceStatus,
    valid_until: datetime | None,
    requeue_at: datetime | None,
) -> datetime | None:
    """Set the kind's condition to Overdue if its last successful run expired at `valid_until`.

    Returns `requeue_at`, brought forward to `valid_until` if the condition will become overdue earlier.
    """
    condition = context.status.condition(kind.condition)
    last_success = status.last_success_time
    if condition is None or condition.status != "True" or last_success is None or valid_until is None:
        return requeue_at
    if context.now < valid_until:
        return valid_until if requeue_at is None else min(requeue_at, valid_until)
    message = f"the last success was at {last_success:%Y-%m-%d %H:%M} UTC"
    context.set_condition(kind.condition, "False", "Overdue", message)
    context.add_event(f"{kind.event}Overdue", message, warning=True)
    return requeue_at
