"""The manager's loop: reconciles each cluster, or restore, when it is due or has changed."""

import asyncio
from collections.abc import Awaitable, Callable, Iterable
from contextlib import suppress
from datetime import datetime, timedelta
from zlib import crc32

from bao_backup.core.errors.base import BaoBackupError, InternalError
from bao_backup.core.schedule.wakeups import WakeupQueue
from bao_backup.ports import Clock

#: Each cluster is reconciled at least this often, even if nothing seems to change.
RESYNC_PERIOD = timedelta(minutes=5)
#: The shortest requeue delay that a decision can request.
MIN_REQUEUE_DELAY = timedelta(milliseconds=50)
#: The backoff after an error, doubled each time up to the maximum.
INITIAL_BACKOFF = timedelta(seconds=1)
MAX_BACKOFF = timedelta(minutes=1)
#: If the clock goes back by more than this, it is assumed to have been reset.
CLOCK_RESET_THRESHOLD = timedelta(seconds=1)


class Manager:
    """A work queue that reconciles all tracked clusters, without letting one cluster delay the rest.

    Args:
        reconcile: reconciles a uid, and returns when to requeue it (None: only when it changes).
        clock: the source of time.
        on_error: called with the uid and the error of each failed reconcile.
        workers: the number of concurrent reconciles. A uid is handled by one worker at a time.
        max_sleep: the loop wakes at least this often, in seconds, to show that it is alive and to detect
            a clock reset.
    """

    def __init__(
        self,
        reconcile: Callable[[str], Awaitable[datetime | None]],
        clock: Clock,
        on_error: Callable[[str, BaoBackupError], None],
        *,
        workers: int = 8,
        max_sleep: float = 1.0,
    ) -> None:
        self._reconcile = reconcile
        self._clock = clock
        self._on_error = on_error
        self._max_sleep = max_sleep
        self._wakeups = WakeupQueue()
        self._tracked: set[str] = set()
        self._backoffs: dict[str, timedelta] = {}
        self._workers = workers
        self._queue: asyncio.Queue[str] = asyncio.Queue()
        #: The uids that are queued or being reconciled.
        self._in_flight: set[str] = set()
        #: The uids that changed while in flight, and need another reconcile.
        self._dirty: set[str] = set()
        self._changed = asyncio.Event()
        self._latest_time = clock.now()
        #: The monotonic time of the loop's last iteration.
        self.alive_at = clock.monotonic()
        self.iterations = 0

    def set_tracked(self, uids: Iterable[str]) -> None:
        """Track exactly these uids, adding and removing as needed."""
        desired = set(uids)
        for uid in self._tracked - desired:
            self.remove(uid)
        for uid in desired - self._tracked:
            self.add(uid)

    def add(self, uid: str) -> None:
        """Track this uid, and queue it for a reconcile."""
        self._tracked.add(uid)
        self.requeue((uid,))

    def remove(self, uid: str) -> None:
        """Stop tracking this uid."""
        self._tracked.discard(uid)
        self._wakeups.set(uid, None)
        self._backoffs.pop(uid, None)

    def requeue(self, uids: Iterable[str]) -> None:
        """Queue these uids for an immediate reconcile. Untracked uids are ignored."""
        for uid in uids:
            if uid in self._tracked:
                self._wakeups.bring_forward(uid, self._clock.now())
                self._changed.set()

    async def wait_until_idle(self, poll_interval: float) -> None:
        """Wait until the queue is empty, or has made no progress for `poll_interval` seconds."""
        previous_count = -1
        while not self.iterations or (self._in_flight and len(self._in_flight) != previous_count):
            previous_count = len(self._in_flight)
            await asyncio.sleep(poll_interval)

    async def run(self, stop: asyncio.Event) -> None:
        """Reconcile until `stop` is set."""
        tasks = [asyncio.create_task(self._run_worker()) for _ in range(self._workers)]
        tasks.append(asyncio.create_task(self._wake_on_stop(stop)))
        try:
            while not stop.is_set():
                self.iterations += 1
                self.alive_at = self._clock.monotonic()
                self._resync_on_clock_reset()
                self._changed.clear()
                for uid in self._wakeups.pop_due(self._clock.now()):
                    self._enqueue(uid)
                await self._sleep()
        finally:
            # Cancelling is safe at any point: the next decision repeats the missing actions.
            for task in tasks:
                task.cancel()
            await asyncio.gather(*tasks, return_exceptions=True)

    async def _wake_on_stop(self, stop: asyncio.Event) -> None:
        await stop.wait()
        self._changed.set()

    def _resync_on_clock_reset(self) -> None:
        """Requeue everything if the clock was set back, since all requeue times are then too late."""
        now = self._clock.now()
        if now < self._latest_time - CLOCK_RESET_THRESHOLD:
            for uid in self._tracked:
                self._wakeups.set(uid, now)
            self._latest_time = now
        self._latest_time = max(self._latest_time, now)

    def _enqueue(self, uid: str) -> None:
        if uid in self._in_flight:
            self._dirty.add(uid)
        else:
            self._in_flight.add(uid)
            self._queue.put_nowait(uid)

    async def _run_worker(self) -> None:
        while True:
            await self._process(await self._queue.get())
            # Yield to the event loop: a reconcile may never await, and thousands in a row would starve it.
            await asyncio.sleep(0)

    async def _process(self, uid: str) -> None:
        """Reconcile a dequeued uid and schedule its next reconcile, immediately if it changed meanwhile."""
        requeue_at = self._clock.now()
        try:
            if uid in self._tracked:
                requeue_at = await self._reconcile_once(uid)
        finally:
            self._in_flight.discard(uid)
        if uid in self._dirty:
            self._dirty.discard(uid)
            requeue_at = self._clock.now()
        if uid in self._tracked:
            self._wakeups.bring_forward(uid, requeue_at)
            self._changed.set()

    async def _reconcile_once(self, uid: str) -> datetime:
        """Reconcile the uid and return when to requeue it, with exponential backoff after an error."""
        now = self._clock.now()
        try:
            requeue_at = await self._reconcile(uid)
        except BaoBackupError as error:
            if uid in self._tracked:  # otherwise it was deleted meanwhile
                self._on_error(uid, error)
        except Exception as error:  # noqa: BLE001 - an error of one cluster must not stop the others
            wrapped = InternalError(f"manage {uid}", type(error).__name__)
            wrapped.__cause__ = error
            self._on_error(uid, wrapped)
        else:
            self._backoffs.pop(uid, None)
            resync_at = now + _jittered_resync_period(uid)
            return max(min(requeue_at, resync_at), now + MIN_REQUEUE_DELAY) if requeue_at else resync_at
        backoff = self._backoffs.get(uid, INITIAL_BACKOFF)
        self._backoffs[uid] = min(backoff * 2, MAX_BACKOFF)
        return self._clock.now() + backoff

    async def _sleep(self) -> None:
        """Wait for the next wake-up, or until something changes."""
        next_wakeup = self._wakeups.next()
        seconds = self._max_sleep
        if next_wakeup is not None:
            seconds = min(max((next_wakeup - self._clock.now()).total_seconds(), 0.0), seconds)
        with suppress(TimeoutError):
            async with asyncio.timeout(seconds):
                await self._changed.wait()


def _jittered_resync_period(uid: str) -> timedelta:
    """Return the uid's resync period, between 50% and 100% of `RESYNC_PERIOD`.

    It differs between clusters, so that thousands of them are not reconciled at the same time.
    """
    return RESYNC_PERIOD * (0.5 + crc32(uid.encode()) / 2**33)
