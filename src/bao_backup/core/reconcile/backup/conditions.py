"""The conditions about the document: whether it is valid, and whether its connections are protected.

Reports runs whose pods do not start, long before they are given up: the condition `PodsStarted`.

It is no finding: the cause may pass, as when an autoscaler adds a node. Otherwise the run fails with it.

The conditions about losses and forks that wait for `accept`. A secondary target may have its own.
"""

from __future__ import annotations

from bao_backup.core.documents.secondary_targets import PRIMARY
from bao_backup.core.documents.status import BackupStatus, Condition
from bao_backup.core.documents.target import NOT_VERIFIED
from bao_backup.core.reconcile.backup.observed import Blocked, Observed, RecordEvent
from bao_backup.core.reconcile.backup.preflight import describe_problems
from bao_backup.core.reconcile.backup.round import Round
from bao_backup.core.retention.continuity import advice_on_loss
from bao_backup.core.run.outcome import Result

CONDITION = "DocumentValid"
STORE_VERIFIED = "StoreVerified"
SERVER_VERIFIED = "ServerVerified"

PODS_STARTED = "PodsStarted"

INVENTORY_DROPPED, CLUSTER_FORKED = "InventoryDropped", "ClusterForked"


def report_document(current: Round) -> None:
    """Set the condition, with one event for each new problem or field without effect.

    While a changed document is not valid, the last valid version remains in effect.
    """
    old = current.status.condition(CONDITION)
    valid, reason, message = _judge(current.observed)
    if reason == "Valid" and old is None:
        return
    status = "True" if valid else "False"
    if reason != "Valid" and (old is None or (old.status, old.message) != (status, message)):
        current.report(reason, message, warning=True)
    current.set_condition(CONDITION, status, reason, message)


def report_valid_again(current: Round) -> None:
    """If the document was the reason why backups were not ready, update the condition."""
    ready, before = current.status.condition("BackupReady"), current.observed.status.condition(CONDITION)
    if ready is None or ready.reason != "InvalidDocument" or before is None or before.status == "True":
        return
    message = "the document is valid again; no backup has run since"
    current.set_condition("BackupReady", "Unknown", "Valid", message)


def _judge(observed: Observed) -> tuple[bool, str, str]:
    """Whether the document is valid, with reason and message."""
    if observed.problems:
        kept = "; the last valid version remains in effect" if observed.document is not None else ""
        return False, "InvalidDocument", describe_problems(observed.problems) + kept
    ignored = (*observed.document.ignored, *observed.not_allowed) if observed.document is not None else ()
    if observed.document is not None and observed.document.warnings:
        also = f"; ignored by this manager: {', '.join(ignored)}" if ignored else ""
        return (
            True,
            "ProbableMistake",
            f"the document is valid, but {describe_problems(observed.document.warnings)}{also}",
        )
    if ignored:
        return True, "FieldIgnored", f"the document is valid; ignored by this manager: {', '.join(ignored)}"
    return True, "Valid", "the document is valid"


def warn_of_connections(current: Round) -> None:
    """Set the conditions of unprotected connections to False, and remove them where they are protected.

    Nothing changes while no valid document is in force.
    """
    document = current.document
    if document is None:
        return
    backup, connection = document.spec.backup, document.spec.connection
    _show_warnings(current, STORE_VERIFIED, backup.target.warnings if backup is not None else ())
    _show_warnings(current, SERVER_VERIFIED, connection.warnings if connection is not None else ())


def _show_warnings(current: Round, condition: str, warnings: tuple[str, ...]) -> None:
    if not warnings:
        current.remove_condition(condition)
        return
    reason = "InsecureSkipVerify" if NOT_VERIFIED in warnings else "AllowInsecure"
    message = "; ".join(warnings)
    if current.status.condition(condition) is None:
        current.report(reason, message, warning=True)
    current.set_condition(condition, "False", reason, message)


def report_pending_pods(current: Round) -> None:
    """Set the condition while any run of the cluster cannot start, with one event for each new reason."""
    observed = current.observed
    runs = (*observed.runs, *observed.restore_runs, *observed.task_runs)
    causes = [run.cannot_start for run in runs if run.cannot_start is not None]
    if not causes:
        current.remove_condition(PODS_STARTED)
        return
    before = pending_pods(current.status)
    message = "; ".join(cause.message for cause in causes)
    current.set_condition(PODS_STARTED, "False", causes[0].reason, message)
    if before is None or before.reason != causes[0].reason:
        current.act(cannot_start_event(Blocked(reason=causes[0].reason, message=message)))


def cannot_start_event(cause: Blocked) -> RecordEvent:
    """The warning about a pod that does not start."""
    return RecordEvent(reason="PodCannotStart", message=f"{cause.reason}: {cause.message}", warning=True)


def pending_pods(status: BackupStatus, run: str = "") -> Condition | None:
    """The condition, if the pod of this run, or of any, cannot start."""
    condition = status.condition(PODS_STARTED)
    return condition if condition is not None and (not run or f"start {run}:" in condition.message) else None


def record_holds(current: Round, result: Result, *, by_fallback: bool) -> None:
    """Record what a backup run found. The conditions are about the primary target: a fallback ends none."""
    for type_, message in _messages(result).items():
        if message:
            _set(current, type_, type_, _where(current) + message, result)
        elif not by_fallback:
            current.remove_condition(type_)


def record_holds_of_copy(current: Round, target: str, result: Result) -> None:
    """Record the holds that a copy found in its target, unless the primary target has them, too."""
    for reason, message in _messages(result).items():
        type_ = f"{reason}-{target}"
        if message and current.status.condition(reason) is None:
            _set(current, type_, reason, f"in the target {target}, {message}", result)
        elif result.succeeded:
            current.remove_condition(type_)


def has_hold(current: Round, target: str) -> bool:
    """Whether a secondary target has a hold of its own."""
    return any(
        current.status.condition(f"{reason}-{target}") for reason in (INVENTORY_DROPPED, CLUSTER_FORKED)
    )


def forget_holds(current: Round, target: str) -> None:
    """Remove the conditions of a target that has left the document."""
    for reason in (INVENTORY_DROPPED, CLUSTER_FORKED):
        current.remove_condition(f"{reason}-{target}")


def _where(current: Round) -> str:
    """Names the target that took the last backup, if the cluster has several."""
    backup, last = (
        current.document.spec.backup if current.document else None,
        current.status.last_successful_backup,
    )
    return f"in the target {last.target or PRIMARY}, " if backup and backup.secondaries and last else ""


def _messages(result: Result) -> dict[str, str]:
    """The message of each condition. Empty if it does not hold."""
    loss = result.loss_in_words
    return {
        INVENTORY_DROPPED: f"{loss}; retention keeps all older backups; {advice_on_loss(loss)}"
        if loss
        else "",
        CLUSTER_FORKED: f"{result.forked}; retention is on hold" if result.forked else "",
    }


def _set(current: Round, type_: str, reason: str, message: str, result: Result) -> None:
    known = current.status.condition(type_)
    current.set_condition(type_, "True", reason, message, since=result.finished)
    if known is None or known.message != message:
        current.report(reason, message, warning=True)
