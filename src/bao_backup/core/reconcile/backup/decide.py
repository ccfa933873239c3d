"""Decides the next status and actions for one cluster, from its observed state and the time.

`decide` is level-triggered: any wake-up may be lost and any action repeated, since each decision is made from
the whole state. Run names are derived from the slot, so starting a run is idempotent.
"""

from datetime import datetime, timedelta

from msgspec.structs import replace

from bao_backup.core.catalog.backups import Trigger
from bao_backup.core.catalog.names import restore_run_name
from bao_backup.core.documents.status import LOCK_HOLDER, OperationLock, StartRun
from bao_backup.core.reconcile.backup.clock_correction import correct_future_times
from bao_backup.core.reconcile.backup.conditions import (
    report_document_validity,
    report_insecure_connections,
    report_pending_pods,
    update_invalid_document_reason,
)
from bao_backup.core.reconcile.backup.config_check import reconcile_config_check
from bao_backup.core.reconcile.backup.context import ReconcileContext
from bao_backup.core.reconcile.backup.due_run import (
    DueRun,
    find_due_run,
    find_requested_run,
    format_accepted_requests,
    is_accepted,
    is_schedule_stopped,
    new_attempt,
)
from bao_backup.core.reconcile.backup.last_backup import report_target_move
from bao_backup.core.reconcile.backup.maintenance import reconcile_maintenance
from bao_backup.core.reconcile.backup.missed_slots import (
    mark_slot_handled,
    record_missed_slots,
    track_schedule,
)
from bao_backup.core.reconcile.backup.observed import (
    BackupDecision,
    Blocked,
    ClearTrigger,
    DeleteRun,
    Gate,
    Observed,
    ProbeHealth,
    RunState,
    StartTask,
)
from bao_backup.core.reconcile.backup.preflight import (
    HEALTH_UNKNOWN,
    describe_problems,
    effective_lock,
    preflight,
)
from bao_backup.core.reconcile.backup.run_status import RETRY_GRACE
from bao_backup.core.reconcile.backup.run_tracking import reconcile_runs

#: The delay before retrying a blocked slot, and before checking that a started run exists.
REQUEUE_AFTER = timedelta(seconds=60)
#: The server is probed once more this long before a slot expires or users are notified that it waits.
FINAL_PROBE_LEAD_TIME = timedelta(seconds=3)
#: The delay before checking that a request was cleared, so that its value may be used again.
REQUEUE_AFTER_CLEAR = timedelta(seconds=1)
#: The delay before checking again on a gate (see `Gate`) that has sent no heartbeat.
REQUEUE_AFTER_SILENT_GATE = timedelta(seconds=5)


def decide(observed: Observed, now: datetime) -> BackupDecision:
    """Return the status and lock to write, the actions to execute, and the time to requeue."""
    # A stale lock that a restore left behind must not block this reconcile.
    context = ReconcileContext(replace(observed, lock=effective_lock(observed)), now)
    _clear_handled_request(context)
    context.update_status(observed_generation=observed.generation)
    reconcile_runs(context)
    report_pending_pods(context)
    correct_future_times(context)
    report_target_move(context)
    _delete_orphaned_restore_runs(context)
    report_document_validity(context)
    report_insecure_connections(context)
    reconcile_config_check(context)
    maintenance_times = reconcile_maintenance(context)
    _delete_finished_tasks(context)
    document = context.document
    if document is None or document.spec.backup is None:
        _reconcile_unconfigured(context)
        return _build_decision(context, *maintenance_times)

    previous_failures = context.status.consecutive_failures
    track_schedule(context, document.spec.backup)
    record_missed_slots(context, document.schedule)
    if context.status.consecutive_failures == previous_failures:
        update_invalid_document_reason(context)
    due = find_due_run(context, document.schedule)
    requeue_at = None
    if due is not None:
        requeue_at = _try_to_start(context, due)
    elif not context.start_blocked:
        context.update_status(waiting=None)
    is_stopped = is_schedule_stopped(observed)
    context.update_status(next_scheduled_backup=None if is_stopped else document.schedule.next_after(now))
    attempt = context.status.attempt
    retry_at = attempt.retry_at if attempt is not None and not attempt.settled else None
    return _build_decision(
        context,
        requeue_at,
        *maintenance_times,
        None if is_stopped else document.schedule.next_start(now),
        retry_at if retry_at is not None and retry_at > now else None,
    )


