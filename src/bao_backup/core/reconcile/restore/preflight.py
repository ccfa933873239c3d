"""Decides whether a restore must wait: it never runs concurrently with another operation on its cluster."""

from bao_backup.core.catalog.names import restore_run_name
from bao_backup.core.documents.restore import OpenBaoRestore
from bao_backup.core.reconcile.backup.observed import Blocked, Observed, RunState
from bao_backup.core.reconcile.backup.preflight import (
    check_operator_status,
    check_restore_hold,
    describe_problems,
    restore_lock_holder,
    restore_name_from_lock,
)
from bao_backup.core.reconcile.restore.observed import ObservedRestore

#: The reason of a restore that waits for another holder of the operation lock.
OPERATION_LOCKED = "OperationLocked"


def restore_preflight(observed: ObservedRestore, document: OpenBaoRestore) -> Blocked | None:
    """Return the first reason why the restore must wait, or None if it may start."""
    cluster = observed.cluster
    if observed.is_deleting:
        return Blocked(reason="BeingDeleted", message="the document is being deleted")
    if cluster is None:
        return Blocked(
            reason="ClusterMissing", message=f"there is no OpenBaoCluster {document.spec.cluster} here"
        )
    return (
        _check_cluster_usable(observed, cluster)
        or check_restore_hold(observed.cluster_document)
        or _check_run_name_free(observed)
        or _check_first_in_queue(observed, cluster)
        or _check_no_backup_running(cluster)
        or (None if document.spec.override_operation_lock else _check_no_operation(observed))
        or _check_lock_free(observed, document, cluster)
    )


def _check_cluster_usable(observed: ObservedRestore, cluster: Observed) -> Blocked | None:
    if observed.cluster_document is None:
        problems = describe_problems(observed.cluster_problems)
        message = (
            f"the OpenBaoCluster {cluster.name} is invalid in the parts that this restore needs: {problems}"
        )
        return Blocked(reason="ClusterInvalid", message=message)
    if observed.cluster_document.spec.paused:
        return Blocked(reason="Paused", message=f"spec.paused of the OpenBaoCluster {cluster.name} is true")
    if cluster.stopping:
        return Blocked(reason="ManagerStopping", message="the manager is shutting down")
    return None


def _check_run_name_free(observed: ObservedRestore) -> Blocked | None:
    run = observed.conflicting_run
    if run is None:
        return None
    if not run.is_managed:
        message = f"another manager's run has the name {run.name}: remove it, or rename the restore"
        return Blocked(reason="AnotherManager", message=message)
    earlier_run = f"the run {run.name} of an earlier restore of this name"
    if run.state is RunState.UNFINISHED and not run.held:
        return Blocked(reason="RestoreInProgress", message=f"{earlier_run} is not finished")
    return Blocked(reason="NameTaken", message=f"{earlier_run} must be removed first")


def _check_first_in_queue(observed: ObservedRestore, cluster: Observed) -> Blocked | None:
    """Block while an older restore, or another restore's run, is unfinished.

    Restores run one at a time, ordered by creation time and name. A run counts even if its document is gone.
    """
    position = (observed.created, observed.name)
    others = [(other.created, other.name) for other in cluster.restores or () if other.name != observed.name]
    ahead = [other for other in others if other < position]
    if ahead:
        _, oldest_name = min(ahead)
        message = f"the OpenBaoRestore {oldest_name} is older, and not finished"
        return Blocked(reason="RestoreInProgress", message=message)
    for run in cluster.restore_runs:
        if run.state is RunState.UNFINISHED and run.name != restore_run_name(observed.name):
            return Blocked(reason="RestoreInProgress", message=f"the run {run.name} is not finished")
    return None


def _check_no_backup_running(cluster: Observed) -> Blocked | None:
    """Block while a backup runs, even with `overrideOperationLock`, which is only for stale locks."""
    attempt = cluster.status.attempt
    running = next((run.name for run in cluster.runs if run.state is RunState.UNFINISHED), "")
    if not running and attempt is not None and attempt.under_way:
        running = attempt.name
    if not running:
        return None
    return Blocked(reason="BackupRunning", message=f"the backup {running} is not finished")


def _check_no_operation(observed: ObservedRestore) -> Blocked | None:
    """Block while the cluster's status shows an operation of the OpenBao operator."""
    return check_operator_status(observed.cluster_document, field_suffix=" of the cluster")


def _check_lock_free(
    observed: ObservedRestore, document: OpenBaoRestore, cluster: Observed
) -> Blocked | None:
    """Block while another operation holds the cluster's lock.

    `overrideOperationLock` lifts this block, unless the holder is another unfinished restore.
    """
    lock = cluster.lock
    if lock is None or lock.holder == restore_lock_holder(observed.name):
        return None
    held_by_live_restore = any(
        restore.name == restore_name_from_lock(lock) for restore in cluster.restores or ()
    )
    if document.spec.override_operation_lock and not held_by_live_restore:
        return None
    return Blocked(
        reason=OPERATION_LOCKED,
        message=f"{lock.holder} holds the cluster's operation lock for {lock.operation}",
    )
