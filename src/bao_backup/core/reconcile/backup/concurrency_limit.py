"""The manager's limit on runs at once: first come, first served."""

from __future__ import annotations

from itertools import islice

from bao_backup.core.documents.status import BackupStatus
from bao_backup.core.reconcile.backup.preflight import TOO_MANY_RUNS

#: A cluster that is called and starts no run within so many seconds goes to the end of the queue.
TURN = 10.0


class ConcurrencyLimit:
    """Counts the clusters with a run, and keeps the others in a queue.

    No cluster overtakes one that waits longer, so a frequent schedule cannot keep others out.

    Attributes:
        running: the clusters that count: each from when its attempt is accepted until the attempt is over.
    """

    def __init__(self, most: int) -> None:
        """`most` is how many runs may be under way at once; 0: no limit."""
        self._most = most
        self.running: set[str] = set()
        #: Who waits, the longest first, and when (monotonic) each was called.
        self._queue: dict[str, float | None] = {}

    def admits(self, uid: str) -> bool:
        """Whether this cluster may start a run now. Its own place is free for it only if nobody waits."""
        if not self._most:
            return True
        free = max(self._most - len(self.running) + (uid in self.running), 0)
        return uid in islice(self._queue, free) if uid in self._queue else free > len(self._queue)

    def update(self, uid: str, status: BackupStatus) -> bool:
        """Count the cluster as this status says; call it before the status is written.

        Returns False, and changes nothing, where the status has a new attempt and the limit is reached.
        """
        starts = status.attempt is not None and status.attempt.under_way and uid not in self.running
        if starts and not self.admits(uid):
            return False
        self.see(uid, status)
        return True

    def see(self, uid: str, status: BackupStatus) -> None:
        """Count the cluster as its stored status says, even beyond the limit."""
        attempt, waiting = status.attempt, status.waiting
        if attempt is not None and attempt.under_way:
            self.running.add(uid)
        else:
            self.running.discard(uid)
        if waiting is not None and waiting.reason == TOO_MANY_RUNS:
            self._queue.setdefault(uid, None)
        else:
            self._queue.pop(uid, None)

    def remove(self, uid: str) -> None:
        """The cluster does not exist any more."""
        self.running.discard(uid)
        self._queue.pop(uid, None)

    def call_next(self, now: float) -> set[str]:
        """The clusters whose turn has come since the last call; `now` is monotonic."""
        for uid, called in tuple(self._queue.items()):
            if called is not None and now - called > TURN:
                del self._queue[uid]
                self._queue[uid] = None
        called_now = {uid for uid in islice(self._queue, self._free()) if self._queue[uid] is None}
        self._queue.update(dict.fromkeys(called_now, now))
        return called_now

    def _free(self) -> int:
        return max(self._most - len(self.running), 0)
