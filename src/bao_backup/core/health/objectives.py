"""Evaluates `spec.backup.objectives`, for the managers, `health`, `report` and the status page.

Work without an objective gets a deadline from its schedule. `evaluate_report` compares the objectives with
the evidence in the store. No other module evaluates an objective.
"""

from collections.abc import Iterator
from contextlib import suppress
from datetime import datetime, timedelta
from enum import StrEnum
from typing import NamedTuple

from bao_backup.core.attestations.statement import AttestationKind
from bao_backup.core.catalog.names import Task
from bao_backup.core.documents.backup import BackupSpec, Objectives
from bao_backup.core.documents.cluster import OpenBaoCluster
from bao_backup.core.documents.status import TARGET_LISTED, BackupStatus, MaintenanceStatus
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.formatting import format_count, humanize_duration
from bao_backup.core.health.finding import Severity
from bao_backup.core.reconcile.backup.maintenance_kinds import MaintenanceSpec
from bao_backup.core.report.report import Report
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
            last_verification(status),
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


def last_verification(status: BackupStatus) -> datetime | None:
    """Return when a stored backup last passed a verification, scheduled or not."""
    # The status of an earlier release has only the end of the last scrub. It counts until the next one.
    return status.last_verified_time or (status.scrub.last_success_time if status.scrub else None)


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


class ObjectiveRow(NamedTuple):
    """A row of the report's objectives table: the allowed and the actual age of the last success."""

    subject: str
    #: None: there is no objective.
    limit: timedelta | None
    #: None: the report has no success.
    age: timedelta | None
    #: HEALTHY if it is met, a severity if it is missed, otherwise UNKNOWN.
    state: str
    by_schedule: bool = False


class Verdict(NamedTuple):
    """The overall result of a report."""

    state: str
    headline: str
    #: Sentences about what else a reader must know.
    remarks: tuple[str, ...]
    #: One row each for the backup, the verification and the drill.
    objectives: tuple[ObjectiveRow, ...]


def evaluate_report(report: Report, document: OpenBaoCluster | None) -> Verdict:
    """Return a report's verdict. Without a document there are no objectives, so it is never healthy."""
    objectives = tuple(_objective_rows(report, document))
    states = [row.state for row in objectives if row.limit]
    missed = [state for state in states if state not in {HEALTHY, UNKNOWN}]
    problems = tuple(_problem_remarks(report))
    if report.recovery_point is None:
        state = Severity.CRITICAL.value
        headline = "There is no good backup"
    elif missed:
        state = missed[0]
        headline = f"{len(missed)} of {format_count(len(states), 'objective')} missed"
    elif not states:
        state = UNKNOWN
        headline = "There is a good backup, but no objective is set"
    elif UNKNOWN in states:
        state = UNKNOWN
        headline = "The report period is too short to assess every objective"
    else:
        state = HEALTHY
        headline = "All objectives are currently met"
    if problems and state in {HEALTHY, UNKNOWN}:
        state = Severity.WARNING.value
        headline = f"{headline}, but there are problems"
    remarks = [*problems, *_gap_remarks(report, objectives[0])]
    if not report.trusted_keys:
        remarks.append("No signature was checked.")
    return Verdict(state, headline, tuple(remarks), objectives)


def _objective_rows(report: Report, document: OpenBaoCluster | None) -> Iterator[ObjectiveRow]:
    """Yield the rows for backup, verification and drill, evaluated at the end of the report period."""
    point = report.recovery_point
    now = report.until
    last_success = {
        Subject.BACKUP: now - timedelta(seconds=point.since_last_seconds) if point else None,
        Subject.VERIFICATION: _last_passed_time(report, AttestationKind.VERIFIED),
        Subject.DRILL: _last_passed_time(report, AttestationKind.DRILLED),
    }
    status = BackupStatus(
        last_backup_time=last_success[Subject.BACKUP],
        last_verified_time=last_success[Subject.VERIFICATION],
        last_drill_time=last_success[Subject.DRILL],
    )
    spec = document.spec.backup if document else None
    first_seen = point.covered_since if point else report.since
    objectives = evaluate_objectives(spec, effective_schedule(document, status), status, first_seen)
    for subject, time in last_success.items():
        age = now - time if time else None
        if (objective := objectives.get(subject)) is None:
            yield ObjectiveRow(subject, None, age, UNKNOWN)
            continue
        if subject is Subject.BACKUP and (time is None or objective.is_missed(now)):
            state = Severity.CRITICAL.value
        elif objective.is_missed(now):
            state = Severity.WARNING.value
        else:  # without a success: it is not due yet, or was before the report's beginning
            state = HEALTHY if time else UNKNOWN
        yield ObjectiveRow(subject, objective.deadline.max_age, age, state, objective.by_schedule)


def _last_passed_time(report: Report, kind: AttestationKind) -> datetime | None:
    # A lost backup has no failed check, but `discard` has found it unusable.
    discarded = {release.backup for release in report.releases if release.kind is AttestationKind.DISCARDED}
    deleted = (backup for backup in report.deleted if backup.good or backup.key not in discarded)
    checks = (check for backup in (*report.backups, *deleted) for check in backup.valid_checks)
    return max((check.time for check in checks if check.kind is kind), default=None)


def _gap_remarks(report: Report, objective: ObjectiveRow) -> Iterator[str]:
    """Yield remarks on a past gap between backups that exceeded the objective, and on missing records.

    The remarks are informational: they do not change the state of the report's verdict.
    """
    point = report.recovery_point
    if point and objective.limit and point.end < report.until and point.end - point.start > objective.limit:
        gap = humanize_duration(point.end - point.start)
        opening = "No good backup was taken" if point.measured else "No good backup is known"
        yield f"{opening} for {gap}, which exceeds the objective."
    if point and point.unknown:
        yield "There are no records for part of the period."


def _problem_remarks(report: Report) -> Iterator[str]:
    """Yield remarks on bad backups, failed checks and rejected attestations."""
    if bad := sum(not backup.good for backup in report.backups):
        yield f"{format_count(bad, 'backup')} {'is' if bad == 1 else 'are'} not good."
    # Failed checks of deleted backups only appear in the tables, because they can no longer be fixed.
    if failed := sum(not check.passed for backup in report.backups for check in backup.findings):
        yield f"{format_count(failed, 'check')} failed."
    if rejected := len(report.rejected):
        yield f"{format_count(rejected, 'attestation')} {'was' if rejected == 1 else 'were'} rejected."
