"""Detects whether a request's gate is still waiting, from the heartbeat it writes into an annotation.

Only the manager's own clock is used. The first heartbeat that a manager observes does not count, since it may
be days old.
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

#: A gate that sends no heartbeat for this long has ended.
SILENT_SECONDS = 20.0


@dataclass
class _Heartbeat:
    value: str
    seen_at: float
    #: Whether it arrived after the last decision.
    fresh: bool = False


class Gates:
    """Tracks the gates of all clusters.

    A cluster has at most two: one waiting for its run to start, and one waiting for its run to finish.
    """

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        #: cluster's uid -> request -> its last heartbeat
        self._seen: defaultdict[str, dict[str, _Heartbeat]] = defaultdict(dict)

    def of_request(self, cached: CachedCluster) -> Gate:
        """Return the gate state of the cluster's pending request. Each heartbeat counts for one call."""
        heartbeat = self._see(cached).get(cached.trigger)
        if heartbeat is None:
            return Gate.WAITS
        was_fresh = heartbeat.fresh
        heartbeat.fresh = False
        if self._has_ended(heartbeat):
            return Gate.ENDED
        return Gate.WAITS if was_fresh else Gate.SILENT

    def abandoned_run(self, cached: CachedCluster) -> str:
        """Return the name of the active run if its gate has ended, else an empty string."""
        request, run = _accepted(cached)
        heartbeat = self._see(cached).get(request)
        return run if heartbeat is not None and self._has_ended(heartbeat) else ""

    def forget(self, uid: str) -> None:
        """Forget a deleted cluster."""
        self._seen.pop(uid, None)

    def _has_ended(self, last: _Heartbeat) -> bool:
        return last.value == GATE_ENDED or self._clock.monotonic() - last.seen_at > SILENT_SECONDS

    def _see(self, cached: CachedCluster) -> dict[str, _Heartbeat]:
        """Update the heartbeats of the pending and the active request, and return them by request."""
        previous = self._seen.pop(cached.uid, {})
        now = self._clock.monotonic()
        annotated_request, _, value = cached.gate.rpartition(" ")
        active_request, _ = _accepted(cached)
        for request in filter(has_gate, {cached.trigger, active_request}):
            heartbeat = previous.get(request) or _Heartbeat(
                value if annotated_request == request else "", now
            )
            if annotated_request == request and value != heartbeat.value:
                heartbeat = _Heartbeat(value, now, fresh=True)
            self._seen[cached.uid][request] = heartbeat
        return self._seen.get(cached.uid, {})


def _accepted(cached: CachedCluster) -> tuple[str, str]:
    """Return the request and the name of the active pre-upgrade run; empty strings if there is none."""
    status = cached.read_status()
    attempt = status.attempt
    if attempt is None or not attempt.under_way or attempt.trigger is not Trigger.PRE_UPGRADE:
        return "", ""
    return status.last_handled_manual_trigger, attempt.name
