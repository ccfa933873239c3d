"""Decides the manager's next step for an OpenBaoRestore, from its observed state and the time.

`decide_restore` is level-triggered, as `decide` is. The phases of a restore are Pending, Validating, Running,
and Completed or Failed. In Validating it waits until nothing else works on the cluster, takes the cluster's
lock, and creates its run suspended. Until the run is released, nothing has begun, and the run may be created
again. The phase Running, with the run's uid, is written before the run is released. From then on there is
never another run. A restore that could not begin within a day fails.
"""

from datetime import datetime, timedelta

from msgspec.structs import replace

from bao_backup.core.catalog.names import restore_run_name
from bao_backup.core.documents.restore import FINAL_PHASES, OpenBaoRestore, RestorePhase, RestoreStatus
from bao_backup.core.documents.status import Condition, OperationLock, merge_condition
from bao_backup.core.reconcile.backup.conditions import cannot_start_event
from bao_backup.core.reconcile.backup.observed import Blocked, DeleteRun, RecordEvent, Run, RunState
from bao_backup.core.reconcile.backup.preflight import (
    describe_problems,
    has_unfinished_restore_run,
    restore_lock_holder,
)
from bao_backup.core.reconcile.restore.final_status import (
    failed_status,
    restart_events,
    status_after_lost_run,
    status_after_run,
)
from bao_backup.core.reconcile.restore.next_steps import action_events
from bao_backup.core.reconcile.restore.observed import (
    DiscardRun,
    ObservedRestore,
    ReleaseRun,
    RestoreAction,
    RestoreDecision,
    StartRestore,
)
from bao_backup.core.reconcile.restore.preflight import OPERATION_LOCKED, restore_preflight
from bao_backup.core.reconcile.restore.warnings import warning_events

#: A waiting restore is reconciled again after this delay, unless something happens earlier.
REQUEUE_AFTER = timedelta(seconds=60)
#: The shorter delay after an action, whose effect should be visible soon.
REQUEUE_AFTER_ACTION = timedelta(seconds=1)
#: A restore fails unless it starts within this time of its creation: its author may have forgotten it.
MAX_START_DELAY = timedelta(days=1)

LOCK_OVERRIDE = "OperationLockOverride"
RESTORE_COMPLETE = "RestoreComplete"
DOCUMENT_CHANGED = "DocumentChanged"
_CHANGED_MESSAGE = (
    "the document was changed after it was accepted, and nothing was done: a restore cannot be edited;"
    " create a new document"
)
WAITED_TOO_LONG = "WaitedTooLong"
_EXPIRED_MESSAGE = (
    "the restore could not start within a day of its creation, and nothing was done: it would overwrite"
    " what was written since then; create a new document if the restore is still wanted"
)
DOCUMENT_COPIED = "DocumentCopied"
_COPIED_MESSAGE = (
    "the document comes from a backup of Kubernetes or from the other API group, without its status, so it"
    " may have been carried out long ago, and nothing was done; create a new document if the restore is"
    " wanted"
)
FIELD_PRUNED = "FieldPruned"
_PRUNED_MESSAGE = (
    "the document was applied with spec.initialize, but the installed CRD lacks that field, and nothing was"
    " done: without it, the restore could overwrite a cluster that is in use; install this release's CRDs"
    " (bao-backup crds), and create a new document, or run bao-backup restore --init without --kubernetes"
)
_SUSPENDED_MESSAGE = (
    ", not by this manager, and keeps the cluster's lock: delete it, which leaves the outcome unknown; if"
    " you resume it, it starts over and may send the snapshot twice"
)


