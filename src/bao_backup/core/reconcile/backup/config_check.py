"""Starts configuration checks, and records their results in the condition `ConfigurationProven`.

If `checkOnCreate` is set, the manager starts one check for each new `spec.backup` and `spec.connection`. It
checks the targets in order, each in a run with that target's Secrets, until one fails. A check blocks no
backup and holds no lock. If runs are local processes, it counts against the concurrency limit.
"""

from __future__ import annotations

from datetime import timedelta

import msgspec
from msgspec.structs import replace

from bao_backup.core.catalog.names import check_digits, check_run_name
from bao_backup.core.documents.cluster import OpenBaoCluster
from bao_backup.core.documents.status import CheckAttempt
from bao_backup.core.errors.base import InternalError, InterruptedRunError
from bao_backup.core.reconcile.backup.observed import Blocked, Observed, RunState, StartTask
from bao_backup.core.reconcile.backup.round import Round
from bao_backup.core.run.outcome import Result

CONDITION = "ConfigurationProven"
#: A check whose run does not exist this long after its start is considered lost.
LOST_AFTER = timedelta(minutes=5)
#: These exit codes mean that the check itself failed, which says nothing about the configuration.
_INCONCLUSIVE = (InterruptedRunError.exit_code, InternalError.exit_code)
_RUNNING = Blocked(reason="CheckRunning", message="a check is in progress")


def settle_check(context: Round) -> None:
    """Start a check if one is due, or record the result of the active one in the condition.

    Does nothing while there is no valid document.
    """
    document = context.document
    if document is not None:
        if document.spec.backup is None or not document.spec.backup.check_on_create:
            context.change(check=None)
            context.remove_condition(CONDITION)
        else:
            _start_or_follow(context, document)


def _start_or_follow(context: Round, document: OpenBaoCluster) -> None:
    observed = context.observed
    check = context.status.check
    digest = _digits(document)
    if check is not None and check.digits == digest:
        if not check.settled:
            _follow(context, check, document)
        return
    if document.spec.paused or observed.stopping or not observed.room:
        return
    _set_under_way(context, _RUNNING)
    _start(context, digest, "")


def _set_under_way(context: Round, state: Blocked) -> None:
    context.set_condition(CONDITION, "Unknown", state.reason, state.message)


def _start(context: Round, digits: str, target: str) -> None:
    name = _name(context.observed, digits + target)
    check = CheckAttempt(name=name, digits=digits, accepted=context.now, target=target)
    context.change(check=check)
    context.act(_task_of(context, check))


def _task_of(context: Round, check: CheckAttempt) -> StartTask:
    return StartTask(
        name=check.name, earlier="" if check.target else context.known_backup, target=check.target
    )


def _follow(context: Round, check: CheckAttempt, document: OpenBaoCluster) -> None:
    """Advance the active check: restart a missing run, go on to the next target, or record the result."""
    run = next((run for run in context.observed.task_runs if run.name == check.name), None)
    if run is not None and run.state is RunState.UNFINISHED:
        _set_under_way(context, run.cannot_start or _RUNNING)
        return
    if run is None and context.now < check.accepted + LOST_AFTER:
        context.act(_task_of(context, check))
        return
    if run is not None and run.result is not None and run.result.succeeded:
        if not check.target:
            context.change(expiries=run.result.expiries)
        backup = document.spec.backup
        targets = ["", *(secondary.name for secondary in (backup.secondary_targets if backup else ()))]
        if remaining := targets[targets.index(check.target) + 1 :]:
            if context.observed.room and not context.observed.stopping:
                _start(context, check.digits, remaining[0])
            return
    context.change(check=replace(check, settled=True))
    if run is None:
        message = f"the check {check.name} was lost; change the document to start another one"
        context.set_condition(CONDITION, "Unknown", "RunLost", message)
    elif run.result is None:
        message = f"another manager has a run named {run.name}"
        context.set_condition(CONDITION, "Unknown", "AnotherManager", message)
    elif check.target:
        prefix = "all targets were checked, most recently" if run.result.succeeded else "the target"
        _record(context, replace(run.result, message=f"{prefix} {check.target}: {run.result.message}"))
    else:
        _record(context, run.result)


def _record(context: Round, result: Result) -> None:
    if result.succeeded:
        context.set_condition(CONDITION, "True", "ConfigurationProven", result.message)
        context.report("ConfigurationProven", result.message)
        return
    status = "Unknown" if result.exit_code in _INCONCLUSIVE else "False"
    context.set_condition(CONDITION, status, result.reason, result.message)
    context.report("ConfigurationNotProven", f"{result.reason}: {result.message}", warning=True)


def _digits(document: OpenBaoCluster) -> str:
    """Return a digest of the configuration that a check validates."""
    config = (document.spec.backup, document.spec.connection)
    return check_digits(msgspec.json.encode(config, order="deterministic").decode())


def _name(observed: Observed, digits: str) -> str:
    """Return a run name that no earlier check had, even if the document was changed back."""
    return check_run_name(observed.name, check_digits(observed.uid, digits, str(observed.generation)))
