"""The task `drill`: restores a backup into an isolated server, and records the verdict."""

import secrets
import tempfile
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass, field
from datetime import datetime
from functools import partial
from pathlib import Path

from msgspec.structs import replace

from bao_backup.adapters.keys.aes_gcm import load_aes_gcm
from bao_backup.core.attestations.statement import AttestationKind
from bao_backup.core.barrier.reseal import ShamirSeal, ShareScheme
from bao_backup.core.documents.maintenance import Canary
from bao_backup.core.drill.result import DrillResult
from bao_backup.core.errors.base import printable
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.errors.drill import (
    CanaryError,
    DrillFailedError,
    DrillInconclusiveError,
    MountsNotServedError,
)
from bao_backup.core.errors.keys import DRILL_IDENTITY_HINT, IdentityError
from bao_backup.core.run.outcome import Outcome, Result
from bao_backup.executor.attestations import record_attestation
from bao_backup.executor.keys.source import KeySource
from bao_backup.executor.targets.selected import SelectedBackups
from bao_backup.flows.drill.resealed_copy import DrillKeys, translate_file_errors
from bao_backup.flows.drill.run import Drill
from bao_backup.flows.run_context import RunContext
from bao_backup.flows.verify.damage import record_damage
from bao_backup.flows.verify.source import SnapshotSource
from bao_backup.terminal.progress import LogReporter
from bao_backup.terminal.reporter import ScopedReporter
from bao_backup.wiring import open_drill_server

_NO_IDENTITY_HINT = f"to drill this backup by hand, pass --identity FILE; otherwise {DRILL_IDENTITY_HINT}"
_OTHER_IDENTITY_HINT = (
    "if the drill's identity is new, make sure that it is one of the target's recipients, and take a new "
    "backup; to drill this backup by hand, pass one of its own identities with --identity FILE"
)


@dataclass(frozen=True)
class DrillRequest:
    """Which backup to drill, and with what."""

    #: Opens the backup or the file.
    source: Callable[[RunContext], SnapshotSource]
    #: Where the verdict is recorded. None for a file.
    selected: SelectedBackups | None = None
    #: None: `bao` or `vault` on the PATH.
    server_binary: Path | None = None
    #: None: the server stays sealed.
    keys: KeySource | None = None
    canaries: tuple[Canary, ...] = ()
    #: The reporter whose progress line is hidden while the user is prompted for keys.
    terminal: ScopedReporter = field(default_factory=LogReporter)


def plan(request: DrillRequest, context: RunContext) -> SnapshotSource:
    """Find the backup. Raises ConfigurationError for canaries without keys."""
    if request.canaries and request.keys is None:
        hint = "give --unseal-keys, or the option of the backup's seal"
        raise ConfigurationError("read the canaries", "without keys the server stays sealed", hint=hint)
    return request.source(context)


def execute(request: DrillRequest, source: SnapshotSource, _context: RunContext) -> DrillResult:
    """Run the drill, and record its verdict next to the backup.

    The verdict is either a pass or a DrillFailedError, which also marks the backup as damaged. Other errors
    are not recorded as verdicts of the drill.
    """
    stack = ExitStack()
    with translate_file_errors():
        scratch = stack.enter_context(tempfile.TemporaryFile(prefix="bao-backup-drill-"))  # noqa: SIM115
    drill = Drill(source, partial(open_drill_server, request.server_binary), scratch)
    try:
        with _naming_backup(source):
            result = _run_drill(request, source, drill)
    except DrillFailedError as error:
        for warning in _attest(request, source, drill, error):
            source.context.reporter.report(f"warning: {warning}")
        raise record_damage(source, error) from error
    except IdentityError as error:
        if error.hint == error.default_hint:  # an unusable key file has a better hint
            error.hint = _OTHER_IDENTITY_HINT if source.context.identities else _NO_IDENTITY_HINT
        raise
    finally:
        with suppress(OSError):  # on a full disk, closing repeats the error of the last write
            stack.close()
    warnings = (*result.warnings, *_attest(request, source, drill, result), *drill.clear_damage())
    return replace(result, warnings=warnings)


def build_result(drill: DrillResult, started: datetime, finished: datetime) -> Result:
    """Build the result for a manager."""
    server = f"{drill.product} {drill.server_version}"
    return Result(
        outcome=Outcome.SUCCEEDED,
        reason="RestoreProven",
        message=f"{drill.key}: {drill.level} on {server} in {drill.recovery_seconds:.0f} s",
        exit_code=0,
        key=drill.key,
        size=drill.size,
        sha256=drill.sha256,
        started=started,
        finished=finished,
        server_version=drill.server_version,
        recovery_seconds=drill.recovery_seconds,
        warnings=(*drill.warnings, *(f"not checked: {subject}" for subject in drill.not_checked)),
    )


@contextmanager
def _naming_backup(source: SnapshotSource) -> Iterator[None]:
    """Add the backup's key to the errors of the drill's server, which does not know it."""
    try:
        yield
    except (DrillFailedError, DrillInconclusiveError, MountsNotServedError, CanaryError) as error:
        error.doing += f" for {printable(source.stored.key)}"
        raise


def _run_drill(request: DrillRequest, source: SnapshotSource, drill: Drill) -> DrillResult:
    if request.keys is None:
        return drill.run_without_keys()
    warnings: list[str] = []
    (unsealed,) = request.keys.unseal_all(
        [source], source.context.cancellation, request.terminal, warnings.append
    )
    result = drill.run_with_keys(DrillKeys(unsealed, generate_seal), request.canaries)
    return replace(result, warnings=(*warnings, *result.warnings))


def generate_seal() -> ShamirSeal:
    """Generate a Shamir seal with a single random key."""
    scheme = ShareScheme(shares=1, threshold=1)
    return ShamirSeal(scheme, secrets.token_bytes(scheme.random_size), load_aes_gcm())


def _attest(
    request: DrillRequest, source: SnapshotSource, drill: Drill, outcome: DrillResult | DrillFailedError
) -> list[str]:
    """Record the drill's outcome next to a stored backup, and return any warnings."""
    if request.selected is None or drill.contents is None:
        return []
    predicate = drill.build_attestation(outcome)
    return record_attestation(
        request.selected, source, AttestationKind.DRILLED, drill.contents.sha256, predicate
    )
