"""Sends the store requests for the next few items in the background, while the caller works on one."""

import math
import time
from collections import deque
from collections.abc import Callable, Generator, Iterable
from concurrent.futures import FIRST_COMPLETED, Future, wait
from functools import partial
from typing import NamedTuple

from bao_backup.core.errors.storage import StorageError
from bao_backup.core.storage.settings import MIB
from bao_backup.flows.cancellation import MAX_SLEEP_SECONDS, Cancellation
from bao_backup.flows.storage.read import CONCURRENCY
from bao_backup.host.futures import start_in_background

#: The number of calls at a time. Each also spends time on checking its response, so it takes a few more of
#: them to keep `CONCURRENCY` requests in flight.
MAX_CALLS = CONCURRENCY + 2
#: The default limit on the bytes that are fetched ahead.
MAX_PREFETCHED_BYTES = 16 * MIB
#: There are more items than requests in flight, so that one slow response does not hold up the others.
MAX_PREFETCHED_ITEMS = 3 * MAX_CALLS
#: This much may be fetched ahead on any line.
MIN_PREFETCHED_BYTES = MIB // 4
#: Roughly how many seconds the calls in flight may delay each other.
MAX_QUEUE_SECONDS = 5.0
#: A shorter share of that time counts as this much, because a short burst says little about a line.
MIN_OBSERVED_SHARE = 0.25


class _Call[T, R](NamedTuple):
    item: T
    size: int
    started: float
    future: Future[R]


class _Line:
    """Estimates how many bytes may be in flight, from those that the line has just carried.

    Transfers share a slow line. Too many at once would all time out, where one at a time succeeds.
    """

    def __init__(self, limit: int) -> None:
        self._limit = limit
        self._transfers: deque[tuple[float, int]] = deque(maxlen=MAX_PREFETCHED_ITEMS)
        #: The duration of the quickest call, which stands for one that waited for no other.
        self._min_seconds = math.inf
        self._first_start = math.inf
        self.max_bytes = MIN_PREFETCHED_BYTES

    def record(self, size: int, started: float) -> None:
        """Update `max_bytes` after a successful call."""
        now = time.monotonic()
        self._transfers.append((now, size))
        self._min_seconds = min(self._min_seconds, now - started)
        since = now - self._min_seconds - MAX_QUEUE_SECONDS
        carried = sum(size for ended, size in self._transfers if ended > since)
        # During the first seconds, the rate so far stands for the rest of them.
        self._first_start = min(self._first_start, started)
        share = min((now - self._first_start) / MAX_QUEUE_SECONDS, 1)
        expected = int(carried / max(share, MIN_OBSERVED_SHARE))
        self.max_bytes = min(max(expected, MIN_PREFETCHED_BYTES), self._limit)


def prefetch[T, R](
    fetch: Callable[[T], R],
    items: Iterable[T],
    cancellation: Cancellation,
    size: Callable[[T], int] = lambda _item: 0,
    *,
    max_bytes: int = MAX_PREFETCHED_BYTES,
    concurrency: int = MAX_CALLS,
    grace: float = 0.0,
) -> Generator[tuple[T, Future[R]]]:
    """Call `fetch` for the items concurrently, and yield each item with its finished call, in order.

    No request is in flight while the caller handles a failed call, or an item of more than `max_bytes`.
    So its own requests get through to a store that throttles. Each transient failure halves the concurrency.
    The first item is fetched alone, so stopping there wastes nothing.

    Only a successful call counts as progress of the run. After a cancellation, or when the generator is
    closed, the calls in flight have `grace` seconds to end.
    """
    upcoming = deque(items)
    pending: deque[_Call[T, R]] = deque()
    running: set[Future[R]] = set()
    failed: set[Future[R]] = set()
    line = _Line(max_bytes)
    max_pending = 1

    def has_room() -> bool:
        fits = sum(call.size for call in pending) + size(upcoming[0]) <= line.max_bytes
        return fits and len(pending) < max_pending and len(running) < concurrency

    try:
        while upcoming or pending:
            cancellation.check_while_waiting()
            finished = set(filter(Future.done, running))
            running -= finished
            failed.update(filter(Future.exception, finished))
            while not pending or (upcoming and not failed and has_room()):
                item = upcoming.popleft()
                future = start_in_background(partial(fetch, item))
                pending.append(_Call(item, size(item), time.monotonic(), future))
                running.add(future)
            item, item_size, started, future = pending[0]
            if future in running or (future in failed and running):
                wait(running, MAX_SLEEP_SECONDS, FIRST_COMPLETED)
                continue
            if is_transient(future.exception()):
                concurrency = max(concurrency // 2, 1)
            if future not in failed and item_size <= max_bytes:
                line.record(item_size, started)
                cancellation.record_progress()
            pending.popleft()
            failed.discard(future)
            max_pending = min(2 * max_pending, MAX_PREFETCHED_ITEMS)
            yield item, future
    finally:
        wait(running, grace)


def is_transient(error: BaseException | None) -> bool:
    """Whether a request failed in a way that the other requests in flight may have caused."""
    return isinstance(error, StorageError) and error.transient
