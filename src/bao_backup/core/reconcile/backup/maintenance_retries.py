"""Decides when failed maintenance is retried before its next slot.

A manual repair or check only triggers the retry; it is the retry's result that resolves the finding, because
a drill on a laptop may use another server, and no canaries. Scrubs and drills are expensive, so a scheduled
backup alone retries neither.
"""

from datetime import datetime

from msgspec.structs import replace

from bao_backup.core.catalog.backups import Trigger
from bao_backup.core.catalog.names import Task
from bao_backup.core.documents.secondary_targets import COPY
from bao_backup.core.documents.status import Attempt, MaintenanceStatus
from bao_backup.core.reconcile.backup.conditions import has_copy_observations
from bao_backup.core.reconcile.backup.context import ReconcileContext
from bao_backup.core.reconcile.backup.maintenance_kinds import MaintenanceKind, list_maintenance_kinds
from bao_backup.core.run.outcome import DAMAGED_OR_LOST_REASONS, Result, may_have_missed_damage
from bao_backup.core.targets.emptied import primary_loss_time


def retry_maintenance_after_backup(context: ReconcileContext, attempt: Attempt, result: Result) -> None:
    """Mark failed maintenance for a retry after a successful backup.

    A manual backup retries every failed kind. Other backups retry only those whose cause seems to be fixed.
    """
    for kind in list_maintenance_kinds(None, context.status):
        if attempt.trigger is Trigger.MANUAL:
            # Only a copy can detect that a hold in its target was accepted, or its bucket was repaired.
            has_finding = kind.task is Task.COPY and has_copy_observations(context, kind.target or COPY)
            is_due = has_finding or bool(_failure_reason(context, kind)) or _lacks_success(context, kind)
        else:
            has_passed = not attempt.target and _has_passed_since_failure(context, kind, result)
            is_due = has_passed or _is_repaired(context, kind, attempt.target, result)
        if is_due:
            _mark_retry_due(context, kind)


def retry_maintenance_after_copy(context: ReconcileContext, target: str, result: Result) -> None:
    """Mark a secondary target's failed scrub for a retry if the copy left no damage in that target."""
    for kind in list_maintenance_kinds(None, context.status):
        if target and _is_repaired(context, kind, target, result):
            _mark_retry_due(context, kind)


def is_failure_unresolved(context: ReconcileContext, kind: MaintenanceKind, result: Result) -> bool:
    """Return whether the previous failure of this kind of maintenance stands despite a successful `result`.

    It stands if a scrub found no backups at all, or if the failure was about damaged or lost backups and the
    new run may have missed them.
    """
    failure = _failure_reason(context, kind)
    if kind.task is Task.SCRUB and (result.stored, result.damaged) == (0, 0):
        return failure not in {"", "Overdue"}
    return failure in DAMAGED_OR_LOST_REASONS and may_have_missed_damage(
        result, emptied=_reads_emptied_primary(context, kind)
    )


def _failure_reason(context: ReconcileContext, kind: MaintenanceKind) -> str:
    """Return the reason of the kind's condition if it is False, else an empty string."""
    condition = context.status.condition(kind.condition)
    return condition.reason if condition is not None and condition.status == "False" else ""


def _lacks_success(context: ReconcileContext, kind: MaintenanceKind) -> bool:
    """Return whether the kind's last run was no success.

    A run that was interrupted, or had nothing to read, fails no condition, but its work becomes overdue.
    """
    status = kind.get_status(context.status) or MaintenanceStatus()
    return status.last is not None and status.last.finished_at != status.last_success_time


def _is_repaired(
    context: ReconcileContext, kind: MaintenanceKind, listed_target: str, result: Result
) -> bool:
    """Return whether this kind of maintenance failed because of damage that has since been repaired.

    `result` comes from a backup or copy that listed `listed_target` (empty for the primary target). It shows
    a repair if the maintenance reads that same target, and no damaged backup is left there.
    """
    source_target = "" if kind.task is Task.COPY else kind.target
    is_clean = (
        source_target == listed_target and result.damaged == 0 and not _reads_emptied_primary(context, kind)
    )
    return is_clean and _failure_reason(context, kind) in DAMAGED_OR_LOST_REASONS


def _reads_emptied_primary(context: ReconcileContext, kind: MaintenanceKind) -> bool:
    """Return whether the kind scrubs or copies a primary target that lost its backups after the kind failed.

    The damaged backup may then be on an unmounted disk. A later failure is about what the target has now.
    """
    reads_primary = kind.task is Task.COPY or (kind.task is Task.SCRUB and not kind.target)
    lost_at = primary_loss_time(context.status.holdings)
    failure = context.status.condition(kind.condition)
    if lost_at is None or failure is None:
        return False
    return reads_primary and failure.last_transition_time < lost_at


def _has_passed_since_failure(context: ReconcileContext, kind: MaintenanceKind, result: Result) -> bool:
    """Return whether a failed drill or scrub of the primary target has since passed outside the manager.

    `result` is the result of a backup, which reports when the target was last drilled and verified.
    """
    failure = _failure_reason(context, kind)
    last_run = (kind.get_status(context.status) or MaintenanceStatus()).last
    if kind.target or not failure or last_run is None:
        return False
    passed_at: datetime | None = None
    if kind.task is Task.DRILL:
        passed_at = result.last_drilled
    elif kind.task is Task.SCRUB and failure not in DAMAGED_OR_LOST_REASONS:
        passed_at = result.last_verified
    # The upper bound excludes the backup's own verification with `verify: Full`.
    return passed_at is not None and last_run.finished_at < passed_at <= result.started


def _mark_retry_due(context: ReconcileContext, kind: MaintenanceKind) -> None:
    if (status := kind.get_status(context.status)) is not None:
        context.status = kind.replace_status(context.status, replace(status, repeat_due=True))
