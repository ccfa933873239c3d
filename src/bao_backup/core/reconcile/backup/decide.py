"""The manager's decision about one cluster: from what is observed, and the time, what to do next.

`decide` is level-triggered: any wake-up may be lost and any action repeated, since each decision is
made from the whole state. Names are functions of the slot, so a repeated start finds its own run.
"""

from __future__ import annotations

from datetime import datetime, timedelta

from msgspec.structs import replace

from bao_backup.core.catalog.backups import Trigger
from bao_backup.core.catalog.names import restore_run_name
from bao_backup.core.documents.status import LOCK_HOLDER, OperationLock, StartRun
from bao_backup.core.reconcile.backup.clock_correction import correct_clock
from bao_backup.core.reconcile.backup.conditions import (
    report_document,
    report_pending_pods,
    report_valid_again,
    warn_of_connections,
)
from bao_backup.core.reconcile.backup.config_check import settle_check
from bao_backup.core.reconcile.backup.due_run import (
    DueRun,
    accepted_requests,
    due_run,
    is_accepted,
    new_attempt,
    requested_run,
    schedule_stopped,
)
from bao_backup.core.reconcile.backup.maintenance import settle_upkeep
from bao_backup.core.reconcile.backup.missed_slots import follow_schedule, mark_handled, record_missed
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
    lock_in_force,
    preflight,
)
from bao_backup.core.reconcile.backup.round import Round
from bao_backup.core.reconcile.backup.run_ended import settle_runs
from bao_backup.core.reconcile.backup.run_status import RETRY_GRACE

#: How soon to try a blocked slot again, when nothing happens before; and how soon to see whether a run
#: that was started exists.
REQUEUE_AFTER = timedelta(seconds=60)
#: The server is probed once more so long before a slot is given up, or people are told that it waits.
LAST_PROBE = timedelta(seconds=3)
#: How soon to see that a request was cleared, so that the same value may be requested again.
AFTER_CLEARING = timedelta(seconds=1)
#: How soon to see whether a silent gate has ended.
AFTER_SILENCE = timedelta(seconds=5)


def decide(observed: Observed, now: datetime) -> BackupDecision:
    """Decide what to write, what to do, and when to look again."""
    # A lock that a restore left behind must not block this very round.
    current = Round(replace(observed, lock=lock_in_force(observed)), now)
    _settle_request(current)
    current.change(observed_generation=observed.generation)
    settle_runs(current)
    report_pending_pods(current)
    correct_clock(current)
    _delete_restore_runs(current)
    report_document(current)
    warn_of_connections(current)
    settle_check(current)
    upkeep = settle_upkeep(current)
    _delete_ended_tasks(current)
    document = current.document
    if document is None or document.spec.backup is None:
        _refuse_requests(current)
        return _decision(current, *upkeep)

    failures = current.status.consecutive_failures
    follow_schedule(current, document.spec.backup)
    record_missed(current, document.schedule)
    if current.status.consecutive_failures == failures:
        report_valid_again(current)
    due, wake = due_run(current, document.schedule), None
    if due is not None:
        wake = _try_to_start(current, due)
    elif not current.start_blocked:
        current.change(waiting=None)
    stopped = schedule_stopped(observed)
    current.change(next_scheduled_backup=None if stopped else document.schedule.next_after(now))
    attempt = current.status.attempt
    retry_at = attempt.retry_at if attempt is not None and not attempt.settled else None
    return _decision(
        current,
        wake,
        *upkeep,
        None if stopped else document.schedule.next_start(now),
        retry_at if retry_at is not None and retry_at > now else None,
    )


def _decision(current: Round, *wakes: datetime | None) -> BackupDecision:
    """The decision, with the earliest of these times, and of those at which to see what the actions did."""
    moments = [moment for moment in wakes if moment is not None]
    if any(isinstance(action, ClearTrigger) for action in current.actions):
        moments.append(current.now + AFTER_CLEARING)
    if any(isinstance(action, StartRun | StartTask) for action in current.actions):
        moments.append(current.now + REQUEUE_AFTER)
    return BackupDecision(
        status=current.status,
        lock=_lock(current),
        actions=tuple(current.actions),
        wake=min(moments, default=None),
    )


# --- the start of a run ------------------------------------------------------------------------


def _try_to_start(current: Round, due: DueRun) -> datetime | None:
    """Start the run, or write down why it waits; returns when to try again."""
    blocked, attempt = preflight(current.observed, due.trigger), current.status.attempt
    if attempt is not None and attempt.under_way:
        blocked = Blocked(reason="BackupRunning", message=f"the run {attempt.name} is still in progress")
    if blocked is None and current.observed.gate is Gate.SILENT and due.request == current.observed.trigger:
        return current.now + AFTER_SILENCE  # its next heartbeat starts the run
    if blocked is None:
        _start(current, due)
        return None
    if blocked is HEALTH_UNKNOWN:
        current.act(ProbeHealth())
        return None
    old, slot = current.status.waiting, due.slot
    if old is not None and old.trigger is due.trigger is not Trigger.SCHEDULED:
        slot = old.slot  # a request has no time of its own before it is accepted
    current.wait(slot, due.trigger, blocked)
    again = current.now + REQUEUE_AFTER
    if due.give_up_at is None:
        return again
    probed = current.observed.health is not None and not current.observed.health.ready
    return min(again, due.give_up_at, *(_last_probes(current, due.give_up_at) if probed else ()))