def _build_decision(context: ReconcileContext, *requeue_times: datetime | None) -> BackupDecision:
    """Build the decision, which requeues at the earliest of `requeue_times`.

    It requeues sooner if the effect of an action needs to be checked.
    """
    candidates = [moment for moment in requeue_times if moment is not None]
    if any(isinstance(action, ClearTrigger) for action in context.actions):
        candidates.append(context.now + REQUEUE_AFTER_CLEAR)
    if any(isinstance(action, StartRun | StartTask) for action in context.actions):
        candidates.append(context.now + REQUEUE_AFTER)
    return BackupDecision(
        status=context.status,
        lock=_desired_lock(context),
        actions=tuple(context.actions),
        requeue_at=min(candidates, default=None),
        maintenance_waits=context.maintenance_waits,
    )


# --- starting a run ----------------------------------------------------------------------------


def _try_to_start(context: ReconcileContext, due: DueRun) -> datetime | None:
    """Start the run, or record why it is blocked. Return the time to requeue, if any."""
    blocked = preflight(context.observed, due.trigger)
    attempt = context.status.attempt
    if attempt is not None and attempt.under_way:
        blocked = Blocked(reason="BackupRunning", message=f"the run {attempt.name} is still in progress")
    if blocked is None and context.observed.gate is Gate.SILENT and due.request == context.observed.trigger:
        return context.now + REQUEUE_AFTER_SILENT_GATE  # the gate's next heartbeat starts the run
    if blocked is None:
        _start_run(context, due)
        return None
    if blocked is HEALTH_UNKNOWN:
        context.add_action(ProbeHealth())
        return None
    waiting = context.status.waiting
    slot = due.slot
    if waiting is not None and waiting.trigger is due.trigger and due.trigger is not Trigger.SCHEDULED:
        slot = waiting.slot  # a request has no fixed time until it is accepted
    context.set_waiting(slot, due.trigger, blocked)
    requeue_at = context.now + REQUEUE_AFTER
    if due.deadline is None:
        return requeue_at
    probe_failed = context.observed.health is not None and not context.observed.health.ready
    probe_times = _final_probe_times(context, due.deadline) if probe_failed else []
    return min(requeue_at, due.deadline, *probe_times)


def _final_probe_times(context: ReconcileContext, slot_deadline: datetime) -> list[datetime]:
    """Return the future times for the final probes of a server that is not ready.

    One is just before the slot expires. The other is just before `RETRY_GRACE` ends and users are notified.
    This way, a stale probe result causes neither a missed slot nor a notification.
    """
    status = context.status
    ready = status.condition("BackupReady")
    if status.consecutive_failures:
        failing_since = status.last_failure_time
    else:
        failing_since = ready.last_transition_time if ready else None
    deadlines = [slot_deadline]
    if failing_since:
        deadlines.append(failing_since + RETRY_GRACE)
    return [
        deadline - FINAL_PROBE_LEAD_TIME
        for deadline in deadlines
        if deadline - FINAL_PROBE_LEAD_TIME > context.now
    ]


def _start_run(context: ReconcileContext, due: DueRun) -> None:
    """Record a new attempt in the status, and add the action that starts its run.

    If a manual run starts while a slot waits for its retry, that slot's attempt is kept in `status.deferred`
    and resumed afterwards.
    """
    attempt = replace(new_attempt(context, due.slot, due.trigger, due.number), counted=due.counted)
    previous = context.status.attempt
    defers_previous = due.trigger is not Trigger.SCHEDULED and previous is not None and not previous.settled
    context.update_status(
        attempt=attempt,
        deferred=previous if defers_previous else None,
        waiting=None,
        last_attempt_time=context.now,
    )
    if due.request:
        _accept_request(context, due.request)
    if due.trigger is Trigger.SCHEDULED:
        mark_slot_handled(context, due.slot)
    context.add_action(attempt)
    context.add_event("BackupStarted", attempt.start_message)


# --- requests, restores, the lock --------------------------------------------------------------


