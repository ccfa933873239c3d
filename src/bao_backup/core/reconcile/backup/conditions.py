"""Maintains the status conditions about the document, pending pods and retention holds.

`DocumentValid`, `StoreVerified` and `ServerVerified` show whether the document is valid and its connections
are secure.

`PodsStarted` reports pods that cannot start, long before their runs time out. It is not a finding, because
the cause may be transient, as when an autoscaler adds a node. If it persists, the run fails with that cause.

`InventoryDropped` and `ClusterForked` report losses and forks that wait for `accept`. A secondary target may
have its own. `EncryptionStopped`, `PinNotExempt` and `LockMissing` are maintained with them.
"""

from bao_backup.core.documents.secondary_targets import PRIMARY
from bao_backup.core.documents.status import BackupStatus, Condition
from bao_backup.core.documents.target import SKIP_VERIFY_WARNING
from bao_backup.core.reconcile.backup.context import ReconcileContext
from bao_backup.core.reconcile.backup.observed import Blocked, RecordEvent
from bao_backup.core.reconcile.backup.preflight import check_encryption, describe_problems
from bao_backup.core.retention.continuity import describe_loss_hold
from bao_backup.core.run.observations import (
    CLUSTER_FORKED,
    INVENTORY_DROPPED,
    OBSERVED_CODES,
    PROTECTION_CODES,
    observe,
)
from bao_backup.core.run.outcome import Result

DOCUMENT_VALID = "DocumentValid"
STORE_VERIFIED = "StoreVerified"
SERVER_VERIFIED = "ServerVerified"

PODS_STARTED = "PodsStarted"


def report_document_validity(context: ReconcileContext) -> None:
    """Set `DocumentValid`, and record an event when the problems or ignored fields change.

    While a changed document is not valid, the last valid version remains in effect.
    """
    previous = context.status.condition(DOCUMENT_VALID)
    is_valid, reason, message = _evaluate_document(context)
    if reason == "Valid" and previous is None:
        return
    status = "True" if is_valid else "False"
    if reason != "Valid" and (previous is None or (previous.status, previous.message) != (status, message)):
        context.add_event(reason, message, warning=True)
    context.set_condition(DOCUMENT_VALID, status, reason, message)


def update_invalid_document_reason(context: ReconcileContext) -> None:
    """Set `BackupReady` to False while the document stops backups, and to Unknown once it has been fixed."""
    if blocked := check_encryption(context.observed):
        context.set_condition("BackupReady", "False", blocked.reason, blocked.message)
        return
    ready = context.status.condition("BackupReady")
    previous_validity = context.observed.status.condition(DOCUMENT_VALID)
    if (
        ready is None
        or ready.reason != "InvalidDocument"
        or previous_validity is None
        or previous_validity.status == "True"
    ):
        return
    message = "the document is valid again; no backup has run since"
    context.set_condition("BackupReady", "Unknown", "Valid", message)


def _evaluate_document(context: ReconcileContext) -> tuple[bool, str, str]:
    """Return whether the document is valid, and the reason and message for its condition."""
    observed = context.observed
    for name in context.backup_spec.target_names if context.backup_spec else ():
        if blocked := check_encryption(observed, name):
            return False, blocked.reason, blocked.message
    if observed.problems:
        last_valid_note = (
            "; the last valid version remains in effect" if observed.document is not None else ""
        )
        return False, "InvalidDocument", describe_problems(observed.problems) + last_valid_note
    ignored = (
        (*observed.document.ignored, *observed.disallowed_fields) if observed.document is not None else ()
    )
    if observed.document is not None and observed.document.warnings:
        ignored_note = f"; ignored by this manager: {', '.join(ignored)}" if ignored else ""
        return (
            True,
            "ProbableMistake",
            f"the document is valid, but {describe_problems(observed.document.warnings)}{ignored_note}",
        )
    if ignored:
        return True, "FieldIgnored", f"the document is valid; ignored by this manager: {', '.join(ignored)}"
    return True, "Valid", "the document is valid"


def report_insecure_connections(context: ReconcileContext) -> None:
    """Set `StoreVerified` and `ServerVerified` to False for insecure connections, else remove them.

    Does nothing while there is no valid document.
    """
    document = context.document
    if document is None:
        return
    backup = document.spec.backup
    connection = document.spec.connection
    _set_connection_condition(context, STORE_VERIFIED, backup.target.warnings if backup is not None else ())
    _set_connection_condition(context, SERVER_VERIFIED, connection.warnings if connection is not None else ())


