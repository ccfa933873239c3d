"""The words of a report, for its table and its page."""

from __future__ import annotations

from collections.abc import Iterator
from datetime import UTC, timedelta

from bao_backup.core.attestations.statement import AttestationKind
from bao_backup.core.catalog.names import is_encrypted
from bao_backup.core.report.report import Finding, RecoveryPoint, Report, ReportedBackup
from bao_backup.core.text import count_in_words, duration_in_words, size_in_words, time_in_words

UNCHECKED = "not checked: no trusted key was given"
#: What the numbers do not tell.
LIMITS = (
    "The history keeps a record of each backup that bao-backup deleted. Backups deleted by a lifecycle rule, "
    "by hand or by an earlier release are not in this report."
)
COLUMNS = ("TAKEN", "SIZE", "GOOD", "SIGNED BY", "VERIFIED", "OPENED", "DRILLED", "KEY", "WHY")


def summary(report: Report) -> Iterator[tuple[str, str]]:
    """The results, as names and values for people."""
    counts, point, time = report.totals, report.recovery_point, report.recovery_time
    yield "backups", f"{report.location}/{report.prefix}"
    yield "time", f"{time_in_words(report.since)} to {time_in_words(report.until)}"
    yield "taken", f"{count_in_words(counts.taken, 'backup')}, {counts.good} of them good"
    if deleted := sum(each.taken >= report.since for each in report.deleted):
        yield "deleted", f"{deleted} of them, known from the history"
    yield "verified", count_in_words(counts.verified, "backup")
    yield "opened", count_in_words(counts.opened, "backup")
    yield "drilled", count_in_words(counts.drilled, "backup")
    if decrypted := [(each.time, backup.key) for backup, each in report.checks if each.decrypted]:
        last, key = max(decrypted)
        yield "decrypted", f"last at {time_in_words(last)}: {key.rpartition('/')[2]}"
    elif any(is_encrypted(each.key) for each in report.backups):
        yield "decrypted", "none in this period, so there is no evidence that an identity still exists"
    yield "failed", count_in_words(counts.failed, "check")
    if point is None:
        yield "RPO", "not measured: there is no good backup"
    else:
        yield from _of_recovery_point(report, point)
    if time is None:
        yield "RTO", "not measured: no drill passed"
    else:
        yield "RTO", f"{_seconds(time.seconds)}, in the drill at {time_in_words(time.time)} ({time.level})"
    if len(ids := sorted({each.cluster_id for each in report.backups} - {""})) > 1:
        yield "clusters", f"the backups of {len(ids)} cluster ids are counted together: {', '.join(ids)}"
    if report.older:
        yield (
            "not listed",
            f"{count_in_words(report.older, 'backup')} taken and last checked before this period",
        )
    if locked := sum(bool(each.locked_until and each.locked_until > report.until) for each in report.backups):
        yield "locked", f"{count_in_words(locked, 'backup')} with an object lock"
    if archived := sum(each.archived for each in report.backups):
        unknown = sum(each.unknown for each in report.backups)
        uncounted = f"; {unknown} with an archived receipt, excluded from the RPO" if unknown else ""
        yield "archived", f"{count_in_words(archived, 'backup')}, not readable until thawed{uncounted}"
    keys = ", ".join(report.trusted_keys)
    yield "signatures", f"checked with the trusted keys {keys}" if keys else UNCHECKED


def _of_recovery_point(report: Report, point: RecoveryPoint) -> Iterator[tuple[str, str]]:
    longest = f"{'' if point.measured else 'at most '}{_seconds(point.seconds)}"
    between = f"{time_in_words(point.start)} to {time_in_words(point.end)}"
    partly = " in the covered period only" if point.uncovered_seconds or point.unknown else ""
    yield "RPO", f"{longest}{partly}, the longest time without a new backup ({between})"
    yield "covered", _covered(report, point)
    if point.unknown:
        first, last = time_in_words(point.unknown[0].start), time_in_words(point.unknown[-1].end)
        apart = _seconds(max(each.at_most_seconds for each in point.unknown))
        periods = f"{len(point.unknown)} periods from " if point.unknown[1:] else ""
        why = "no record shows whether other backups were taken and checked"
        yield "not known", f"{periods}{first} to {last}: {why}; the known ones are at most {apart} apart"
    yield "last backup", f"{_seconds(point.since_last_seconds)} ago"


def _covered(report: Report, point: RecoveryPoint) -> str:
    if not point.uncovered_seconds:
        return "the whole period" + (", except for the unknown parts" if point.unknown else "")
    covered = duration_in_words(report.until - point.covered_since)
    return (
        f"only the last {covered}, from the oldest good backup ({time_in_words(point.covered_since)}); "
        f"the first {_seconds(point.uncovered_seconds)} are not known: the store has no record of them"
    )


def deleted_checks(report: Report) -> list[tuple[str, ...]]:
    """Time, check, result, backup and message of each drill, proof and failure of the deleted backups."""
    return [
        (time_in_words(each.time), each.kind, finding_in_words(each), backup.key, each.message)
        for backup in report.deleted
        for each in backup.findings
        if each.kind is not AttestationKind.VERIFIED or not each.passed
    ]


def further_tables(report: Report) -> Iterator[tuple[str, tuple[str, ...], list[tuple[str, ...]]]]:
    """Title, columns and rows of the tables after the backups. The last column is a text."""
    holds = [(each.kind, each.backup, each.words) for each in report.holds]
    yield "Retention holds", ("Hold", "Backup", "Who and why"), list(holds)
    releases = [(each.kind, each.backup, each.words) for each in report.releases]
    yield "Accepted, unpinned and discarded", ("Released", "Backup", "Who and why"), list(releases)
    rejected = [(each.key, each.why) for each in report.rejected]
    yield "Rejected attestations", ("Rejected attestation", "Why"), list(rejected)


def cells(backup: ReportedBackup) -> tuple[str, ...]:
    """The row of a backup, in the order of `COLUMNS`."""
    failures = [f"{each.kind}: {each.message}" for each in backup.findings if not each.passed]
    return (
        time_in_words(backup.taken),
        size_in_words(backup.size),
        "yes" if backup.good else "unknown" if backup.unknown else "no",
        backup.signed_by or "-",
        *(_last(backup, kind) for kind in ("verified", "opened", "drilled")),
        backup.key,
        "; ".join(filter(None, [backup.why or "archived" * backup.archived, *failures])),
    )


def finding_in_words(finding: Finding) -> str:
    """The result of a check: "passed", or how far a drill came and how long it took."""
    if not finding.passed:
        return "failed"
    return f"{finding.drill.level} in {_seconds(finding.drill.seconds)}" if finding.drill else "passed"


def _last(backup: ReportedBackup, kind: str) -> str:
    """The day of the last check of this kind, and its result if it is more than "passed"."""
    found = [each for each in backup.findings if each.kind == AttestationKind(kind)]
    if not found:
        return "-"
    result = finding_in_words(found[-1])
    return f"{found[-1].time.astimezone(UTC):%Y-%m-%d}" + (f" {result}" if result != "passed" else "")


def _seconds(seconds: float) -> str:
    return duration_in_words(timedelta(seconds=seconds))
