"""Decides whether a finding that has disappeared is resolved.

That needs evidence: an invalid document or a lost status also makes findings disappear.
"""

from datetime import datetime
from enum import Enum, auto

from msgspec.structs import replace

from bao_backup.core.documents.backup import BackupSpec
from bao_backup.core.documents.status import TARGET_LISTED, BackupStatus, MaintenanceStatus
from bao_backup.core.health.finding import Code
from bao_backup.core.health.fleet import ClusterHealth
from bao_backup.core.health.objectives import Subject, evaluate_objectives
from bao_backup.core.reconcile.backup.maintenance_kinds import MAINTENANCE_KINDS, MaintenanceKind


class Absence(Enum):
    """Why a cluster no longer has a finding."""

    REPAIRED = auto()
    #: The document no longer configures the work that the finding was about.
    UNWATCHED = auto()
    UNKNOWN = auto()


#: Findings that each successful backup re-evaluates.
_BACKUP_RESULT_CODES = {
    Code.RETENTION_FAILED,
    Code.CLUSTER_FORKED,
    Code.INVENTORY_DROPPED,
    Code.ENCRYPTION_STOPPED,
    Code.PIN_NOT_EXEMPT,
    Code.LOCK_MISSING,
    Code.KEYS_NOT_PROVEN,
}
_MAINTENANCE_BY_CODE = {
    f"{kind.event}{suffix}": kind for kind in MAINTENANCE_KINDS for suffix in ("Failed", "Overdue")
}
_SUBJECT_BY_CODE: dict[str, Subject] = {
    Code.BACKUP_OVERDUE: Subject.BACKUP,
    Code.SCRUB_OVERDUE: Subject.VERIFICATION,
    Code.DRILL_OVERDUE: Subject.DRILL,
}


def classify_absence(
    code: str, since: datetime, cluster: ClusterHealth, now: datetime, subject: str = ""
) -> Absence:
    """Return why the cluster no longer has the finding with this code and subject, raised at `since`."""
    document = cluster.read_document()
    if document is None:
        return Absence.UNKNOWN
    backup = document.spec.backup
    if code in {Code.INVALID_DOCUMENT, Code.NOT_CONFIGURED}:
        return Absence.REPAIRED
    if backup is None:
        return Absence.UNWATCHED
    if absence := _classify_target_absence(code, since, subject, backup, cluster.status):
        return absence
    # Clear the observed schedule, so that one that was just resumed gets no grace period.
    objectives = evaluate_objectives(backup, document.schedule, replace(cluster.status, schedule=None), now)
    objective_subject = _SUBJECT_BY_CODE.get(code)
    objective = objectives.get(objective_subject) if objective_subject else None
    if objective is None and not _is_watched(code, backup):
        return Absence.UNWATCHED
    if objective is not None and objective.last is not None and not objective.is_missed(now):
        repaired = True
    elif kind := _MAINTENANCE_BY_CODE.get(code):
        repaired = _is_maintenance_repaired(kind, code, since, cluster.status)
    else:
        repaired = _is_repaired(code, since, cluster.status)
    return Absence.REPAIRED if repaired else Absence.UNKNOWN


def _classify_target_absence(
    code: str, since: datetime, target: str, backup: BackupSpec, status: BackupStatus
) -> Absence | None:
    """Return why a finding about one target has disappeared, or None if the general rules must decide.

    This handles `BackupsMissing`, and the maintenance findings of secondary targets. `target` is the
    finding's subject, which is empty for the primary target.
    """
    if target and code in _MAINTENANCE_BY_CODE:
        return _classify_maintenance_absence(
            _MAINTENANCE_BY_CODE[code].for_target(target), code, since, backup, status
        )
    if code != Code.BACKUPS_MISSING:
        return None
    if target and target not in backup.target_names:
        return Absence.UNWATCHED
    if any(entry.target == target for entry in status.holdings):
        return Absence.REPAIRED
    return Absence.UNKNOWN


def _classify_maintenance_absence(
    kind: MaintenanceKind, code: str, since: datetime, backup: BackupSpec, status: BackupStatus
) -> Absence:
    if kind.spec(backup) is None:
        return Absence.UNWATCHED
    return Absence.REPAIRED if _is_maintenance_repaired(kind, code, since, status) else Absence.UNKNOWN


def _is_watched(code: str, backup: BackupSpec) -> bool:
    """Whether the document still configures the work that can raise this finding."""
    if kind := _MAINTENANCE_BY_CODE.get(code):
        return kind.spec(backup) is not None
    if code == Code.RETENTION_FAILED:
        return backup.run_policy is not None
    return code != Code.CHECK_FAILED or backup.check_on_create


def _is_repaired(code: str, since: datetime, status: BackupStatus) -> bool:
    """Whether the status shows that the finding raised at `since` is resolved."""
    has_run = status.last_own_backup_time is not None
    backed_up_since = status.last_backup_time is not None and status.last_backup_time >= since
    match code:
        case Code.BACKUP_FAILING:
            # Also check the condition, because the run's clock may be behind.
            return backed_up_since or _is_condition_true(status, "BackupReady")
        case Code.BACKUP_OVERDUE:
            return backed_up_since
        case Code.CHECK_FAILED:
            return backed_up_since or _is_condition_true(status, "ConfigurationProven")
        case Code.CREDENTIAL_EXPIRING:
            return has_run or _is_condition_true(status, "ConfigurationProven")
        case Code.PRIMARY_TARGET_FAILING:
            return has_run or _is_condition_true(status, TARGET_LISTED)
        case _:
            return has_run or code not in _BACKUP_RESULT_CODES


def _is_maintenance_repaired(kind: MaintenanceKind, code: str, since: datetime, status: BackupStatus) -> bool:
    """Whether a maintenance finding that was raised at `since`, and has disappeared, is resolved.

    It is resolved if the status records a success of the task. An overdue finding is also resolved if it
    disappeared because its deadline moved, and not because the status was lost.
    """
    succeeded = (kind.get_status(status) or MaintenanceStatus()).last_success_time is not None
    # A status that is older than the finding was not lost, so the deadline has really moved.
    return succeeded or (code.endswith("Overdue") and (status.first_seen or since) < since)


def _is_condition_true(status: BackupStatus, type_: str) -> bool:
    condition = status.condition(type_)
    return condition is not None and condition.status == "True"
