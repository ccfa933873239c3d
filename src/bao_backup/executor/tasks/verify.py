"""The task `verify`: reads and verifies the selected backups, or a local snapshot file.

A local file has no receipt, and nothing is written for it.
"""

from collections.abc import Sequence
from datetime import datetime
from pathlib import Path
from typing import NamedTuple

from msgspec.structs import replace

from bao_backup.adapters.snapshot_file import SnapshotFile
from bao_backup.core.catalog.backups import StoredBackup
from bao_backup.core.catalog.selection import DAMAGED, describe_newer
from bao_backup.core.errors.base import BaoBackupError, InterruptedRunError
from bao_backup.core.formatting import format_count
from bao_backup.core.run.outcome import Result
from bao_backup.core.run.result import build_failure_result
from bao_backup.executor.targets.selected import SelectedBackups
from bao_backup.executor.tasks.runner import TaskKind
from bao_backup.executor.tasks.verdicts import collect_verdicts, count_recorded_damage, result_from_verdicts
from bao_backup.flows.run_context import RunContext
from bao_backup.flows.storage.read import needs_identity
from bao_backup.flows.verify.reader import read_contents
from bao_backup.flows.verify.scrub import still_damaged_verdict
from bao_backup.flows.verify.source import SnapshotSource
from bao_backup.flows.verify.verdicts import VerifiedBackup, VerifyVerdict, failed_verdict
from bao_backup.flows.verify.verify import VerifyFlow

#: A cancelled verification has nothing to clean up. This is enough to return the verdicts so far.
GRACE_SECONDS = 1.0


class VerifyRequest(NamedTuple):
    """A cluster, and which of its backups to verify."""

    selected: SelectedBackups
    backups: Sequence[StoredBackup]
    #: If there are identities, encrypted backups are also decrypted.
    identities: tuple[object, ...] = ()
    #: The keys of the damaged backups that the selection skipped.
    skipped_damaged: Sequence[str] = ()
    #: How many backups the cluster has in this target.
    stored: int = 0
    #: Whether to leave the target unchanged.
    read_only: bool = False
    #: Whether to write receipts where `VerifyFlow` otherwise would not.
    adopt: bool = False


class VerifyOutcome(NamedTuple):
    """The verdicts. After a signal or the deadline: the verdicts so far, and the error."""

    verdicts: list[VerifiedBackup]
    error: InterruptedRunError | None
    skipped_damaged: Sequence[str]
    stored: int
    #: After a failure: how many backups are recorded as damaged, or lost. None: unknown.
    recorded_damage: int | None


def plan(request: VerifyRequest, context: RunContext) -> VerifyFlow:
    """Build the flow. No backup is read yet."""
    selected = request.selected
    return VerifyFlow(
        selected.namespace,
        selected.name,
        selected.store,
        context._replace(identities=request.identities),
        selected.signing_key,
        selected.recorder,
        read_only=request.read_only,
        adopt=request.adopt,
    )


def execute(request: VerifyRequest, flow: VerifyFlow, _context: RunContext) -> VerifyOutcome:
    """Read and verify the backups."""
    verdicts, error = collect_verdicts(flow.verify_all(request.backups))
    damaged: int | None = None
    if request.skipped_damaged:
        damaged = len(request.skipped_damaged)
    elif error is None:
        damaged = count_recorded_damage(request.selected, verdicts)
    return VerifyOutcome(
        verdicts, error, request.skipped_damaged, max(request.stored, len(verdicts)), damaged
    )


def build_result(outcome: VerifyOutcome, started: datetime, finished: datetime) -> Result:
    """Build the result of the verification, for notifications.

    A backup that was skipped because it is marked as damaged counts as failed: verifying other backups does
    not show that it was repaired. If a backup failed and the run was also interrupted, the result reports the
    failed backup.
    """
    message = f"{format_count(len(outcome.verdicts), 'backup')} read"
    verdicts = (*outcome.verdicts, *map(still_damaged_verdict, outcome.skipped_damaged))
    result = result_from_verdicts(
        verdicts, reason="Verified", message=message, started=started, finished=finished
    )
    if outcome.error is not None and result.succeeded:
        return build_failure_result(
            outcome.error, started=started, finished=finished, warnings=result.warnings
        )
    # "latest" has warned of the first few of the skipped backups, which the failure reports anyway.
    skipped = outcome.skipped_damaged
    repetitions = (
        *result.repetitions,
        *(describe_newer(skipped[0], more, DAMAGED) for more in range(len(skipped))),
    )
    return replace(result, stored=outcome.stored, damaged=outcome.recorded_damage, repetitions=repetitions)


class VerifyFileRequest(NamedTuple):
    """A snapshot file, and the identities that decrypt it if it is encrypted."""

    path: Path
    identities: tuple[object, ...] = ()


def _open_file(request: VerifyFileRequest, context: RunContext) -> SnapshotSource:
    file = SnapshotFile(request.path)
    return SnapshotSource(file, file.head(str(request.path)), context._replace(identities=request.identities))


def _verify_file(request: VerifyFileRequest, source: SnapshotSource, _context: RunContext) -> VerifyOutcome:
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
    return VerifyOutcome([verdict], None, skipped_damaged=(), stored=0, recorded_damage=None)


def _build_file_result(outcome: VerifyOutcome, started: datetime, finished: datetime) -> Result:
    """Build the result without warnings: the message in a good file's verdict is only a note."""
    return replace(build_result(outcome, started, finished), warnings=())


VERIFY_FILE = TaskKind("verify", _open_file, _verify_file, _build_file_result, GRACE_SECONDS)
