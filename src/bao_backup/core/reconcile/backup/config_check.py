"""When the manager checks a configuration, and how the check ended: the condition `ConfigurationProven`.

Where `checkOnCreate` is set, the manager starts one check for each new `spec.backup` and `spec.connection`.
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
from bao_backup.core.reconcile.backup.observed import Observed, RunState, StartTask
from bao_backup.core.reconcile.backup.round import Round
from bao_backup.core.run.outcome import Result

CONDITION = "ConfigurationProven"
#: A check that is not observed so long after its start is lost.
LOST_AFTER = timedelta(minutes=5)
#: With one of these exit codes the check itself failed: it proves nothing about the configuration.
_INCONCLUSIVE = (InterruptedRunError.exit_code, InternalError.exit_code)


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
            _follow(current, check)
        return
    if document.spec.paused or observed.stopping or not observed.room:
        return
    check = CheckAttempt(name=_name(observed, digits), digits=digits, accepted=current.now)
    current.change(check=check)
    current.set_condition(CONDITION, "Unknown", "CheckRunning", "a check is under way")
    current.act(StartTask(name=check.name, earlier=current.known_backup))


def _follow(current: Round, check: CheckAttempt) -> None:
    run = next((run for run in current.observed.task_runs if run.name == check.name), None)
    if run is not None and run.state is RunState.UNFINISHED:
        return
    if run is None and current.now < check.accepted + LOST_AFTER:
        current.act(StartTask(name=check.name, earlier=current.known_backup))
        return
    current.change(check=replace(check, settled=True))
    if run is None:
        message = f"the check {check.name} is lost; change the document to start another one"
        current.set_condition(CONDITION, "Unknown", "RunLost", message)
    elif run.result is None:
        message = f"another manager has a run of the name {run.name}"
        current.set_condition(CONDITION, "Unknown", "AnotherManager", message)
    else:
        _record(current, run.result)


def _record(current: Round, result: Result) -> None:
    if result.succeeded:
        current.change(expiries=result.expiries)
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
