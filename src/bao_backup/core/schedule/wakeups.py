"""A priority queue of clusters, by the time of their next reconciliation."""

import heapq
from datetime import datetime


class WakeupQueue:
    """One wake-up time for each name. A new time replaces the old one."""

    def __init__(self) -> None:
        self._heap: list[tuple[datetime, str]] = []
        self._wakeup_times: dict[str, datetime] = {}

    def set(self, name: str, moment: datetime | None) -> None:
        """Set the wake-up time of `name`. None cancels it."""
        if moment is None:
            self._wakeup_times.pop(name, None)
        else:
            self._wakeup_times[name] = moment
            heapq.heappush(self._heap, (moment, name))

    def bring_forward(self, name: str, moment: datetime) -> None:
        """Wake `name` at this moment, unless it wakes earlier."""
        current = self._wakeup_times.get(name)
        if current is None or moment < current:
            self.set(name, moment)

    def pop_due(self, now: datetime) -> list[str]:
        """Remove and return the names that are due, earliest first."""
        due = []
        while (first := self._peek()) is not None and first[0] <= now:
            _, name = heapq.heappop(self._heap)
            del self._wakeup_times[name]
            due.append(name)
        return due

    def next(self) -> datetime | None:
        """Return the earliest wake-up time, or None."""
        first = self._peek()
        return first[0] if first else None

    def _peek(self) -> tuple[datetime, str] | None:
        """Return the earliest current entry, discarding stale ones from the top of the heap."""
        while self._heap:
            moment, name = self._heap[0]
            if self._wakeup_times.get(name) == moment:
                return moment, name
            heapq.heappop(self._heap)  # replaced or cancelled
        return None
