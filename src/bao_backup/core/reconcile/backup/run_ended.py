"""Follows the run of the current attempt: it ended, it is lost, or it was never started."""

from __future__ import annotations

from datetime import timedelta

from msgspec.structs import replace

from bao_backup.core.catalog.backups import Trigger
from bao_backup.core.documents.slot_history import PastSlot, SlotState
from bao_backup.core.documents.status import LOCK_HOLDER, Attempt
from bao_backup.core.errors.base import InternalError
from bao_backup.core.reconcile.backup.due_run import deadline_of_slot, give_up_at, schedule_stopped
from bao_backup.core.reconcile.backup.fallback import fall_back, record_target, with_primary_failure
from bao_backup.core.reconcile.backup.maintenance_retries import repeat_after_backup
from bao_backup.core.reconcile.backup.observed import DeleteRun, Observed, Run, RunState
from bao_backup.core.reconcile.backup.preflight import operation_in_status, restore_hold
from bao_backup.core.reconcile.backup.round import Round
from bao_backup.core.reconcile.backup.run_status import record_failed_run, record_failure, record_success
from bao_backup.core.run.outcome import Outcome, Result

#: A run may be missing for a moment after its start. So long after the start, and with its slot over,
#: it is lost.
LOST_AFTER = timedelta(minutes=5)


def settle_runs(current: Round) -> None:
    """Record how the run of the attempt ended, and delete all runs that ended."""
    attempt = current.status.attempt
    if attempt is not None and attempt.under_way:
        _follow(current, attempt)
    attempt, deferred = current.status.attempt, current.status.deferred
    if deferred is not None and attempt is not None and attempt.settled:
        current.change(attempt=deferred, deferred=None)
    for run in current.observed.runs:
        if run.ours and run.state is RunState.FINISHED:
            current.act(DeleteRun(name=run.name))
    _give_up_retry(current)


def _follow(current: Round, attempt: Attempt) -> None:
    run = next((run for run in current.observed.runs if run.name == attempt.name), None)
    if run is None:
        _start_again(current, attempt)
    elif not run.ours:
        _fail(current, attempt, "AnotherManager", f"another manager has a run named {run.name}")
    elif run.state is RunState.FINISHED:
        if run.result is not None and run.result.succeeded:
            record_target(current, attempt, run.result)
            record_success(current, attempt, run.result)
            repeat_after_backup(current, attempt, run.result)
        elif not fall_back(current, attempt, run.result):
            run = replace(run, result=with_primary_failure(attempt, run.result))
            record_failed_run(current, attempt, run, give_up_at(current.observed, attempt))


def _start_again(current: Round, attempt: Attempt) -> None:
    """Start the run, which was never started or was deleted, unless its time is over or it is blocked now."""
    document, over = current.document, attempt.accepted + LOST_AFTER
    if document is None:
        if current.now >= over:  # until then it may become valid again
            _record_not_started(current, attempt, "InvalidDocument", "the document is not valid")
        return
    if document.spec.backup is None:
        current.change(attempt=replace(attempt, settled=True))
        return
    if attempt.target and attempt.target not in document.spec.backup.fallback_names:
        _record_not_started(current, attempt, "RunLost", f"{attempt.target} is no longer a fallback target")
        return
    if blocked := _blocked_since(current.observed, attempt):
        _record_not_started(current, attempt, *blocked)
        return
    if attempt.trigger is Trigger.SCHEDULED:
        over = max(deadline_of_slot(document, attempt.slot), over)
    error = current.observed.start_error
    if current.now < over:
        current.act(attempt)
        if error is not None:
            current.wait(attempt.slot, attempt.trigger, error)
            current.start_blocked = True
    elif error is not None:
        message = f"the run {attempt.name} could not be started: {error.message}"
        _fail(current, attempt, error.reason, message)
    else:
        message = f"the run {attempt.name} does not exist, and its slot has expired"
        _fail(current, attempt, "RunLost", message)


def _record_not_started(current: Round, attempt: Attempt, reason: str, why: str) -> None:
    """Count the attempt as failed, which releases the lock; its slot may be tried again later."""
    result = Result(
        outcome=Outcome.FAILED,
        reason=reason,
        message=f"the run {attempt.name} was not started: {why}",
        exit_code=InternalError.exit_code,
        key=attempt.key,
        started=attempt.accepted,
        finished=current.now,
        slot=attempt.slot,
        trigger=attempt.trigger,
    )
    run = Run(name=attempt.name, state=RunState.FINISHED, result=result)
    record_failed_run(current, attempt, run, give_up_at(current.observed, attempt))


def _blocked_since(observed: Observed, attempt: Attempt) -> tuple[str, str] | None:
    """Why the accepted attempt must not start any more: reason and message."""
    document, lock = observed.document, observed.lock
    if document is not None and document.spec.paused:
        return "Paused", "spec.paused is true"
    if attempt.trigger is Trigger.SCHEDULED and schedule_stopped(observed):
        return "Suspended", "spec.backup.suspend is true"
    if lock is not None and lock.holder != LOCK_HOLDER:
        return "OperationLocked", f"{lock.holder} holds the operation lock for {lock.operation}"
    if observed.restore or observed.unfinished_restore_run:
        return "RestoreInProgress", "a restore is in progress"
    if blocked := restore_hold(document) or operation_in_status(document):
        return blocked.reason, blocked.message
    return None


def _fail(current: Round, attempt: Attempt, reason: str, message: str) -> None:
    current.change(attempt=replace(attempt, settled=True))
    failed = PastSlot(attempt.slot, SlotState.FAILED)
    record_failure(current, failed, reason, message, slots=not attempt.counted)
    current.report("BackupFailed", f"{reason}: {message}", warning=True)


def _give_up_retry(current: Round) -> None:
    """Cancel a retry whose slot is over, or whose schedule was stopped."""
    attempt = current.status.attempt
    if attempt is None or attempt.settled or attempt.retry_at is None or current.document is None:
        return
    until = give_up_at(current.observed, attempt)
    if until is None or current.now >= until:
        current.change(attempt=replace(attempt, settled=True))
