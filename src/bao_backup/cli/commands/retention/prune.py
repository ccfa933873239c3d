"""`bao-backup prune`: applies the retention policy now."""

import functools
from collections.abc import Callable
from pathlib import Path
from typing import Any

import click

from bao_backup.cli.notifications import record_run_result, with_notifications
from bao_backup.cli.selection.all_targets import for_each_target
from bao_backup.cli.selection.cluster import ClusterSelection, selection_options
from bao_backup.cli.selection.target import select_backups
from bao_backup.cli.selection.timeouts import load_stall_timeout, parse_positive_duration, parse_timeout
from bao_backup.core.catalog.names import Task, display_id
from bao_backup.core.documents.secondary_targets import PRIMARY
from bao_backup.core.formatting import format_size, format_time
from bao_backup.core.resolve.overrides import override_retention
from bao_backup.core.retention.leftovers import describe_leftovers
from bao_backup.core.retention.plan import Plan
from bao_backup.core.retention.policy import KEEP_FIELDS, RetentionPolicy
from bao_backup.core.run.tasks import KILL_MARGIN_SECONDS, PRUNE_SECONDS
from bao_backup.core.schedule.cron import check_time_zone
from bao_backup.executor.tasks.prune import PruneRequest
from bao_backup.executor.tasks.runner import plan_task, run_task
from bao_backup.executor.tasks.table import PRUNE
from bao_backup.flows.retention.plan import JustifiedPlan
from bao_backup.terminal.output import (
    output_option,
    print_json,
    print_message,
    print_table,
    quiet_option,
    result_option,
)
from bao_backup.terminal.progress import LogReporter

EPILOG = """\b
Examples:
  bao-backup prune --config clusters.yaml --dry-run
  bao-backup prune --config clusters.yaml
  bao-backup prune --target s3://backups --cluster default/vault --dry-run \\
    --keep-daily 7 --keep-monthly 12 --min-keep 5 --time-zone Europe/Berlin
Without rules in options, each target that has a policy is pruned.
Backups without a receipt, such as those of the OpenBao operator, are an
exception: they do not count for the other rules, and only --max-age deletes
them, once they are a day old and there are --min-keep good backups.
"""
#: The policy's fields that are counts, and the help of their options.
_COUNT_OPTIONS = {
    "max_count": "Keep the newest N. Any --max-* or --keep-* option replaces the document's rules.",
    **{
        field: f"Keep the newest backup of each of the last N {period.unit}s that have one."
        for field, period in KEEP_FIELDS.items()
    },
    "min_keep": "Always keep the newest N good backups, whatever the rules say. Default: the"
    " document's, or 1.",
}


def policy_options(command: Callable[..., Any]) -> Callable[..., Any]:
    """Add the retention policy options. The command receives those that are set as the dict `given`."""

    @functools.wraps(command)
    def with_policy(*, max_age: str | None, time_zone: str | None, **options: Any) -> Any:
        rules = {name: options.pop(name) for name in _COUNT_OPTIONS}
        overrides: dict[str, Any] = {name: count for name, count in rules.items() if count is not None}
        if max_age is not None:
            overrides["max_age"] = parse_positive_duration("--max-age", max_age)
        if time_zone is not None:
            check_time_zone(time_zone)
            overrides["time_zone"] = time_zone
        return command(given=overrides, **options)

    with_policy = click.option(
        "--time-zone",
        metavar="ZONE",
        help="Time zone of days, weeks and months, e.g. Europe/Berlin. Default: the document's, or UTC.",
    )(with_policy)
    with_policy = click.option(
        "--max-age",
        metavar="DURATION",
        help="Delete backups older than this, e.g. 7d. Keep rules take precedence.",
    )(with_policy)
    for name, help_text in reversed(_COUNT_OPTIONS.items()):
        with_policy = click.option(
            f"--{name.replace('_', '-')}",
            type=click.IntRange(min=0 if name == "min_keep" else 1),
            metavar="N",
            help=help_text,
        )(with_policy)
    return with_policy


