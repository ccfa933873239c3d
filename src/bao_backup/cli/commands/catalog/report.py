"""`bao-backup report`: what the store proves about a cluster's backups, for an auditor."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import nullcontext
from datetime import UTC, datetime, timedelta

import click

from bao_backup.cli.selection.cluster import ClusterSelection, open_document, selection_options
from bao_backup.cli.selection.target import select_backups
from bao_backup.core.catalog.attestation import AttestationKind
from bao_backup.core.catalog.report import Finding, RecoveryPoint, Report, ReportedBackup
from bao_backup.core.catalog.selection import parse_moment
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.text import count_in_words, duration_in_words, size_in_words, time_in_words
from bao_backup.flows.catalog.report import ReportFlow
from bao_backup.terminal.output import print_json, print_message, print_pairs, print_table, write_out

EPILOG = """\b
Examples:
  bao-backup report --config clusters.yaml --since 90d
  bao-backup report --config clusters.yaml --output html > backups.html
  bao-backup report --target s3://backups --cluster default/vault \\
    --trusted-key signing.pub --output json
"""
UNCHECKED = "not checked: no trusted key was given"
#: What the numbers do not tell.
LIMITS = (
    "A backup that was deleted is not in the store, and so not in this report: where retention keeps fewer "
    "backups of older times, the longest gap is that between the backups that were kept."
)
COLUMNS = ("TAKEN", "SIZE", "GOOD", "SIGNED BY", "VERIFIED", "OPENED", "DRILLED", "KEY", "WHY")


@click.command("report", epilog=EPILOG)
@selection_options
@click.option(
    "--output",
    "-o",
    type=click.Choice(["table", "json", "html"]),
    default="table",
    show_default=True,
    help="A table, JSON for machines, or one HTML page for an auditor.",
)
@click.option(
    "--since",
    default="90d",
    show_default=True,
    metavar="TIME",
    help="The beginning: 2026-11-22T02:00:00Z, 2026-11-22 (UTC), or 90d (ago).",
)
def report_command(*, source: ClusterSelection, output: str, since: str) -> None:
    """Report which backups were taken, verified, opened and drilled, with the measured RPO and RTO.

    The report comes from the store alone. With trusted keys, only what one of them signed counts, and the
    report names the key of each signature.
    """
    now = datetime.now(UTC)
    begin = parse_moment(since, now)
    if begin >= now:
        raise ConfigurationError(f"read --since {since!r}", "expected a time in the past")
    selected = select_backups(source, tiers=True)
    report = ReportFlow(selected.store, selected.trusted, begin, now).make(
        selected.prefix, selected.backups()
    )
    if output == "json":
        print_json(report)
    elif output == "html":
        from bao_backup.cli.commands.catalog.report_page import format_page

        config = source.config if source.target is None else None
        with open_document(config, source.cluster) if config else nullcontext() as document:
            write_out(format_page(report, document))
    else:
        _print(report)


def summary(report: Report) -> Iterator[tuple[str, str]]:
    """The results, as names and values for people."""
    counts, point, time = report.totals, report.recovery_point, report.recovery_time
    yield "backups", f"{report.location}/{report.prefix}"
    yield "time", f"{time_in_words(report.since)} to {time_in_words(report.until)}"
    yield "taken", f"{count_in_words(counts.taken, 'backup')}, {counts.good} of them good"
    yield "verified", count_in_words(counts.verified, "backup")
    yield "opened", count_in_words(counts.opened, "backup")
    yield "drilled", count_in_words(counts.drilled, "backup")
    yield "failed", count_in_words(counts.failed, "check")
    if point is None:
        yield "RPO", "not measured: there is no good backup"
    else:
        longest, last = _seconds(point.seconds), _seconds(point.since_last_seconds)
        between = f"{time_in_words(point.start)} to {time_in_words(point.end)}"
        partly = " in the covered time only" if point.uncovered_seconds else ""
        yield "RPO", f"{longest}{partly}, the longest time without a new backup ({between})"
        yield "covered", _covered(report, point)
        yield "last backup", f"{last} ago"
    if time is None:
        yield "RTO", "not measured: no drill passed"
    else:
        yield "RTO", f"{_seconds(time.seconds)}, in the drill of {time_in_words(time.time)} ({time.level})"
    if len(ids := sorted({each.cluster_id for each in report.backups} - {""})) > 1:
        yield "clusters", f"the backups of {len(ids)} cluster ids are counted together: {', '.join(ids)}"
    if report.older:
        yield (
            "not listed",
            f"{count_in_words(report.older, 'backup')} taken and last checked before this time",
        )
    if locked := sum(bool(each.locked_until and each.locked_until > report.until) for each in report.backups):
        yield "locked", f"{count_in_words(locked, 'backup')} with an object lock"
    if archived := sum(each.archived for each in report.backups):
        unknown = sum(each.unknown for each in report.backups)
        uncounted = f"; {unknown} with an archived receipt, which the RPO leaves out" if unknown else ""
        yield "archived", f"{count_in_words(archived, 'backup')}, not readable before a thaw{uncounted}"
    keys = ", ".join(report.trusted_keys)
    yield "signatures", f"checked with the trusted keys {keys}" if keys else UNCHECKED


def _covered(report: Report, point: RecoveryPoint) -> str:
    if not point.uncovered_seconds:
        return "the whole time"
    covered = duration_in_words(report.until - point.covered_since)
    return (
        f"only the last {covered}, from the oldest good backup ({time_in_words(point.covered_since)}); "
        f"the store has no backup before it, for the first {_seconds(point.uncovered_seconds)}"
    )


def further_tables(report: Report) -> Iterator[tuple[str, tuple[str, ...], list[tuple[str, ...]]]]:
    """Title, columns and rows of the tables after the backups. The last column is a text."""
    holds = [(each.kind, each.backup, each.words) for each in report.holds]
    yield "What holds retention back", ("Hold", "Backup", "Who and why"), list(holds)
    releases = [(each.kind, each.backup, each.words) for each in report.releases]
    yield "Accepted and unpinned", ("Released", "Backup", "Who and why"), list(releases)
    rejected = [(each.key, each.why) for each in report.rejected]
    yield "Statements that do not count", ("Statement that does not count", "Why"), list(rejected)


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


def _print(report: Report) -> None:
    print_pairs(summary(report))
    write_out("")
    print_table(
        COLUMNS,
        [cells(backup) for backup in report.backups],
        right=("SIZE",),
        text="WHY",
        optional=("SIZE", "SIGNED BY"),
    )
    for _, columns, rows in further_tables(report):
        if rows:
            write_out("")
            print_table([column.upper() for column in columns], rows, text=columns[-1].upper())
    print_message(LIMITS)