def _last_probes(current: Round, give_up_at: datetime) -> list[datetime]:
    """When to probe again, so that no verdict on the slot rests on an old answer."""
    status, ready = current.status, current.status.condition("BackupReady")
    since = status.last_failure_time if status.consecutive_failures else ready and ready.last_transition_time
    verdicts = (give_up_at, since + RETRY_GRACE) if since else (give_up_at,)
    return [verdict - LAST_PROBE for verdict in verdicts if verdict - LAST_PROBE > current.now]


def _start(current: Round, due: DueRun) -> None:
    attempt = replace(new_attempt(current, due.slot, due.trigger, due.number), counted=due.counted)
    before = current.status.attempt
    waits = due.trigger is not Trigger.SCHEDULED and before is not None and not before.settled
    current.change(
        attempt=attempt,
        deferred=before if waits else None,
        waiting=None,
        last_attempt_time=current.now,
    )
    if due.request:
        _warn_of_repeated_request(current, due.request)
        accepted = accepted_requests(current, due.request)
        current.change(accepted_trigger=accepted, last_handled_manual_trigger=due.request)
        current.report("BackupManualTriggerAccepted", f"requested by {due.request!r}")
        current.act(ClearTrigger(value=due.request))
    if due.trigger is Trigger.SCHEDULED:
        mark_handled(current, due.slot)
    current.act(attempt)
    current.report("BackupStarted", attempt.start_message)


# --- requests, restores, the lock --------------------------------------------------------------


def _warn_of_repeated_request(current: Round, request: str) -> None:
    """The manager removes the annotation, so a tool that syncs from Git puts the same value back."""
    if request == current.status.last_handled_manual_trigger:
        message = (
            f"{request!r} also requested the previous manual backup; if the annotation trigger-backup is kept"
            " in Git, remove it there: every sync starts a backup, and with retention.maxCount these replace"
            " the older ones"
        )
        current.report("TriggerRepeated", message, warning=True)


def _settle_request(current: Round) -> None:
    """Clear a request that is accepted, or whose gate has ended. Then its value may be requested again."""
    observed = current.observed
    if current.status.accepted_trigger:
        current.change(accepted_trigger=accepted_requests(current))
    over = is_accepted(current, observed.trigger) or observed.gate is Gate.ENDED
    if over and not observed.trigger_stays:
        current.act(ClearTrigger(value=observed.trigger))
    _end_withdrawn_wait(current)


def _end_withdrawn_wait(current: Round) -> None:
    """Take back what the status says of a request before an upgrade that has ended without a run."""
    status = current.status
    waiting, attempt, ready = status.waiting, status.attempt, status.condition("BackupReady")
    if waiting is None or waiting.trigger is not Trigger.PRE_UPGRADE or requested_run(current) is not None:
        return
    if attempt is not None and (attempt.slot, attempt.trigger) == (waiting.slot, waiting.trigger):
        return  # it was accepted, and its run waits to be created
    current.change(waiting=None)
    current.report("BackupRequestEnded", "the pre-upgrade backup is no longer requested")
    if ready is None or ready.reason != waiting.reason or current.document is None:
        return
    if status.consecutive_failures:
        current.set_condition("BackupReady", "False", status.last_failure_reason, status.last_failure_message)
    else:
        current.set_condition("BackupReady", "Unknown", "Valid", "a request was withdrawn; no backup since")


def _refuse_requests(current: Round) -> None:
    """Start nothing: the document is not valid, or asks for no backups. A request gets the reason."""
    current.change(next_scheduled_backup=None)
    if current.document is None:
        problems = describe_problems(current.observed.problems)
        current.set_condition("BackupReady", "False", "InvalidDocument", problems)
    else:
        current.change(schedule=None, first_seen=None)
    request = requested_run(current)
    if request is None:
        current.change(waiting=None)
    else:
        _try_to_start(current, request)


def _delete_ended_tasks(current: Round) -> None:
    """Delete the runs beside backups and restores that ended: the status has their results."""
    for run in current.observed.task_runs:
        if run.ours and run.state is RunState.FINISHED:
            current.act(DeleteRun(name=run.name))


def _delete_restore_runs(current: Round) -> None:
    """Delete the runs of restores that ended, or are held, and whose documents are gone.

    While there are no documents of restores at all, as when their CRD is installed again, the runs stay:
    a run that is deleted before its end is in the document's status would be started again.
    """
    restores = current.observed.restores
    if restores is None:
        return
    needed = {restore_run_name(each.name) for each in restores}
    for run in current.observed.restore_runs:
        if run.ours and (run.held or run.state is RunState.FINISHED) and run.name not in needed:
            current.act(DeleteRun(name=run.name))


def _lock(current: Round) -> OperationLock | None:
    """The operation lock: ours exactly while an attempt is under way; another holder's stays.

    The existing operator's backups hold it by the same name: with one of its runs it is theirs.
    """
    lock, attempt = current.observed.lock, current.status.attempt
    if lock is not None and lock.holder != LOCK_HOLDER:
        return lock
    if attempt is None or not attempt.under_way:
        theirs = any(not run.ours and run.state is RunState.UNFINISHED for run in current.observed.runs)
        return lock if theirs else None
    if lock is not None and lock.message == attempt.name:
        return lock
    return OperationLock(
        operation="Backup",
        holder=LOCK_HOLDER,
        message=attempt.name,
        acquired_at=current.now,
        renewed_at=current.now,
    )
