"""Downloads a backup into a file, for the command and for the API."""

from pathlib import Path

from bao_backup.adapters.new_file import create_atomically
from bao_backup.core.snapshot.contents import Contents
from bao_backup.flows.run_context import RunContext
from bao_backup.flows.targets.failover import FailoverCopies, read_with_failover
from bao_backup.flows.verify.reader import download, open_download


def download_to(file: Path, copies: FailoverCopies, context: RunContext, *, overwrite: bool) -> Contents:
    """Write the first intact copy into a file, which appears only after it is verified."""

    def attempt() -> Contents:
        source = copies.open(
            lambda copy: open_download(copy.target.store, copy.backup.key, context, copy.target.recorder)
        )
        with create_atomically(file, overwrite=overwrite) as (out, _):
            return download(source, out.write)

    return read_with_failover([copies], attempt)
