"""Downloads a backup into a file, for the command and for the API."""

from __future__ import annotations

from pathlib import Path

from bao_backup.adapters.new_file import new_file
from bao_backup.core.snapshot.contents import Contents
from bao_backup.flows.run_context import RunContext
from bao_backup.flows.targets.failover import Copies, read_any
from bao_backup.flows.verify.reader import download, open_download


def download_to(file: Path, copies: Copies, context: RunContext, *, overwrite: bool) -> Contents:
    """Write the first intact copy into a file, which appears only after it is verified."""

    def attempt() -> Contents:
        source = copies.open(
            lambda copy: open_download(copy.target.store, copy.backup.key, context, copy.target.recorder)
        )
        with new_file(file, overwrite=overwrite) as (out, _):
            return download(source, out.write)

    return read_any([copies], attempt)
