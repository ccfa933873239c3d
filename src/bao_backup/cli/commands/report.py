"""`bao-backup report`: prints the audit report on a cluster's backups."""

from collections.abc import Callable
from contextlib import nullcontext
from dataclasses import replace
from datetime import UTC, datetime

import click

from bao_backup.cli.selection.all_targets import for_each_target, secondary_target_names
from bao_backup.cli.selection.cluster import ClusterSelection, open_document, selection_options
from bao_backup.cli.selection.target import select_backups
from bao_backup.core.catalog.selection import parse_moment
from bao_backup.core.documents.secondary_targets import PRIMARY
from bao_backup.core.errors.base import BaoBackupError, InterruptedRunError
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.health.targets import ObservedTarget
from bao_backup.core.report.formatting import (
    BACKUP_COLUMNS,
    COVERAGE_NOTE,
    backup_row,
    deleted_check_rows,
    extra_tables,
    summary_rows,
)
from bao_backup.core.report.report import Report
from bao_backup.executor.targets.selected import SelectedBackups
from bao_backup.flows.report.report import ReportFlow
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
The report is built from the store alone, including its history of deleted
backups. With trusted keys, only signed statements count, and the report names
the key of each signature.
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
@for_each_target(lambda options, _: options["output"] != "html")
def report_command(*, source: ClusterSelection, output: str, since: str) -> int:
    """Report which backups were taken, verified, opened and drilled, with the measured RPO and RTO."""
    now = datetime.now(UTC)
    period_start = parse_moment(since, now)
    if period_start >= now:
        raise ConfigurationError(f"read --since {since!r}", "expected a time in the past")

    def build_report(selected: SelectedBackups) -> Report:
        is_secondary = selected.target_name != PRIMARY
        flow = ReportFlow(selected.store, selected.trusted, period_start, now, secondary=is_secondary)
        return flow.build(selected.prefix, selected.backups(LogReporter()))

    if output == "html":
        return _print_html(source, build_report)
    report = build_report(select_backups(source, tiers=True))
    if output == "json":
        print_json(report)
    else:
        _print_tables(report)
    return 0


def _print_html(source: ClusterSelection, build_report: Callable[[SelectedBackups], Report]) -> int:
    """Print one HTML page for all targets, and return the exit code.

    The page starts with the first target that responds, and names those that do not.
    """
    from bao_backup.flows.catalog.observe import observe_target
    from bao_backup.pages.report import format_page

    names = secondary_target_names(source)
    reports: dict[str, Report | str] = {}
    listings: dict[str, ObservedTarget | None] = {}
    exit_code = 0
    for name in (PRIMARY, *names):
        try:
            selected = select_backups(replace(source, target_name=name) if names else source, tiers=True)
            backups = selected.backups(LogReporter())
            reports[name] = build_report(replace(selected, listed=backups))
            if names:
                listings[name] = observe_target(selected.store, backups, selected.trusted, datetime.now(UTC))
        except BaoBackupError as error:
            if not names or isinstance(error, InterruptedRunError):
                raise
            error_code = print_error(error, verbose=False)
            reports[name] = error.message
            listings[name] = None
            exit_code = exit_code or error_code
    for name, report in reports.items():
        if isinstance(report, Report):
            others = {other: result for other, result in reports.items() if other != name}
            config = source.config if source.target is None else None
            with open_document(config, source.cluster) if config else nullcontext() as document:
                write_data(format_page(report, document, others, name, listings))
            break
    return exit_code


def _print_tables(report: Report) -> None:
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
        if rows:
            write_out("")
            print_table([column.upper() for column in columns], rows, text=columns[-1].upper())
    print_message(COVERAGE_NOTE)
