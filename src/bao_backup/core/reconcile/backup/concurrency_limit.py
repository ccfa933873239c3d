"""The manager's limit on concurrent runs, with a first-come, first-served queue."""

from itertools import islice

from bao_backup.core.documents.status import BackupStatus
from bao_backup.core.reconcile.backup.preflight import TOO_MANY_RUNS

#: A cluster that is woken but starts no run within this time moves to the back of the queue.
TURN_TIMEOUT_SECONDS = 10.0


class ConcurrencyLimit:
    """Tracks the clusters that have an active run, and queues those that wait for one.

    No cluster overtakes one that has waited longer, so a frequent schedule cannot starve the others.

    Attributes:
        running: the clusters that count against the limit, from accepting an attempt until it ends.
    """

    def __init__(self, max_runs: int) -> None:
        """Allow up to `max_runs` concurrent runs; 0 means no limit."""
        self._max_runs = max_runs
        self.running: set[str] = set()
        #: The waiting clusters, oldest first, with the monotonic time at which each was woken.
        self._queue: dict[str, float | None] = {}

    def admits(self, uid: str) -> bool:
        """Return whether the cluster may start a run now.

        A cluster that is already running may reuse its capacity only if no queued cluster needs it.
        """
        if not self._max_runs:
            return True
        capacity = max(self._max_runs - len(self.running) + (uid in self.running), 0)
        if uid in self._queue:
            return uid in islice(self._queue, capacity)
        return capacity > len(self._queue)

    def try_track(self, uid: str, status: BackupStatus) -> bool:
        """Track the cluster's new status if the limit allows it. Call this before saving the status.

        Returns False, and changes nothing, if the status has a new attempt and the limit is reached.
        """
        starts_run = status.attempt is not None and status.attempt.under_way and uid not in self.running
        if starts_run and not self.admits(uid):
            return False
        self.track(uid, status)
        return True

    def track(self, uid: str, status: BackupStatus) -> None:
        """Track the cluster as running, queued or idle according to `status`, even beyond the limit."""
        attempt = status.attempt
        waiting = status.waiting
        if attempt is not None and attempt.under_way:
            self.running.add(uid)
        else:
            self.running.discard(uid)
        self.set_waiting(uid, waiting=waiting is not None and waiting.reason == TOO_MANY_RUNS)

    def set_waiting(self, uid: str, *, waiting: bool) -> None:
        """Add the cluster to the queue, or remove it. One that is queued already keeps its place."""
        if waiting:
            self._queue.setdefault(uid, None)
        else:
            self._queue.pop(uid, None)

    def remove(self, uid: str) -> None:
        """Stop tracking a deleted cluster."""
        self.running.discard(uid)
        self._queue.pop(uid, None)

    def wake_next(self, now: float) -> set[str]:
        """Return the uids of the queued clusters that may start a run and have not been woken yet.

        They are marked as woken at `now`, a monotonic time. A cluster that is still queued
        `TURN_TIMEOUT_SECONDS` after it was woken moves to the back of the queue.
        """
        for uid, woken_at in tuple(self._queue.items()):
            if woken_at is not None and now - woken_at > TURN_TIMEOUT_SECONDS:
                del self._queue[uid]
                self._queue[uid] = None
        to_wake = {uid for uid in islice(self._queue, self._free_capacity()) if self._queue[uid] is None}
        self._queue.update(dict.fromkeys(to_wake, now))
        return to_wake

    def _free_capacity(self) -> int:
        return max(self._max_runs - len(self.running), 0)
