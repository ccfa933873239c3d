"""The checks before a run starts: the server is healthy and stable, and no other operation is active.

Restores share two parts: detecting from the document that the OpenBao operator has halted work on the
cluster, and finding out whether a restore holds the operation lock.
"""

from collections.abc import Iterable, Mapping

from bao_backup.core.catalog.backups import Trigger
from bao_backup.core.catalog.names import restore_run_name
from bao_backup.core.documents.api_groups import annotation_key
from bao_backup.core.documents.cluster import OpenBaoCluster
from bao_backup.core.documents.secondary_targets import PRIMARY
from bao_backup.core.documents.status import LOCK_HOLDER, BackupStatus, Condition, OperationLock
from bao_backup.core.errors.base import error_type_for_reason
from bao_backup.core.errors.configuration import Problem
from bao_backup.core.errors.server import LeaderError
from bao_backup.core.reconcile.backup.observed import Blocked, Observed, RunState

#: The reason of a slot that is blocked by the manager's concurrency limit.
TOO_MANY_RUNS = "TooManyRuns"
#: Blocking reasons that resolve on their own. A slot that is missed for one of them still counts as failed.
ROUTINE_REASONS = frozenset(
    {"BackupRunning", TOO_MANY_RUNS, "ManagerStopping", "UpgradeInProgress", "RestoreInProgress"}
)
#: Blocking reasons that are reported as findings about the document.
_DOCUMENT_REASONS = frozenset({"InvalidDocument", "NotConfigured", "AuthenticationRequired", "Paused"})
#: The server is probed only when everything else allows a run.
HEALTH_UNKNOWN = Blocked(reason="HealthUnknown", message="the server has not been probed yet")

#: The annotation that remains after a restore until an administrator has accepted its outcome.
RESTORE_HOLD = "restore-hold"

#: The lock holder of a restore is this prefix, followed by the name of its document.
_RESTORE_HOLDER_PREFIX = "openbaorestore/"


def preflight(observed: Observed, trigger: Trigger) -> Blocked | None:
    """Return the first reason why a run may not start, or None if it may.

    `trigger` matters for `suspend` only: it stops the schedule, not manual runs.
    """
    return (
        check_encryption(observed)
        or _check_configured(observed, trigger)
        or check_restore_hold(observed.document)
        or _check_phase(observed)
        or check_operator_status(observed.document)
        or _check_no_restore_or_lock(observed)
        or _check_can_create_run(observed)
        or _check_server_ready(observed)
    )


def find_blocking_condition(status: BackupStatus) -> Condition | None:
    """Return the `BackupReady` condition if it shows that a due backup could not start, else None.

    The condition keeps the blocking reason until the next backup finishes. Returns None if the condition is
    False because of a failed slot, a routine wait or a problem in the document.
    """
    ready = status.condition("BackupReady")
    if ready is None or ready.status != "False":
        return None
    if status.consecutive_failures and ready.reason == status.last_failure_reason:
        return None
    return None if ready.reason in ROUTINE_REASONS or ready.reason in _DOCUMENT_REASONS else ready


def is_leader_problem(reason: str) -> bool:
    """Return whether the reason means that no leader was found among the OpenBao servers.

    The manager has to probe for the end of such a problem, because no watch reports it.
    """
    return issubclass(error_type_for_reason(reason), LeaderError)


def _check_configured(observed: Observed, trigger: Trigger) -> Blocked | None:
    document = observed.document
    if document is None:
        return Blocked(reason="InvalidDocument", message=describe_problems(observed.problems))
    if document.spec.backup is None:
        return Blocked(reason="NotConfigured", message="the document has no spec.backup")
    if document.spec.paused:
        return Blocked(reason="Paused", message="spec.paused is true")
    if document.spec.backup.suspend and trigger is Trigger.SCHEDULED:
        return Blocked(reason="Suspended", message="spec.backup.suspend is true")
    if document.login is None:
        return Blocked(
            reason="AuthenticationRequired",
            message="no OpenBao login is configured: set spec.backup.auth, jwtAuthRole or tokenSecretRef",
        )
    return None


def check_encryption(observed: Observed, target_name: str = PRIMARY) -> Blocked | None:
    """Return a `Blocked` if a backup in the target would be plain although encryption was requested."""
    if not (unmet := observed.unmet_encryption(target_name)):
        return None
    message = (
        f"the {target_name} target gets no backups, because they would not be encrypted as requested: "
        f"{describe_problems((*unmet, *observed.problems))}"
    )
    return Blocked(reason="InvalidDocument", message=message)


def _check_phase(observed: Observed) -> Blocked | None:
    document = observed.document
    phase = document.status.phase if document else ""
    if phase == "Running" or document is None:
        return None
    if not phase and document.spec.connection is not None:
        return None  # no operator manages this server, so the phase stays empty
    return Blocked(reason="ClusterNotRunning", message=f"status.phase is {phase or 'empty'}, not Running")


