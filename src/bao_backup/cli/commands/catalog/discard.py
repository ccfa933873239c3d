"""`bao-backup discard`: removes a damaged or lost backup."""

from __future__ import annotations

import functools
from pathlib import Path
from typing import Any

import click

from bao_backup.adapters.audit_trail import current_user
from bao_backup.adapters.system import SystemClock
from bao_backup.cli.commands.catalog.catalogue import key_argument
from bao_backup.cli.commands.catalog.pin import reason_option
from bao_backup.cli.selection.cluster import ClusterSelection, selection_options
from bao_backup.cli.selection.drill import DrillOptions, server_binary_option
from bao_backup.cli.selection.encryption import identity_option
from bao_backup.cli.selection.keys import KeySource, keys_options
from bao_backup.cli.selection.snapshot import NamedSnapshot
from bao_backup.cli.selection.target import select_backups
from bao_backup.core.errors.base import BaoBackupError, one_line
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.executor.discard import discard_backup
from bao_backup.flows.run_context import RunContext
from bao_backup.terminal.confirm import ask, is_terminal
from bao_backup.terminal.output import output_option, print_result, quiet_option
from bao_backup.terminal.progress import reporter_for
from bao_backup.wiring import identities_in, stopped_by_signals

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
    """Remove the damaged or lost backup KEY from one target. report shows who did it, and why.

    The check that failed is repeated first: a reading, prove (give the keys), or a drill. A backup that is
    good, pinned, held or locked stays.
    """
    selected, options = (
        select_backups(source),
        DrillOptions(server_binary, keys, key_details=key_details or {}),
    )
    with stopped_by_signals() as stop, reporter_for(quiet=quiet) as reporter:

        def confirm(found: str, fault: BaoBackupError) -> None:
            doing = f"discard {found}"
            if repair := selected.describe_repair(found):
                reporter.report(f"warning: {found} need not be discarded: {repair}")
            if yes:
                return
            if not is_terminal():
                why = f"it is bad ({fault.why}), but there is no terminal to ask for confirmation"
                raise ConfigurationError(doing, why, hint="use --yes")
            question = f"{found}: {fault.why}\nDelete it from {selected.target.location} for good? (yes/no)"
            with reporter.aside():
                if not ask(question, {"yes", "y"}, stop):
                    raise ConfigurationError(doing, "it was not confirmed", hint="nothing was deleted")

        gone, trace = discard_backup(
            selected,
            key,
            RunContext(SystemClock(), stop, reporter, identities_in(source.identity_files)),
            order_of=lambda found: options.order(
                NamedSnapshot(found.store, found.stored, selected), reporter
            ),
            confirm=confirm,
            by=current_user(),
            reason=one_line(reason),
        )
    text = f"{gone}\ndiscarded ({trace.message}); its finding ends after the next backup or scrub"
    print_result(output, text, {"key": gone, "damage": trace.damage, "message": trace.message})
