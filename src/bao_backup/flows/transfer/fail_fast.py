"""A store wrapper that times out early, so that a fallback target can take the backup."""

import threading
import time
from collections.abc import Callable, Iterator
from typing import Any, cast

from bao_backup.core.documents.target import Target
from bao_backup.core.errors.storage import StorageError, StorageUnreachableError
from bao_backup.core.storage.objects import Stored
from bao_backup.host.blocking import BackgroundCall
from bao_backup.ports import Store

#: Seconds added to the target's request timeout.
TIMEOUT_MARGIN = 45.0


def open_fail_fast_store(
    open_store: Callable[[], Store], target: Target, margin: float = TIMEOUT_MARGIN
) -> Store:
    """Open a store whose calls raise StorageUnreachableError once it has stalled or failed for too long.

    The limit is the target's request timeout plus `margin` seconds.
    """
    return cast("Store", _FailFastStore(open_store, target.request_timeout_seconds + margin))


def with_own_timeout[S](store: S, seconds: float) -> S:
    """Wrap `store` for optional work, which gives up after `seconds` of stalls and failures.

    That time does not count against the timeout of a fail-fast `store`. Its wrapper is bypassed, since an
    abandoned call would run on in there, and later fail all other calls.
    """
    bare = store.bare if isinstance(store, _FailFastStore) else cast("Store", store)
    return cast("S", _FailFastStore(lambda: bare, seconds))


class _FailFastStore:
    """Wraps a store, and limits the total time spent in stalled or failing calls.

    Each call runs in a thread, because a call to a hung network share cannot be interrupted.
    """

    def __init__(self, open_store: Callable[[], Store], timeout: float) -> None:
        self._timeout = timeout
        self._doing = "open the target"
        #: The total time spent in failed calls. Retries at several levels would add up to many minutes.
        self._failed_seconds = 0.0
        #: When the last of them ended. Other calls count only from then on, so that overlaps count once.
        self._failed_at = time.monotonic()
        self._lock = threading.Lock()
        self.bare = self._call_with_timeout(lambda _: open_store())
        self._doing = f"access {self.bare.location}"

    def __getattr__(self, name: str) -> Any:
        attribute = getattr(self.bare, name)
        if not callable(attribute):
            return attribute
        return lambda *arguments, **options: self._call_with_timeout(
            lambda _: attribute(*arguments, **options)
        )

    def put(self, key: str, chunks: Iterator[bytes]) -> Stored:
        """Upload like `Store.put`. Only time spent waiting for the store counts towards the timeout."""

        def upload(last_progress: Any) -> Stored:
            def tracked_chunks() -> Iterator[bytes]:
                last_progress[0] = None  # a slow source is not the store's fault
                for chunk in chunks:
                    last_progress[0] = time.monotonic()
                    yield chunk
                    self._raise_if_timed_out(0)  # an upload that timed out must not complete later
                    last_progress[0] = None
                last_progress[0] = time.monotonic()

            return self.bare.put(key, tracked_chunks())

        return self._call_with_timeout(upload)

    def get(self, key: str, *, etag: str | None = None) -> Iterator[bytes]:
        chunks = self._call_with_timeout(lambda _: self.bare.get(key, etag=etag))
        while (chunk := self._call_with_timeout(lambda _: next(chunks, None))) is not None:
            yield chunk

    def list(self, prefix: str, *, after: str = "") -> Iterator[Stored]:
        """List like `Store.list`, but all at once. Each listed object counts as progress for the timeout."""

        def gather(last_progress: Any) -> tuple[Stored, ...]:
            objects = []
            for stored in self.bare.list(prefix, after=after):
                last_progress[0] = time.monotonic()
                objects.append(stored)
            return tuple(objects)

        yield from self._call_with_timeout(gather)

    def _call_with_timeout[T](self, work: Callable[[Any], T]) -> T:
        """Run `work` in a thread and return its result, unless the time budget runs out first.

        `work` receives a one-item list. It sets the item to the time of its last progress, or to None while
        it is not waiting for the store.
        """
        self._raise_if_timed_out(0)
        last_progress = [time.monotonic()]
        results = []
        call = BackgroundCall(lambda: results.append(work(last_progress)))

        def stalled_seconds() -> float:
            progress_time = last_progress[0]
            return time.monotonic() - max(progress_time, self._failed_at) if progress_time else 0.0

        while not call.wait():
            with self._lock:
                self._raise_if_timed_out(stalled_seconds())
        try:
            call.raise_if_failed()
        except StorageError as error:
            if error.transient or isinstance(error, StorageUnreachableError):
                with self._lock:
                    self._failed_seconds += stalled_seconds()
                    self._failed_at = time.monotonic()
            raise
        return results[0]

    def _raise_if_timed_out(self, stalled_seconds: float) -> None:
        """Raise StorageUnreachableError if the store has failed or stalled for the whole timeout.

        `stalled_seconds` is how long the current call has made no progress. It is added to the time lost in
        earlier failed calls. After one timeout, all later calls fail too.
        """
        if self._failed_seconds + stalled_seconds >= self._timeout:
            self._failed_seconds = self._timeout
            why = f"no successful response for {self._timeout:g} s"
            hint = "check that the store or its disk is responding, and check firewalls and network policies"
            raise StorageUnreachableError(self._doing, why, hint=hint)
