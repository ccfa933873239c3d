"""`bao-backup inspect`: shows the contents of a snapshot, from a file or from the store."""

from contextlib import ExitStack

import click

from bao_backup.adapters.system import SystemClock
from bao_backup.cli.commands.catalog.contents import print_contents
from bao_backup.cli.selection.cluster import ClusterSelection, selection_options
from bao_backup.cli.selection.encryption import identity_option
from bao_backup.cli.selection.snapshot import SnapshotResolver
from bao_backup.core.formatting import format_size
from bao_backup.core.snapshot.contents import Contents
from bao_backup.flows.run_context import RunContext
from bao_backup.flows.verify.reader import read_contents
from bao_backup.terminal.key_list import KeyList
from bao_backup.terminal.output import output_option, print_json, print_pairs, quiet_option, write_out
from bao_backup.terminal.progress import create_reporter
from bao_backup.wiring import cancel_on_signals

EPILOG = """\b
Examples:
  bao-backup inspect ./vault.snap
  bao-backup inspect --config clusters.yaml latest
  bao-backup inspect --target s3://backups --cluster default/vault latest
"""


@click.command("inspect", epilog=EPILOG)
@selection_options
@identity_option
@output_option
@click.argument("what", metavar="FILE|BACKUP")
@click.option(
    "--keys",
    is_flag=True,
    help="Also print storage keys and the sizes of their values. Key names are sensitive.",
)
@quiet_option
def inspect_command(
    *,
    source: ClusterSelection,
    output: str,
    what: str,
    keys: bool,
    quiet: bool,
) -> None:
    """Verify a snapshot and show its contents: index, servers, version, seal, entries by area.

    FILE is a snapshot on this machine. BACKUP is an ID from `list`, a key, or "latest".
    """
    with ExitStack() as stack:
        contents, key_list = _read_snapshot(what, source, stack, keys=keys, quiet=quiet)
        if output == "json":
            print_document = key_list.print_json if key_list else print_json
            print_document({"contents": contents})
            return
        print_pairs(
            (("size", format_size(contents.size)), ("sha256", contents.sha256), ("checksums", "verified"))
        )
        write_out("")
        print_contents(contents.meta, contents.inventory)
        if key_list:
            write_out("")
            key_list.print_table()


def _read_snapshot(
    name: str, source: ClusterSelection, stack: ExitStack, *, keys: bool, quiet: bool
) -> tuple[Contents, KeyList | None]:
    """Read and verify the snapshot. Returns its contents, and with `keys` the list of its storage keys."""
    with cancel_on_signals() as stop, create_reporter(quiet=quiet) as reporter:
        context = RunContext(SystemClock(), stop, reporter)
        snapshots = SnapshotResolver(source)

        def attempt() -> tuple[Contents, KeyList | None]:
            key_list = stack.enter_context(KeyList()) if keys else None
            on_key = key_list.add if key_list else None
            return read_contents(snapshots.open(name, context)[1], on_key=on_key), key_list

        return snapshots.with_failover(attempt)
