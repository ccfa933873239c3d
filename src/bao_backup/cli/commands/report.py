"""`bao-backup report`: prints the audit report on a cluster's backups."""

from datetime import UTC, datetime
from typing import Any

import click
import msgspec

from bao_backup.cli.remedies import RemedyCompleter
from bao_backup.cli.selection.cluster import ClusterSelection, selection_options
from bao_backup.cli.selection.watched import watched_cluster
from bao_backup.core.catalog.selection import parse_moment
from bao_backup.core.errors.base import BaoBackupError
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.report.audit import Audit
from bao_backup.core.report.formatting import (
    BACKUP_COLUMNS,
    LIMITS,
    MISSED_SLOT_COLUMNS,
    RESTORE_COLUMNS,
    backup_row,
    deleted_check_rows,
    extra_tables,
    missed_slot_rows,
    restore_rows,
    summary_rows,
    verdict_rows,
)
from bao_backup.core.report.report import Report
from bao_backup.executor.report import collect_audit
from bao_backup.terminal.output import (
    print_error,
    print_json,
    print_message,
    print_pairs,
    print_table,
    write_data,
    write_out,
)
from bao_backup.terminal.progress import LogReporter

EPILOG = """\b
Examples:
  bao-backup report --config clusters.yaml --since 90d
  bao-backup report --config clusters.yaml --output html > backups.html
  bao-backup report --target s3://backups --cluster default/vault \\
    --trusted-key signing.pub --output json
The report is built from the stores, including their history of deleted
backups, and has the findings of health --config. With trusted keys, only
signed statements count, and the report names the key of each signature.
"""


@click.command("report", epilog=EPILOG)
@selection_options
@click.option(
    "--output",
    "-o",
    type=click.Choice(["table", "json", "html"]),
    default="table",
    show_default=True,
    help="Output format. html is a single page for an auditor.",
)
@click.option(
    "--since",
    default="90d",
    show_default=True,
    metavar="TIME",
    help="Start of the period: 2026-11-22T02:00:00Z, 2026-11-22 (UTC), or 90d (ago).",
)
def report_command(*, source: ClusterSelection, output: str, since: str) -> int:
    """Report which backups were taken, missed, checked and restored, with the measured RPO and RTO."""
    now = datetime.now(UTC)
    period_start = parse_moment(since, now)
    if period_start >= now:
        raise ConfigurationError(f"read --since {since!r}", "expected a time in the past")
    cluster = watched_cluster(source)
    audit = collect_audit(cluster, source.target_name, period_start, now, LogReporter())
    findings = RemedyCompleter.for_current_command(source.config).complete_findings(
        audit.verdict.findings, f"{cluster.namespace}/{cluster.name}"
    )
    audit = audit._replace(verdict=audit.verdict._replace(findings=findings))
    errors = (report for report in audit.targets.values() if isinstance(report, BaoBackupError))
    exit_codes = [print_error(error, verbose=False) for error in errors]
    if output == "html":
        from bao_backup.pages.report import format_page

        write_data(format_page(audit))
    elif output == "json":
        print_json(_json_fields(audit))
    else:
        _print_audit(audit)
    return next(iter(exit_codes), 0)


def _json_fields(audit: Audit) -> dict[str, Any]:
    """Return the first target's report with the fields about the whole cluster, and the other targets'."""

    def target_fields(report: Report | BaoBackupError) -> Any:
        if isinstance(report, BaoBackupError):
            return {"reason": report.reason, "message": report.message}
        return msgspec.to_builtins(report)

    (_, first), *others = ((name, target_fields(report)) for name, report in audit.targets.items())
    verdict = audit.verdict
    return {
        "verdict": {"state": verdict.state, "headline": verdict.headline, "remarks": verdict.remarks},
        "findings": verdict.findings,
        "missedSlots": audit.missed_slots,
        "restores": audit.restores,
        "otherRestores": audit.other_restores,
        "limits": LIMITS,
        **first,
        **({"secondaryTargets": dict(others)} if others else {}),
    }


def _print_audit(audit: Audit) -> None:
    print_pairs(verdict_rows(audit))
    _print_table(MISSED_SLOT_COLUMNS, missed_slot_rows(audit))
    _print_table(RESTORE_COLUMNS, restore_rows(audit))
    for name, report in audit.targets.items():
        write_out(f"\ntarget {name}:" if len(audit.targets) > 1 else "")
        if isinstance(report, BaoBackupError):
            print_pairs([("unknown", report.message)])
        else:
            _print_target(report)
    for limit in LIMITS:
        print_message(limit)


def _print_target(report: Report) -> None:
    print_pairs(summary_rows(report))
    write_out("")
    if not report.backups:
        write_out("No stored backup was taken in this period.")
    print_table(
        BACKUP_COLUMNS,
        [backup_row(backup) for backup in report.backups],
        right=("SIZE",),
        text="WHY",
        optional=("SIZE", "SIGNED BY"),
    )
    deleted_table = ("", ("Time", "Check", "Result", "Deleted backup", "Why"), deleted_check_rows(report))
    for _, columns, rows in (deleted_table, *extra_tables(report)):
        _print_table(columns, rows)


def _print_table(columns: tuple[str, ...], rows: list[tuple[str, ...]]) -> None:
    """Print a table whose last column is free text, if it has rows."""
    if rows:
        write_out("")
        print_table([column.upper() for column in columns], rows, text=columns[-1].upper())
