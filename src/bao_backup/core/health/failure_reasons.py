"""The failure reason behind each finding of a cluster, for metrics."""

import re
from collections.abc import Sequence

from bao_backup.core.documents.status import BackupStatus
from bao_backup.core.health.finding import Code, Finding
from bao_backup.core.reconcile.backup.maintenance_kinds import list_maintenance_kinds

#: Another program may have written a message into the status, in place of a reason.
_REASON_PATTERN = re.compile(r"[A-Z][A-Za-z]{1,63}")

#: By a finding's code and subject.
Reasons = dict[tuple[str, str], str]


def failure_reasons(findings: Sequence[Finding], status: BackupStatus) -> Reasons:
    """Return the reason of each finding that has one.

    A finding about overdue work gets the reason why that work last failed, unless it has succeeded since.
    """
    own: Reasons = {(finding.code, finding.subject): finding.reason for finding in findings}
    overdue: Reasons = {(Code.BACKUP_OVERDUE, ""): own.get((Code.BACKUP_FAILING, ""), "")}
    for kind in list_maintenance_kinds(None, status):
        task_status = kind.get_status(status)
        if task_status and task_status.last and task_status.last.outcome == "Failed":
            overdue[f"{kind.event}Overdue", kind.target] = task_status.last.reason
    reasons = own | overdue
    return {key: reasons[key] for key in own if _REASON_PATTERN.fullmatch(reasons[key])}
