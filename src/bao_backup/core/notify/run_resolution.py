"""Decides which earlier findings a run from cron resolves. A skipped or failed target resolves none."""

from __future__ import annotations

from collections.abc import Collection, Sequence
from datetime import datetime

from msgspec.structs import replace

from bao_backup.core.drill.result import DrillLevel
from bao_backup.core.errors import keys
from bao_backup.core.errors.drill import CanaryError, MountsNotServedError
from bao_backup.core.health.finding import Code
from bao_backup.core.health.resolution import Absence
from bao_backup.core.notify.ledger import JobNotes
from bao_backup.core.notify.run_findings import FAILURES, RunReport
from bao_backup.core.run.outcome import Result
from bao_backup.core.run.repairs import DAMAGED_OR_LOST, misses_damage
from bao_backup.core.targets.emptied import KnownHoldings, follow_holdings, is_primary_emptied

_OF_UNSEALING = (
    keys.KeysUnusableError,
    keys.KeysRefusedError,
    keys.KeyServiceError,
    keys.SealUnsupportedError,
    keys.ArchiveForgedError,
    keys.RecordsUnreadableError,
    MountsNotServedError,
)
#: A drill's failure reason -> the drill levels that retest it. A drill without keys retests none of them.
_LEVELS_THAT_TEST = {
    **{error.reason: {DrillLevel.UNSEALED, DrillLevel.ANSWERED} for error in _OF_UNSEALING},
    **{error.reason: {DrillLevel.ANSWERED} for error in (CanaryError, keys.SecretNotInBackupError)},
}


def notes_after(notes: JobNotes, run: RunReport, failed_before: Collection[str]) -> JobNotes:
    """Return the job's notes after this run. `failed_before` lists the targets with an open failure."""
    configured = run.covered
    holdings = tuple(
        entry
        for entry in notes.holdings
        if not entry.target or configured is None or entry.target in configured
    )
    damage = dict(notes.damage)
    for target, result in run.tried.items():
        holdings = follow_holdings(
            holdings, target, result.holdings, result.finished, after_failure=target in failed_before
        )
        if result.reason in DAMAGED_OR_LOST:
            damage[target] = bool(result.damaged)
        elif result.succeeded and not _misses_damage(run, target, result, holdings):
            damage.pop(target, None)
    drill_failure = run.result.reason if run.command == "drill" and run.result.exit_code else ""
    return replace(notes, holdings=holdings, damage=damage, drill_failure=drill_failure)


def _misses_damage(run: RunReport, target: str, result: Result, holdings: Sequence[KnownHoldings]) -> bool:
    """Whether the target's earlier damage may remain even though the run succeeded there."""
    if run.command == "backup":
        return target != run.holder and misses_damage(result, emptied=is_primary_emptied(holdings))
    reads_primary = run.command == "copy" or (run.command in {"scrub", "verify"} and not target)
    emptied = reads_primary and run.primary_emptied
    return _found_nothing(run.command, result) or misses_damage(result, emptied=emptied)


def backup_disproves(run: RunReport, code: str, target: str, since: datetime, of_job: JobNotes) -> bool:
    """Whether what a backup run observed in this target resolves another job's failure there."""
    result = run.tried.get(target)
    if result is None or not result.succeeded or result.damaged is None:
        return False

    def passed_since(checked_at: datetime | None) -> bool:
        # With `verify: Full`, each backup reports its own verification, which does not count.
        return checked_at is not None and since < checked_at <= result.started

    match code:
        case Code.DRILL_FAILED:
            levels = _LEVELS_THAT_TEST.get(of_job.drill_failure)
            return passed_since(result.last_drilled) and (levels is None or result.last_drill_level in levels)
        case Code.SCRUB_FAILED | Code.VERIFY_FAILED:
            # Unrecorded damage appears in no listing, whether or not it was repaired.
            return result.damaged == 0 and of_job.damage.get(target, passed_since(result.last_verified))
        case Code.COPY_FAILED:
            missed = target in of_job.damage and misses_damage(result, emptied=run.primary_emptied)
            return target != run.holder and not missed
        case _:
            return False


def absence_after(run: RunReport, code: str, subject: str, notes: JobNotes) -> Absence:
    """Return why this run does not have a finding of the job's earlier runs. `notes` include this run."""
    if code == Code.CREDENTIAL_EXPIRING:  # its subject is not a target
        return _repaired_if(_has_listed(run, run.picked))
    if subject and run.covered is not None and subject not in run.covered:
        return Absence.UNWATCHED
    damaged = subject in notes.damage and code in {Code.SCRUB_FAILED, Code.VERIFY_FAILED, Code.COPY_FAILED}
    if code == FAILURES[run.command]:
        return _repaired_if(_has_worked(run, subject) and not damaged)
    target = subject or run.picked
    result = run.tried.get(target)
    if result is None or not result.succeeded or damaged:
        return Absence.UNKNOWN
    if code == Code.RETENTION_FAILED and target == run.holder and result.retention is None:
        return Absence.UNWATCHED
    return _repaired_if(_disproves(run, code, target, result))


def _has_worked(run: RunReport, target: str) -> bool:
    # A run may have failed before it knew its target. That finding has no subject.
    if run.command == "backup" or (not target and target not in run.tried):
        return run.result.succeeded
    result = run.tried.get(target)
    return result is not None and result.succeeded and not _found_nothing(run.command, result)


def _found_nothing(command: str, result: Result) -> bool:
    """Whether the command succeeded only because its target is empty, like a newly created folder."""
    if command == "prune":
        return result.retention is not None and not result.retention.kept
    return command in {"scrub", "verify"} and not result.stored


def _disproves(run: RunReport, code: str, target: str, result: Result) -> bool:
    """Whether a successful backup or copy to this target resolves the finding."""
    match code:
        case Code.PRIMARY_TARGET_FAILING:
            return True
        case Code.COPY_FAILED:
            return target != run.holder  # a fallback that took a backup may still lack the earlier ones
        case Code.BACKUPS_MISSING:  # the job's notes have dropped the loss
            return result.holdings is not None
        case Code.CLUSTER_FORKED:
            return _has_listed(run, target) and not result.forked
        case Code.INVENTORY_DROPPED:
            return _has_listed(run, target) and not result.shrunk
        case _:
            return _has_listed(run, target)


def _has_listed(run: RunReport, target: str) -> bool:
    """Whether the run listed the target's backups. A backup succeeds even if that listing fails."""
    result = run.tried.get(target)
    return result is not None and result.succeeded and (target != run.holder or result.stored > 0)


def _repaired_if(shown: bool) -> Absence:
    return Absence.REPAIRED if shown else Absence.UNKNOWN
