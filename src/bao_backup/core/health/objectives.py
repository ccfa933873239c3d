"""Judges `spec.backup.objectives` by what was really done, for the managers, `health`, `report` and the page.

No other module reads an objective to judge it: `tests/project/test_objectives.py` holds that.

When the next success is overdue by the schedule. `objectives.py` replaces these rules.

The verdict of a report: the document's objectives against what the store proves.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import suppress
from datetime import datetime, timedelta
from enum import StrEnum
from typing import NamedTuple

from bao_backup.core.attestations.statement import AttestationKind
from bao_backup.core.catalog.names import Task
from bao_backup.core.documents.backup import BackupSpec, Objectives
from bao_backup.core.documents.cluster import OpenBaoCluster
from bao_backup.core.documents.status import BackupStatus, UpkeepStatus
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.health.finding import Severity
from bao_backup.core.reconcile.backup.maintenance_kinds import UpkeepSpec
from bao_backup.core.report.report import Report
from bao_backup.core.schedule.cron import Schedule
from bao_backup.core.schedule.duration import parse_duration
from bao_backup.core.text import count_in_words, duration_in_words

#: A backup may be late by the time to the following slot, within these limits.
LEAST_GRACE, MOST_GRACE = timedelta(minutes=10), timedelta(hours=1)
#: Scrubs, drills, copies and prunes take long, and wait for each other.
UPKEEP_GRACE = timedelta(hours=26)

#: The states beside the severities.
HEALTHY, UNKNOWN = "healthy", "unknown"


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


class Deadline(NamedTuple):
    """The time in which the next success is expected."""

    #: The last success. Without one, since when one is expected.
    start: datetime
    end: datetime

    @property
    def max_age(self) -> timedelta:
        """How old the last success may become."""
        return self.end - self.start


def schedule_of(document: OpenBaoCluster | None, status: BackupStatus) -> Schedule | None:
    """The schedule of the backups. Without a valid document, the last one that the manager followed."""
    if document is not None:
        return document.schedule if document.spec.backup is not None else None
    if status.schedule is not None:
        with suppress(ConfigurationError):  # another program may have written it
            return Schedule.parse(status.schedule.expression, status.schedule.time_zone)
    return None


def backup_deadline(schedule: Schedule, status: BackupStatus, begun: datetime) -> Deadline:
    """When a backup is overdue. `begun` is when backups were first expected."""
    start = status.last_backup_time or begun
    slot = schedule.next_after(start)
    period = schedule.next_after(slot) - slot
    seen = status.schedule
    if seen is not None and seen.since > slot and not status.consecutive_failures:
        # The schedule was changed or resumed, so the slot never counted. That excuses one period at most.
        slot = min(schedule.next_after(seen.since), slot + period)
    grace = min(max(period, LEAST_GRACE), MOST_GRACE) + 2 * _last_duration(status)
    return Deadline(start, schedule.starts_at(slot) + grace)


def upkeep_deadline(spec: UpkeepSpec, zone: str, status: UpkeepStatus, begun: datetime) -> Deadline:
    """When scheduled work without an objective is overdue. `begun` is when it was first expected."""
    start = status.last_success_time or (status.schedule.since if status.schedule else begun)
    ends = []
    if spec.schedule:
        counted_from = max(start, status.schedule.since) if status.schedule else start
        ends.append(Schedule.parse(spec.schedule, zone).next_after(counted_from))
    if spec.valid_for is not None and (status.last_success_time or not spec.schedule):
        ends.append(start + spec.valid_for)
    return Deadline(start, min(ends) + UPKEEP_GRACE)


def _last_duration(status: BackupStatus) -> timedelta:
    try:
        return max(parse_duration(status.last_backup_duration or "0"), timedelta())
    except ConfigurationError:  # another program may have written it
        return timedelta()


class ObjectiveRow(NamedTuple):
    """How old the last success may be, and how old it is."""

    subject: str
    #: None: there is no objective.
    limit: timedelta | None
    #: None: the report has no success.
    age: timedelta | None
    #: HEALTHY if it is met, a severity if it is missed, otherwise UNKNOWN.
    state: str
    by_schedule: bool = False


class Verdict(NamedTuple):
    """What a report comes to."""

    state: str
    words: str
    #: Sentences about what else a reader must know.
    remarks: tuple[str, ...]
    #: Of the backup, the verification and the drill.
    objectives: tuple[ObjectiveRow, ...]


def verdict_of(report: Report, document: OpenBaoCluster | None) -> Verdict:
    """Judge a report. Without a document there are no objectives, and the verdict is never healthy."""
    objectives = tuple(_objectives(report, document))
    states = [each.state for each in objectives if each.limit]
    faults = tuple(_faults(report))
    if report.recovery_point is None:
        state, words = Severity.CRITICAL.value, "There is no good backup"
    elif missed := [each for each in states if each not in {HEALTHY, UNKNOWN}]:
        state, words = missed[0], f"{len(missed)} of {count_in_words(len(states), 'objective')} missed"
    elif not states:
        state, words = UNKNOWN, "There is a good backup, but no objective is set"
    elif UNKNOWN in states:
        state, words = UNKNOWN, "The report period is too short to assess every objective"
    else:
        state, words = HEALTHY, "All objectives are currently met"
    if faults and state in {HEALTHY, UNKNOWN}:
        state, words = Severity.WARNING.value, f"{words}, but there are problems"
    unsigned = () if report.trusted_keys else ("No signature was checked.",)
    return Verdict(state, words, (*faults, *_gap(report, objectives[0]), *unsigned), objectives)


def _objectives(report: Report, document: OpenBaoCluster | None) -> Iterator[ObjectiveRow]:
    point, now = report.recovery_point, report.until
    last = {
        Subject.BACKUP: now - timedelta(seconds=point.since_last_seconds) if point else None,
        Subject.VERIFICATION: _last_passed(report, AttestationKind.VERIFIED),
        Subject.DRILL: _last_passed(report, AttestationKind.DRILLED),
    }
    done = BackupStatus(
        last_backup_time=last[Subject.BACKUP],
        last_verified_time=last[Subject.VERIFICATION],
        last_drill_time=last[Subject.DRILL],
    )
    wanted = document.spec.backup if document else None
    begun = point.covered_since if point else report.since
    judged = judge_objectives(wanted, schedule_of(document, done), done, begun)
    for subject, time in last.items():
        age = now - time if time else None
        if (objective := judged.get(subject)) is None:
            yield ObjectiveRow(subject, None, age, UNKNOWN)
            continue
        if subject is Subject.BACKUP and (time is None or objective.is_missed(now)):
            state = Severity.CRITICAL.value
        elif objective.is_missed(now):
            state = Severity.WARNING.value
        else:  # without a success: it is not due yet, or was before the report's beginning
            state = HEALTHY if time else UNKNOWN
        yield ObjectiveRow(subject, objective.deadline.max_age, age, state, objective.by_schedule)


def _last_passed(report: Report, kind: AttestationKind) -> datetime | None:
    return max((each.time for _, each in report.checks if each.kind is kind and each.passed), default=None)


def _gap(report: Report, objective: ObjectiveRow) -> Iterator[str]:
    """An earlier gap is no fault any more."""
    point = report.recovery_point
    if point and objective.limit and point.end < report.until and point.end - point.start > objective.limit:
        gap = duration_in_words(point.end - point.start)
        known = "No good backup was taken" if point.measured else "No good backup is known"
        yield f"{known} for {gap}, which exceeds the objective."
    if point and point.unknown:
        yield "There are no records for part of the period."


def _faults(report: Report) -> Iterator[str]:
    if bad := sum(not each.good for each in report.backups):
        yield f"{count_in_words(bad, 'backup')} {'is' if bad == 1 else 'are'} not good."
    # The failures of a deleted backup are in the tables. Nobody can mend them.
    if failed := sum(not each.passed for backup in report.backups for each in backup.findings):
        yield f"{count_in_words(failed, 'check')} failed."
    if rejected := len(report.rejected):
        yield f"{count_in_words(rejected, 'attestation')} {'was' if rejected == 1 else 'were'} rejected."
