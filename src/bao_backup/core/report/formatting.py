"""Formats a report as rows of text, for both the terminal table and the HTML page."""

from collections.abc import Iterator
from datetime import UTC, timedelta

from bao_backup.core.attestations.statement import AttestationKind
from bao_backup.core.catalog.names import is_encrypted
from bao_backup.core.formatting import format_count, format_size, format_time, humanize_duration
from bao_backup.core.report.audit import Audit
from bao_backup.core.report.report import RecoveryPoint, Report, ReportedBackup, ReportedCheck
from bao_backup.core.report.slots import MissedSlots

SIGNATURES_UNCHECKED = "not checked: no trusted key was given"
_UNREAD_BYTES = (
    "The report reads no snapshot: a backup whose bytes have changed counts as good until a verification "
    "reads it."
)
_UNKNOWN_BACKUPS = (
    "The history keeps a record of each backup that bao-backup deleted. Backups whose receipts were "
    "deleted by a lifecycle rule, by hand or by an earlier release are not in this report."
)
_UNKNOWN_RESTORES = (
    "Restore records are not authenticated: anybody who can write to a target can add one. A restore by bao "
    "or vault leaves none, nor does one that was killed, or could write to no target. Releases before 0.12.0 "
    "did not record every restore."
)
#: Notes on what the report cannot know.
LIMITS = (_UNREAD_BYTES, _UNKNOWN_BACKUPS, _UNKNOWN_RESTORES)
BACKUP_COLUMNS = ("TAKEN", "SIZE", "GOOD", "SIGNED BY", "VERIFIED", "OPENED", "DRILLED", "KEY", "WHY")
MISSED_SLOT_COLUMNS = ("Missed on", "Slot (UTC)", "Why")
RESTORE_COLUMNS = ("Restored", "Outcome", "By", "Evidence", "Backup", "Safety backup", "Document", "Servers")


def verdict_rows(audit: Audit) -> Iterator[tuple[str, str]]:
    """Yield the verdict as (label, value) rows. A row without a label continues the previous one."""
    verdict = audit.verdict
    yield "verdict", f"{verdict.state}: {verdict.headline}"
    yield from (("", remark) for remark in verdict.remarks)
    for finding in verdict.findings:
        yield finding.severity, f"{finding.code}: {finding.message_without_remedy}"
        yield "what to do", finding.remedy
    yield "missed", describe_missed_slots(audit)
    yield "restores", describe_restores(audit)


def describe_missed_slots(audit: Audit) -> str:
    """Summarize the missed slots in one sentence."""
    if audit.missed_slots is None or audit.spec is None:
        return "Not assessed: that needs a document, a backup, and every target that takes backups."
    days = {slots.first.date() for slots in audit.missed_slots}
    summary = f"Slots have no backup, or a late one, on {format_count(len(days), 'day')}" if days else "None"
    return f"{summary}, by today's schedule ({audit.spec.schedule}) and since the oldest known backup."


def describe_restores(audit: Audit) -> str:
    """Summarize the restores in one sentence."""
    summary = f"{len(audit.restores) or 'None'} on record"
    if audit.other_restores:
        return (
            f"{summary}, and {audit.other_restores} into servers that no backup was taken from, such as a "
            "rehearsal's."
        )
    return f"{summary}."


def missed_slot_rows(audit: Audit) -> list[tuple[str, ...]]:
    """Return the rows of the missed slots, newest first, in the order of `MISSED_SLOT_COLUMNS`."""
    return [
        (
            f"{slots.first:%Y-%m-%d}",
            f"{slots.first:%H:%M}" + (f" to {slots.last:%H:%M}" if slots.last > slots.first else ""),
            _describe_miss(slots),
        )
        for slots in reversed(audit.missed_slots or ())
    ]


def _describe_miss(slots: MissedSlots) -> str:
    if not slots.recorded:
        return "not known: its backup may have been deleted"
    return f"no backup until {format_time(slots.late_until)}" if slots.late_until else "no backup"


def restore_rows(audit: Audit) -> list[tuple[str, ...]]:
    """Return the rows of the restores, in the order of `RESTORE_COLUMNS`."""
    rows = []
    for restore in audit.restores:
        cells = (
            restore.outcome,
            restore.by,
            restore.evidence,
            restore.backup,
            restore.safety_backup,
            restore.document,
            ", ".join(restore.servers),
        )
        rows.append((format_time(restore.time), *(cell or "-" for cell in cells)))
    return rows


def summary_rows(report: Report) -> Iterator[tuple[str, str]]:
    """Yield the report's summary as (label, value) rows."""
    counts = report.totals
    rpo = report.recovery_point
    rto = report.recovery_time
    yield "backups", f"{report.location}/{report.prefix}"
    yield "time", f"{format_time(report.since)} to {format_time(report.until)}"
    yield "taken", f"{format_count(counts.taken, 'backup')}, {counts.good} of them good"
    if deleted := sum(backup.taken >= report.since for backup in report.deleted):
        yield "deleted", f"{deleted} of them, known from the history"
    yield "verified", format_count(counts.verified, "backup")
    yield "opened", format_count(counts.opened, "backup")
    yield "drilled", format_count(counts.drilled, "backup")
    if decrypted := [(check.time, backup.key) for backup, check in report.checks if check.decrypted]:
        last_time, key = max(decrypted)
        yield "decrypted", f"last at {format_time(last_time)}: {key.rpartition('/')[2]}"
    elif any(is_encrypted(backup.key) for backup in report.backups):
        yield "decrypted", "none in this period, so there is no evidence that an identity still exists"
    yield "failed", format_count(counts.failed, "check")
    if rpo is None:
        yield "RPO", "not measured: there is no good backup"
    else:
        yield from _recovery_point_rows(report, rpo)
    if rto is None:
        yield "RTO", "not measured: no drill passed"
    else:
        yield "RTO", f"{_format_seconds(rto.seconds)}, in the drill at {format_time(rto.time)} ({rto.level})"
    ids = sorted({backup.cluster_id for backup in report.backups} - {""})
    if len(ids) > 1:
        yield "clusters", f"the backups of {len(ids)} cluster ids are counted together: {', '.join(ids)}"
    if report.older:
        yield (
            "not listed",
            f"{format_count(report.older, 'backup')} taken and last checked before this period",
        )
    if locked := sum(
        bool(backup.locked_until and backup.locked_until > report.until) for backup in report.backups
    ):
        yield "locked", f"{format_count(locked, 'backup')} with an object lock"
    if archived := sum(backup.archived for backup in report.backups):
        unknown = sum(backup.unknown for backup in report.backups)
        uncounted = f"; {unknown} with an archived receipt, excluded from the RPO" if unknown else ""
        yield "archived", f"{format_count(archived, 'backup')}, not readable until thawed{uncounted}"
    keys = ", ".join(report.trusted_keys)
    yield "signatures", f"checked with the trusted keys {keys}" if keys else SIGNATURES_UNCHECKED


