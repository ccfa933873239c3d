"""`bao-backup accept`: lets retention continue after a backup that has shrunk or forked."""

from collections.abc import Sequence
from contextlib import AbstractContextManager
from datetime import UTC, datetime

import click

from bao_backup.adapters.audit_trail import current_user
from bao_backup.cli.commands.retention.pin import reason_option
from bao_backup.cli.selection.backups import key_argument
from bao_backup.cli.selection.cluster import ClusterSelection, selection_options
from bao_backup.cli.selection.lookup import open_lookup
from bao_backup.cli.selection.target import SelectedBackups, select_backups
from bao_backup.core.documents.secondary_targets import PRIMARY
from bao_backup.core.errors.base import one_line
from bao_backup.core.errors.storage import StorageError
from bao_backup.core.snapshot.inventory_diff import DEFAULT_DROP_PERCENT
from bao_backup.flows.catalog.unmanaged import find_mismatches, read_cluster_id
from bao_backup.flows.retention.automatic_pins import TargetBackups
from bao_backup.flows.retention.release import accept_everywhere, unique_backup_names
from bao_backup.flows.storage.long_wait import report_long_wait
from bao_backup.ports import Store
from bao_backup.terminal.output import output_option, print_message, print_result, print_warnings
from bao_backup.terminal.progress import LogReporter

EPILOG = """\b
Examples:
  bao-backup diff --config clusters.yaml 5c7ad90e 3879de12
  bao-backup accept --config clusters.yaml 3879de12 --reason "cleaned up"
With --config, the hold ends in every reachable target. The next copy from the
primary target ends it in the others.
"""


@click.command("accept", epilog=EPILOG)
@selection_options
@key_argument
@reason_option
@click.option(
    "--no-pin",
    is_flag=True,
    help="Do not pin the backups from before a fork. Retention may then delete them.",
)
@output_option
def accept_command(*, source: ClusterSelection, key: str, reason: str, no_pin: bool, output: str) -> None:
    """Accept that a backup has shrunk or forked, so that retention continues.

    BACKUP is an ID from `list`, a key, or "latest". Review it first with `show` and `diff`. The backup
    before a fork may hold newer data, so it is first pinned for 30 days.
    """
    selected = select_backups(source, key=key, allow_foreign=False, failover=False)
    backup = selected.find(key)
    listings = _list_targets(source)
    now = datetime.now(UTC)
    result = accept_everywhere(
        listings,
        backup.key,
        selected.settings.inventory_drop_percent if selected.settings else DEFAULT_DROP_PERCENT,
        by=current_user(),
        reason=one_line(reason),
        now=now,
        signing_key=selected.signing_key,
        pin=not no_pin,
    )
    for line in result.pin_messages:
        print_message(line)
    print_warnings(result.warnings)
    targets = list(dict.fromkeys(entry.target for entry in result.released))
    in_targets = "" if targets == [source.target_name or PRIMARY] else f" in {', '.join(targets)}"
    if result.remaining:
        status = f"retention still waits for {', '.join(unique_backup_names(result.remaining))}"
    elif leftovers := _describe_leftovers(listings, selected, now):
        for line in leftovers:
            print_message(one_line(line))
        status = "the hold has ended"
    else:
        status = "retention continues"
    fields = {
        "key": backup.key,
        "targets": targets,
        "stillShrunk": list(
            dict.fromkeys(entry.backup.key for entry in result.remaining if entry.backup.shrunk)
        ),
        "stillForked": list(
            dict.fromkeys(entry.backup.key for entry in result.remaining if entry.backup.forked)
        ),
    }
    print_result(output, f"{backup.key}\naccepted{in_targets}: {status}", fields)


def _describe_leftovers(
    listings: Sequence[TargetBackups], selected: SelectedBackups, now: datetime
) -> list[str]:
    """Describe the backups that retention keeps even without a hold, such as a rebuilt cluster's old ones."""
    lines: list[str] = []
    for name, store, _, backups in listings:
        target_name = name if selected.spec else None
        try:
            with _report_waiting_for_receipts(store):
                cluster_id = read_cluster_id(store, backups)
                found = find_mismatches(store, backups, cluster_id, selected.trusted, now, target_name)
                lines += (f"{store.location}: {unmanaged.message}" for unmanaged in found)
        except StorageError as error:
            lines.append(f"warning: the earlier backups in {store.location} were not checked: {error.why}")
    return lines


def _report_waiting_for_receipts(store: Store) -> AbstractContextManager[None]:
    return report_long_wait(LogReporter(), lambda: f"{store.location} to send the earlier backups' receipts")


def _list_targets(source: ClusterSelection) -> list[TargetBackups]:
    """List the backups of each selected target that responds."""
    selected = select_backups(source)
    lookup = open_lookup(source, selected)
    if lookup is None:
        backups = selected.backups(LogReporter())
        return [TargetBackups(source.target_name or PRIMARY, selected.store, selected.target.target, backups)]
    targets = lookup.targets
    return [
        TargetBackups(target.name, target.store, targets.settings[target.name], target.backups)
        for target in targets.wait_for(targets.names)
    ]
