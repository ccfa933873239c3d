"""The user interface of `secrets restore`: shows the plan, asks for confirmation, and reports the outcome.

It handles both single and bulk restores, and suggests the commands that overwrite items which could not be
compared.
"""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from datetime import datetime

import click
from msgspec.structs import astuple

from bao_backup.cli.printed_commands import CommandLine, format_secrets_restore
from bao_backup.cli.selection.snapshot import OpenSnapshot
from bao_backup.core.catalog.names import display_id
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.errors.storage import StorageError
from bao_backup.core.secrets.kv import Secret
from bao_backup.core.secrets.plan import Action
from bao_backup.flows.secrets.bulk_restore import BulkRestore
from bao_backup.flows.secrets.single_restore import SingleRestore
from bao_backup.flows.secrets.spill import Repeatable
from bao_backup.ports import Detail
from bao_backup.terminal.confirm import is_terminal, prompt_confirmation
from bao_backup.terminal.long_output import print_json_list, print_long_table
from bao_backup.terminal.output import print_message, print_result, write_out

_RETENTION_REMINDER = (
    "if the loss made a backup shrink, retention stays paused until you run bao-backup accept"
)


@dataclass(frozen=True, kw_only=True)
class RestoreOptions:
    """The command-line options that control the confirmation and the output of a restore."""

    #: The address of the leader.
    server: str
    dry_run: bool
    yes: bool
    output: str
    verbose: bool
    #: The warnings from reading the backup. They follow the plan, where the user decides.
    held_warnings: Sequence[str]
    #: Whether the backup is a safety backup that no trusted key signed.
    unsigned: bool


def print_warnings(warnings: Iterable[str], *, verbose: bool) -> None:
    """Print the lines of warnings. Those that are a `Detail` need `verbose`."""
    for warning in warnings:
        if verbose or not isinstance(warning, Detail):
            print_message(warning)


def run_bulk_restore(opened: OpenSnapshot, restore: BulkRestore, options: RestoreOptions) -> None:
    """Show the plan of a bulk restore, ask for confirmation, and write."""
    restore.backup_argument = _backup_argument(opened)
    with opened.reporter.hide_progress():
        _show_plan(opened, restore, options)
    try:
        _execute_plan(opened, restore, options)
    finally:
        if options.output == "json":  # even after a failure, because it reports what was written
            with opened.reporter.hide_progress():
                _print_json_result(restore, options)


def _confirm(opened: OpenSnapshot, path: str, question: str, options: RestoreOptions) -> None:
    """Raise ConfigurationError unless the user confirms, or --yes was given."""
    doing = f"restore {path}"
    if options.yes:
        return
    if not is_terminal():
        raise ConfigurationError(doing, "there is no terminal to ask for confirmation", hint="use --yes")
    if options.unsigned:
        question = f"This safety backup is unsigned: any writer to the store could have made it. {question}"
    with opened.reporter.hide_progress():
        if not prompt_confirmation(f"{question} (yes/no)", {"yes", "y"}, opened.source.context.cancellation):
            raise ConfigurationError(doing, "the restore was not confirmed", hint="nothing was written")


def _remind_about_paused_retention(opened: OpenSnapshot, *, bulk: bool) -> None:
    """Remind the user that retention stays paused while any backup is marked as `shrunk`.

    The data loss may have caused such a mark, and a restore does not clear it. For a stored backup, the
    marked backups are listed. For a local file they are unknown, so a general reminder is printed, but only
    after a `bulk` restore.
    """
    text = _RETENTION_REMINDER if bulk else ""
    if (selected := opened.snapshot.selected) is not None:
        try:
            marked = ", ".join(display_id(backup.key) for backup in selected.backups() if backup.shrunk)
            if marked:
                text = f"retention stays paused until you run bao-backup accept; marked as shrunk: {marked}"
            else:
                text = ""
        except StorageError as error:  # the restore itself has succeeded
            text = f"{_RETENTION_REMINDER}; cannot list the backups: {error.why}"
    if text:
        with opened.reporter.hide_progress():
            print_message(text)


def _execute_plan(opened: OpenSnapshot, restore: BulkRestore, options: RestoreOptions) -> None:
    """Check the token's capabilities, confirm and write unless this is a dry run, and print the outcome."""
    restore.check_capabilities()
    if options.dry_run:
        outcome = "dry run: nothing was written"
    else:
        if restore.to_write:
            _confirm(opened, restore.path, f"Write {restore.to_write:,} to {options.server}?", options)
        restore.write()
        if restore.written:
            _remind_about_paused_retention(opened, bulk=True)
        outcome = _format_outcome(restore)
    if options.output != "json":
        with opened.reporter.hide_progress():
            write_out(outcome)


def _format_outcome(restore: BulkRestore) -> str:
    """Return the final line of output, which counts everything that may still differ from the backup."""
    counts = restore.counts
    unrestored = {
        "changed on the server and not overwritten": counts[Action.CHANGED] - restore.kept,
        "different on the server and never replaced": restore.kept,
        "not compared": counts[Action.NOT_COMPARED],
    }
    notes = [f"{count:,} {label}" for label, count in unrestored.items() if count]
    if restore.written:
        return "; ".join([f"{restore.written:,} restored", *notes])
    if not_alive := counts[Action.NOT_ALIVE]:
        notes.append(f"{not_alive:,} not alive in the backup")
    return "; ".join(["nothing was written", *notes]) if notes else "nothing to restore"


