"""Decides which earlier findings a run from cron resolves. A skipped or failed target resolves none."""

from collections.abc import Collection, Sequence
from datetime import datetime

from msgspec.structs import replace

from bao_backup.core.drill.result import DrillLevel
from bao_backup.core.errors import keys
from bao_backup.core.errors.drill import CanaryError, MountsNotServedError
from bao_backup.core.health.finding import Code
from bao_backup.core.health.resolution import Absence
from bao_backup.core.notify.ledger import JobNotes
from bao_backup.core.notify.run_findings import FAILURE_CODE_BY_COMMAND, RunReport
from bao_backup.core.run.observations import OBSERVED_CODES, has_listed_target, observe
from bao_backup.core.run.outcome import DAMAGED_OR_LOST_REASONS, Result, may_have_missed_damage
from bao_backup.core.targets.emptied import KnownHoldings, is_primary_emptied, update_known_holdings

_UNSEAL_ERRORS = (
    keys.KeysUnusableError,
    keys.KeysRefusedError,
    keys.KeyServiceError,
    keys.SealUnsupportedError,
    keys.ArchiveForgedError,
    keys.RecordsUnreadableError,
    MountsNotServedError,
)
#: A drill's failure reason -> the drill levels that retest it. A drill without keys retests none of them.
_RETESTING_LEVELS = {
    **{error.reason: {DrillLevel.UNSEALED, DrillLevel.ANSWERED} for error in _UNSEAL_ERRORS},
    **{error.reason: {DrillLevel.ANSWERED} for error in (CanaryError, keys.SecretNotInBackupError)},
}


def update_job_notes(notes: JobNotes, run: RunReport, failed_before: Collection[str]) -> JobNotes:
    """Return the job's notes after this run. `failed_before` lists the targets with an open failure."""
    configured = run.configured_targets
    holdings = tuple(
        entry
        for entry in notes.holdings
        if not entry.target or configured is None or entry.target in configured
    )
    damage = dict(notes.damage)
    for target, result in run.target_results.items():
        holdings = update_known_holdings(
            holdings, target, result.holdings, result.finished, after_failure=target in failed_before
        )
        if result.reason in DAMAGED_OR_LOST_REASONS:
            damage[target] = bool(result.damaged)
        elif result.succeeded and not _may_have_missed_damage(run, target, result, holdings):
            damage.pop(target, None)
    drill_failure = run.result.reason if run.command == "drill" and run.result.exit_code else ""
    return replace(notes, holdings=holdings, damage=damage, drill_failure=drill_failure)


def _may_have_missed_damage(
    run: RunReport, target: str, result: Result, holdings: Sequence[KnownHoldings]
) -> bool:
    """Whether the target's earlier damage may remain even though the run succeeded there."""
    if run.command == "backup":
        return target != run.backup_target and may_have_missed_damage(
            result, emptied=is_primary_emptied(holdings)
        )
    reads_primary = run.command == "copy" or (run.command in {"scrub", "verify"} and not target)
    emptied = reads_primary and run.primary_emptied
    return _passed_on_empty_target(run.command, result) or may_have_missed_damage(result, emptied=emptied)


def backup_resolves_failure(
    run: RunReport, code: str, target: str, since: datetime, job_notes: JobNotes
) -> bool:
    """Whether a backup run shows that another cron job's failure in `target` is resolved.

    For example, the run may see in the store that a drill has passed since the drill job failed. `code` and
    `since` are those of the failure's finding, and `job_notes` is the saved state of the job that failed.
    """
    result = run.target_results.get(target)
    if result is None or not result.succeeded or result.damaged is None:
        return False

    def passed_since(checked_at: datetime | None) -> bool:
        # With `verify: Full`, each backup reports its own verification, which does not count.
        return checked_at is not None and since < checked_at <= result.started

    match code:
        case Code.DRILL_FAILED:
            levels = _RETESTING_LEVELS.get(job_notes.drill_failure)
            return passed_since(result.last_drilled) and (levels is None or result.last_drill_level in levels)
        case Code.SCRUB_FAILED | Code.VERIFY_FAILED:
            # Unrecorded damage appears in no listing, whether or not it was repaired.
            return result.damaged == 0 and job_notes.damage.get(target, passed_since(result.last_verified))
        case Code.COPY_FAILED:
            missed = target in job_notes.damage and may_have_missed_damage(
                result, emptied=run.primary_emptied
            )
            # The command `copy` fails for these, too.
            is_unprotected = result.pin_not_exempt or result.lock_missing
            return target != run.backup_target and not missed and not is_unprotected
        case _:
            return False


def classify_absence_after_run(run: RunReport, code: str, subject: str, notes: JobNotes) -> Absence:
    """Return why a finding that an earlier run of this cron job raised is absent from this run.

    `code` and `subject` identify the finding. `notes` is the job's saved state, already updated from this
    run.
    """
    selected = run.target_results.get(run.selected_target)
    # These findings are not about a target. They have ended if the run has looked.
    has_looked: dict[str, bool] = {
        Code.CREDENTIAL_EXPIRING: selected is not None and has_listed_target(selected),
        Code.SAFE_OUTDATED: run.safe_findings is not None,
    }
    if code in has_looked:
        return _repaired_if(has_looked[code])
    if subject and run.configured_targets is not None and subject not in run.configured_targets:
        return Absence.UNWATCHED
    damaged = subject in notes.damage and code in {Code.SCRUB_FAILED, Code.VERIFY_FAILED, Code.COPY_FAILED}
    if code == FAILURE_CODE_BY_COMMAND[run.command]:
        return _repaired_if(_succeeded_in_target(run, subject) and not damaged)
    target = subject or run.selected_target
    result = run.target_results.get(target)
    if result is None or not result.succeeded or damaged:
        return Absence.UNKNOWN
    if code == Code.RETENTION_FAILED and target == run.backup_target and result.retention is None:
        return Absence.UNWATCHED
    return _repaired_if(_resolves_finding(run, code, target, result))


def _succeeded_in_target(run: RunReport, target: str) -> bool:
    # A run may have failed before it knew its target. That finding has no subject.
    if run.command == "backup" or (not target and target not in run.target_results):
        return run.result.succeeded
    result = run.target_results.get(target)
    return result is not None and result.succeeded and not _passed_on_empty_target(run.command, result)


def _passed_on_empty_target(command: str, result: Result) -> bool:
    """Whether the command succeeded only because its target is empty, like a newly created folder."""
    if command == "prune":
        return result.retention is not None and not result.retention.kept
    return command in {"scrub", "verify"} and not result.stored


def _resolves_finding(run: RunReport, code: str, target: str, result: Result) -> bool:
    """Whether a successful backup or copy to this target resolves the finding."""
    match code:
        case Code.PRIMARY_TARGET_FAILING:
            return True
        case Code.COPY_FAILED:
            # A fallback target that took this backup may still be missing the earlier ones.
            return target != run.backup_target
        case Code.BACKUPS_MISSING:  # the job's notes have dropped the loss
            return result.holdings is not None
        case _:
            return code in observe(result).clear if code in OBSERVED_CODES else has_listed_target(result)


def _repaired_if(is_repaired: bool) -> Absence:
    return Absence.REPAIRED if is_repaired else Absence.UNKNOWN
