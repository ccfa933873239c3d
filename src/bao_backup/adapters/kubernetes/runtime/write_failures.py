"""Tracks failed status writes in memory, since they cannot be reported in the status itself."""

from datetime import datetime, timedelta
from typing import NamedTuple

from bao_backup.core.errors.kubernetes import KubernetesDeniedError, KubernetesError
from bao_backup.core.health.finding import Finding
from bao_backup.core.health.manager import writes_refused_finding
from bao_backup.ports import Clock

#: An API server that fails for a shorter time than this is restarting, or busy.
GRACE_PERIOD = timedelta(seconds=30)


def is_persistent_error(error: KubernetesError, since: datetime, now: datetime) -> bool:
    """Return whether the error is permanent, or has outlasted `GRACE_PERIOD`, so users should be notified.

    Denials also get the grace period, because an API server that has just started denies requests.
    """
    return now - since >= GRACE_PERIOD or not (error.transient or isinstance(error, KubernetesDeniedError))


class _WriteFailure(NamedTuple):
    since: datetime
    error: KubernetesError


class WriteFailures:
    """The clusters whose status cannot be written. Any thread may read."""

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self._failures: dict[str, _WriteFailure] = {}
        self._last_success: datetime | None = None

    def __contains__(self, uid: str) -> bool:
        return uid in self._failures

    def record_failure(self, uid: str, error: KubernetesError) -> None:
        """Record a failed write, keeping the time of the cluster's first failure."""
        previous = self._failures.get(uid)
        self._failures[uid] = _WriteFailure(previous.since if previous else self._clock.now(), error)

    def record_success(self, uid: str) -> None:
        """Record a successful write, which clears the cluster's failure."""
        self._last_success = self._clock.now()
        self.forget(uid)

    def forget(self, uid: str) -> None:
        """Clear the failure of a cluster that has nothing left to write."""
        self._failures.pop(uid, None)

    def findings(self) -> tuple[Finding, ...]:
        """Return a single finding for the oldest persistent failure, or none."""
        oldest = min(self._persistent_failures(), key=lambda failure: failure.since, default=None)
        return (writes_refused_finding(*oldest),) if oldest else ()

    @property
    def all_writes_fail(self) -> bool:
        """Whether no write has succeeded since the newest persistent failure began.

        This distinguishes a general failure from a policy that affects only one namespace.
        """
        newest = max((failure.since for failure in self._persistent_failures()), default=None)
        return newest is not None and (self._last_success is None or self._last_success <= newest)

    def _persistent_failures(self) -> list[_WriteFailure]:
        now = self._clock.now()
        return [
            failure
            for failure in list(self._failures.values())
            if is_persistent_error(failure.error, failure.since, now)
        ]
