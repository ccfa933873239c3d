"""Counts of finished runs, for metrics.

Counts of finished restores, for metrics.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass
from datetime import datetime, timedelta

from bao_backup.adapters.kubernetes.cache.restores import CachedRestore, Place
from bao_backup.core.documents.restore import FINAL_PHASES, RestorePhase, RestoreStatus
from bao_backup.core.errors.restore import RestoreSealedError, RestoreUnknownError
from bao_backup.core.reconcile.restore.next_steps import ACTION_REQUIRED, UNSEAL
from bao_backup.core.run.outcome import Result


@dataclass(slots=True)
class RunCounts:
    """Counts of a cluster's finished runs since the manager started."""

    succeeded: int = 0
    failed: int = 0
    #: Backups that their retention dropped.
    dropped: int = 0

    def see(self, result: Result) -> None:
        """Count a finished run."""
        self.succeeded += result.succeeded
        self.failed += not result.succeeded
        self.dropped += result.retention.dropped_count if result.retention else 0


@dataclass(slots=True)
class RestoreCounts:
    """Counts of a cluster's finished restores since the manager started."""

    succeeded: int = 0
    #: All failures, with those whose outcome is unknown and those that left the server sealed.
    failed: int = 0
    unknown: int = 0
    #: Those failures, and the restores that initialised a server which waits for its unseal keys.
    sealed: int = 0

    def see(self, before: RestorePhase, status: RestoreStatus) -> None:
        """Count the restore if its written status is final, and its phase `before` was not."""
        if status.phase not in FINAL_PHASES or before in FINAL_PHASES:
            return
        condition = status.condition("RestoreComplete")
        self.succeeded += status.phase is RestorePhase.COMPLETED
        self.failed += status.phase is RestorePhase.FAILED
        self.unknown += condition is not None and condition.reason == RestoreUnknownError.reason
        action = status.condition(ACTION_REQUIRED)
        self.sealed += condition is not None and condition.reason == RestoreSealedError.reason
        self.sealed += action is not None and action.reason == UNSEAL


def last_durations(restores: Iterable[CachedRestore]) -> dict[Place, timedelta]:
    """How long the last successful restore of each cluster took, of those whose documents still exist."""
    last: dict[Place, tuple[datetime, timedelta]] = {}
    for restore in restores:
        status, place = restore.read_status(), (restore.namespace, restore.cluster)
        ended = status.completion_time
        if status.phase is not RestorePhase.COMPLETED or ended is None or status.start_time is None:
            continue
        if place not in last or last[place][0] < ended:
            last[place] = ended, ended - status.start_time
    return {place: took for place, (_, took) in last.items()}
