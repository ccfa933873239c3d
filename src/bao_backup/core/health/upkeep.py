"""The findings about scrubs, drills, copies and prunes: they failed, or did not succeed in time."""

from __future__ import annotations

from collections.abc import Mapping
from datetime import datetime
from typing import NamedTuple

from msgspec.structs import replace

from bao_backup.core.catalog.names import Task
from bao_backup.core.documents.backup import BackupSpec
from bao_backup.core.documents.secondary import COPY
from bao_backup.core.documents.status import BackupStatus, UpkeepStatus
from bao_backup.core.errors.terms import for_cluster_document
from bao_backup.core.health.deadlines import UPKEEP_GRACE, upkeep_deadline
from bao_backup.core.health.finding import Code, Finding, failure, found, needs_repair
from bao_backup.core.health.objectives import SUBJECT_OF_TASK, Objective, Subject
from bao_backup.core.health.remedies import remedy_of_damage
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
            failed = failure(
                code, since, kind.words, condition.reason, condition.message, subject=kind.target
            )
            findings.failed.append(replace(failed, remedy=_remedy(failed, kind, backup, status)))
        if not kind.target and (subject := SUBJECT_OF_TASK.get(kind.task)) and subject in objectives:
            findings.overdue.append(_overdue(kind, subject, objectives[subject], scheduled=spec is not None))
        elif spec is not None:
            deadline = upkeep_deadline(spec, backup.time_zone, known, begun)
            if kind.task is Task.COPY and spec.every_successful_backups:
                if (stored := _uncopied_backup_time(status, known)) is None:
                    continue
                # A manual backup needs its copy, too, long before the next slot.
                deadline = deadline._replace(end=min(deadline.end, stored + UPKEEP_GRACE))
            expected = Objective(known.last_success_time, deadline)
            findings.overdue.append(_overdue(kind, kind.words, expected, scheduled=True))
    return findings


def _remedy(failed: Finding, kind: Upkeep, backup: BackupSpec, status: BackupStatus) -> str:
    """The remedy in the terms of the cluster's document, and for the targets that it has."""
    if not needs_repair(failed.code, failed.reason):
        return for_cluster_document(failed.remedy)
    last = status.last_successful_backup
    source = last.target if last and last.target != kind.target else ""
    target = source if kind.task is Task.COPY else kind.target
    # The copy that failed has left its own target without this backup.
    lacking = (kind.target or COPY) if kind.task is Task.COPY else ""
    others = [secondary.name for secondary in backup.secondaries if secondary.name != lacking]
    return remedy_of_damage(failed.message, target, others, backup)


def _uncopied_backup_time(status: BackupStatus, copy: UpkeepStatus) -> datetime | None:
    """The time of the last backup, unless there is none, or a copy that began after it has succeeded."""
    succeeded = copy.active is None and copy.last is not None and copy.last.outcome == "Passed"
    return (
        None if succeeded and copy.last_backup_count >= status.successful_backups else status.last_backup_time
    )


def _overdue(kind: Upkeep, what: str, objective: Objective, *, scheduled: bool) -> Finding:
    start, end = map(time_in_words, objective.deadline)
    message = f"no {what} has succeeded yet; the first one was expected by {end}"
    if objective.last:
        message = f"the last {what} succeeded at {start}; the next one was expected by {end}"
    if not scheduled:
        message += f"; the document has an objective for it, but schedules no {kind.task}"
    return found(Code(f"{kind.event}Overdue"), objective.deadline.end, message, subject=kind.target)
