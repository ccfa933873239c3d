"""The verdict of a report: the document's objectives against what the store proves."""

from __future__ import annotations

from collections.abc import Iterator
from datetime import timedelta
from typing import NamedTuple

from bao_backup.core.catalog.attestation import AttestationKind
from bao_backup.core.catalog.report import Report
from bao_backup.core.documents.backup import Objectives
from bao_backup.core.documents.cluster import OpenBaoCluster
from bao_backup.core.documents.status import BackupStatus
from bao_backup.core.health.deadlines import backup_deadline
from bao_backup.core.health.finding import Severity
from bao_backup.core.schedule.duration import parse_duration
from bao_backup.core.text import count_in_words, duration_in_words

#: The states beside the severities.
HEALTHY, UNKNOWN = "healthy", "unknown"


class Objective(NamedTuple):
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
    objectives: tuple[Objective, ...]


def verdict_of(report: Report, document: OpenBaoCluster | None) -> Verdict:
    """Judge a report. Without a document there are no objectives, and the verdict is never healthy."""
    wanted = (document.spec.backup.objectives if document and document.spec.backup else None) or Objectives()
    objectives = (
        _of_backups(report, document, wanted.max_age),
        _of_checks(report, "verification", AttestationKind.VERIFIED, wanted.max_verify_age),
        _of_checks(report, "drill", AttestationKind.DRILLED, wanted.max_drill_age),
    )
    states = [each.state for each in objectives if each.limit]
    faults = tuple(_faults(report))
    if report.recovery_point is None:
        state, words = Severity.CRITICAL.value, "There is no good backup"
    elif missed := [each for each in states if each not in {HEALTHY, UNKNOWN}]:
        state, words = missed[0], f"{len(missed)} of {count_in_words(len(states), 'objective')} missed"
    elif not states:
        state, words = UNKNOWN, "There is a good backup, and no objective to measure it by"
    elif UNKNOWN in states:
        state, words = UNKNOWN, "The report's time is too short to judge every objective"
    else:
        state, words = HEALTHY, "All objectives are met now"
    if faults and state in {HEALTHY, UNKNOWN}:
        state, words = Severity.WARNING.value, f"{words}, but there are faults"
    unsigned = () if report.trusted_keys else ("No signature was checked.",)
    return Verdict(state, words, (*faults, *_gap(report, objectives[0]), *unsigned), objectives)


def _of_backups(report: Report, document: OpenBaoCluster | None, objective: str) -> Objective:
    point = report.recovery_point
    age = timedelta(seconds=point.since_last_seconds) if point else None
    if document is None or document.spec.backup is None:
        return Objective("good backup", None, age, UNKNOWN)
    last = report.until - (age or timedelta())
    limit = backup_deadline(document.schedule, objective, BackupStatus(), last).max_age
    state = HEALTHY if age is not None and age < limit else Severity.CRITICAL.value
    return Objective("good backup", limit, age, state, by_schedule=not objective)


def _of_checks(report: Report, subject: str, kind: AttestationKind, objective: str) -> Objective:
    checks = (each for _, each in report.checks)
    age = min(
        (report.until - each.time for each in checks if each.kind is kind and each.passed), default=None
    )
    limit = parse_duration(objective) if objective else None
    # A check before the report's beginning may still meet the objective.
    if limit is None or (age is None and report.until - report.since < limit):
        return Objective(subject, limit, age, UNKNOWN)
    return Objective(
        subject, limit, age, HEALTHY if age is not None and age < limit else Severity.WARNING.value
    )


def _gap(report: Report, objective: Objective) -> Iterator[str]:
    """An earlier gap is no fault any more."""
    point = report.recovery_point
    if point and objective.limit and point.end < report.until and point.end - point.start > objective.limit:
        gap = duration_in_words(point.end - point.start)
        known = "No good backup was taken" if point.measured else "No good backup is known"
        yield f"{known} for {gap}, which is more than the objective."
    if point and point.unknown:
        yield "A part of the time is not known: there is no record of it."


def _faults(report: Report) -> Iterator[str]:
    if bad := sum(not each.good for each in report.backups):
        yield f"{count_in_words(bad, 'backup')} {'is' if bad == 1 else 'are'} not good."
    # The failures of a deleted backup are in the tables. Nobody can mend them.
    if failed := sum(not each.passed for backup in report.backups for each in backup.findings):
        yield f"{count_in_words(failed, 'check')} failed."
    if rejected := len(report.rejected):
        yield f"{count_in_words(rejected, 'statement')} {'does' if rejected == 1 else 'do'} not count."
