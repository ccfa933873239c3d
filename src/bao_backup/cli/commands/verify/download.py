"""`bao-backup download`: downloads a backup into a file."""

from pathlib import Path

import click

from bao_backup.adapters.new_file import check_new_file, create_atomically
from bao_backup.adapters.system import SystemClock
from bao_backup.cli.selection.backups import key_argument
from bao_backup.cli.selection.cluster import ClusterSelection, selection_options
from bao_backup.cli.selection.encryption import identity_option
from bao_backup.cli.selection.target import find_copies, select_backups
from bao_backup.core.formatting import format_size
from bao_backup.executor.download import download_to
from bao_backup.flows.run_context import RunContext
from bao_backup.flows.verify.reader import download_unverified
from bao_backup.terminal.output import output_option, print_result, quiet_option
from bao_backup.terminal.progress import create_reporter
from bao_backup.wiring import cancel_on_signals, load_identities

EPILOG = """\b
Examples:
  bao-backup download --config clusters.yaml latest vault.snap
  bao-backup download --config clusters.yaml 5c7ad90e vault.snap
  bao-backup download --target s3://backups --credentials ./keys \\
    --cluster default/vault latest vault.snap
`operator raft snapshot restore FILE` of OpenBao and Vault accepts the file.
"""


@click.command("download", epilog=EPILOG)
@selection_options
@identity_option
@key_argument
@click.argument("file", type=click.Path(path_type=Path))
@click.option("--overwrite", is_flag=True, help="Replace FILE if it exists.")
@click.option(
    "--unverified",
    is_flag=True,
    help="Skip all checks, to get an encoded or damaged snapshot as it is stored.",
)
@output_option
@quiet_option
def download_command(
    *,
    source: ClusterSelection,
    key: str,
    file: Path,
    overwrite: bool,
    unverified: bool,
    output: str,
    quiet: bool,
) -> None:
    """Download a backup into FILE, which only its owner can read.

    BACKUP is an ID from `list`, a key, or "latest". FILE appears only after the whole backup is verified.
    """
    check_new_file(file, overwrite=overwrite, overwrite_option="--overwrite")
    with cancel_on_signals() as stop, create_reporter(quiet=quiet) as reporter:
        context = RunContext(SystemClock(), stop, reporter, load_identities(source.identity_files))
        if unverified:  # no failover: nothing would show that a copy has the same bytes
            selected = select_backups(source, key=key, failover=False)
            key = selected.find_backup_or_foreign(key).key
            with create_atomically(file, overwrite=overwrite) as (out, _):
                size = download_unverified(selected.store, key, out.write, context)
            sha256 = None
            summary = "not checked"
        else:
            copies = find_copies(source, key, context)[1]
            contents = download_to(file, copies, context, overwrite=overwrite)
            key = copies.current.backup.key
            size = contents.size
            sha256 = contents.sha256
            summary = f"sha256 {contents.sha256}, verified"
    fields = {
        "key": key,
        "file": click.format_filename(file),
        "size": size,
        "sha256": sha256,
        "verified": not unverified,
    }
    print_result(output, f"{file}\n{format_size(size)}, {summary}", fields)
