"""The task `verify` for a file on this machine. It has no receipt, and nothing is written."""

from __future__ import annotations

from datetime import datetime
from pathlib import Path
from typing import NamedTuple

from msgspec.structs import replace

from bao_backup.adapters.snapshot_file import SnapshotFile
from bao_backup.core.errors.base import BaoBackupError, InterruptedRunError
from bao_backup.core.run.outcome import Result
from bao_backup.executor.tasks.frame import TaskKind
from bao_backup.executor.tasks.verify import Verified, result_of
from bao_backup.flows.catalog.read import needs_identity
from bao_backup.flows.catalog.reading import read_contents
from bao_backup.flows.catalog.source import SnapshotSource
from bao_backup.flows.catalog.verify import VerifiedBackup, VerifyVerdict, failed_verdict
from bao_backup.flows.run_context import RunContext


class FileRequest(NamedTuple):
    """A snapshot file, and the identities that decrypt it if it is encrypted."""

    path: Path
    identities: tuple[object, ...] = ()


def _plan(request: FileRequest, context: RunContext) -> SnapshotSource:
    file = SnapshotFile(request.path)
    return SnapshotSource(file, file.head(str(request.path)), context._replace(identities=request.identities))


def _execute(request: FileRequest, source: SnapshotSource, _context: RunContext) -> Verified:
    try:
        contents = read_contents(source)
        verdict = VerifiedBackup(
            key=source.name,
            verdict=VerifyVerdict.PROVEN,
            size=contents.size,
            sha256=contents.sha256,
            message="its own checksums match; a file is not compared with a receipt",
            decrypted=needs_identity(source.store, source.stored.key, request.identities) or None,
        )
    except InterruptedRunError:
        raise
    except BaoBackupError as error:
        verdict = failed_verdict(source.name, error)
    return Verified([verdict], None, passed_over=(), stored=0, recorded_damage=None)


def _result_of(done: Verified, started: datetime, finished: datetime) -> Result:
    """The remark on a good file is in its verdict, and is no warning."""
    return replace(result_of(done, started, finished), warnings=())


VERIFY_FILE = TaskKind("verify the file", _plan, _execute, _result_of)
