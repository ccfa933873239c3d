"""The verdicts on the backups that a task read, and the result that they make."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from datetime import datetime

from bao_backup.core.catalog.listing import catalogue, count_damaged
from bao_backup.core.catalog.unmanaged import is_backup_key
from bao_backup.core.errors.base import InterruptedRunError
from bao_backup.core.errors.drill import DAMAGE
from bao_backup.core.errors.storage import ObjectNotFoundError, StorageError
from bao_backup.core.run.outcome import Outcome, Result
from bao_backup.executor.targets.selected import SelectedBackups
from bao_backup.flows.verify.verify import VerifiedBackup, VerifyVerdict


def collect_verdicts(
    verdicts: Iterable[VerifiedBackup],
) -> tuple[list[VerifiedBackup], InterruptedRunError | None]:
    """All verdicts. After a signal, those until then, and the error."""
    verified: list[VerifiedBackup] = []
    try:
        verified.extend(verdicts)
    except InterruptedRunError as error:
        return verified, error
    return verified, None


def count_recorded_damage(selected: SelectedBackups, verdicts: Iterable[VerifiedBackup]) -> int | None:
    """How many backups a new listing shows as damaged or lost. None if no backup was bad, or it fails."""
    if not any(verdict.reason in {*DAMAGE, ObjectNotFoundError.reason} for verdict in verdicts):
        return None
    try:
        return count_damaged(catalogue(selected.store.list(selected.prefix), selected.prefix))
    except StorageError:  # the verdicts matter more
        return None


def result_of_verdicts(
    verified: Sequence[VerifiedBackup],
    *,
    reason: str,
    message: str,
    started: datetime,
    finished: datetime,
    warnings: Sequence[str] = (),
) -> Result:
    """The result for a manager: the first backup that failed, or else this reason and message."""
    bad = [each for each in verified if each.verdict is VerifyVerdict.FAILED]
    first = bad[0] if bad else None
    others = f"; {len(bad) - 1} more failed" if len(bad) > 1 else ""
    # That a snapshot is another tool's is a remark, and no warning.
    ours = (verdict for verdict in verified if verdict in bad or is_backup_key(verdict.key))
    own = [f"{verdict.key}: {verdict.message}" for verdict in ours if verdict.message and verdict != first]
    return Result(
        outcome=Outcome.FAILED if first else Outcome.SUCCEEDED,
        reason=first.reason if first else reason,
        message=f"{first.key}: {first.message}{others}" if first else message,
        exit_code=first.exit_code if first else 0,
        key=first.key if first else "",
        size=sum(each.size for each in verified),
        started=started,
        finished=finished,
        warnings=(*own, *warnings),
    )
