"""The findings about scrubs, drills, copies and prunes: they failed, or did not succeed in time."""

from __future__ import annotations

from datetime import datetime
from typing import NamedTuple

from bao_backup.core.catalog.names import Task
from bao_backup.core.documents.backup import BackupSpec, Objectives
from bao_backup.core.documents.status import BackupStatus, UpkeepStatus
from bao_backup.core.health.deadlines import Deadline, upkeep_deadline
from bao_backup.core.health.finding import Code, Finding, failure, found
from bao_backup.core.reconcile.backup.upkeep import UPKEEP, Upkeep
from bao_backup.core.schedule.duration import parse_duration
from bao_backup.core.text import time_in_words


class UpkeepFindings(NamedTuple):
    """The findings about all scheduled work beside the backups."""

    failed: list[Finding]
    #: Each holds from its `since`.
    overdue: list[Finding]


def upkeep_findings(backup: BackupSpec, status: BackupStatus, begun: datetime) -> UpkeepFindings:
    """The findings of each kind that has a schedule or an objective."""
    findings = UpkeepFindings([], [])
    objectives = backup.objectives or Objectives()
    ages = {Task.SCRUB: objectives.max_verify_age, Task.DRILL: objectives.max_drill_age}
    for kind in UPKEEP:
        spec, known = kind.spec(backup), getattr(status, kind.field) or UpkeepStatus()
        condition = status.condition(kind.condition)
        if spec is not None and condition and condition.status == "False" and condition.reason != "Overdue":
            code = Code(f"{kind.event}Failed")
            since = condition.last_transition_time
            findings.failed.append(failure(code, since, kind.task, condition.reason, condition.message))
        if age := ages.get(kind.task):
            start = known.last_success_time or (known.schedule.since if known.schedule else begun)
            deadline = Deadline(start, start + parse_duration(age))
        elif spec is not None:
            deadline = upkeep_deadline(spec, backup.time_zone, known, begun)
        else:
            continue
        findings.overdue.append(_overdue(kind, known, deadline, scheduled=spec is not None))
    return findings


def _overdue(kind: Upkeep, status: UpkeepStatus, deadline: Deadline, *, scheduled: bool) -> Finding:
    start, end = time_in_words(deadline.start), time_in_words(deadline.end)
    message = f"no {kind.task} has succeeded yet; the first one was expected by {end}"
    if status.last_success_time:
        message = f"the last {kind.task} succeeded at {start}; the next one was expected by {end}"
    if not scheduled:
        message += f"; the document has an objective for it, but schedules no {kind.task}"
    return found(Code(f"{kind.event}Overdue"), deadline.end, message)