def _show_plan(opened: OpenSnapshot, restore: BulkRestore, options: RestoreOptions) -> None:
    steps = restore.steps if options.verbose else Repeatable(restore.brief_steps)
    if options.output != "json":
        print_long_table(("ACTION", "PATH", "NOTE"), steps, astuple, text="NOTE")
    elif not (options.yes or options.dry_run):  # standard output is reserved for the JSON result
        for step in steps:
            if step.action.writes:
                note = f": {step.note}" if step.note else ""
                print_message(f"{step.action} {step.path}{note}")
    counts = ", ".join(f"{action}: {count:,}" for action, count in restore.counts.items() if count)
    print_message(f"plan: {counts}")
    if restore.destructive:
        print_message(f"writes that destroy data, or may do so (see their notes): {restore.destructive:,}")
    print_warnings(options.held_warnings, verbose=options.verbose)
    for warning in restore.warnings:
        print_message(f"warning: {warning}")
    if restore.kept:
        print_message(
            f"warning: keys that differ and will not be replaced (see their notes): {restore.kept:,}"
        )
    if changed := restore.counts[Action.CHANGED] - restore.kept:
        print_message(
            f"items that changed on the server are skipped ({changed:,}); add --overwrite to restore them"
        )
    if restore.replaceable:
        print_message(
            "items that were not compared may differ. To overwrite them, which may undo a rotation, run:"
        )
        for path in restore.replaceable:
            print_message(f"  {_overwrite_command(opened, path)}")


def _print_json_result(restore: BulkRestore, options: RestoreOptions) -> None:
    header = {
        "server": options.server,
        "dryRun": options.dry_run,
        "counts": restore.counts,
        "written": restore.written,
        "refused": restore.refused,
        "heldBack": restore.held_back,
        "warnings": [*restore.earlier_warnings, *restore.warnings],
    }
    print_json_list(restore.steps, name="plan", header=header)


def run_single_restore(opened: OpenSnapshot, restore: SingleRestore, options: RestoreOptions) -> None:
    """Show what a single restore replaces, ask for confirmation, and write. No value is printed."""
    with opened.reporter.hide_progress():
        now = opened.source.context.clock.now()
        print_message(f"from the backup: {_describe_backup_secret(restore.secret, now)}")
        print_message(f"on the server: {_describe_server_secret(restore)}")
        print_warnings(options.held_warnings, verbose=options.verbose)
        for warning in restore.warnings:
            if options.verbose or warning not in restore.details:
                print_message(f"warning: {warning}")
    fields = {"path": restore.path, "server": options.server, "existed": restore.existed}
    if restore.warnings:
        fields["note"] = restore.steps[0].note
    if options.dry_run:
        restore.check_dry_run()
        text = "dry run: nothing was written"
        fields = fields | {"dryRun": True}
    else:
        _confirm(opened, restore.path, "Write it?", options)
        restore.write()
        _remind_about_paused_retention(opened, bulk=False)
        text = f"{restore.path} is restored"
    with opened.reporter.hide_progress():
        print_result(options.output, text, fields)


def _describe_backup_secret(secret: Secret, now: datetime) -> str:
    state = secret.state
    text = f"version {state.version}, created {state.created_time}" if state else "the value"
    text += f", with the fields {', '.join(sorted(secret.data)) or 'none'}"
    if secret.settings:
        text += f", and the metadata {', '.join(secret.settings)}"
    if state and state.is_deleted(now):
        text += f"; this version was deleted at {state.deletion_time}"
    return text


def _describe_server_secret(restore: SingleRestore) -> str:
    if not restore.existed:
        return f"{restore.path} does not exist"
    if not restore.writes_value:
        return f"version {restore.version}, which already has the backup's value"
    if restore.deletion:
        undo = "" if restore.deletion == "destroyed" else " (kv undelete reverses a deletion)"
        return f"version {restore.version}, which is {restore.deletion}{undo}; a new version will be written"
    if restore.version_at_risk:
        return f"version {restore.version}, which the write may destroy"
    if restore.version:
        fate = "will be kept as an older version" if restore.version_survives else "will be overwritten"
        return f"version {restore.version}, which {fate}"
    return f"{restore.path} exists, and will be overwritten; no older version is kept"


def _overwrite_command(opened: OpenSnapshot, server_path: str) -> str:
    """Return a `secrets restore --overwrite` command for the single item at `server_path`.

    It is built from the current command line, so it uses the same backup, keys and server. If the current
    command has --into, `server_path` is mapped back to the item's path in the backup.
    """
    params = click.get_current_context().params
    line = CommandLine.current().without("recursive", "enable", "overwrite", "dry_run")
    path = server_path.removeprefix(params["namespace"])
    into = params["into"]
    options = ["--overwrite"]
    if into and not params["recursive"]:
        path = params["path"]
    elif into:
        folder = into[1:] if into.startswith("/") else params["namespace"] + into
        path = f"{params['path'].rstrip('/')}/{server_path.removeprefix(folder).lstrip('/')}"
        line = line.without("into")
        options = ["--into", f"/{server_path}", *options]
    return format_secrets_restore(line, options, _backup_argument(opened), path)


def _backup_argument(opened: OpenSnapshot) -> str:
    """Return the argument that names the opened backup in a printed command."""
    what: str = click.get_current_context().params["what"]
    # `latest` may be another backup by the time that runs. A URL also selects the target, so it stays.
    is_exact = opened.snapshot.selected is None or "://" in what
    return what if is_exact else display_id(opened.snapshot.stored.key)