def _set_connection_condition(context: ReconcileContext, condition: str, warnings: tuple[str, ...]) -> None:
    """Set the condition to False if there are `warnings` about an insecure connection, else remove it."""
    if not warnings:
        context.remove_condition(condition)
        return
    reason = "InsecureSkipVerify" if SKIP_VERIFY_WARNING in warnings else "AllowInsecure"
    message = "; ".join(warnings)
    if context.status.condition(condition) is None:
        context.add_event(reason, message, warning=True)
    context.set_condition(condition, "False", reason, message)


def report_pending_pods(context: ReconcileContext) -> None:
    """Set `PodsStarted` to False while any run cannot start, and record an event for each new reason."""
    observed = context.observed
    runs = (*observed.runs, *observed.restore_runs, *observed.task_runs)
    causes = [run.cannot_start for run in runs if run.cannot_start is not None]
    if not causes:
        context.remove_condition(PODS_STARTED)
        return
    previous = find_pending_pods_condition(context.status)
    message = "; ".join(cause.message for cause in causes)
    context.set_condition(PODS_STARTED, "False", causes[0].reason, message)
    if previous is None or previous.reason != causes[0].reason:
        context.add_action(cannot_start_event(Blocked(reason=causes[0].reason, message=message)))


def cannot_start_event(cause: Blocked) -> RecordEvent:
    """Build the warning event for a pod that cannot start."""
    return RecordEvent(reason="PodCannotStart", message=f"{cause.reason}: {cause.message}", warning=True)


def find_pending_pods_condition(status: BackupStatus, run_name: str = "") -> Condition | None:
    """Return `PodsStarted` if the pod of the named run (by default, of any run) cannot start."""
    condition = status.condition(PODS_STARTED)
    if condition is None:
        return None
    if run_name and f"start {run_name}:" not in condition.message:
        return None
    return condition


def record_observations(context: ReconcileContext, result: Result, fallback: str | None) -> None:
    """Set a condition for each problem that a backup found, and remove those that it ruled out.

    The conditions describe the primary target, so a backup that went to a `fallback` target never removes
    them. What it says about that target's bucket is recorded as after a copy.
    """
    found, clear = observe(result)
    for code, description in found.items():
        type_ = f"{code}-{fallback}" if fallback and code in PROTECTION_CODES else code
        _set_found_condition(context, type_, code, _format_target_prefix(context) + description, result)
    if fallback:
        context.remove_condition(*(f"{code}-{fallback}" for code in clear & PROTECTION_CODES))
    else:
        context.remove_condition(*clear)


def record_copy_observations(context: ReconcileContext, target: str, result: Result) -> None:
    """After a copy, update the conditions about the problems in a secondary target.

    Their types end with the target's name, as in `ClusterForked-offsite`. A hold that the primary target also
    has is not reported a second time.
    """
    found, clear = observe(result)
    for code, description in found.items():
        if code in PROTECTION_CODES or context.status.condition(code) is None:
            message = f"in the target {target}, {description}"
            _set_found_condition(context, f"{code}-{target}", code, message, result)
    context.remove_condition(*(f"{code}-{target}" for code in clear))


def has_copy_observations(context: ReconcileContext, target: str) -> bool:
    """Return whether a secondary target has such a condition of its own."""
    return any(context.status.condition(f"{code}-{target}") for code in OBSERVED_CODES)


def remove_copy_observations(context: ReconcileContext, target: str) -> None:
    """Remove these conditions of a target that is no longer in the document."""
    context.remove_condition(*(f"{code}-{target}" for code in OBSERVED_CODES))


def _format_target_prefix(context: ReconcileContext) -> str:
    """Return a message prefix that names the last backup's target; empty if there is only one target."""
    backup = context.backup_spec
    last_backup = context.status.last_successful_backup
    if backup and backup.secondaries and last_backup:
        return f"in the target {last_backup.target or PRIMARY}, "
    return ""


def _set_found_condition(
    context: ReconcileContext, type_: str, code: str, description: str, result: Result
) -> None:
    """Set the condition for a problem that a run found, and record an event if its message is new."""
    hold_messages = {
        INVENTORY_DROPPED: describe_loss_hold(description, result.forked),
        CLUSTER_FORKED: f"{description}; retention is on hold",
    }
    message = hold_messages.get(code, description)
    previous = context.status.condition(type_)
    context.set_condition(type_, "True", code, message, since=result.finished)
    if previous is None or previous.message != message:
        context.add_event(code, message, warning=True)
