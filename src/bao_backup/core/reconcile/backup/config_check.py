"""Starts configuration checks, and records their results in the condition `ConfigurationProven`.

If `checkOnCreate` is set, the manager starts one check for each new `spec.backup` and `spec.connection`. It
checks the targets in order, each in a run with that target's Secrets, until one fails. A check blocks no
backup and holds no lock. If runs are local processes, it counts against the concurrency limit.

A check that did not pass is repeated after each good backup, since a login or a store can be repaired without
a change of the document. The backup itself proves less than the check does.
"""

from datetime import timedelta

import msgspec
from msgspec.structs import replace

from bao_backup.core.catalog.names import check_run_hash, check_run_name
from bao_backup.core.documents.cluster import OpenBaoCluster
from bao_backup.core.documents.status import CheckAttempt
from bao_backup.core.errors.base import InternalError, InterruptedRunError
from bao_backup.core.reconcile.backup.context import ReconcileContext
from bao_backup.core.reconcile.backup.last_backup import record_run_listing
from bao_backup.core.reconcile.backup.observed import Blocked, Observed, RunState, StartTask
from bao_backup.core.run.outcome import Result
from bao_backup.core.schedule.credential_expiry import merge_expiries

CONFIGURATION_PROVEN = "ConfigurationProven"
#: A check whose run does not exist this long after its start is considered lost.
LOST_AFTER = timedelta(minutes=5)
#: These exit codes mean that the check itself failed, which says nothing about the configuration.
_INCONCLUSIVE_EXIT_CODES = (InterruptedRunError.exit_code, InternalError.exit_code)
_CHECK_RUNNING = Blocked(reason="CheckRunning", message="a check is in progress")


def reconcile_config_check(context: ReconcileContext) -> None:
    """Start a check if one is due, or record the result of the active one in the condition.

    Does nothing while there is no valid document.
    """
    document = context.document
    if document is not None:
        if document.spec.backup is None or not document.spec.backup.check_on_create:
            context.update_status(check=None)
            context.remove_condition(CONFIGURATION_PROVEN)
        else:
            _start_or_track_check(context, document)


def _start_or_track_check(context: ReconcileContext, document: OpenBaoCluster) -> None:
    """Start a check if the configuration has changed or a repeat is due, else track the unfinished check."""
    observed = context.observed
    check = context.status.check
    digest = _config_digest(document)
    is_repeat = False
    if check is not None and check.digits == digest:
        if not check.settled:
            _track_check(context, check, document)
            return
        if not _is_repeat_due(context, check):
            return
        is_repeat = True
    if document.spec.paused or observed.stopping or not observed.has_capacity:
        return
    if not is_repeat:
        _set_in_progress(context, _CHECK_RUNNING)
    _start_check(context, digest, "")


def _is_repeat_due(context: ReconcileContext, check: CheckAttempt) -> bool:
    """Whether the check did not pass, and a backup has succeeded since it started."""
    backed_up = context.status.last_own_backup_time
    if backed_up is None or _has_verdict(context, "True"):
        return False
    # A run's clock may be ahead. Its backup would then be newer than the repeat, too.
    return check.accepted < backed_up <= context.now


def _has_verdict(context: ReconcileContext, status: str) -> bool:
    condition = context.status.condition(CONFIGURATION_PROVEN)
    return condition is not None and condition.status == status


def _set_in_progress(context: ReconcileContext, state: Blocked) -> None:
    context.set_condition(CONFIGURATION_PROVEN, "Unknown", state.reason, state.message)


def _start_check(context: ReconcileContext, digest: str, target: str) -> None:
    """Start the run that checks one target, and record it in the status.

    `digest` identifies the configuration that is checked. An empty `target` means the primary target.
    """
    previous = context.status.check.name if context.status.check else ""  # a repeat needs a new name
    name = _unique_run_name(context.observed, digest + target + previous)
    check = CheckAttempt(
        name=name,
        digits=digest,
        accepted=context.now,
        target=target,
        last_backup_count=context.status.successful_backups,
    )
    context.update_status(check=check)
    context.add_action(_build_start_action(context, check))


def _build_start_action(context: ReconcileContext, check: CheckAttempt) -> StartTask:
    return StartTask(
        name=check.name, earlier="" if check.target else context.expected_backup_key, target=check.target
    )


def _track_check(context: ReconcileContext, check: CheckAttempt, document: OpenBaoCluster) -> None:
    """Advance the active check: restart a missing run, go on to the next target, or record the result."""
    run = next((run for run in context.observed.task_runs if run.name == check.name), None)
    if run is not None and run.state is RunState.UNFINISHED:
        if not _has_verdict(context, "False"):  # a failure stands while the check is repeated
            _set_in_progress(context, run.cannot_start or _CHECK_RUNNING)
        return
    if run is None and context.now < check.accepted + LOST_AFTER:
        context.add_action(_build_start_action(context, check))
        return
    result = run.result if run else None
    if result:
        record_run_listing(context, result, check.last_backup_count)
    if result and result.succeeded:
        if not check.target:
            expiries = merge_expiries(context.status.expiries, result.expiries, result.finished)
            context.update_status(expiries=expiries)
        backup = document.spec.backup
        targets = ["", *(secondary.name for secondary in (backup.secondary_targets if backup else ()))]
        if remaining := targets[targets.index(check.target) + 1 :]:
            if context.observed.has_capacity and not context.observed.stopping:
                _start_check(context, check.digits, remaining[0])
            return
    context.update_status(check=replace(check, settled=True))
    if run is None:
        message = f"the check {check.name} was lost; it is repeated after the next successful backup"
        context.set_condition(CONFIGURATION_PROVEN, "Unknown", "RunLost", message)
    elif run.result is None:
        message = f"another manager has a run named {run.name}"
        context.set_condition(CONFIGURATION_PROVEN, "Unknown", "AnotherManager", message)
    elif check.target:
        prefix = "all targets were checked, most recently" if run.result.succeeded else "the target"
        _record_result(context, replace(run.result, message=f"{prefix} {check.target}: {run.result.message}"))
    else:
        _record_result(context, run.result)


def _record_result(context: ReconcileContext, result: Result) -> None:
    if result.succeeded:
        context.set_condition(CONFIGURATION_PROVEN, "True", "ConfigurationProven", result.message)
        context.add_event("ConfigurationProven", result.message)
        return
    status = "Unknown" if result.exit_code in _INCONCLUSIVE_EXIT_CODES else "False"
    context.set_condition(CONFIGURATION_PROVEN, status, result.reason, result.message)
    context.add_event("ConfigurationNotProven", f"{result.reason}: {result.message}", warning=True)


def _config_digest(document: OpenBaoCluster) -> str:
    """Return a digest of the configuration that a check validates."""
    config = (document.spec.backup, document.spec.connection)
    return check_run_hash(msgspec.json.encode(config, order="deterministic").decode())


def _unique_run_name(observed: Observed, digest: str) -> str:
    """Return a run name that no earlier check had, even if the document was changed back."""
    return check_run_name(observed.name, check_run_hash(observed.uid, digest, str(observed.generation)))
