"""Collects the verdicts on the backups that a task read, and builds its result from them."""

from collections.abc import Iterable, Sequence
from datetime import datetime

from msgspec.structs import replace

from bao_backup.core.catalog.listing import build_catalog, count_damaged
from bao_backup.core.catalog.selection import describe_recorded_damage
from bao_backup.core.catalog.unmanaged import is_backup_key
from bao_backup.core.errors.base import InterruptedRunError
from bao_backup.core.errors.drill import DAMAGE_REASONS
from bao_backup.core.errors.storage import ObjectNotFoundError, StorageError
from bao_backup.core.run.outcome import Outcome, Result
from bao_backup.executor.targets.selected import SelectedBackups
from bao_backup.flows.verify.verdicts import VerifiedBackup, VerifyVerdict


def collect_verdicts(
    verdicts: Iterable[VerifiedBackup],
) -> tuple[list[VerifiedBackup], InterruptedRunError | None]:
    """Return the verdicts and None, or after an interruption the verdicts so far and the error."""
    verified: list[VerifiedBackup] = []
    try:
        verified.extend(verdicts)
    except InterruptedRunError as error:
        return verified, error
    return verified, None


def count_recorded_damage(selected: SelectedBackups, verdicts: Iterable[VerifiedBackup]) -> int | None:
    """Count the damaged and lost backups in a fresh listing.

    Return None if no verdict shows damage or loss, or if the listing fails.
    """
    if not any(verdict.reason in {*DAMAGE_REASONS, ObjectNotFoundError.reason} for verdict in verdicts):
        return None
    try:
        return count_damaged(build_catalog(selected.store.list(selected.prefix), selected.prefix))
    except StorageError:  # the verdicts matter more
        return None


def result_from_verdicts(
    verified: Sequence[VerifiedBackup],
    *,
    reason: str,
    message: str,
    started: datetime,
    finished: datetime,
    warnings: Sequence[str] = (),
) -> Result:
    """Build the result from the first failed backup, or from `reason` and `message` if none failed."""
    failures = [backup for backup in verified if backup.verdict is VerifyVerdict.FAILED]
    # The note that a snapshot comes from another tool is not a warning.
    relevant = (verdict for verdict in verified if verdict in failures or is_backup_key(verdict.key))
    verdict_warnings = [
        f"{verdict.key}: {verdict.message}"
        for verdict in relevant
        if verdict.message and verdict not in failures[:1]
    ]
    result = Result(
        outcome=Outcome.SUCCEEDED,
        reason=reason,
        message=message,
        exit_code=0,
        size=sum(backup.size for backup in verified),
        started=started,
        finished=finished,
        warnings=(*verdict_warnings, *warnings),
    )
    if not failures:
        return result
    first, *others = failures
    more_failures = f"; {len(others)} more failed" if others else ""
    return replace(
        result,
        outcome=Outcome.FAILED,
        reason=first.reason,
        message=f"{first.key}: {first.message}{more_failures}",
        exit_code=first.exit_code,
        key=first.key,
        repetitions=(describe_recorded_damage(first.key),),
    )
