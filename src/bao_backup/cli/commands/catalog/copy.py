"""`bao-backup copy`: copies backups into a second target."""

from __future__ import annotations

from datetime import UTC, datetime
from pathlib import Path

import click

from bao_backup.cli.announce import announce, announced
from bao_backup.cli.commands.catalog.verify import print_verdicts
from bao_backup.cli.selection.backups import time_options
from bao_backup.cli.selection.cluster import ClusterSelection, selection_options
from bao_backup.cli.selection.target import OpenTarget, SelectedBackups, open_target, select_backups
from bao_backup.cli.selection.waiting import longest_pause, seconds_of
from bao_backup.core.catalog.selection import Selection
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.resolve.overrides import copies_with
from bao_backup.executor.tasks.copy import CopyOrder, check_same_keys
from bao_backup.executor.tasks.frame import run_task
from bao_backup.executor.tasks.table import COPY
from bao_backup.flows.catalog.verify import VerifyVerdict
from bao_backup.terminal.output import output_option, print_message, quiet_option, result_option
from bao_backup.terminal.progress import reporter_for
from bao_backup.wiring import store_of_location

EPILOG = """\b
Examples:
  bao-backup copy --config clusters.yaml --into s3://backups-elsewhere
  bao-backup copy --target s3://backups/team-a --into file:///mnt/tape \\
    --since 7d
Run it again, from cron for example: it copies what is new since then. Or let
a manager do it: see `copy` in docs/how-to/everyday.md.
If the first target is lost, all commands work with the secondary one:
  bao-backup restore --target s3://backups-elsewhere --latest
"""


@click.command("copy", epilog=EPILOG)
@selection_options
@output_option
@click.option(
    "--into",
    metavar="URL",
    help="The secondary target, in the form of --target. Default: that of spec.backup.copy in the document.",
)
@click.option(
    "--into-credentials",
    type=click.Path(path_type=Path, file_okay=False),
    help="Folder with the credentials of the secondary target. Default: the environment.",
)
@time_options
@click.option("--timeout", metavar="DURATION", help="Leave the rest to the next run after this time.")
@result_option
@quiet_option
@announced("copy")
def copy_command(
    *,
    source: ClusterSelection,
    output: str,
    into: str | None,
    into_credentials: Path | None,
    selection: Selection,
    timeout: str | None,
    result: Path | None,
    quiet: bool,
) -> int:
    """Copy the good backups of a cluster into a secondary target, where they are missing or damaged.

    Each backup is verified on the way, and keeps its key, its receipt and its signature. No backup is
    deleted. The `maxAge` of the document's `copy` applies unless --into, --since or --until is given.
    """

    def load() -> CopyOrder:
        selected = select_backups(source)
        wanted = selection if into else copies_with(selected.spec, selection, datetime.now(UTC))
        if wanted != selection and not quiet:
            print_message("spec.backup.copy.maxAge leaves older backups out; --since copies them, too")
        return CopyOrder(selected, _open_second(selected, into, into_credentials), wanted)

    with reporter_for(quiet=quiet) as reporter:
        done, ended = run_task(
            COPY,
            load,
            seconds=lambda: seconds_of(timeout),
            pause=lambda: longest_pause(source),
            result_file=result,
            reporter=reporter,
        )
    announce(ended)
    for warning in done.warnings:
        print_message(f"warning: {warning}")
    possible = (VerifyVerdict.COPIED, VerifyVerdict.FAILED)
    return print_verdicts(done.verdicts, done.error, possible, output=output, quiet=quiet)


def _open_second(selected: SelectedBackups, url: str | None, credentials: Path | None) -> OpenTarget:
    """Open the secondary target. Raises ConfigurationError if there is none."""
    if url is None and credentials is not None:
        hint = "give --into URL, or put the Secret of spec.backup.copy into the folder of --secrets"
        raise ConfigurationError("copy backups", "--into-credentials needs --into", hint=hint)
    return _second_of_document(selected) if url is None else _second_of_url(selected, url, credentials)


def _second_of_document(selected: SelectedBackups) -> OpenTarget:
    location = selected.settings.copies if selected.settings else None
    if location is None:
        hint = "give --into URL, or set spec.backup.copy in the document"
        raise ConfigurationError("copy backups", "there is no secondary target", hint=hint)
    for warning in location.target.warnings:
        print_message(f"warning: {warning}")
    return OpenTarget(store_of_location(location), location.target, location.credentials)


def _second_of_url(selected: SelectedBackups, url: str, credentials: Path | None) -> OpenTarget:
    """The target of this URL. Copies get the same keys there."""
    check_same_keys(selected, url)
    return open_target(ClusterSelection(target=url, credentials=credentials))
