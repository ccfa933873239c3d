"""`bao-backup scrub`: verifies the stored backups that are due, within a byte budget."""

from datetime import UTC, datetime
from pathlib import Path

import click
from click.core import ParameterSource

from bao_backup.cli.commands.verify.verify import print_verdict_table
from bao_backup.cli.notifications import record_run_result, with_notifications
from bao_backup.cli.selection.all_targets import for_each_target
from bao_backup.cli.selection.cluster import ClusterSelection, selection_options
from bao_backup.cli.selection.target import select_backups
from bao_backup.cli.selection.timeouts import load_stall_timeout, parse_timeout
from bao_backup.core.catalog.names import display_id
from bao_backup.core.formatting import format_age, format_count, format_size
from bao_backup.core.resolve.overrides import override_scrub_policy
from bao_backup.core.verify.scrub import DEFAULT_SCRUB_INTERVAL_DAYS, ScrubPlan, last_verified_time
from bao_backup.executor.tasks.runner import plan_task, run_task
from bao_backup.executor.tasks.scrub import ScrubRequest, format_scrub_summary
from bao_backup.executor.tasks.table import SCRUB
from bao_backup.flows.verify.scrub import ScrubOutcome
from bao_backup.terminal.output import (
    complete_hint_commands,
    output_option,
    print_json,
    print_message,
    print_table,
    quiet_option,
    result_option,
)
from bao_backup.terminal.progress import LogReporter, create_reporter

EPILOG = """\b
Examples:
  bao-backup scrub --config clusters.yaml
  bao-backup scrub --config clusters.yaml --max-bytes 50000000000
  bao-backup scrub --target s3://backups --cluster default/vault --dry-run
Run it once a day. The time of each check is recorded beside the backup.
The newest good backup is due at once, unless scrub or verify has read it.
A damaged backup no longer counts, neither as "latest" nor for retention.
The document's `scrub` sets the defaults of --every-days and --max-bytes.
The exit code is that of the first backup that failed: 6 if it is damaged.
"""
_NOTHING_DUE = "no backup is due for verification; bao-backup verify --all reads all of them now"


@click.command("scrub", epilog=EPILOG)
@selection_options
@output_option
@click.option(
    "--every-days",
    type=click.IntRange(1, 3650),
    default=DEFAULT_SCRUB_INTERVAL_DAYS,
    show_default=True,
    metavar="DAYS",
    help="Verify each backup at least this often.",
)
@click.option(
    "--max-bytes",
    type=click.IntRange(min=0),
    default=0,
    metavar="BYTES",
    help="Limit on the bytes read in this run; at least one backup is read. 0: no limit.",
)
@click.option("--timeout", metavar="DURATION", help="Stop after this time. The next scrub continues.")
@click.option("--dry-run", is_flag=True, help="Show which backups are due, without reading them.")
@result_option
@quiet_option
@with_notifications("scrub")
@for_each_target()
def scrub_command(
    *,
    source: ClusterSelection,
    output: str,
    every_days: int,
    max_bytes: int,
    timeout: str | None,
    dry_run: bool,
    result: Path | None,
    quiet: bool,
) -> int:
    """Verify the backups that are due, the least recently verified first."""
    option_source = click.get_current_context().get_parameter_source
    options = {"every_days": every_days, "max_bytes": max_bytes}
    overrides = {
        name: value for name, value in options.items() if option_source(name) is not ParameterSource.DEFAULT
    }

    def load() -> ScrubRequest:
        selected = select_backups(source, tiers=True)
        return ScrubRequest(selected, override_scrub_policy(selected.spec, overrides))

    if dry_run:
        _print_plan(plan_task(SCRUB, load, result, LogReporter(quiet=quiet)), output, datetime.now(UTC))
        return 0
    with create_reporter(quiet=quiet) as reporter:
        outcome, run_result = run_task(
            SCRUB,
            load,
            read_timeout=lambda: parse_timeout(timeout),
            read_stall_timeout=lambda: load_stall_timeout(source),
            result_file=result,
            reporter=reporter,
        )
    record_run_result(run_result)
    _print_outcome(outcome, output, quiet=quiet)
    return run_result.exit_code


def _print_outcome(outcome: ScrubOutcome, output: str, *, quiet: bool) -> None:
    if output == "json":
        print_json(outcome)
    else:
        rows = [
            (backup.verdict.label, backup.size, backup.key, complete_hint_commands(backup.message))
            for backup in (*outcome.backups, *outcome.damaged)
        ]
        rows += [("Archived", 0, key, "not checked: thaw it first") for key in outcome.archived]
        print_verdict_table(rows)
    if not quiet:
        idle = not (outcome.backups or outcome.postponed or outcome.archived or outcome.damaged)
        print_message(_NOTHING_DUE if idle else format_scrub_summary(outcome))


def _print_plan(plan: ScrubPlan, output: str, now: datetime) -> None:
    if output == "json":
        archived = {"archived": plan.archived} if plan.archived else {}
        print_json({"due": plan.chosen, "postponed": plan.postponed, "overdue": plan.overdue, **archived})
        return
    if not (plan.chosen or plan.postponed or plan.archived):
        print_message(_NOTHING_DUE)
        return
    rows = [
        (
            format_size(backup.size),
            format_age(time, now) if (time := last_verified_time(backup, now)) else "never",
            display_id(backup.key),
            backup.key,
        )
        for backup in plan.chosen
    ]
    print_table(("SIZE", "LAST READ", "ID", "KEY"), rows, right=("SIZE",), optional=("KEY",))
    size = format_size(sum(backup.size for backup in plan.chosen))
    chosen = format_count(len(plan.chosen), "backup")
    skipped = f"{len(plan.postponed)} deferred"
    if plan.archived:
        skipped += f", {len(plan.archived)} archived"
    print_message(f"{chosen} to read ({size}), {skipped}; this was a dry run")