def decide_restore(observed: ObservedRestore, now: datetime) -> RestoreDecision:
    """Decide the manager's next step for one OpenBaoRestore.

    The decision holds the status and the operation lock to write, the actions to execute, and when to
    reconcile again. A run is created held, that is suspended, and is released once the phase Running has been
    written.
    """
    if observed.status.phase in FINAL_PHASES:
        return _clean_up(observed)
    if _is_run_by_other_manager(observed):
        lock = observed.cluster.lock if observed.cluster else None
        return RestoreDecision(status=observed.status, lock=lock)
    run = observed.run
    released = observed.status.phase is RestorePhase.RUNNING
    if released and (run is None or _is_different_run(observed.status, run)):
        return _finish(observed, *status_after_lost_run(observed, now))
    if run is not None and (released or not run.held):
        return _track_run(observed, run, now)
    if observed.document is None:
        status, event = failed_status(observed, "InvalidDocument", describe_problems(observed.problems), now)
        return _finish(observed, status, event, *_discard_held(run))
    return _validate_and_start(observed, observed.document, now)


def _is_run_by_other_manager(observed: ObservedRestore) -> bool:
    """Whether the restore's run or phase shows that another manager is executing it.

    Only the manager of a newer release writes the phase Unknown.
    """
    has_foreign_run = observed.conflicting_run is not None and not observed.conflicting_run.is_managed
    phase = observed.status.phase
    return phase is RestorePhase.UNKNOWN or (phase is RestorePhase.RUNNING and has_foreign_run)


def _is_different_run(status: RestoreStatus, run: Run) -> bool:
    """Whether `run` has a different uid than the run that the status records as released.

    A former leader among the managers may have created such a second run, before it noticed that it no longer
    leads.
    """
    return bool(status.run_uid and run.uid) and run.uid != status.run_uid


# --- before the run ----------------------------------------------------------------------------


def _validate_and_start(
    observed: ObservedRestore, document: OpenBaoRestore, now: datetime
) -> RestoreDecision:
    """Reject the restore, make it wait, or take the lock and create its suspended run."""
    if rejection := _rejection_reason(observed, now):
        reason, message = rejection
        status, event = failed_status(observed, reason, message, now)
        return _finish(observed, status, event, *_discard_held(observed.run))
    status, events = _accept(observed, document, now)
    blocked = restore_preflight(observed, document)
    if blocked is not None:
        return _wait(observed, status, events, blocked, now)
    assert observed.cluster is not None  # noqa: S101 - preflight checks this
    lock = observed.cluster.lock
    actions: tuple[RestoreAction, ...] = ()
    if lock is None or lock.holder != restore_lock_holder(observed.name):
        status, lock, actions = _take_lock(observed, status, lock, now)
    elif observed.run is not None:
        # The run is held, and the lock is ours.
        decision = _track_run(replace(observed, status=status), observed.run, now)
        return replace(decision, events=(*events, *decision.events))
    run_name = restore_run_name(observed.name)
    status = replace(status, reason="", message=f"the run {run_name} is being started")
    status = _mark_incomplete(observed, status, "RestoreStarting", now)
    return RestoreDecision(
        status=status,
        events=events,
        lock=lock,
        actions=(*actions, StartRestore(name=run_name)),
        requeue_at=now + REQUEUE_AFTER_ACTION,
    )


def _rejection_reason(observed: ObservedRestore, now: datetime) -> tuple[str, str] | None:
    """Return the (reason, message) with which the restore must fail before it starts, or None.

    A restore is rejected if it may no longer do what its author intended: its document was changed, was
    copied from elsewhere, has lost `spec.initialize`, or has waited too long.
    """
    if _was_changed(observed):
        return DOCUMENT_CHANGED, _CHANGED_MESSAGE
    if observed.copied and observed.status.phase is RestorePhase.PENDING:
        return DOCUMENT_COPIED, _COPIED_MESSAGE
    if observed.initialize_pruned:
        return FIELD_PRUNED, _PRUNED_MESSAGE
    if now >= observed.created + MAX_START_DELAY:
        return WAITED_TOO_LONG, f"{observed.status.message}; {_EXPIRED_MESSAGE}".removeprefix("; ")
    return None


def _was_changed(observed: ObservedRestore) -> bool:
    """Whether the document was changed after it was accepted. Our own CRD does not allow that.

    A deletion gives the document a new generation, too, and is not a change.
    """
    condition = observed.status.condition(RESTORE_COMPLETE)
    accepted_generation = condition.observed_generation if condition is not None else 0
    validating = observed.status.phase is RestorePhase.VALIDATING
    return validating and not observed.is_deleting and 0 < accepted_generation < observed.generation


