"""Reports runs whose pods do not start, long before they are given up: the condition `PodsStarted`.

It is no finding: the cause may pass, as when an autoscaler adds a node. Otherwise the run fails with it.
"""

from __future__ import annotations

from bao_backup.core.documents.status import BackupStatus, Condition
from bao_backup.core.reconcile.backup.observed import Blocked, RecordEvent
from bao_backup.core.reconcile.backup.round import Round

PODS_STARTED = "PodsStarted"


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
