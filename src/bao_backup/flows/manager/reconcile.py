"""Reconciles one cluster or restore: observe, decide, write the status, execute the actions.

The status is written before any action. On a write conflict no action is executed, and the object is requeued
immediately.
"""

from collections.abc import Awaitable, Callable, Iterable
from datetime import datetime
from functools import partial

from msgspec.structs import replace

from bao_backup.core.documents.status import StartRun
from bao_backup.core.errors.base import BaoBackupError
from bao_backup.core.reconcile.backup.decide import decide
from bao_backup.core.reconcile.backup.observed import (
    Action,
    ClearTrigger,
    DeleteRun,
    ProbeHealth,
    RecordEvent,
    StartTask,
)
from bao_backup.core.reconcile.restore.decide import decide_restore
from bao_backup.core.reconcile.restore.observed import DiscardRun, ReleaseRun, RestoreAction, StartRestore
from bao_backup.ports import Clock
from bao_backup.ports.runtime import RestoreRuntime, Runtime


async def reconcile(runtime: Runtime, clock: Clock, uid: str) -> datetime | None:
    """Reconcile the cluster `uid`. Return when to requeue it, or None to wait for a change."""
    observed, version = await runtime.observe(uid)
    decision = decide(observed, clock.now())
    if any(isinstance(action, ProbeHealth) for action in decision.actions):
        health = await runtime.probe_health(uid)
        # Probing takes time: other clusters may have reached the concurrency limit meanwhile.
        observed, version = await runtime.observe(uid)
        observed = replace(observed, health=health)
        decision = decide(observed, clock.now())
    changed = (decision.status, decision.lock) != (observed.status, observed.lock)
    if changed and not await runtime.save(uid, version, decision.status, decision.lock):
        return clock.now()
    failure = await _execute_all(decision.actions, partial(_execute_action, runtime, uid))
    if failure is not None:
        raise failure
    runtime.queue_maintenance(uid, waiting=decision.maintenance_waits)
    return decision.requeue_at


async def reconcile_restore(runtime: RestoreRuntime, clock: Clock, uid: str) -> datetime | None:
    """Reconcile the restore `uid`. Return when to requeue it, or None to wait for a change.

    Its status and the cluster's lock are in separate objects. The status is written first.
    """
    observed, versions = await runtime.observe(uid)
    decision = decide_restore(observed, clock.now())
    if decision.status != observed.status and not await runtime.save(uid, versions, decision.status):
        return clock.now()
    execute = partial(_execute_restore_action, runtime, uid)
    # Record the events now: the next reconcile would find the status written, and not emit them.
    failure = await _execute_all(decision.events, execute)
    requeue_at = decision.requeue_at
    observed_lock = observed.cluster.lock if observed.cluster else None
    actions = decision.actions
    if decision.lock != observed_lock and not await runtime.save_lock(uid, versions, decision.lock):
        requeue_at = clock.now()
        if decision.lock is not None:
            actions = ()  # no run starts without the lock
    failure = await _execute_all(actions, execute) or failure
    if failure is not None:
        raise failure
    return requeue_at


async def _execute_all[A](
    actions: Iterable[A], execute: Callable[[A], Awaitable[None]]
) -> BaoBackupError | None:
    """Execute all actions, even if one fails. Return the first error, if any.

    A failed event must not prevent a run.
    """
    first_error: BaoBackupError | None = None
    for action in actions:
        try:
            await execute(action)
        except BaoBackupError as error:
            first_error = first_error or error
    return first_error


async def _execute_action(runtime: Runtime, uid: str, action: Action) -> None:
    match action:
        case StartRun():
            await runtime.start(uid, action)
        case StartTask():
            await runtime.start_task(uid, action)
        case DeleteRun():
            await runtime.delete_run(uid, action)
        case ClearTrigger():
            await runtime.clear_trigger(uid, action)
        case RecordEvent():
            await runtime.record_event(uid, action)
        case ProbeHealth():
            pass  # already handled by `reconcile`


async def _execute_restore_action(runtime: RestoreRuntime, uid: str, action: RestoreAction) -> None:
    match action:
        case StartRestore():
            await runtime.start(uid, action)
        case ReleaseRun():
            await runtime.release(uid, action)
        case DeleteRun():
            await runtime.delete_run(uid, action)
        case DiscardRun():
            await runtime.discard(uid, action)
        case RecordEvent():
            await runtime.record_event(uid, action)