def _accept(
    observed: ObservedRestore, document: OpenBaoRestore, now: datetime
) -> tuple[RestoreStatus, tuple[RecordEvent, ...]]:
    """Move a valid document to the phase Validating, with events for that and for any ignored fields."""
    status = observed.status
    if status.phase is RestorePhase.VALIDATING:
        return status, ()
    key = status.snapshot_key or document.spec.source.key
    status = replace(status, phase=RestorePhase.VALIDATING, snapshot_key=key)
    events = (
        RecordEvent(reason="RestoreValidationStarted", message=f"of the cluster {document.spec.cluster}"),
    )
    if not document.ignored:
        return status, events
    message = f"the document is valid; ignored fields: {', '.join(document.ignored)}"
    condition = _condition(observed, "DocumentValid", "True", "FieldIgnored", message, now)
    status = replace(status, conditions=merge_condition(status.conditions, condition))
    return status, (*events, RecordEvent(reason="FieldIgnored", message=message, warning=True))


def _wait(
    observed: ObservedRestore,
    status: RestoreStatus,
    events: tuple[RecordEvent, ...],
    blocked: Blocked,
    now: datetime,
) -> RestoreDecision:
    """Return the decision for a restore that must wait, for the reason in `blocked`.

    The restore releases the operation lock and discards its own suspended run, so that other operations can
    proceed. A run of an earlier document with the same name is discarded too, if it is suspended or finished.
    """
    already_reported = observed.status.reason == blocked.reason
    status = replace(status, reason=blocked.reason, message=f"waiting: {blocked.message}")
    status = _mark_incomplete(observed, status, blocked.reason, now)
    if blocked.reason == OPERATION_LOCKED and not already_reported:
        events += (RecordEvent(reason="OperationLockBlocked", message=blocked.message, warning=True),)
    conflict = observed.conflicting_run
    actions = _discard_held(observed.run)
    if (
        conflict is not None
        and conflict.is_managed
        and (conflict.held or conflict.state is RunState.FINISHED)
    ):
        actions += (DiscardRun(name=conflict.name),)
    requeue_at = now + (REQUEUE_AFTER_ACTION if actions else REQUEUE_AFTER)
    return RestoreDecision(
        status=status,
        events=events,
        lock=_lock_after_release(observed),
        actions=actions,
        requeue_at=requeue_at,
    )


def _take_lock(
    observed: ObservedRestore, status: RestoreStatus, previous: OperationLock | None, now: datetime
) -> tuple[RestoreStatus, OperationLock, tuple[RestoreAction, ...]]:
    """Take the cluster's operation lock, and return the updated status, the new lock and the actions.

    `previous` is the lock of another holder, which `overrideOperationLock` allows this restore to replace.
    Such an override is reported in a condition and a warning event.
    """
    lock = _new_lock(observed, now)
    if previous is None:
        # Drop the condition that an earlier attempt may have set: the other holder released the lock before
        # it was overridden.
        kept = tuple(condition for condition in status.conditions if condition.type != LOCK_OVERRIDE)
        return replace(status, conditions=kept), lock, ()
    message = f"the operation lock of {previous.holder} for {previous.operation} was taken by force"
    condition = _condition(observed, LOCK_OVERRIDE, "True", "OperationLockOverridden", message, now)
    status = replace(status, conditions=merge_condition(status.conditions, condition))
    return status, lock, (RecordEvent(reason=LOCK_OVERRIDE, message=message, warning=True),)


# --- the run -----------------------------------------------------------------------------------


