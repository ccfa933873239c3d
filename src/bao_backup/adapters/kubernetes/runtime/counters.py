"""Counters of finished backups and restores, and the times of restores, for metrics."""

from collections.abc import Collection, Iterable
from dataclasses import dataclass
from datetime import datetime, timedelta

from bao_backup.adapters.kubernetes.cache.restores import CachedRestore, ClusterKey
from bao_backup.core.documents.restore import FINAL_PHASES, RestorePhase, RestoreStatus
from bao_backup.core.errors.restore import RestoreSealedError, RestoreUnknownError, SealKeyRetiredError
from bao_backup.core.reconcile.restore.next_steps import ACTION_REQUIRED, UNSEAL_REASON
from bao_backup.core.run.outcome import Result

_SEALED_REASONS = frozenset({RestoreSealedError.reason, SealKeyRetiredError.reason})
_ACTION_REASONS = _SEALED_REASONS | {RestoreUnknownError.reason, UNSEAL_REASON}


@dataclass(slots=True)
class RunCounts:
    """Counts of a cluster's finished runs since the manager started."""

    succeeded: int = 0
    failed: int = 0
    #: The number of backups that retention deleted in these runs.
    dropped: int = 0

    def record(self, result: Result) -> None:
        """Count a finished run."""
        if result.succeeded:
            self.succeeded += 1
        else:
            self.failed += 1
        if result.retention:
            self.dropped += result.retention.dropped_count


@dataclass(slots=True)
class RestoreCounts:
    """Counts of a cluster's finished restores since the manager started."""

    succeeded: int = 0
    #: All failures, including those whose outcome is unknown and those that left the server sealed.
    failed: int = 0
    unknown: int = 0
    #: Restores after which the server awaits unsealing, or would stay sealed after a restart.
    sealed: int = 0

    def record(self, previous_phase: RestorePhase, status: RestoreStatus) -> None:
        """Count the restore if `status` is final and `previous_phase` was not."""
        if status.phase not in FINAL_PHASES or previous_phase in FINAL_PHASES:
            return
        if status.phase is RestorePhase.COMPLETED:
            self.succeeded += 1
        if status.phase is RestorePhase.FAILED:
            self.failed += 1
        condition = status.condition("RestoreComplete")
        if condition is not None and condition.reason == RestoreUnknownError.reason:
            self.unknown += 1
        if condition is not None and condition.reason in _SEALED_REASONS:
            self.sealed += 1
        action = status.condition(ACTION_REQUIRED)
        if action is not None and action.reason == UNSEAL_REASON:
            self.sealed += 1


def last_restore_durations(restores: Iterable[CachedRestore]) -> dict[ClusterKey, timedelta]:
    """Return the duration of each cluster's last successful restore whose document still exists."""
    latest: dict[ClusterKey, tuple[datetime, timedelta]] = {}
    for restore in restores:
        status = restore.read_status()
        cluster = (restore.namespace, restore.cluster)
        completed_at = status.completion_time
        if status.phase is not RestorePhase.COMPLETED or completed_at is None or status.start_time is None:
            continue
        if cluster not in latest or latest[cluster][0] < completed_at:
            latest[cluster] = completed_at, completed_at - status.start_time
    return {cluster: duration for cluster, (_, duration) in latest.items()}


def last_action_needed_times(
    restores: Collection[CachedRestore], reasons: Collection[str] = _ACTION_REASONS
) -> dict[ClusterKey, datetime]:
    """Return the end of each cluster's last restore with one of the `reasons`, unless a later one completed.

    The default reasons are those that count as `sealed` or `unknown`.
    """
    completed = _last_end_times(restores, {"RestoreSucceeded"})
    return {
        cluster: ended
        for cluster, ended in _last_end_times(restores, reasons).items()
        if ended >= completed.get(cluster, ended)
    }


def _last_end_times(
    restores: Iterable[CachedRestore], reasons: Collection[str]
) -> dict[ClusterKey, datetime]:
    latest: dict[ClusterKey, datetime] = {}
    for restore in restores:
        status = restore.read_status()
        ended = status.completion_time
        if ended and any(condition.reason in reasons for condition in status.conditions):
            cluster = (restore.namespace, restore.cluster)
            latest[cluster] = max(ended, latest.get(cluster, ended))
    return latest
