"""What a run from cron shows about earlier findings. A skipped or failed target shows nothing."""

from __future__ import annotations

from bao_backup.core.health.evidence import Absence
from bao_backup.core.health.finding import Code
from bao_backup.core.notify.runs import FAILURES, RunReport
from bao_backup.core.run.outcome import Result


def absence_after(run: RunReport, code: str, subject: str) -> Absence:
    """Why the run lacks a finding that an earlier run of the same job had."""
    if code == Code.CREDENTIAL_EXPIRING:  # its subject is no target
        return _repaired_if(_has_listed(run, run.picked))
    if subject and run.covered is not None and subject not in run.covered:
        return Absence.UNWATCHED
    if code == FAILURES[run.command]:
        return _repaired_if(_has_worked(run, subject))
    target = subject or run.picked
    result = run.tried.get(target)
    if result is None or not result.succeeded:
        return Absence.UNKNOWN
    if code == Code.RETENTION_FAILED and target == run.holder and result.retention is None:
        return Absence.UNWATCHED
    return _repaired_if(_disproves(run, code, target, result))


def _has_worked(run: RunReport, target: str) -> bool:
    # A run may have failed before it knew its target. That finding has no subject.
    if run.command == "backup" or (not target and target not in run.tried):
        return run.result.succeeded
    return target in run.tried and run.tried[target].succeeded


def _disproves(run: RunReport, code: str, target: str, result: Result) -> bool:
    """Whether the backup or the copy that this target took ends the finding."""
    match code:
        case Code.PRIMARY_TARGET_FAILING:
            return True
        case Code.COPY_FAILED:
            return target != run.holder  # a fallback that took a backup may still lack the earlier ones
        case Code.CLUSTER_FORKED:
            return _has_listed(run, target) and not result.forked
        case Code.INVENTORY_DROPPED:
            return _has_listed(run, target) and not result.shrunk
        case _:
            return _has_listed(run, target)


def _has_listed(run: RunReport, target: str) -> bool:
    """Whether the run saw the target's backups. A backup succeeds even if the listing after it fails."""
    result = run.tried.get(target)
    return result is not None and result.succeeded and (target != run.holder or result.stored > 0)


def _repaired_if(shown: bool) -> Absence:
    return Absence.REPAIRED if shown else Absence.UNKNOWN
