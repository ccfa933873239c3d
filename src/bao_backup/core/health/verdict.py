"""The verdict of a report: the document's objectives against what the store proves."""

from __future__ import annotations

from collections.abc import Iterator
from datetime import datetime, timedelta
from typing import NamedTuple

from bao_backup.core.catalog.attestation import AttestationKind
from bao_backup.core.catalog.report import Report
from bao_backup.core.documents.cluster import OpenBaoCluster
from bao_backup.core.documents.status import BackupStatus
from bao_backup.core.health.deadlines import schedule_of
from bao_backup.core.health.finding import Severity
from bao_backup.core.health.objectives import Subject, judge_objectives
from bao_backup.core.text import count_in_words, duration_in_words

#: The states beside the severities.
HEALTHY, UNKNOWN = "healthy", "unknown"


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
