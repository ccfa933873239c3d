"""Sends the store requests for the next few items in the background, while the caller works on one."""

import traceback
from collections import deque
from collections.abc import Callable, Iterable, Iterator
from concurrent.futures import FIRST_COMPLETED, Future, wait
from functools import partial

from bao_backup.core.errors.storage import StorageError
from bao_backup.core.storage.settings import MIB
from bao_backup.flows.cancellation import MAX_SLEEP_SECONDS, Cancellation
from bao_backup.flows.storage.read import CONCURRENCY
from bao_backup.host.blocking import BackgroundCall

#: The number of calls at a time. Each also spends time on checking its response, so it takes a few more of
#: them to keep `CONCURRENCY` requests in flight.
MAX_CALLS = CONCURRENCY + 2
#: The limits on what is fetched ahead. There are more items than requests in flight, so that one slow
#: response does not hold up the others.
MAX_PREFETCHED_BYTES = 16 * MIB
MAX_PREFETCHED_ITEMS = 3 * MAX_CALLS


def prefetch[T, R](
    fetch: Callable[[T], R],
    items: Iterable[T],
    cancellation: Cancellation,
    size: Callable[[T], int] = lambda _item: 0,
) -> Iterator[tuple[T, Future[R]]]:
    """Call `fetch` for the items concurrently, and yield each item with its finished call, in order.

    No request is in flight while the caller handles a failed call, or an item whose `size` exceeds the limit.
    So its own requests get through to a store that throttles. Each transient failure halves the concurrency.

    The first item is fetched alone, and each consumed item allows one more, so stopping early wastes little.
    """
    upcoming = deque(items)
    pending: deque[tuple[T, Future[R]]] = deque()
    running: set[Future[R]] = set()
    failed: set[Future[R]] = set()
    pending_bytes = 0
    max_pending = 1
    concurrency = MAX_CALLS

    def has_room() -> bool:
        fits = pending_bytes + size(upcoming[0]) <= MAX_PREFETCHED_BYTES
        return fits and len(pending) < max_pending and len(running) < concurrency

    while upcoming or pending:
        cancellation.raise_if_cancelled()
        finished = set(filter(Future.done, running))
        running -= finished
        failed.update(filter(Future.exception, finished))
        while not pending or (upcoming and not failed and has_room()):
            item = upcoming.popleft()
            call = _start(partial(fetch, item))
            pending.append((item, call))
            running.add(call)
            pending_bytes += size(item)
        item, call = pending[0]
        if call in running or (call in failed and running):
            wait(running, MAX_SLEEP_SECONDS, FIRST_COMPLETED)
            continue
        if is_transient(call.exception()):
            concurrency = max(concurrency // 2, 1)
        pending.popleft()
        failed.discard(call)
        pending_bytes -= size(item)  # before the caller can change the item
        max_pending = min(max_pending + 1, MAX_PREFETCHED_ITEMS)
        yield item, call


def is_transient(error: BaseException | None) -> bool:
    """Whether a request failed in a way that the other requests in flight may have caused."""
    return isinstance(error, StorageError) and error.transient


def _start[R](work: Callable[[], R]) -> Future[R]:
    """Start `work` in the background. Unlike a pool's thread, it cannot keep the process from exiting."""
    call = Future[R]()

    def run() -> None:
        try:
            call.set_result(work())
        except BaseException as error:  # noqa: BLE001 - the caller of `result` raises it
            traceback.clear_frames(error.__traceback__)  # they hold what was fetched
            call.set_exception(error)

    BackgroundCall(run)
    return call