@click.command("prune", epilog=EPILOG)
@selection_options
@output_option
@policy_options
@click.option(
    "--cluster-id",
    default="",
    metavar="ID",
    help="If clusters share the folder, prune the one with this ID. Default: the ID that the"
    " document's servers report. With --target, that of the newest backup, unless clusters took turns.",
)
@click.option("--dry-run", is_flag=True, help="Show what would be deleted and why, without deleting.")
@click.option("--timeout", metavar="DURATION", help="Stop after this time. The next prune continues.")
@result_option
@quiet_option
@with_notifications("prune")
@for_each_target(lambda options, target: target.policy is not None and not options["given"])
def prune_command(
    *,
    source: ClusterSelection,
    output: str,
    given: dict[str, Any],
    cluster_id: str,
    dry_run: bool,
    timeout: str | None,
    result: Path | None,
    quiet: bool,
) -> int:
    """Delete the backups that the retention policy does not keep, and show why.

    The newest good backup is never deleted. Nor are other tools' files, except the OpenBao operator's
    backups, which are named like ours.
    """

    def load() -> PruneRequest:
        selected = select_backups(source, Task.PRUNE)
        policy = override_retention(selected.retention, selected.spec, given)
        if output == "table" and not quiet and policy is not None and _has_keep_rules(policy):
            print_message(f"keep rules use the time zone {policy.time_zone}")
        return PruneRequest(selected, policy, cluster_id)

    reporter = LogReporter(quiet=quiet)
    target_name = None if source.target else source.target_name or PRIMARY

    def show(justified: JustifiedPlan) -> None:
        if output == "table":
            _print_plan(justified.plan)
            # With --cluster-id, the other cluster is likely the one in use.
            for hint in () if cluster_id else describe_leftovers(justified.plan, target_name):
                reporter.report(hint)

    if dry_run:
        justified = plan_task(PRUNE, load, result, reporter)
        show(justified)
        plan = justified.plan
        print_message(f"{len(plan.kept)} to keep, {len(plan.dropped)} to drop; a dry run deletes nothing")
        if output == "json":
            print_json({"dryRun": True, "timeZone": plan.time_zone, "plan": plan.decisions, "outcome": None})
        return 0
    # A manager kills the run at its timeout, so stop earlier and write a result.
    default_timeout = (
        PRUNE_SECONDS - KILL_MARGIN_SECONDS if source.config is None and source.target is None else None
    )
    pruned, run_result = run_task(
        PRUNE,
        load,
        read_timeout=lambda: parse_timeout(timeout) or default_timeout,
        read_stall_timeout=lambda: load_stall_timeout(source),
        result_file=result,
        reporter=reporter,
        on_plan=show,
    )
    record_run_result(run_result)
    if not quiet:
        print_message(pruned.summary)
    if output == "json":
        # With all fields, also empty ones.
        outcome = {
            "kept": pruned.outcome.kept,
            "dropped": pruned.outcome.dropped,
            "failed": pruned.outcome.failed,
        }
        planned = {"timeZone": pruned.plan.time_zone, "plan": pruned.plan.decisions}
        print_json({"dryRun": False, **planned, "outcome": outcome})
    if pruned.error is not None:
        raise pruned.error
    return 0


def _has_keep_rules(policy: RetentionPolicy) -> bool:
    return any(rules.keep_rules for rules in (policy, policy.pre_upgrade) if rules is not None)


def _print_plan(plan: Plan) -> None:
    if not plan.decisions:
        print_message("nothing to prune: the cluster has no backups in this target")
    rows = [
        (
            "keep" if decision.keep else "drop",
            format_time(decision.backup.taken),
            format_size(decision.backup.size),
            display_id(decision.backup.key),
            decision.why,
        )
        for decision in plan.decisions
    ]
    columns = ("PLAN", "SLOT", "SIZE", "ID", "WHY")
    print_table(columns, rows, right=("SIZE",), text="WHY", optional=("SLOT", "SIZE"))
