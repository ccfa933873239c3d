"""Shows which secret or policy replaces which, asks, and says that it is restored."""

from __future__ import annotations

from datetime import datetime

from bao_backup.cli.commands.barrier.restore_many import RestoreOptions, confirm, remind_of_marks
from bao_backup.cli.selection.snapshot import OpenSnapshot
from bao_backup.core.barrier.kv import Secret
from bao_backup.core.errors.base import printable
from bao_backup.flows.recovery.one import OneRestore
from bao_backup.terminal.output import print_message, print_result


def restore_one(opened: OpenSnapshot, restore: OneRestore, options: RestoreOptions) -> None:
    """Show, confirm and write. Prints only names."""
    with opened.reporter.aside():
        now = opened.source.context.clock.now()
        print_message(printable(f"from the backup: {_describe(restore.secret, now)}"))
        print_message(printable(f"on the server: {_present(restore)}"))
        for warning in restore.warnings:
            print_message(f"warning: {warning}")
    fields = {"path": restore.path, "server": options.server, "existed": restore.existed}
    if restore.warnings:
        fields["note"] = restore.steps[0].note
    if options.dry_run:
        text, fields = "dry run: nothing was written", fields | {"dryRun": True}
    else:
        confirm(opened, restore.path, "Write it?", options)
        restore.write()
        remind_of_marks(opened, many=False)
        text = f"{restore.path} is restored"
    with opened.reporter.aside():
        print_result(options.output, text, fields)


def _describe(secret: Secret, now: datetime) -> str:
    state = secret.state
    text = f"version {state.version}, created {state.created_time}" if state else "the value"
    text += f", with the fields {', '.join(sorted(secret.data)) or 'none'}"
    if secret.settings:
        text += f", and the metadata {', '.join(secret.settings)}"
    if state and state.is_deleted(now):
        text += f"; this version was deleted at {state.deletion_time}"
    return text


def _present(restore: OneRestore) -> str:
    if not restore.existed:
        return f"{restore.path} does not exist"
    if restore.deletion:
        undo = "" if restore.deletion == "destroyed" else " (kv undelete reverses a deletion)"
        return f"version {restore.version}, which is {restore.deletion}{undo}; a new version will be written"
    if restore.version:
        fate = "will be kept as an older version" if restore.stays else "will be overwritten"
        return f"version {restore.version}, which {fate}"
    return f"{restore.path} exists, and will be overwritten"
