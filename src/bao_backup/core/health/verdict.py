"""Decides the verdict of the audit report, by the same objectives and findings as `health`."""

from collections.abc import Iterator, Mapping
from datetime import datetime, timedelta
from typing import NamedTuple

from bao_backup.core.attestations.statement import AttestationKind
from bao_backup.core.documents.backup import BackupSpec
from bao_backup.core.documents.status import BackupStatus
from bao_backup.core.formatting import format_count, format_time, humanize_duration
from bao_backup.core.health.finding import Code, Severity
from bao_backup.core.health.objectives import HEALTHY, UNKNOWN, Subject, evaluate_without_manager
from bao_backup.core.health.targets import ObservedTarget, assess_targets
from bao_backup.core.report.report import Report, recorded_gaps

#: What each target holds, by name. None: it cannot be read.
type Listings = Mapping[str, ObservedTarget | None]

_COPY_CODES = {Code.COPY_OVERDUE, Code.SCRUB_FAILED}
_EMPTY_TARGET = ObservedTarget((), None, ())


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


def evaluate_report(report: Report, spec: BackupSpec | None, listings: Listings | None = None) -> Verdict:
    """Return a report's verdict. Without a document there are no objectives, so it is never healthy.

    `listings` has all of the document's targets, or none if the report covers a single one.
    """
    objectives = tuple(_objective_rows(report, spec))
    copies = list(_copy_remarks(listings, spec, report.until)) if spec and listings else []
    copy_states = {state for state, _ in copies}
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
    elif UNKNOWN in copy_states:
        state = UNKNOWN
        headline = "The primary target meets all objectives"
    else:
        state = HEALTHY
        headline = "All objectives are currently met"
    has_problems = problems or Severity.WARNING.value in copy_states
    if has_problems and state in {HEALTHY, UNKNOWN}:
        state = Severity.WARNING.value
        headline = f"{headline}, but there are problems"
    remarks = [*problems, *(remark for _, remark in copies), *_gap_remarks(report, spec)]
    if not report.trusted_keys:
        remarks.append("No signature was checked.")
    return Verdict(state, headline, tuple(remarks), objectives)


def _objective_rows(report: Report, spec: BackupSpec | None) -> Iterator[ObjectiveRow]:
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
    first_seen = point.covered_since if point else report.since
    objectives = evaluate_without_manager(spec, status, first_seen) if spec else {}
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


def _gap_remarks(report: Report, spec: BackupSpec | None) -> Iterator[str]:
    """Yield remarks on past gaps between backups that exceeded the objective, and on missing records.

    The remarks are informational: they do not change the state of the report's verdict.
    """
    if spec and (late := [gap for gap in recorded_gaps(report) if _is_late(spec, *gap)]):
        start, end = max(late, key=lambda gap: gap[1] - gap[0])
        gap = humanize_duration(end - start)
        yield f"No good backup was taken for {gap} after {format_time(start)}, which exceeds the objective."
        if len(late) > 1:
            yield f"It is the longest of {len(late)} such gaps."
    if report.recovery_point and report.recovery_point.unknown:
        yield "There are no records for part of the period."


def _is_late(spec: BackupSpec, previous: datetime, taken: datetime) -> bool:
    """Whether a backup came after the deadline that began with the previous one."""
    objectives = evaluate_without_manager(spec, BackupStatus(last_backup_time=previous), previous)
    return taken > objectives[Subject.BACKUP].deadline.end


def _copy_remarks(listings: Listings, spec: BackupSpec, now: datetime) -> Iterator[tuple[str, str]]:
    """Yield a state and a remark for each secondary target whose copies are not as they should be."""
    observed = {name: listing or _EMPTY_TARGET for name, listing in listings.items()}
    _, findings = assess_targets(observed, spec, None, now)
    for name in spec.target_names[1:]:
        listing = listings[name]
        faults = [
            finding.message for finding in findings if finding.subject == name and finding.code in _COPY_CODES
        ]
        if listing is None:
            yield Severity.WARNING.value, f"The target {name} cannot be read."
        elif listing.backups and listing.newest is None:
            yield Severity.WARNING.value, f"The target {name} has no good backup."
        elif faults and listing.backups:
            yield Severity.WARNING.value, f"{faults[0][:1].upper()}{faults[0][1:]}."
        elif faults:  # the stores do not show since when the document has this target
            yield UNKNOWN, f"The target {name} has no backups: it is new, or its copies are gone."


def _problem_remarks(report: Report) -> Iterator[str]:
    """Yield remarks on bad backups, failed checks and rejected attestations."""
    if bad := sum(not backup.good for backup in report.backups):
        yield f"{format_count(bad, 'backup')} {'is' if bad == 1 else 'are'} not good."
    # Failed checks of deleted backups only appear in the tables, because they can no longer be fixed.
    if failed := sum(not check.passed for backup in report.backups for check in backup.findings):
        yield f"{format_count(failed, 'check')} failed."
    if rejected := len(report.rejected):
        yield f"{format_count(rejected, 'attestation')} {'was' if rejected == 1 else 'were'} rejected."