def _recovery_point_rows(report: Report, point: RecoveryPoint) -> Iterator[tuple[str, str]]:
    """Yield the summary's rows about the RPO: the longest gap, the period covered, and the last backup."""
    longest = f"{'' if point.measured else 'at most '}{_format_seconds(point.seconds)}"
    span = f"{format_time(point.start)} to {format_time(point.end)}"
    caveat = " in the covered period only" if point.uncovered_seconds or point.unknown else ""
    yield "RPO", f"{longest}{caveat}, the longest time without a new backup ({span})"
    yield "covered", _format_coverage(report, point)
    if point.unknown:
        first = format_time(point.unknown[0].start)
        last = format_time(point.unknown[-1].end)
        max_gap = _format_seconds(max(period.at_most_seconds for period in point.unknown))
        periods = f"{len(point.unknown)} periods from " if len(point.unknown) > 1 else ""
        why = "no record shows whether other backups were taken and checked"
        yield "not known", f"{periods}{first} to {last}: {why}; the known ones are at most {max_gap} apart"
    yield "last backup", f"{_format_seconds(point.since_last_seconds)} ago"


def _format_coverage(report: Report, point: RecoveryPoint) -> str:
    """Describe the part of the report period for which the RPO could be measured."""
    if not point.uncovered_seconds:
        return "the whole period" + (", except for the unknown parts" if point.unknown else "")
    covered = humanize_duration(report.until - point.covered_since)
    return (
        f"only the last {covered}, from the oldest good backup ({format_time(point.covered_since)}); "
        f"the first {_format_seconds(point.uncovered_seconds)} are not known: the store has no record of them"
    )


def deleted_check_rows(report: Report) -> list[tuple[str, ...]]:
    """Return a row for each drill, `prove` and failed check of the deleted backups.

    The columns are time, check, result, backup and message.
    """
    return [
        (format_time(check.time), check.kind, format_check_result(check), backup.key, check.message)
        for backup in report.deleted
        for check in backup.findings
        if check.kind is not AttestationKind.VERIFIED or not check.passed
    ]


def extra_tables(report: Report) -> Iterator[tuple[str, tuple[str, ...], list[tuple[str, ...]]]]:
    """Yield title, columns and rows of each table that follows the backups. The last column is free text."""
    bad = [
        (format_time(backup.taken), backup.key, backup.why) for backup in report.deleted if not backup.good
    ]
    yield "Deleted backups that were not good", ("Taken", "Deleted backup", "Why not good"), list(bad)
    holds = [(hold.kind, hold.backup, hold.description) for hold in report.holds]
    yield "Retention holds", ("Hold", "Backup", "Who and why"), list(holds)
    releases = [(release.kind, release.backup, release.description) for release in report.releases]
    yield "Accepted, unpinned and discarded", ("Released", "Backup", "Who and why"), list(releases)
    rejected = [(attestation.key, attestation.why) for attestation in report.rejected]
    yield "Rejected attestations", ("Rejected attestation", "Why"), list(rejected)


def backup_row(backup: ReportedBackup) -> tuple[str, ...]:
    """Return a backup's table row, in the order of `BACKUP_COLUMNS`."""
    failures = [f"{check.kind}: {check.message}" for check in backup.findings if not check.passed]
    if backup.good:
        good = "yes"
    elif backup.unknown:
        good = "unknown"
    else:
        good = "no"
    note = backup.why or ("archived" if backup.archived else "")
    return (
        format_time(backup.taken),
        format_size(backup.size),
        good,
        backup.signed_by or "-",
        _format_last_check(backup, "verified"),
        _format_last_check(backup, "opened"),
        _format_last_check(backup, "drilled"),
        backup.key,
        "; ".join(filter(None, [note, *failures])),
    )


def format_check_result(check: ReportedCheck) -> str:
    """Format the result of a check: "passed", "failed", or a drill's level and duration."""
    if not check.passed:
        return "failed"
    return f"{check.drill.level} in {_format_seconds(check.drill.seconds)}" if check.drill else "passed"


def _format_last_check(backup: ReportedBackup, kind: str) -> str:
    """Format the date of the last check of this kind, plus its result unless that is just "passed"."""
    checks = [check for check in backup.findings if check.kind == AttestationKind(kind)]
    if not checks:
        return "-"
    result = format_check_result(checks[-1])
    return f"{checks[-1].time.astimezone(UTC):%Y-%m-%d}" + (f" {result}" if result != "passed" else "")


def _format_seconds(seconds: float) -> str:
    return humanize_duration(timedelta(seconds=seconds))
