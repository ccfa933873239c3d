"""The findings about scrubs, drills, copies and prunes: they failed, or did not succeed in time."""

from __future__ import annotations

from collections.abc import Mapping
from datetime import datetime
from typing import NamedTuple

from bao_backup.core.documents.backup import BackupSpec
from bao_backup.core.documents.status import BackupStatus, UpkeepStatus
from bao_backup.core.health.deadlines import upkeep_deadline
from bao_backup.core.health.finding import Code, Finding, failure, found
from bao_backup.core.health.objectives import SUBJECT_OF_TASK, Objective, Subject
from bao_backup.core.reconcile.backup.upkeep_table import Upkeep, kinds_of
from bao_backup.core.text import time_in_words


class UpkeepFindings(NamedTuple):
    """The findings about all scheduled work beside the backups."""

    failed: list[Finding]
    #: Each holds from its `since`.
    overdue: list[Finding]


def upkeep_findings(
    backup: BackupSpec, status: BackupStatus, objectives: Mapping[Subject, Objective], begun: datetime
) -> UpkeepFindings:
    """The findings of each kind that has a schedule or an objective."""
    findings = UpkeepFindings([], [])
    for kind in kinds_of(backup, status):
        spec, known = kind.spec(backup), kind.status_in(status) or UpkeepStatus()
        condition = status.condition(kind.condition)
        if spec is not None and condition and condition.status == "False" and condition.reason != "Overdue":
            code = Code(f"{kind.event}Failed")
            since = condition.last_transition_time
            findings.failed.append(
                failure(code, since, kind.words, condition.reason, condition.message, subject=kind.target)
            )
        if not kind.target and (subject := SUBJECT_OF_TASK.get(kind.task)) and subject in objectives:
            findings.overdue.append(_overdue(kind, subject, objectives[subject], scheduled=spec is not None))
        elif spec is not None:
            expected = Objective(
                known.last_success_time, upkeep_deadline(spec, backup.time_zone, known, begun)
            )
            findings.overdue.append(_overdue(kind, kind.words, expected, scheduled=True))
    return findings


def _overdue(kind: Upkeep, what: str, objective: Objective, *, scheduled: bool) -> Finding:
    start, end = map(time_in_words, objective.deadline)
    message = f"no {what} has succeeded yet; the first one was expected by {end}"
    if objective.last:
        message = f"the last {what} succeeded at {start}; the next one was expected by {end}"
    if not scheduled:
        message += f"; the document has an objective for it, but schedules no {kind.task}"
    return found(Code(f"{kind.event}Overdue"), objective.deadline.end, message, subject=kind.target)
