"""`bao-backup verify`: reads stored backups back and verifies them."""

from collections import Counter
from collections.abc import Iterable, Sequence
from dataclasses import replace
from functools import partial
from pathlib import Path

import click

from bao_backup.cli.notifications import record_run_result, with_notifications
from bao_backup.cli.selection.all_targets import for_each_target
from bao_backup.cli.selection.backups import time_options
from bao_backup.cli.selection.cluster import ClusterSelection, selection_options
from bao_backup.cli.selection.encryption import identity_option
from bao_backup.cli.selection.explicit_options import explicit_option_names
from bao_backup.cli.selection.snapshot import has_store, require_store
from bao_backup.cli.selection.stored_file import is_local_file, resolve_stored_file
from bao_backup.cli.selection.target import select_backups
from bao_backup.cli.selection.timeouts import load_stall_timeout, parse_timeout
from bao_backup.core.catalog.name_matching import is_id, parse_backup_path
from bao_backup.core.catalog.names import display_id
from bao_backup.core.catalog.selection import Selection
from bao_backup.core.errors.base import BaoBackupError
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.errors.storage import ObjectArchivedError, ObjectNotFoundError
from bao_backup.core.formatting import format_size
from bao_backup.executor.tasks.runner import run_task
from bao_backup.executor.tasks.table import VERIFY
from bao_backup.executor.tasks.verify import VERIFY_FILE, VerifyFileRequest, VerifyRequest
from bao_backup.flows.catalog.find import LATEST, OLDEST, RANDOM, describe_nearby_folders
from bao_backup.flows.storage.real_times import with_real_times
from bao_backup.flows.verify.verdicts import VerifiedBackup, VerifyVerdict
from bao_backup.terminal.output import (
    complete_hint_commands,
    output_option,
    print_json,
    print_message,
    print_table,
    quiet_option,
)
from bao_backup.terminal.progress import create_reporter
from bao_backup.wiring import load_identities

EPILOG = """\b
Examples:
  bao-backup verify --config clusters.yaml latest
  bao-backup verify --config clusters.yaml --all --output json
  bao-backup verify --target s3://backups --cluster default/vault --all \\
    --since 7d
  bao-backup verify ./vault.snap
An intact backup without a receipt is adopted: verify writes its receipt.
A damaged backup no longer counts, neither as "latest" nor for retention.
Neither happens with --read-only, or in a folder where only safety backups
have receipts, if any: the OpenBao operator would count our files as backups.
The exit code is that of the first backup that failed: 6 if it is damaged.
With --all, it is 5 if the cluster has no backups.
"""
_NOT_CHECKED = "Not checked"
_RECEIVER_OPTIONS = {"notify", "notify_file", "ping"}


@click.command("verify", epilog=EPILOG)
@selection_options
@identity_option
@output_option
@click.argument("key", metavar="[FILE|BACKUP]", required=False)
@click.option(
    "--all",
    "everything",
    is_flag=True,
    help="Verify all backups of the cluster, newest first.",
)
@click.option("--unproven", is_flag=True, help="Verify all backups that have no receipt or are damaged.")
@click.option(
    "--read-only", is_flag=True, help="Write nothing to any target: no receipt, and no record of the result."
)
@click.option(
    "--adopt",
    is_flag=True,
    help="Write receipts even if the folder has none, or another target has a good copy. "
    "Not in the folder of a running OpenBao operator.",
)
@time_options
@click.option("--timeout", metavar="DURATION", help="Stop after this time. Default: no limit.")
@quiet_option
@with_notifications("verify")
@for_each_target(lambda options, _: options["key"] is None and options["everything"] != options["unproven"])
def verify_command(  # noqa: PLR0913 - one for each option
    *,
    source: ClusterSelection,
    output: str,
    key: str | None,
    everything: bool,
    unproven: bool,
    read_only: bool,
    adopt: bool,
    selection: Selection,
    timeout: str | None,
    quiet: bool,
) -> int:
    """Read a backup again, and verify its checksums and its receipt.

    BACKUP is an ID from `list`, a key, or "latest". FILE is a local snapshot. No unseal keys are needed.
    """
    _check_options(key, everything + unproven, selection)
    if key is not None:
        source, key = resolve_stored_file(source, key)

    def load() -> VerifyRequest:
        if key not in {None, LATEST, OLDEST, RANDOM}:
            require_store(key or "", source)
        selected = select_backups(source, key=key or "", failover=False)
        stored = selected.backups(reporter)
        selected = replace(selected, listed=stored)
        if key is not None:
            backups = [selected.find_backup_or_foreign(key)]
        else:
            matching = selection.apply(with_real_times(selected.store, stored, selection))
            backups = [backup for backup in matching if everything or not backup.proven]
            if everything and not stored:
                doing = f"verify {selected.store.location}/{selected.prefix}"
                hint = describe_nearby_folders(selected.store, selected.prefix)
                hint = hint or "check the target and the cluster, or run bao-backup backup first"
                if location_hint := selected.describe_other_location(LATEST):
                    raise ObjectNotFoundError(doing, "there is no backup in this target", hint=location_hint)
                raise ObjectNotFoundError(doing, "there is no backup", hint=hint)
            if everything and not backups and not quiet:
                print_message(f"no backup matches the selection; the cluster has {len(stored)}")
        # These select different backups from run to run, so the skipped damaged ones must be reported, too.
        is_dynamic = key in {None, LATEST, OLDEST, RANDOM}
        keys = {backup.key for backup in backups}
        damaged = selected.damaged or [
            backup.key for backup in stored if backup.damaged and backup.key not in keys
        ]
        skipped = damaged if is_dynamic else ()
        identities = load_identities(source.identity_files)
        return VerifyRequest(selected, backups, identities, skipped, len(stored), read_only, adopt)

    is_file = key is not None and _is_file(key, source)
    with create_reporter(quiet=quiet) as reporter:
        run = partial(
            run_task,
            read_timeout=lambda: parse_timeout(timeout),
            read_stall_timeout=lambda: load_stall_timeout(source),
            result_file=None,
            reporter=reporter,
        )
        if is_file:
            collected, run_result = run(
                VERIFY_FILE,
                lambda: VerifyFileRequest(Path(key or ""), load_identities(source.identity_files)),
            )
        else:
            collected, run_result = run(VERIFY, load)
    # A file says nothing about the cluster's backups, so the usual receivers are not notified.
    if not is_file or _RECEIVER_OPTIONS & explicit_option_names().keys():
        record_run_result(run_result)
    if not collected.verdicts and collected.error is None and output != "json":
        if unproven and not quiet:
            print_message("nothing to verify: no selected backup is damaged or lacks a receipt")
        return 0
    adopted = () if is_file else (VerifyVerdict.ADOPTED,)
    counted_verdicts = (VerifyVerdict.PROVEN, *adopted, VerifyVerdict.FAILED)
    return print_verdicts(collected.verdicts, collected.error, counted_verdicts, output=output, quiet=quiet)


