"""`bao-backup discard`: removes a damaged or lost backup."""

from __future__ import annotations

import functools
from pathlib import Path
from typing import Any

import click

from bao_backup.adapters.audit_trail import current_user
from bao_backup.adapters.system import SystemClock
from bao_backup.cli.commands.catalog.list import key_argument
from bao_backup.cli.commands.retention.pin import reason_option
from bao_backup.cli.selection.cluster import ClusterSelection, selection_options
from bao_backup.cli.selection.drill import DrillOptions, server_binary_option
from bao_backup.cli.selection.encryption import identity_option
from bao_backup.cli.selection.keys import KeySource, keys_options
from bao_backup.cli.selection.snapshot import SelectedSnapshot
from bao_backup.cli.selection.target import select_backups
from bao_backup.core.errors.base import one_line
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.executor.discard import NOT_NEEDED, DiscardCause, discard_backup
from bao_backup.flows.run_context import RunContext
from bao_backup.terminal.confirm import is_terminal, prompt_confirmation
from bao_backup.terminal.output import output_option, print_result, quiet_option
from bao_backup.terminal.progress import create_reporter
from bao_backup.wiring import cancel_on_signals, load_identities

EPILOG = """\b
Examples:
  bao-backup discard --config clusters.yaml 5c7ad90e --reason "bad disk"
  bao-backup discard --target s3://backups --cluster default/vault \\
    5c7ad90e --unseal-keys keys.txt --yes
If a secondary target has a good copy, repair it with bao-backup copy instead.
"""


@click.command("discard", epilog=EPILOG)
@selection_options
@identity_option
@key_argument
@reason_option
@click.option("--yes", is_flag=True, help="Do not ask for confirmation.")
@functools.partial(keys_options, required=False)
@server_binary_option
@output_option
@quiet_option
def discard_command(  # noqa: PLR0913 - one for each option
    *,
    source: ClusterSelection,
    key: str,
    reason: str,
    yes: bool,
    keys: KeySource | None,
    server_binary: Path | None,
    output: str,
    quiet: bool,
    key_details: dict[str, Any] | None = None,
) -> None:
    """Delete a damaged or lost backup, or a safety backup, from one target.

    For a damaged backup, the failed check is repeated first: verify, prove (give the keys), or a drill. Good
    backups are refused, except safety backups and break-glass copies, which retention never deletes. Pinned,
    held and locked backups are always refused. report shows who discarded a backup, and why.
    """
    selected = select_backups(source, key=key if source.target else "", allow_foreign=False)
    options = DrillOptions(server_binary, keys, key_details=key_details or {})
    with cancel_on_signals() as stop, create_reporter(quiet=quiet) as reporter:

        def confirm(backup_key: str, cause: DiscardCause) -> None:
            doing = f"discard {backup_key}"
            if cause.reason != NOT_NEEDED and (repair := selected.describe_repair(backup_key)):
                reporter.report(f"warning: {backup_key} need not be discarded: {repair}")
            if yes:
                return
            if not is_terminal():
                why = f"there is no terminal to ask for confirmation ({cause.why})"
                raise ConfigurationError(doing, why, hint="confirm with --yes")
            question = (
                f"{backup_key}: {cause.why}\nDelete it from {selected.target.location} permanently? (yes/no)"
            )
            with reporter.hide_progress():
                if not prompt_confirmation(question, {"yes", "y"}, stop):
                    raise ConfigurationError(
                        doing, "the deletion was not confirmed", hint="nothing was deleted"
                    )

        discarded_key, record = discard_backup(
            selected,
            key,
            RunContext(SystemClock(), stop, reporter, load_identities(source.identity_files)),
            drill_request_for=lambda snapshot: options.build_request(
                SelectedSnapshot(snapshot.store, snapshot.stored, selected), reporter
            ),
            confirm=confirm,
            by=current_user(),
            reason=one_line(reason),
        )
    text = f"{discarded_key}\ndiscarded"
    if record.damage != NOT_NEEDED:
        text += f" ({record.message}); its finding ends after the next backup or scrub"
    print_result(output, text, {"key": discarded_key, "damage": record.damage, "message": record.message})
