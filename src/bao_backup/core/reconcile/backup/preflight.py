"""The checks before a run starts: the server is healthy and stable, and nothing else works on it."""

from __future__ import annotations

from collections.abc import Iterable

from bao_backup.core.catalog.backups import Trigger
from bao_backup.core.documents.status import LOCK_HOLDER, BackupStatus, Condition
from bao_backup.core.errors.base import error_type_of
from bao_backup.core.errors.configuration import Problem
from bao_backup.core.errors.server import LeaderError
from bao_backup.core.reconcile.backup.observed import Blocked, Observed, RunState
from bao_backup.core.reconcile.backup.other_operator import operation_in_status, restore_hold

#: The reason of a slot that waits for the manager's limit on runs at once.
TOO_MANY_RUNS = "TooManyRuns"
#: Reasons to wait that pass by themselves. A slot that is missed for one of them counts as failed.
ROUTINE = frozenset(
    {"BackupRunning", TOO_MANY_RUNS, "ManagerStopping", "UpgradeInProgress", "RestoreInProgress"}
)
#: Reasons to wait that are findings about the document.
_OF_THE_DOCUMENT = frozenset({"InvalidDocument", "NotConfigured", "AuthenticationRequired", "Paused"})
#: The server is probed only when everything else allows a run.
HEALTH_UNKNOWN = Blocked(reason="HealthUnknown", message="the server has not been probed yet")


def preflight(observed: Observed, trigger: Trigger) -> Blocked | None:
    """The first reason why no run may start; None when one may.

    `trigger` matters for `suspend` only: it stops the schedule, not manual runs.
    """
    return (
        _configured(observed, trigger)
        or restore_hold(observed.document)
        or _healthy(observed)
        or operation_in_status(observed.document)
        or _stable(observed)
        or _exclusive(observed)
        or _server_ready(observed)
    )


def obstacle_of(status: BackupStatus) -> Condition | None:
    """What kept a due backup from starting, until a backup ends: the condition `BackupReady`."""
    ready = status.condition("BackupReady")
    if ready is None or ready.status != "False" or status.consecutive_failures:
        return None
    return None if ready.reason in ROUTINE or ready.reason in _OF_THE_DOCUMENT else ready


def is_of_server(reason: str) -> bool:
    """Whether the reason says that no leader was found. No watch tells a manager when that changes."""
    return issubclass(error_type_of(reason), LeaderError)


def _configured(observed: Observed, trigger: Trigger) -> Blocked | None:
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


def _healthy(observed: Observed) -> Blocked | None:
    document = observed.document
    phase = document.status.phase if document else ""
    if phase == "Running" or document is None:
        return None
    if not phase and document.spec.connection is not None:
        return None  # no operator manages this server, so the phase stays empty
    return Blocked(reason="ClusterNotRunning", message=f"status.phase is {phase or 'empty'}, not Running")


def _stable(observed: Observed) -> Blocked | None:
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


def _exclusive(observed: Observed) -> Blocked | None:
    for run in observed.runs:
        if run.state is RunState.UNFINISHED:
            if not run.ours:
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
    if not observed.room:
        return Blocked(reason=TOO_MANY_RUNS, message="the manager's limit on concurrent runs is reached")
    return None


def _server_ready(observed: Observed) -> Blocked | None:
    if not observed.can_probe_health:
        return None
    if observed.health is None:
        return HEALTH_UNKNOWN
    if not observed.health.ready:
        return Blocked(reason=observed.health.reason, message=observed.health.message)
    return None


def describe_problems(problems: Iterable[Problem]) -> str:
    """All problems of a document, on one line."""
    return "; ".join(f"{problem.path}: {problem.expected}" for problem in problems)
