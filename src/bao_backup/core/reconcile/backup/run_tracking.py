"""Tracks the current attempt's run, which may have finished, been lost, or never started."""

from datetime import timedelta

from msgspec.structs import replace

from bao_backup.core.catalog.backups import Trigger
from bao_backup.core.documents.secondary_targets import PRIMARY
from bao_backup.core.documents.slot_history import PastSlot, SlotState
from bao_backup.core.documents.status import LOCK_HOLDER, Attempt
from bao_backup.core.errors.base import InternalError
from bao_backup.core.reconcile.backup.context import ReconcileContext
from bao_backup.core.reconcile.backup.due_run import get_slot_deadline, is_schedule_stopped, retry_deadline
from bao_backup.core.reconcile.backup.fallback import (
    record_used_target,
    try_next_fallback,
    with_primary_failure,
)
from bao_backup.core.reconcile.backup.maintenance_retries import retry_maintenance_after_backup
from bao_backup.core.reconcile.backup.observed import DeleteRun, Observed, Run, RunState
from bao_backup.core.reconcile.backup.preflight import (
    check_encryption,
    check_operator_status,
    check_restore_hold,
)
from bao_backup.core.reconcile.backup.run_status import record_failed_run, record_failure, record_success
from bao_backup.core.run.outcome import Outcome, Result

#: A run may be missing briefly after its start. It is considered lost once this much time has passed and its
#: slot has expired.
LOST_AFTER = timedelta(minutes=5)


def reconcile_runs(context: ReconcileContext) -> None:
    """Record the result of the current attempt's run, and delete the manager's finished runs."""
    attempt = context.status.attempt
    if attempt is not None and attempt.under_way:
        _track_attempt(context, attempt)
    attempt = context.status.attempt
    deferred = context.status.deferred
    if deferred is not None and attempt is not None and attempt.settled:
        context.update_status(attempt=deferred, deferred=None)
    for run in context.observed.runs:
        if run.is_managed and run.state is RunState.FINISHED:
            context.add_action(DeleteRun(name=run.name))
    _cancel_expired_retry(context)


def _track_attempt(context: ReconcileContext, attempt: Attempt) -> None:
    """Restart the attempt's run if it is missing. If it has finished, record it or try a fallback."""
    run = next((run for run in context.observed.runs if run.name == attempt.name), None)
    if run is None:
        _restart_missing_run(context, attempt)
    elif not run.is_managed:
        _fail_without_retry(context, attempt, "AnotherManager", f"another manager has a run named {run.name}")
    elif run.state is RunState.FINISHED:
        if run.result is not None and run.result.succeeded:
            record_used_target(context, attempt, run.result)
            record_success(context, attempt, run.result)
            retry_maintenance_after_backup(context, attempt, run.result)
        elif not try_next_fallback(context, attempt, run.result):
            run = replace(run, result=with_primary_failure(attempt, run.result))
            record_failed_run(context, attempt, run, retry_deadline(context.observed, attempt))


def _restart_missing_run(context: ReconcileContext, attempt: Attempt) -> None:
    """Start a run that was never created or was deleted, unless it has expired or is now blocked."""
    document = context.document
    deadline = attempt.accepted + LOST_AFTER
    if document is None:
        if context.now >= deadline:  # until then it may become valid again
            _record_not_started(context, attempt, "InvalidDocument", "the document is not valid")
        return
    if document.spec.backup is None:
        context.update_status(attempt=replace(attempt, settled=True))
        return
    if attempt.target and attempt.target not in document.spec.backup.fallback_names:
        _record_not_started(context, attempt, "RunLost", f"{attempt.target} is no longer a fallback target")
        return
    if blocked := _find_new_blocker(context.observed, attempt):
        _record_not_started(context, attempt, *blocked)
        return
    if attempt.trigger is Trigger.SCHEDULED:
        deadline = max(get_slot_deadline(document, attempt.slot), deadline)
    error = context.observed.start_error
    if context.now < deadline:
        context.add_action(attempt)
        if error is not None:
            context.set_waiting(attempt.slot, attempt.trigger, error)
            context.start_blocked = True
    elif error is not None:
        message = f"the run {attempt.name} could not be started: {error.message}"
        _fail_without_retry(context, attempt, error.reason, message)
    else:
        message = f"the run {attempt.name} does not exist, and its slot has expired"
        _fail_without_retry(context, attempt, "RunLost", message)


def _record_not_started(context: ReconcileContext, attempt: Attempt, reason: str, detail: str) -> None:
    """Record the attempt as failed, which releases the lock. Its slot may be retried later."""
    result = Result(
        outcome=Outcome.FAILED,
        reason=reason,
        message=f"the run {attempt.name} was not started: {detail}",
        exit_code=InternalError.exit_code,
        key=attempt.key,
        started=attempt.accepted,
        finished=context.now,
        slot=attempt.slot,
        trigger=attempt.trigger,
    )
    run = Run(name=attempt.name, state=RunState.FINISHED, result=result)
    record_failed_run(context, attempt, run, retry_deadline(context.observed, attempt))


def _find_new_blocker(observed: Observed, attempt: Attempt) -> tuple[str, str] | None:
    """Return the reason and message if an already accepted attempt must no longer start."""
    document = observed.document
    lock = observed.lock
    if document is not None and document.spec.paused:
        return "Paused", "spec.paused is true"
    if attempt.trigger is Trigger.SCHEDULED and is_schedule_stopped(observed):
        return "Suspended", "spec.backup.suspend is true"
    if lock is not None and lock.holder != LOCK_HOLDER:
        return "OperationLocked", f"{lock.holder} holds the operation lock for {lock.operation}"
    if observed.restore or observed.unfinished_restore_run:
        return "RestoreInProgress", "a restore is in progress"
    if blocked := (
        check_encryption(observed, attempt.target or PRIMARY)
        or check_restore_hold(document)
        or check_operator_status(document)
    ):
        return blocked.reason, blocked.message
    return None


def _fail_without_retry(context: ReconcileContext, attempt: Attempt, reason: str, message: str) -> None:
    context.update_status(attempt=replace(attempt, settled=True))
    failed_slot = PastSlot(attempt.slot, SlotState.FAILED)
    record_failure(context, failed_slot, reason, message, new_failures=0 if attempt.counted else 1)
    context.add_event("BackupFailed", f"{reason}: {message}", warning=True)


def _cancel_expired_retry(context: ReconcileContext) -> None:
    """Cancel a pending retry if its slot has expired or its schedule was stopped."""
    attempt = context.status.attempt
    if attempt is None or attempt.settled or attempt.retry_at is None or context.document is None:
        return
    deadline = retry_deadline(context.observed, attempt)
    if deadline is None or context.now >= deadline:
        context.update_status(attempt=replace(attempt, settled=True))
