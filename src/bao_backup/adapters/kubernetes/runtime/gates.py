"""Tells whether the gate of a request still waits, by the heartbeat that it writes into an annotation.

Only our own clock counts. The first heartbeat that a manager sees proves nothing: it may be days old.
"""

from __future__ import annotations

from collections import defaultdict
from dataclasses import dataclass

from bao_backup.adapters.kubernetes.api.objects import GATE_ENDED
from bao_backup.adapters.kubernetes.cache.cluster import CachedCluster
from bao_backup.core.catalog.backups import Trigger
from bao_backup.core.reconcile.backup.observed import Gate
from bao_backup.core.run.request import has_gate
from bao_backup.ports import Clock

#: A gate without a heartbeat for so many seconds has ended.
SILENT_SECONDS = 20.0


@dataclass
class _Heartbeat:
    value: str
    seen_at: float
    #: Whether it came after the last decision.
    fresh: bool = False


class Gates:
    """The gates of all clusters. A cluster has two at most: one waits for a run, and one for its end."""

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        #: cluster's uid -> request -> its last heartbeat
        self._seen: defaultdict[str, dict[str, _Heartbeat]] = defaultdict(dict)

    def of_request(self, cached: CachedCluster) -> Gate:
        """The gate of the request that waits. A heartbeat counts for one decision."""
        last = self._see(cached).get(cached.trigger)
        if last is None:
            return Gate.WAITS
        fresh, last.fresh = last.fresh, False
        if self._has_ended(last):
            return Gate.ENDED
        return Gate.WAITS if fresh else Gate.SILENT

    def abandoned_run(self, cached: CachedCluster) -> str:
        """The name of the run under way, if its gate has ended. Else empty."""
        request, run = _accepted(cached)
        last = self._see(cached).get(request)
        return run if last is not None and self._has_ended(last) else ""

    def forget(self, uid: str) -> None:
        """Forget a deleted cluster."""
        self._seen.pop(uid, None)

    def _has_ended(self, last: _Heartbeat) -> bool:
        return last.value == GATE_ENDED or self._clock.monotonic() - last.seen_at > SILENT_SECONDS

    def _see(self, cached: CachedCluster) -> dict[str, _Heartbeat]:
        before, now = self._seen.pop(cached.uid, {}), self._clock.monotonic()
        writer, _, value = cached.gate.rpartition(" ")
        for request in filter(has_gate, {cached.trigger, _accepted(cached)[0]}):
            last = before.get(request) or _Heartbeat(value if writer == request else "", now)
            if writer == request and value != last.value:
                last = _Heartbeat(value, now, fresh=True)
            self._seen[cached.uid][request] = last
        return self._seen.get(cached.uid, {})


def _accepted(cached: CachedCluster) -> tuple[str, str]:
    """The request whose run is under way, and the run's name. Empty if there is none."""
    status = cached.read_status()
    attempt = status.attempt
    if attempt is None or not attempt.under_way or attempt.trigger is not Trigger.PRE_UPGRADE:
        return "", ""
    return status.last_handled_manual_trigger, attempt.name