def _check_no_restore_or_lock(observed: Observed) -> Blocked | None:
    if observed.restore:
        return Blocked(
            reason="RestoreInProgress", message=f"the OpenBaoRestore {observed.restore} is still in progress"
        )
    if observed.unfinished_restore_run:
        return Blocked(
            reason="RestoreInProgress",
            message=f"the run {observed.unfinished_restore_run} is still in progress",
        )
    lock = observed.lock
    if lock is not None and lock.holder != LOCK_HOLDER:
        return Blocked(
            reason="OperationLocked", message=f"{lock.holder} holds the operation lock for {lock.operation}"
        )
    return None


def _check_can_create_run(observed: Observed) -> Blocked | None:
    for run in observed.runs:
        if run.state is RunState.UNFINISHED:
            if not run.is_managed:
                return Blocked(
                    reason="AnotherManager",
                    message=f"another manager's backup {run.name} is still in progress",
                )
            return Blocked(reason="BackupRunning", message=f"the run {run.name} is still in progress")
    if observed.terminating:
        return Blocked(
            reason="NamespaceTerminating", message=f"the namespace {observed.namespace} is being deleted"
        )
    if observed.stopping:
        return Blocked(
            reason="ManagerStopping", message="the manager is shutting down, and starts no new runs"
        )
    if not observed.has_capacity:
        return Blocked(reason=TOO_MANY_RUNS, message="the manager's limit on concurrent runs is reached")
    return None


def _check_server_ready(observed: Observed) -> Blocked | None:
    if not observed.can_probe_health:
        return None
    if observed.health is None:
        return HEALTH_UNKNOWN
    if not observed.health.ready:
        return Blocked(reason=observed.health.reason, message=observed.health.message)
    return None


def describe_problems(problems: Iterable[Problem]) -> str:
    """Format the problems of a document on one line."""
    return "; ".join(f"{problem.path}: {problem.expected}" for problem in problems)


def check_restore_hold(document: OpenBaoCluster | None) -> Blocked | None:
    """Return a `Blocked` if the document has the restore hold annotation.

    The hold stops all runs, because the server may have the wrong data.
    """
    key = annotation_key(document.metadata.annotations, RESTORE_HOLD) if document else ""
    if not key:
        return None
    message = f"the annotation {key} is set: an administrator must release the cluster after a restore"
    return Blocked(reason="RestoreHold", message=message)


def check_operator_status(document: OpenBaoCluster | None, *, field_suffix: str = "") -> Blocked | None:
    """Return a `Blocked` if the OpenBao operator's status shows a break-glass halt, upgrade or restore.

    `field_suffix` is appended to the field's name in the message.
    """
    if document is None:
        return None
    status = document.status
    break_glass = status.break_glass if isinstance(status.break_glass, Mapping) else {}
    acknowledged = bool(break_glass.get("nonce")) and break_glass["nonce"] == document.spec.break_glass_ack
    if break_glass.get("active") is True and not acknowledged:
        message = f"status.breakGlass{field_suffix} is active: follow its steps, and set spec.breakGlassAck"
        return Blocked(reason="BreakGlass", message=message)
    if status.upgrade is not None:
        message = f"status.upgrade{field_suffix} is set: an upgrade is in progress"
        return Blocked(reason="UpgradeInProgress", message=message)
    if (phase := status.blue_green_text("phase")) not in {"", "Idle"}:
        message = f"status.blueGreen.phase{field_suffix} is {phase[:40]}: an upgrade is in progress"
        return Blocked(reason="UpgradeInProgress", message=message)
    if status.restore is not None:
        message = f"status.restore{field_suffix} is set: a restore is in progress"
        return Blocked(reason="RestoreInProgress", message=message)
    return None


def restore_lock_holder(restore_name: str) -> str:
    """Return the lock holder name for the named restore."""
    return _RESTORE_HOLDER_PREFIX + restore_name


def restore_name_from_lock(lock: OperationLock | None) -> str:
    """Return the name of the restore that holds the lock; empty if none does."""
    if lock is None or not lock.holder.startswith(_RESTORE_HOLDER_PREFIX):
        return ""
    return lock.holder.removeprefix(_RESTORE_HOLDER_PREFIX)


def has_unfinished_restore_run(cluster: Observed, restore_name: str) -> bool:
    """Return whether any manager has an unfinished run for the named restore."""
    name = restore_run_name(restore_name)
    return any(run.name == name and run.state is RunState.UNFINISHED for run in cluster.restore_runs)


def effective_lock(cluster: Observed) -> OperationLock | None:
    """Return the cluster's operation lock, or None if there is none or it is stale.

    A lock is stale if the restore that holds it has neither an unfinished document nor an unfinished run.
    """
    restore_name = restore_name_from_lock(cluster.lock)
    if not restore_name or cluster.restores is None:
        return cluster.lock
    has_document = any(unfinished.name == restore_name for unfinished in cluster.restores)
    return cluster.lock if has_document or has_unfinished_restore_run(cluster, restore_name) else None