def _track_run(observed: ObservedRestore, run: Run, now: datetime) -> RestoreDecision:
    """Update the status from an existing run: release it if held, or end the restore if it has finished."""
    if run.state is RunState.FINISHED:
        return _finish(observed, *status_after_run(observed, run, now), DeleteRun(name=run.name))
    lock = observed.cluster.lock if observed.cluster else None
    if observed.cluster is not None and lock is None:
        lock = _new_lock(observed, now)  # somebody removed the lock
    actions: tuple[RestoreAction, ...] = ()
    requeue_at = None
    reason = ""
    message = f"the run {run.name} is under way"
    if run.held and lock is not None and lock.holder == restore_lock_holder(observed.name):
        actions = (ReleaseRun(name=run.name, uid=run.uid),)
        requeue_at = now + REQUEUE_AFTER_ACTION
    elif run.held:
        requeue_at = now + REQUEUE_AFTER
        message = f"the run {run.name} waits for the cluster's operation lock"
    elif run.suspended:
        message = f"the Job {run.name} was suspended{_SUSPENDED_MESSAGE}"
    elif run.cannot_start is not None:
        reason = run.cannot_start.reason
        message = run.cannot_start.message
    status = replace(
        observed.status,
        phase=RestorePhase.RUNNING,
        start_time=observed.status.start_time or now,
        run_uid=observed.status.run_uid or run.uid,
        reason=reason,
        message=message,
    )
    events: tuple[RecordEvent, ...] = ()
    if observed.status.phase is not RestorePhase.RUNNING:
        events += (RecordEvent(reason="RestoreStarted", message=run.name),)
    if reason not in {"", observed.status.reason}:
        events += (cannot_start_event(Blocked(reason=reason, message=message)),)
    return RestoreDecision(
        status=_mark_incomplete(observed, status, "RestoreRunning", now),
        events=events,
        lock=lock,
        actions=actions,
        requeue_at=requeue_at,
    )


def _finish(
    observed: ObservedRestore, status: RestoreStatus, event: RecordEvent, *actions: RestoreAction
) -> RestoreDecision:
    """End the restore. Its status is written before the lock is released."""
    events = (event, *warning_events(status), *restart_events(status), *action_events(status))
    return RestoreDecision(status=status, events=events, lock=_lock_after_release(observed), actions=actions)


def _clean_up(observed: ObservedRestore) -> RestoreDecision:
    """Clean up after a restore that ended. It is never started again."""
    run = observed.run
    actions = _discard_held(run)
    if run is not None and run.state is RunState.FINISHED:
        actions = (DeleteRun(name=run.name),)
    return RestoreDecision(status=observed.status, lock=_lock_after_release(observed), actions=actions)


def _discard_held(run: Run | None) -> tuple[RestoreAction, ...]:
    """Discard a run that was never released: it has not started, and would wait for ever."""
    return (DiscardRun(name=run.name),) if run is not None and run.held else ()


# --- the lock and the conditions ----------------------------------------------------------------


def _new_lock(observed: ObservedRestore, now: datetime) -> OperationLock:
    return OperationLock(
        operation="Restore",
        holder=restore_lock_holder(observed.name),
        message=restore_run_name(observed.name),
        acquired_at=now,
        renewed_at=now,
    )


def _lock_after_release(observed: ObservedRestore) -> OperationLock | None:
    """Return the value of the cluster's operation lock after this restore releases it. None means unlocked.

    The lock stays unchanged if another operation holds it. It also stays while this restore's run is
    unfinished, and is released when that run ends.
    """
    cluster = observed.cluster
    if cluster is None:
        return None
    if cluster.lock is None or cluster.lock.holder != restore_lock_holder(observed.name):
        return cluster.lock
    return cluster.lock if has_unfinished_restore_run(cluster, observed.name) else None


def _mark_incomplete(
    observed: ObservedRestore, status: RestoreStatus, reason: str, now: datetime
) -> RestoreStatus:
    """Return `status` with the condition RestoreComplete set to False, for `reason`."""
    condition = _condition(observed, RESTORE_COMPLETE, "False", reason, status.message, now)
    return replace(status, conditions=merge_condition(status.conditions, condition))


def _condition(
    observed: ObservedRestore, type_: str, status: str, reason: str, message: str, now: datetime
) -> Condition:
    return Condition(
        type=type_,
        status=status,
        reason=reason,
        message=message,
        last_transition_time=now,
        observed_generation=observed.generation,
    )
