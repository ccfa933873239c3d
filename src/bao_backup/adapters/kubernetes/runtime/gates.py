"""Detects whether a request's gate is still waiting, from the heartbeat it writes into an annotation.

Only the manager's own clock is used. The first heartbeat that a manager observes does not count, since it may
be days old.
"""

from collections import defaultdict
from dataclasses import dataclass

from bao_backup.adapters.kubernetes.api.objects import GATE_ENDED
from bao_backup.adapters.kubernetes.cache.cluster import CachedCluster
from bao_backup.core.catalog.backups import Trigger
from bao_backup.core.reconcile.backup.observed import Gate
from bao_backup.core.run.request import is_gate_request
from bao_backup.ports import Clock

#: A gate that sends no heartbeat for this long has ended.
HEARTBEAT_TIMEOUT_SECONDS = 20.0


@dataclass
class _Heartbeat:
    value: str
    seen_at: float
    #: Whether it arrived after the last decision.
    fresh: bool = False


class GateTracker:
    """Tracks the gates of all clusters.

    A cluster has at most two: one waiting for its run to start, and one waiting for its run to finish.
    """

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        #: cluster's uid -> request -> its last heartbeat
        self._heartbeats: defaultdict[str, dict[str, _Heartbeat]] = defaultdict(dict)

    def poll_pending_request(self, cached: CachedCluster) -> Gate:
        """Return whether the gate of the cluster's pending request is waiting, silent or has ended.

        A gate is the command that waits for a pre-upgrade backup. This call consumes its latest heartbeat, so
        the next call returns `Gate.SILENT` unless another heartbeat has arrived. A request without a gate
        counts as waiting.
        """
        heartbeat = self._update_heartbeats(cached).get(cached.trigger)
        if heartbeat is None:
            return Gate.WAITS
        was_fresh = heartbeat.fresh
        heartbeat.fresh = False
        if self._has_ended(heartbeat):
            return Gate.ENDED
        return Gate.WAITS if was_fresh else Gate.SILENT

    def abandoned_run(self, cached: CachedCluster) -> str:
        """Return the name of the active run if its gate has ended, else an empty string."""
        request, run = _active_pre_upgrade_run(cached)
        heartbeat = self._update_heartbeats(cached).get(request)
        return run if heartbeat is not None and self._has_ended(heartbeat) else ""

    def forget(self, uid: str) -> None:
        """Forget a deleted cluster."""
        self._heartbeats.pop(uid, None)

    def _has_ended(self, heartbeat: _Heartbeat) -> bool:
        return (
            heartbeat.value == GATE_ENDED
            or self._clock.monotonic() - heartbeat.seen_at > HEARTBEAT_TIMEOUT_SECONDS
        )

    def _update_heartbeats(self, cached: CachedCluster) -> dict[str, _Heartbeat]:
        """Read the cluster's gate annotation, and return the last heartbeat of each request that has a gate.

        Only two requests are tracked: the pending one, and the one whose pre-upgrade run is active. A
        heartbeat is fresh if its value has changed since the previous call.
        """
        previous = self._heartbeats.pop(cached.uid, {})
        now = self._clock.monotonic()
        annotated_request, _, value = cached.gate.rpartition(" ")
        active_request, _ = _active_pre_upgrade_run(cached)
        for request in filter(is_gate_request, {cached.trigger, active_request}):
            heartbeat = previous.get(request) or _Heartbeat(
                value if annotated_request == request else "", now
            )
            if annotated_request == request and value != heartbeat.value:
                heartbeat = _Heartbeat(value, now, fresh=True)
            self._heartbeats[cached.uid][request] = heartbeat
        return self._heartbeats.get(cached.uid, {})


def _active_pre_upgrade_run(cached: CachedCluster) -> tuple[str, str]:
    """Return the request and the name of the active pre-upgrade run; empty strings if there is none."""
    status = cached.read_status()
    attempt = status.attempt
    if attempt is None or not attempt.under_way or attempt.trigger is not Trigger.PRE_UPGRADE:
        return "", ""
    return status.last_handled_manual_trigger, attempt.name
