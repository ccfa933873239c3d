"""Decides the verdict of the audit report: that of `health`, and the problems that only the report sees."""

from collections.abc import Iterator, Mapping, Sequence
from datetime import datetime, timedelta
from typing import NamedTuple

from bao_backup.core.attestations.statement import AttestationKind
from bao_backup.core.documents.backup import BackupSpec
from bao_backup.core.documents.secondary_targets import PRIMARY
from bao_backup.core.documents.status import BackupStatus
from bao_backup.core.errors.base import BaoBackupError
from bao_backup.core.formatting import format_count, format_time, humanize_duration
from bao_backup.core.health.finding import Code, Finding, Severity, worst_severity
from bao_backup.core.health.objectives import HEALTHY, UNKNOWN, Subject, evaluate_without_manager
from bao_backup.core.health.targets import ObservedTarget, assess_targets
from bao_backup.core.report.report import ONLY_RECEIPT_LEFT, Report

#: Without a document, no backup is too old.
_ANY_AGE = timedelta(days=1000 * 365)


class Present(NamedTuple):
    """What `health` says about a cluster's targets."""

    #: The slot of the newest good backup.
    last_backup: datetime | None = None
    findings: tuple[Finding, ...] = ()
    #: Whether a target that may have a fresh backup cannot be read, and no other has one.
    is_unknown: bool = False
    #: See `ObservedTarget.cluster_id`.
    cluster_id: str = ""

    @property
    def backup_state(self) -> str:
        """The state of the objective for the last good backup."""
        if self.is_unknown:
            return UNKNOWN
        is_overdue = any(finding.code is Code.BACKUP_OVERDUE for finding in self.findings)
        return Severity.CRITICAL.value if is_overdue else HEALTHY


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
    #: Those of `health`, the worst first.
    findings: tuple[Finding, ...]


def assess_present(
    listings: Mapping[str, ObservedTarget | BaoBackupError], spec: BackupSpec | None, now: datetime
) -> Present:
    """Assess the targets as `health --config` does."""
    try:
        newest, findings = assess_targets(listings, spec, None if spec else _ANY_AGE, now)
    except BaoBackupError:  # the report shows it with its target
        return Present(is_unknown=True)
    cluster_id = max(
        listing.cluster_id for listing in listings.values() if isinstance(listing, ObservedTarget)
    )
    return Present(newest.taken if newest else None, findings, cluster_id=cluster_id)


def decide_verdict(
    present: Present,
    reports: Mapping[str, Report],
    spec: BackupSpec | None,
    breaches: Sequence[tuple[datetime, datetime]],
) -> Verdict:
    """Return the verdict on the targets in `reports`. Without a document it is never healthy.

    The first report decides on verifications and drills. `breaches` are the past gaps that exceeded the
    objective. They get a remark, but do not change the state, since nobody can repair them.
    """
    main = next(iter(reports.values()))
    objectives = tuple(_objective_rows(present, main, spec))
    state, headline = _judge_objectives(present, objectives)
    problems = [*_finding_remarks(present.findings), *_problem_remarks(reports)]
    if problems and not present.is_unknown:
        if state in {HEALTHY, UNKNOWN}:
            state = Severity.WARNING.value
            headline = f"{headline}, but there are problems"
        if worst_severity(present.findings) is Severity.CRITICAL:
            state = Severity.CRITICAL.value
    remarks = [*problems, *_gap_remarks(main, breaches)]
    if not main.trusted_keys:
        remarks.append("No signature was checked.")
    return Verdict(state, headline, tuple(remarks), objectives, present.findings)


def _judge_objectives(present: Present, objectives: Sequence[ObjectiveRow]) -> tuple[str, str]:
    """Return the state and the headline that the objectives alone give."""
    states = [row.state for row in objectives if row.limit]
    missed = [state for state in states if state not in {HEALTHY, UNKNOWN}]
    if present.is_unknown:
        return UNKNOWN, "Unknown: a target that may have the last backup is unavailable"
    if present.last_backup is None:
        return Severity.CRITICAL.value, "There is no good backup"
    if missed:
        return missed[0], f"{len(missed)} of {format_count(len(states), 'objective')} missed"
    if not states:
        return UNKNOWN, "There is a good backup, but no objective is set"
    if UNKNOWN in states:
        return UNKNOWN, "The report period is too short to assess every objective"
    return HEALTHY, "All objectives are currently met"


def _objective_rows(present: Present, report: Report, spec: BackupSpec | None) -> Iterator[ObjectiveRow]:
    """Yield the rows for backup, verification and drill, evaluated at the end of the report period."""
    point = report.recovery_point
    now = report.until
    last_success = {
        Subject.BACKUP: present.last_backup,
        Subject.VERIFICATION: _last_passed_time(report, AttestationKind.VERIFIED),
        Subject.DRILL: _last_passed_time(report, AttestationKind.DRILLED),
    }
    status = BackupStatus(
        last_backup_time=last_success[Subject.BACKUP],
        last_verified_time=last_success[Subject.VERIFICATION],
        last_drill_time=last_success[Subject.DRILL],
    )
    first_seen = point.covered_since if point else report.since
    objectives = evaluate_without_manager(spec, status, first_seen) if spec else {}
    for subject, time in last_success.items():
        age = now - time if time else None
        if (objective := objectives.get(subject)) is None:
            yield ObjectiveRow(subject, None, age, UNKNOWN)
            continue
        if subject is Subject.BACKUP:
            state = present.backup_state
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


def _gap_remarks(report: Report, breaches: Sequence[tuple[datetime, datetime]]) -> Iterator[str]:
    """Yield remarks on past gaps between backups that exceeded the objective, and on missing records."""
    if breaches:
        start, end = max(breaches, key=lambda gap: gap[1] - gap[0])
        gap = humanize_duration(end - start)
        yield f"No backup was taken for {gap} after {format_time(start)}, which exceeds the objective."
        if len(breaches) > 1:
            yield f"It is the longest of {len(breaches)} such gaps."
    if report.recovery_point and report.recovery_point.unknown:
        yield "There are no records for part of the period."


def _finding_remarks(findings: Sequence[Finding]) -> Iterator[str]:
    if findings:
        names = (f"{finding.code} {finding.subject}".rstrip() for finding in findings)
        yield f"The health check has {format_count(len(findings), 'finding')}: {', '.join(names)}."


def _problem_remarks(reports: Mapping[str, Report]) -> Iterator[str]:
    """Yield remarks on bad backups and failed checks in every target, and on rejected attestations."""
    for name, report in reports.items():
        where = "" if name == PRIMARY else f" in the target {name}"
        # `health` judges the lost ones: a target may delete copies by its own rules.
        judged = (
            backup for backup in report.backups if not backup.unknown and backup.why != ONLY_RECEIPT_LEFT
        )
        if bad := sum(not backup.good for backup in judged):
            yield f"{format_count(bad, 'backup')}{where} {'is' if bad == 1 else 'are'} not good."
        # Failed checks of deleted backups only appear in the tables, because they can no longer be fixed.
        if failed := sum(not check.passed for backup in report.backups for check in backup.findings):
            yield f"{format_count(failed, 'check')}{where} failed."
    # No objective rests on the attestations of the other targets, which may be archived.
    if rejected := len(next(iter(reports.values())).rejected):
        yield f"{format_count(rejected, 'attestation')} {'was' if rejected == 1 else 'were'} rejected."