def _accept_request(context: ReconcileContext, request: str) -> None:
    """Record the request in the status, so that it runs once. Clear it, unless a deployment tool owns it."""
    accepted = format_accepted_requests(context, request)
    context.update_status(accepted_trigger=accepted, last_handled_manual_trigger=request)
    context.add_event("BackupManualTriggerAccepted", f"requested by {request!r}")
    if request == context.observed.applied_trigger:
        context.update_status(last_applied_trigger=request)
    else:
        context.add_action(ClearTrigger(value=request))


def _clear_handled_request(context: ReconcileContext) -> None:
    """Clear a request for a manual run once it is handled, so that its value can be reused.

    A request is handled if it was accepted, or if its gate (the client that waits for the backup) has stopped
    waiting.
    """
    observed = context.observed
    if context.status.accepted_trigger:
        context.update_status(accepted_trigger=format_accepted_requests(context))
    is_handled = is_accepted(context, observed.trigger) or observed.gate is Gate.ENDED
    if is_handled and not observed.trigger_is_read_only:
        context.add_action(ClearTrigger(value=observed.trigger))
    _cancel_withdrawn_request(context)


def _cancel_withdrawn_request(context: ReconcileContext) -> None:
    """Reset `waiting` and `BackupReady` if a pre-upgrade request was withdrawn before it got a run."""
    status = context.status
    waiting = status.waiting
    attempt = status.attempt
    ready = status.condition("BackupReady")
    if (
        waiting is None
        or waiting.trigger is not Trigger.PRE_UPGRADE
        or find_requested_run(context) is not None
    ):
        return
    if attempt is not None and (attempt.slot, attempt.trigger) == (waiting.slot, waiting.trigger):
        return  # it was accepted, and its run waits to be created
    context.update_status(waiting=None)
    context.add_event("BackupRequestEnded", "the pre-upgrade backup is no longer requested")
    if ready is None or ready.reason != waiting.reason or context.document is None:
        return
    if status.consecutive_failures:
        context.set_condition("BackupReady", "False", status.last_failure_reason, status.last_failure_message)
    else:
        context.set_condition("BackupReady", "Unknown", "Valid", "a request was withdrawn; no backup since")


def _reconcile_unconfigured(context: ReconcileContext) -> None:
    """Update the status of a cluster whose document is invalid or has no `spec.backup`.

    No run starts. A manual request is recorded as waiting, with the reason.
    """
    context.update_status(next_scheduled_backup=None)
    if context.document is None:
        problems = describe_problems(context.observed.problems)
        context.set_condition("BackupReady", "False", "InvalidDocument", problems)
    else:
        context.update_status(schedule=None, first_seen=None)
    request = find_requested_run(context)
    if request is None:
        context.update_status(waiting=None)
    else:
        _try_to_start(context, request)


def _delete_finished_tasks(context: ReconcileContext) -> None:
    """Delete finished check and maintenance runs. Their results are already in the status."""
    for run in context.observed.task_runs:
        if run.is_managed and run.state is RunState.FINISHED:
            context.add_action(DeleteRun(name=run.name))


def _delete_orphaned_restore_runs(context: ReconcileContext) -> None:
    """Delete finished or held restore runs that no unfinished restore document needs.

    Runs are kept while the restore CRD is missing, as during its reinstallation: a run that is deleted before
    its result is in the document's status would be started again.
    """
    restores = context.observed.restores
    if restores is None:
        return
    needed_names = {restore_run_name(restore.name) for restore in restores}
    for run in context.observed.restore_runs:
        if run.is_managed and (run.held or run.state is RunState.FINISHED) and run.name not in needed_names:
            context.add_action(DeleteRun(name=run.name))


def _desired_lock(context: ReconcileContext) -> OperationLock | None:
    """Return the operation lock to write. The manager holds it exactly while an attempt is in progress.

    Another holder's lock is left unchanged. The OpenBao operator's backups use the same holder name, so the
    lock is also kept while one of its runs is unfinished.
    """
    lock = context.observed.lock
    attempt = context.status.attempt
    if lock is not None and lock.holder != LOCK_HOLDER:
        return lock
    if attempt is None or not attempt.under_way:
        has_foreign_run = any(
            not run.is_managed and run.state is RunState.UNFINISHED for run in context.observed.runs
        )
        return lock if has_foreign_run else None
    if lock is not None and lock.message == attempt.name:
        return lock
    return OperationLock(
        operation="Backup",
        holder=LOCK_HOLDER,
        message=attempt.name,
        acquired_at=context.now,
        renewed_at=context.now,
    )
