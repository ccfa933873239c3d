"""Judges `spec.backup.objectives` by what was really done, for the managers, `health`, `report` and the page.

No other module reads an objective to judge it: `tests/project/test_objectives.py` holds that.
"""

from __future__ import annotations

from datetime import datetime, timedelta
from enum import StrEnum
from typing import NamedTuple

from bao_backup.core.catalog.names import Task
from bao_backup.core.documents.backup import BackupSpec, Objectives
from bao_backup.core.documents.status import BackupStatus, UpkeepStatus
from bao_backup.core.health.deadlines import Deadline, backup_deadline
from bao_backup.core.schedule.cron import Schedule
from bao_backup.core.schedule.duration import parse_duration


class Subject(StrEnum):
    """What an objective limits the age of."""

    BACKUP = "good backup"
    #: A reading of every byte of a stored backup: by a scrub, by `verify`, or by `verify: Full`.
    VERIFICATION = "verification"
    DRILL = "drill"


#: The scheduled work that serves an objective.
SUBJECT_OF_TASK = {Task.SCRUB: Subject.VERIFICATION, Task.DRILL: Subject.DRILL}


class Objective(NamedTuple):
    """When something last succeeded, and when it must succeed again."""

    #: None: never.
    last: datetime | None
    deadline: Deadline
    #: The document names no age, so its schedule sets one.
    by_schedule: bool = False

    def is_missed(self, now: datetime) -> bool:
        """Whether the deadline has passed. Before the first success, it counts from when one was expected."""
        return now >= self.deadline.end


def judge_objectives(
    wanted: BackupSpec | timedelta | None, schedule: Schedule | None, done: BackupStatus, begun: datetime
) -> dict[Subject, Objective]:
    """Judge each objective that is set.

    Args:
        wanted: the document's `spec.backup`, or only the age that the last backup may have.
        schedule: that of the backups. It sets their age where nothing else does.
        done: what was done, as a manager remembers it or a store proves it.
        begun: since when work that never succeeded is expected.
    """
    ages = (wanted.objectives if isinstance(wanted, BackupSpec) else None) or Objectives()
    max_age = wanted if isinstance(wanted, timedelta) else _limit(ages.max_age)
    scrub, drill = done.scrub or UpkeepStatus(), done.restore_test or UpkeepStatus()
    judged = {}
    for subject, limit, last, scheduled in (
        (Subject.BACKUP, max_age, done.last_backup_time, None),
        (Subject.VERIFICATION, _limit(ages.max_verify_age), last_verification(done), scrub.schedule),
        (Subject.DRILL, _limit(ages.max_drill_age), last_drill(done), drill.schedule),
    ):
        start = last or (scheduled.since if scheduled else begun)
        if limit is not None:
            judged[subject] = Objective(last, Deadline(start, start + limit))
    if max_age is None and schedule is not None:
        deadline = backup_deadline(schedule, done, begun)
        judged[Subject.BACKUP] = Objective(done.last_backup_time, deadline, by_schedule=True)
    return judged


def last_verification(status: BackupStatus) -> datetime | None:
    """When a stored backup last passed a verification, whoever started it."""
    # The status of an earlier release has only the end of the last scrub. It counts until the next one.
    return status.last_verified_time or (status.scrub.last_success_time if status.scrub else None)


def last_drill(status: BackupStatus) -> datetime | None:
    """When a stored backup last passed a drill, whoever started it."""
    scheduled = status.restore_test.last_success_time if status.restore_test else None
    return max(filter(None, (status.last_drill_time, scheduled)), default=None)


def _limit(age: str) -> timedelta | None:
    return parse_duration(age) if age else None
