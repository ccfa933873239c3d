"""When the manager checks a configuration, and how the check ended: the condition `ConfigurationProven`.

Where `checkOnCreate` is set, the manager starts one check for each new `spec.backup` and `spec.connection`.
It checks one target after the other, each by a run with that target's Secrets, until one fails.
A check blocks no backup and holds no lock. Where runs are processes of the manager's machine, it counts
against the limit on runs.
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
#: A check that is not observed so long after its start is lost.
LOST_AFTER = timedelta(minutes=5)
#: With one of these exit codes the check itself failed: it proves nothing about the configuration.
_INCONCLUSIVE = (InterruptedRunError.exit_code, InternalError.exit_code)
_RUNNING = Blocked(reason="CheckRunning", message="a check is in progress")


def settle_check(current: Round) -> None:
    """Start the check that is due, or write the result of the running one into the condition.

    While no valid document is in force, no check starts and the condition stays.
    """
    document = current.document
    if document is not None:
        if document.spec.backup is None or not document.spec.backup.check_on_create:
            current.change(check=None)
            current.remove_condition(CONDITION)
        else:
            _start_or_follow(current, document)


def _start_or_follow(current: Round, document: OpenBaoCluster) -> None:
    observed, check, digits = current.observed, current.status.check, _digits(document)
    if check is not None and check.digits == digits:
        if not check.settled:
            _follow(current, check, document)
        return
    if document.spec.paused or observed.stopping or not observed.room:
        return
    _set_under_way(current, _RUNNING)
    _start(current, digits, "")


def _set_under_way(current: Round, state: Blocked) -> None:
    current.set_condition(CONDITION, "Unknown", state.reason, state.message)


def _start(current: Round, digits: str, target: str) -> None:
    name = _name(current.observed, digits + target)
    check = CheckAttempt(name=name, digits=digits, accepted=current.now, target=target)
    current.change(check=check)
    current.act(_task_of(current, check))


def _task_of(current: Round, check: CheckAttempt) -> StartTask:
    return StartTask(
        name=check.name, earlier="" if check.target else current.known_backup, target=check.target
    )


def _follow(current: Round, check: CheckAttempt, document: OpenBaoCluster) -> None:
    run = next((run for run in current.observed.task_runs if run.name == check.name), None)
    if run is not None and run.state is RunState.UNFINISHED:
        _set_under_way(current, run.cannot_start or _RUNNING)
        return
    if run is None and current.now < check.accepted + LOST_AFTER:
        current.act(_task_of(current, check))
        return
    if run is not None and run.result is not None and run.result.succeeded:
        if not check.target:
            current.change(expiries=run.result.expiries)
        backup = document.spec.backup
        order = ["", *(each.name for each in (backup.secondary_targets if backup else ()))]
        if later := order[order.index(check.target) + 1 :]:
            if current.observed.room and not current.observed.stopping:
                _start(current, check.digits, later[0])
            return
    current.change(check=replace(check, settled=True))
    if run is None:
        message = f"the check {check.name} was lost; change the document to start another one"
        current.set_condition(CONDITION, "Unknown", "RunLost", message)
    elif run.result is None:
        message = f"another manager has a run named {run.name}"
        current.set_condition(CONDITION, "Unknown", "AnotherManager", message)
    elif check.target:
        which = "all targets were checked, most recently" if run.result.succeeded else "the target"
        _record(current, replace(run.result, message=f"{which} {check.target}: {run.result.message}"))
    else:
        _record(current, run.result)


def _record(current: Round, result: Result) -> None:
    if result.succeeded:
        current.set_condition(CONDITION, "True", "ConfigurationProven", result.message)
        current.report("ConfigurationProven", result.message)
        return
    verdict = "Unknown" if result.exit_code in _INCONCLUSIVE else "False"
    current.set_condition(CONDITION, verdict, result.reason, result.message)
    current.report("ConfigurationNotProven", f"{result.reason}: {result.message}", warning=True)


def _digits(document: OpenBaoCluster) -> str:
    """A digest of the configuration that a check proves."""
    checked = (document.spec.backup, document.spec.connection)
    return check_digits(msgspec.json.encode(checked, order="deterministic").decode())


def _name(observed: Observed, digits: str) -> str:
    """A name for the check that no earlier one had, also where a document changes back."""
    return check_run_name(observed.name, check_digits(observed.uid, digits, str(observed.generation)))
