"""`bao-backup pin` and `unpin`: protect a backup from retention."""

from datetime import UTC, datetime

import click
import msgspec

from bao_backup.adapters.audit_trail import current_user
from bao_backup.adapters.system import SystemClock
from bao_backup.cli.selection.backups import key_argument
from bao_backup.cli.selection.cluster import ClusterSelection, selection_options
from bao_backup.cli.selection.target import select_backups
from bao_backup.core.catalog.backups import FOREVER
from bao_backup.core.catalog.selection import describe_fault, parse_future_time
from bao_backup.core.errors.base import one_line
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.formatting import format_time
from bao_backup.core.retention.holds import Pin
from bao_backup.executor.pin import PinRequest, pin
from bao_backup.executor.unpin import UnpinRequest, unpin
from bao_backup.flows.cancellation import Cancellation
from bao_backup.flows.run_context import RunContext
from bao_backup.terminal.output import output_option, print_result, print_warnings
from bao_backup.terminal.progress import LogReporter

PIN_EPILOG = """\b
Examples:
  bao-backup pin --config clusters.yaml latest --reason "before the migration"
  bao-backup pin --config clusters.yaml 5c7ad90e --until 90d
A pin is a small object beside the backup. It also exempts the backup from the
store's lifecycle rules. Anyone with delete permission can still delete the
backup: only an object lock prevents that.

Exit code 10 means that the pin is stored, and retention respects it, but a
lifecycle rule deletes the backup before the pin ends.
"""
UNPIN_EPILOG = """\b
Examples:
  bao-backup unpin --config clusters.yaml 5c7ad90e --reason "migration done"
"""

reason_option = click.option(
    "--reason", default="", metavar="TEXT", help="Reason to record. `show` and `report` print it."
)


@click.command("pin", epilog=PIN_EPILOG)
@selection_options
@key_argument
@click.option(
    "--until",
    metavar="TIME",
    help="End of the pin: a date, a time, or a duration such as 90d. Default: forever.",
)
@reason_option
@output_option
def pin_command(*, source: ClusterSelection, key: str, until: str | None, reason: str, output: str) -> None:
    """Protect a backup from retention.

    BACKUP is an ID from `list`, a key, or "latest".
    """
    now = datetime.now(UTC)
    expiry = FOREVER if until in {None, "forever", "for ever"} else parse_future_time(until or "", now)
    selected = select_backups(source, key=key, allow_foreign=False, failover=False)
    backup = selected.find(key)
    if backup.lost:
        hint = selected.describe_repair(backup.key) or "bao-backup list shows the other backups"
        raise ConfigurationError(f"pin {backup.key}", describe_fault(backup), hint=hint)
    body = msgspec.json.encode(Pin(key=backup.key, time=now, by=current_user(), reason=one_line(reason)))
    outcome = pin(PinRequest(selected, backup, expiry, body + b"\n", by_url=bool(source.target)))
    print_warnings(outcome.warnings)
    summary = _describe_pin(expiry, is_safe=outcome.is_safe)
    text = f"{backup.key}\n{summary}"
    fields = {"key": backup.key, "pinnedUntil": expiry}
    if not outcome.errors:
        print_result(output, text, fields)
        return
    error, *errors_of_copies = outcome.errors
    print_warnings(other.message for other in errors_of_copies)
    print_result(output, text, fields | error.result_fields)
    raise error


@click.command("unpin", epilog=UNPIN_EPILOG)
@selection_options
@key_argument
@reason_option
@output_option
def unpin_command(*, source: ClusterSelection, key: str, reason: str, output: str) -> None:
    """Remove a backup's pin, so that retention may delete it.

    BACKUP is an ID from `list`, a key, or "latest". With --config, the copies of the pin in the secondary
    targets are removed, too. A pin that was made in one of them stays: unpin that with --target-name.
    """
    selected = select_backups(source, key=key, allow_foreign=False, failover=False)
    backup = selected.find(key)
    lookup = None if source.target_name else selected.lookup()
    targets = lookup.targets if lookup else None
    request = UnpinRequest(selected, backup, key, by=current_user(), reason=one_line(reason), targets=targets)
    clock = SystemClock()
    remaining = unpin(request, RunContext(clock, Cancellation(clock), LogReporter()))
    summary = f"unpinned, except in {', '.join(remaining)}" if remaining else "unpinned"
    fields = {"key": backup.key, "pinnedUntil": None, "remainingTargets": remaining}
    print_result(output, f"{backup.key}\n{summary}", fields)


def _describe_pin(expiry: datetime, *, is_safe: bool) -> str:
    caveat = "" if is_safe else ", unless a lifecycle rule of the store deletes it"
    if expiry != FOREVER:
        return f"pinned until {format_time(expiry)}{caveat}"
    return "pinned forever" if is_safe else f"pinned with no end date{caveat}"
