"""`bao-backup secrets history`: shows when a secret, a folder or a policy appeared, changed and vanished."""

from collections.abc import Iterable, Iterator
from heapq import merge

import click

from bao_backup.adapters.system import SystemClock
from bao_backup.cli.commands.secrets.formatting import format_value
from bao_backup.cli.printed_commands import CommandLine, format_secrets_restore
from bao_backup.cli.selection.backups import time_options
from bao_backup.cli.selection.lookup import open_lookup
from bao_backup.cli.selection.secrets import namespace_option
from bao_backup.cli.selection.snapshot import SnapshotOpener, opening_options
from bao_backup.cli.selection.target import select_backups
from bao_backup.cli.selection.timeouts import load_stall_timeout
from bao_backup.core.catalog.names import display_id
from bao_backup.core.catalog.selection import Selection
from bao_backup.core.errors.base import one_line
from bao_backup.core.formatting import format_count, format_time
from bao_backup.core.secrets.changes import ChangeKind, SecretChange, UnopenedBackup
from bao_backup.core.secrets.undo import choose_undo
from bao_backup.executor.secrets.history import find_history
from bao_backup.flows.run_context import RunContext
from bao_backup.flows.secrets.history import History
from bao_backup.flows.secrets.spill import Repeatable
from bao_backup.terminal.long_output import print_json_list, print_long_table, write_lines
from bao_backup.terminal.output import output_option, print_lines, print_message
from bao_backup.terminal.progress import create_reporter
from bao_backup.wiring import cancel_on_signals, load_identities

EPILOG = """\b
Examples:
  bao-backup secrets history --config clusters.yaml secret/app/db \\
    --unseal-keys -
  bao-backup secrets history --target s3://backups --cluster default/vault \\
    sys/policies/acl/web --since 30d \\
    --unseal-keys keys.txt --unseal-keys old-keys.txt
"""
COLUMNS = ("AFTER", "BY", "CHANGE", "PATH", "VERSION", "RESTORE FROM", "NOTE")
_RESTORE_FROM_LEGEND = (
    "RESTORE FROM names the backup that undoes the row; for a change since the last backup, use latest"
)


@click.command("history", epilog=EPILOG)
@opening_options
@time_options
@output_option
@click.argument("path")
@namespace_option
@click.option("--values", is_flag=True, help="Also print the secret values.")
def history_command(
    *, opening: SnapshotOpener, selection: Selection, output: str, path: str, namespace: str, values: bool
) -> None:
    """Show when a secret, folder or policy was added, changed or removed, and which backup has it.

    The command reads and verifies every backup of the cluster, and asks for the keys once. Each change is
    dated by the two opened backups around it. Backups that cannot be opened are listed. Policies are under
    sys/policies/acl/.
    """
    path = namespace + path.lstrip("/")
    selected = select_backups(opening.backups)
    with cancel_on_signals() as stop, create_reporter(quiet=opening.quiet) as reporter:
        stop.set_stall_timeout(load_stall_timeout(opening.backups))

        def warn(warning: str) -> None:
            with reporter.hide_progress():
                print_message(f"warning: {warning}")

        context = RunContext(SystemClock(), stop, reporter, load_identities(opening.backups.identity_files))
        history = find_history(
            selected,
            selection,
            path,
            opening.keys,
            values=values,
            context=context,
            prompts=reporter,
            warn=warn,
            lookup=open_lookup(opening.backups, selected, context),
        )
    if output == "json":
        header = {"path": path, "backups": history.backups, "notOpened": history.not_opened}
        print_json_list(history.changes, name="changes", header={**header, "warnings": history.warnings})
    else:
        rows = Repeatable(lambda: _chronological_entries(history))
        print_long_table(
            COLUMNS,
            rows,
            _table_cells,
            right=("VERSION",),
            text="NOTE",
            optional=("VERSION", "NOTE", "AFTER"),
        )
        write_lines(_value_lines(history.changes if values else ()))
        if not opening.quiet:
            _print_undo_hint(history, path, namespace)
    _print_warnings(history)


def _chronological_entries(history: History) -> Iterable[SecretChange | UnopenedBackup]:
    return merge(
        history.not_opened,
        history.changes,
        key=lambda entry: entry.by if isinstance(entry, SecretChange) else entry.time,
    )


def _table_cells(entry: SecretChange | UnopenedBackup) -> tuple[str, ...]:
    if isinstance(entry, UnopenedBackup):
        return (
            "-",
            format_time(entry.time),
            "not opened",
            "-",
            "-",
            "-",
            f"{display_id(entry.key)}: {entry.why}",
        )
    notes = [entry.note]
    if entry.state not in {None, "there", "deleted", entry.change}:
        notes.append(str(entry.state))
    if entry.not_opened:
        where = "before it" if entry.change is ChangeKind.FOUND else "in between"
        notes.append(f"{format_count(entry.not_opened, 'backup')} {where} not opened")
    return (
        format_time(entry.after),
        format_time(entry.by),
        entry.change,
        entry.namespace + entry.path,
        str(entry.version or "-"),
        display_id(entry.undo_from or "-"),
        ", ".join(filter(None, notes)),
    )


def _value_lines(changes: Iterable[SecretChange]) -> Iterator[str]:
    for change in changes:
        if isinstance(change.fields, dict):
            path = one_line(change.namespace + change.path)
            yield f"\n{path}, {change.change} by {format_time(change.by)}"
            for name, value in sorted(change.fields.items()):
                yield f"  {name}: {format_value(value)}".replace("\n", "\n    ")


def _print_undo_hint(history: History, searched: str, namespace: str) -> None:
    """Explain RESTORE FROM, and print the command that undoes the last change."""
    print_message(_RESTORE_FROM_LEGEND)
    if undo := choose_undo(history.changes, history.backups, history.engines, searched):
        line = CommandLine.current().without("since", "until", "kind", "values", "output")
        change, full_path, options = undo
        path = full_path.removeprefix(namespace) or "/"
        command = format_secrets_restore(line, options, display_id(str(change.undo_from)), path)
        undone = f"the last change of {path} ({change.change} by {format_time(change.by)})"
        print_message(f"to undo only {undone}, run: {command}")


def _print_warnings(history: History) -> None:
    for warning in history.warnings:
        print_message(f"warning: {warning}")
    if history.unsigned:
        skipped = format_count(len(history.unsigned), "unsigned backup")
        print_message(f"skipped: {skipped}; to search those too, use --target without --trusted-key")
    if failed := [backup for backup in history.not_opened if backup.key not in history.unsigned]:
        count = f"{len(failed)} of {len(history.not_opened) + len(history.backups)} backups"
        hints = dict.fromkeys(backup.hint for backup in failed if backup.hint)
        print_lines("\n  ".join((f"warning: the history is incomplete: {count} could not be opened", *hints)))
