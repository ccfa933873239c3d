"""`bao-backup drill`: restores a backup into an isolated server."""

from pathlib import Path

import click

from bao_backup.cli.notifications import record_run_result, with_notifications
from bao_backup.cli.selection.cluster import ClusterSelection, selection_options
from bao_backup.cli.selection.drill import DrillOptions, drill_options
from bao_backup.cli.selection.encryption import identity_option
from bao_backup.cli.selection.snapshot import find_snapshot
from bao_backup.cli.selection.timeouts import load_stall_timeout, parse_timeout
from bao_backup.core.drill.result import DrillResult, step_label
from bao_backup.core.formatting import format_size
from bao_backup.executor.tasks.runner import run_task
from bao_backup.executor.tasks.table import DRILL
from bao_backup.terminal.output import (
    output_option,
    print_json,
    print_pairs,
    quiet_option,
    result_option,
)
from bao_backup.terminal.progress import create_reporter

EPILOG = """\b
Examples:
  bao-backup drill --config clusters.yaml
  bao-backup drill --config clusters.yaml --unseal-keys - \\
    --canary secret/app/db
  bao-backup drill ./vault.snap --unseal-keys keys.txt \\
    --server-binary ./bao
The drill needs Linux, and permission to create network namespaces. The exit
code is 0 if the drill passed, and 1 if it was inconclusive.
"""


@click.command("drill", epilog=EPILOG)
@selection_options
@identity_option
@drill_options
@click.argument("what", metavar="[FILE|BACKUP]", default="latest")
@click.option("--timeout", metavar="DURATION", help="Time limit for the drill. Default: no limit.")
@result_option
@output_option
@quiet_option
@with_notifications("drill")
def drill_command(
    *,
    source: ClusterSelection,
    options: DrillOptions,
    what: str,
    timeout: str | None,
    result: Path | None,
    output: str,
    quiet: bool,
) -> None:
    """Restore a backup into a network-isolated server, to check that it can be restored.

    FILE|BACKUP is a local file or a stored backup. It can also be "latest" (the default), "oldest" or
    "random". Without unseal keys, the drill only checks that a server loads the backup. With them, it also
    unseals the server, compares all records, and queries each mount. The server and its data are removed
    afterwards.

    The server binary, keys and canaries default to those in the document's `restoreTest`.
    """
    with create_reporter(quiet=quiet) as reporter:
        drill_result, run_result = run_task(
            DRILL,
            lambda: options.build_request(find_snapshot(what, source), reporter),
            read_timeout=lambda: parse_timeout(timeout),
            read_stall_timeout=lambda: load_stall_timeout(source),
            result_file=result,
            reporter=reporter,
        )
    record_run_result(run_result)
    if output == "json":
        print_json(drill_result)
    else:
        _print_drill_result(drill_result)


def _print_drill_result(result: DrillResult) -> None:
    print_pairs(
        (
            ("backup", result.key),
            ("size", format_size(result.size)),
            ("level", result.level),
            ("server", f"{result.product} {result.server_version}"),
            ("records", _format_records(result)),
            ("mounts", f"{result.mounts_answered} of {result.mounts} responded" if result.mounts else ""),
            ("canaries", ", ".join(result.canaries)),
            *(("not checked", subject) for subject in result.not_checked),
            *((f"{step.seconds:.1f} s", step_label(step.name)) for step in result.steps),
            ("recovery time", f"{result.recovery_seconds:.1f} s"),
        )
    )


def _format_records(result: DrillResult) -> str:
    """Describe how many of the backup's records are unchanged in the drill's server.

    Any changed record was changed by the server itself: the server is isolated, and a lost record would have
    failed the drill.
    """
    if not result.records:
        return ""
    if result.records_held == result.records:
        return f"all {result.records:,} unchanged"
    return f"{result.records_held:,} of {result.records:,} unchanged; the server itself changed the others"