def _check_options(key: str | None, flag_count: int, selection: Selection) -> None:
    """Require exactly one of a backup, --all and --unproven. `flag_count` counts the two flags."""
    doing = "choose what to verify"
    if (key is not None) + flag_count != 1:
        why = "exactly one of a backup, --all and --unproven is required"
        raise ConfigurationError(doing, why, hint="give latest, an ID, a file, --all or --unproven")
    if key is not None and not selection.is_all:
        why = "--since, --until and --class need --all or --unproven"
        raise ConfigurationError(doing, why, hint="omit them, or omit the backup")


def _is_file(name: str, source: ClusterSelection) -> bool:
    """Whether the command's argument names a local file, and not a stored backup.

    If it could name both, the stored backup wins, since only a backup's verification is recorded.
    """
    if not is_local_file(name):
        return False
    is_backup_name = name in {LATEST, OLDEST, RANDOM} or parse_backup_path(name) or is_id(name)
    if is_backup_name and has_store(source) and not name.startswith(("/", ".")):
        print_message(f"verifying the stored backup; for the file of this name, give ./{name}")
        return False
    return True


def _format_details(verified: VerifiedBackup) -> str:
    """Return the verdict's message, preceded for an encrypted backup by whether it was decrypted."""
    message = complete_hint_commands(verified.message)
    if verified.decrypted is None:
        return message
    compared = "not decrypted, only compared with its receipt; give --identity to verify the snapshot inside"
    return "; ".join(filter(None, ("decrypted" if verified.decrypted else compared, message)))


def print_verdict_table(verdicts: Iterable[tuple[str, int, str, str]]) -> None:
    """Print a table of (verdict, size, key, explanation) rows. A narrow terminal keeps the ID column."""
    rows = [
        (verdict, format_size(size) if size else "-", display_id(key), key, why)
        for verdict, size, key, why in verdicts
    ]
    columns = ("VERDICT", "SIZE", "ID", "KEY", "WHY")
    if all(name == key for _, _, name, key, _ in rows):  # files and other tools' snapshots have no ID
        rows_without_id = [(verdict, size, key, why) for verdict, size, _, key, why in rows]
        columns_without_id = tuple(column for column in columns if column != "ID")
        print_table(columns_without_id, rows_without_id, right=("SIZE",), text="WHY", optional=("SIZE",))
    else:
        print_table(columns, rows, right=("SIZE",), text="WHY", optional=("KEY", "SIZE"))


def print_verdicts(
    verified: list[VerifiedBackup],
    interrupted: BaoBackupError | None,
    counted_verdicts: Sequence[VerifyVerdict],
    *,
    output: str,
    quiet: bool,
) -> int:
    """Print the verdicts as a table or JSON, followed by a total for each of `counted_verdicts`.

    Returns the exit code of the first failure, or raises `interrupted`.
    """

    def format_verdict(backup: VerifiedBackup) -> str:
        # For `copy`, a backup that was not copied has failed, even if it is only archived.
        unchecked = (
            backup.reason == ObjectArchivedError.reason and VerifyVerdict.COPIED not in counted_verdicts
        )
        return _NOT_CHECKED if unchecked else backup.verdict.label

    if output == "json":
        print_json(verified)
    else:
        print_verdict_table(
            (format_verdict(backup), backup.size, backup.key, _format_details(backup)) for backup in verified
        )
    if not quiet:
        counts = Counter(map(format_verdict, verified))
        labels = [verdict.label for verdict in counted_verdicts]
        if _NOT_CHECKED in counts:
            labels.append(_NOT_CHECKED)
        print_message(", ".join(f"{counts[label]} {label.lower()}" for label in labels))
    if interrupted is not None:
        raise interrupted
    return next((backup.exit_code for backup in verified if backup.verdict is VerifyVerdict.FAILED), 0)
