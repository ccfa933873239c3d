"""Remembers the writes of a status that failed. The status cannot tell of them."""

from __future__ import annotations

from datetime import datetime, timedelta
from typing import NamedTuple

from bao_backup.core.errors.kubernetes import KubernetesDeniedError, KubernetesError
from bao_backup.core.health.finding import Finding
from bao_backup.core.health.manager import writes_refused
from bao_backup.ports import Clock

#: An API server that fails for a shorter time than this is restarting, or busy.
PATIENCE = timedelta(seconds=30)


def lasts(error: KubernetesError, since: datetime, now: datetime) -> bool:
    """Whether people must hear of this error. An API server that has just started denies requests, too."""
    return now - since >= PATIENCE or not (error.transient or isinstance(error, KubernetesDeniedError))


class _Refusal(NamedTuple):
    since: datetime
    error: KubernetesError


class Refusals:
    """The clusters whose status cannot be written. Any thread may read."""

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self._open: dict[str, _Refusal] = {}
        self._written: datetime | None = None

    def __contains__(self, uid: str) -> bool:
        return uid in self._open

    def refused(self, uid: str, error: KubernetesError) -> None:
        """Note that a write failed."""
        before = self._open.get(uid)
        self._open[uid] = _Refusal(before.since if before else self._clock.now(), error)

    def written(self, uid: str) -> None:
        """Note that a write succeeded."""
        self._written = self._clock.now()
        self.forget(uid)

    def forget(self, uid: str) -> None:
        """Note that the cluster has nothing to write any more."""
        self._open.pop(uid, None)

    def findings(self) -> tuple[Finding, ...]:
        """One finding for all of them, with the oldest refusal."""
        oldest = min(self._lasting(), key=lambda each: each.since, default=None)
        return (writes_refused(*oldest),) if oldest else ()

    @property
    def total(self) -> bool:
        """Whether no write succeeded since the last refusal began. One namespace's policy is not total."""
        newest = max((each.since for each in self._lasting()), default=None)
        return newest is not None and (self._written is None or self._written <= newest)

    def _lasting(self) -> list[_Refusal]:
        now = self._clock.now()
        return [each for each in list(self._open.values()) if lasts(each.error, each.since, now)]
