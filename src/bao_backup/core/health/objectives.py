"""Evaluates `spec.backup.objectives`, for the managers, `health`, `report` and the status page.

Work without an objective gets a deadline from its schedule. No other module evaluates an objective.
"""

from contextlib import suppress
from datetime import datetime, timedelta
from enum import StrEnum
from typing import NamedTuple

from bao_backup.core.catalog.names import Task
from bao_backup.core.documents.backup import BackupSpec, Objectives
from bao_backup.core.documents.cluster import OpenBaoCluster
from bao_backup.core.documents.status import TARGET_LISTED, BackupStatus, MaintenanceStatus
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.reconcile.backup.maintenance_kinds import MaintenanceSpec
from bao_backup.core.schedule.cron import Schedule
from bao_backup.core.schedule.duration import parse_duration

#: A backup's grace period is the interval to the following slot, clamped to these limits.
MIN_GRACE = timedelta(minutes=10)
MAX_GRACE = timedelta(hours=1)
#: Scrubs, drills, copies and prunes take long, and wait for each other.
MAINTENANCE_GRACE = timedelta(hours=26)

#: The states in addition to the severities.
HEALTHY = "healthy"
UNKNOWN = "unknown"


class Subject(StrEnum):
    """The kind of success whose age an objective limits."""

    BACKUP = "good backup"
    #: A full read of a stored backup: by a scrub, by `verify`, or by `verify: Full`.
    VERIFICATION = "verification"
    DRILL = "drill"


#: The scheduled work that serves an objective.
SUBJECT_BY_TASK = {Task.SCRUB: Subject.VERIFICATION, Task.DRILL: Subject.DRILL}


class Objective(NamedTuple):
    """When something last succeeded, and when it must succeed again."""

    #: None: never.
    last: datetime | None
    deadline: Deadline
    #: Whether the deadline is derived from the schedule, because the document sets no maximum age.
    by_schedule: bool = False

    def is_missed(self, now: datetime) -> bool:
        """Whether the deadline has passed."""
        return now >= self.deadline.end


def evaluate_objectives(
    spec_or_max_age: BackupSpec | timedelta | None,
    schedule: Schedule | None,
    status: BackupStatus,
    first_seen: datetime,
) -> dict[Subject, Objective]:
    """Return the last success and the deadline of each objective that is set.

    Args:
        spec_or_max_age: the document's `spec.backup`, or only the maximum age of the last backup.
        schedule: the backup schedule. It determines the backup deadline if no maximum age is set.
        status: the last successes, from a manager's saved state or from a store.
        first_seen: when the deadline starts for work that has never succeeded.
    """
    configured = spec_or_max_age.objectives if isinstance(spec_or_max_age, BackupSpec) else None
    ages = configured or Objectives()
    max_age = spec_or_max_age if isinstance(spec_or_max_age, timedelta) else _parse_max_age(ages.max_age)
    scrub = status.scrub or MaintenanceStatus()
    drill = status.restore_test or MaintenanceStatus()
    objectives = {}
    for subject, limit, last_success, task_schedule in (
        (Subject.BACKUP, max_age, status.last_backup_time, None),
        (
            Subject.VERIFICATION,
            _parse_max_age(ages.max_verify_age),
            status.last_verified_time,
            scrub.schedule,
        ),
        (Subject.DRILL, _parse_max_age(ages.max_drill_age), last_drill(status), drill.schedule),
    ):
        start = last_success or (task_schedule.since if task_schedule else first_seen)
        if limit is not None:
            objectives[subject] = Objective(last_success, Deadline(start, start + limit))
    if max_age is None and schedule is not None:
        deadline = backup_deadline(schedule, status, first_seen)
        objectives[Subject.BACKUP] = Objective(status.last_backup_time, deadline, by_schedule=True)
    return objectives


def evaluate_without_manager(
    spec: BackupSpec, status: BackupStatus, first_seen: datetime
) -> dict[Subject, Objective]:
    """Like `evaluate_objectives`, for what a store shows.

    Only the manager knows each slot's jitter, so the backup's deadline allows for the longest.
    """
    schedule = Schedule.parse(spec.schedule, spec.time_zone)
    objectives = evaluate_objectives(spec, schedule, status, first_seen)
    backup = objectives[Subject.BACKUP]
    jitter = timedelta(seconds=spec.jitter_seconds if backup.by_schedule else 0)
    deadline = Deadline(backup.deadline.start, backup.deadline.end + jitter)
    return objectives | {Subject.BACKUP: backup._replace(deadline=deadline)}


def last_drill(status: BackupStatus) -> datetime | None:
    """Return when a stored backup last passed a drill, scheduled or not."""
    scheduled = status.restore_test.last_success_time if status.restore_test else None
    return max(filter(None, (status.last_drill_time, scheduled)), default=None)


def _parse_max_age(age: str) -> timedelta | None:
    return parse_duration(age) if age else None


class Deadline(NamedTuple):
    """The interval in which the next success is expected."""

    #: The last success or, without one, when the work was first expected.
    start: datetime
    end: datetime

    @property
    def max_age(self) -> timedelta:
        """How old the last success may become."""
        return self.end - self.start


def effective_schedule(document: OpenBaoCluster | None, status: BackupStatus) -> Schedule | None:
    """Return the backup schedule in effect, or None if there is none.

    `document` is None if the cluster has no valid document. The schedule that the manager last saved in the
    status applies then.
    """
    if document is not None:
        return document.schedule if document.spec.backup is not None else None
    if status.schedule is not None:
        with suppress(ConfigurationError):  # another program may have written it
            return Schedule.parse(status.schedule.expression, status.schedule.time_zone)
    return None


def backup_deadline(schedule: Schedule, status: BackupStatus, first_seen: datetime) -> Deadline:
    """Return the deadline of the next backup: the start of the next slot, plus a grace period.

    The next slot is the first one after the last backup, or after `first_seen` if there has been no backup.
    """
    start = status.last_backup_time or first_seen
    slot = schedule.next_after(start)
    period = schedule.next_after(slot) - slot
    observed = status.schedule
    # On a new host the schedule only seems new: its slots were due under the previous manager.
    may_be_excused = status.condition(TARGET_LISTED) is None and not status.consecutive_failures
    if observed is not None and observed.since > slot and may_be_excused:
        # The schedule was changed or resumed after this slot, so no backup was due then. Postpone the
        # deadline, but by one period at most.
        slot = min(schedule.next_after(observed.since), slot + period)
    grace = min(max(period, MIN_GRACE), MAX_GRACE) + 2 * _last_backup_duration(status)
    return Deadline(start, schedule.starts_at(slot) + grace)


def maintenance_deadline(
    spec: MaintenanceSpec, zone: str, status: MaintenanceStatus, first_seen: datetime
) -> Deadline:
    """Return the deadline of a maintenance task that has no objective.

    It ends a grace period after the next slot or after the last success expires, whichever comes first.
    """
    start = status.last_success_time or (status.schedule.since if status.schedule else first_seen)
    due_times = []
    if spec.schedule:
        counted_from = max(start, status.schedule.since) if status.schedule else start
        due_times.append(Schedule.parse(spec.schedule, zone).next_after(counted_from))
    if spec.valid_for is not None and (status.last_success_time or not spec.schedule):
        due_times.append(start + spec.valid_for)
    return Deadline(start, min(due_times) + MAINTENANCE_GRACE)


def _last_backup_duration(status: BackupStatus) -> timedelta:
    try:
        return max(parse_duration(status.last_backup_duration or "0"), timedelta())
    except ConfigurationError:  # another program may have written it
        return timedelta()
