"""`bao-backup check`: tests a configuration from this machine, before the first scheduled backup."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator
from contextlib import suppress
from datetime import datetime
from pathlib import Path

import click

from bao_backup.adapters.system import SystemClock
from bao_backup.cli.commands.check_settings import plan_check
from bao_backup.cli.selection.cluster import ClusterSelection, selection_options
from bao_backup.cli.selection.server import ServerOptions, server_options
from bao_backup.cli.selection.waiting import Seconds
from bao_backup.core.check.report import CheckReport, LineState, result_of
from bao_backup.core.errors.base import BaoBackupError, InterruptedRunError
from bao_backup.core.run.result import failed
from bao_backup.core.values import Value
from bao_backup.executor.backup import hold_own_claim
from bao_backup.executor.result_file import leave_result
from bao_backup.flows.run_context import RunContext
from bao_backup.terminal.output import (
    output_option,
    print_json,
    print_message,
    print_table,
    quiet_option,
    result_option,
)
from bao_backup.terminal.progress import reporter_for
from bao_backup.wiring import login_of_location, stopped_by_signals

#: The time limit of a check, in seconds.
DEADLINE = 600.0

EPILOG = """\b
Examples:
  bao-backup check --config clusters.yaml
  bao-backup check --config clusters.yaml --cluster vault --output json
  bao-backup check --target "s3://backups/team-a?region=eu-central-1"
With --target, the server is BAO_ADDR (or VAULT_ADDR), if there is one.
Without --config and --target, the variables of a Kubernetes Job configure it.
The exit code is that of the first failed line, or 0.
"""


class _LineJson(Value, frozen=True, kw_only=True, omit_defaults=False):
    """One line as JSON, with all its fields."""

    name: str
    state: LineState
    words: str
    remedy: str
    reason: str
    exit_code: int


class _CheckJson(Value, frozen=True, kw_only=True, omit_defaults=False):
    """The whole report as JSON."""

    namespace: str
    name: str
    exit_code: int
    lines: tuple[_LineJson, ...]


@click.command("check", epilog=EPILOG)
@selection_options
@server_options()
@output_option
@click.option(
    "--wait",
    type=Seconds(min=0, max=DEADLINE),
    default=0.0,
    help="How long to wait for a leader: seconds, or such as 2m.",
)
@result_option
@quiet_option
def check_command(
    *,
    source: ClusterSelection,
    server: ServerOptions,
    output: str,
    wait: float,
    result: Path | None,
    quiet: bool,
) -> int:
    """Test whether backups of a cluster will work from here: server, login, store, rights and clocks.

    The check starts a snapshot and discards it. It writes two small objects beside the backups, and deletes
    them again.
    """
    hold_own_claim()
    started = SystemClock().now()
    try:
        with stopped_by_signals(DEADLINE) as stop, reporter_for(quiet=quiet) as reporter:
            prepared = plan_check(source, server, wait)
            with suppress(BaoBackupError):  # the check reports it
                if login := login_of_location(prepared.location):
                    reporter.report(f"store login: {login}")
            flow = prepared.flow(RunContext(SystemClock(), stop, reporter))
            try:
                report = flow.run()
            except InterruptedRunError:
                _show(flow.report, output)
                raise
    except BaoBackupError as error:
        _leave(result, error, started)
        raise
    _show(report, output)
    if not quiet:
        counts = Counter(line.state for line in report.lines)
        named = {LineState.NOT_PERMITTED: "not permitted"}
        print_message(", ".join(f"{counts[state]} {named.get(state, state.lower())}" for state in LineState))
        for line in report.failed[:1]:
            print_message(f"next, for {line.name}: {line.remedy}")
    if result is not None:
        leave_result(result, result_of(report, started=started, finished=SystemClock().now()))
    return report.exit_code


def _leave(file: Path | None, error: BaoBackupError, started: datetime) -> None:
    if file is not None:
        leave_result(file, failed(error, started=started, finished=SystemClock().now()))


def _show(report: CheckReport, output: str) -> None:
    if output == "json":
        lines = tuple(
            _LineJson(
                name=line.name,
                state=line.state,
                words=line.words,
                remedy=line.remedy,
                reason=line.reason,
                exit_code=line.exit_code,
            )
            for line in report.lines
        )
        print_json(
            _CheckJson(namespace=report.namespace, name=report.name, exit_code=report.exit_code, lines=lines)
        )
        return
    print_table(("LINE", "STATE", "WHAT"), _rows(report), text="WHAT")


def _rows(report: CheckReport) -> Iterator[tuple[str, str, str]]:
    """One row for each line, followed by its remedy."""
    for line in report.lines:
        yield line.name, line.state, line.words
        if line.remedy:
            yield "", "", f"-> {line.remedy}"
