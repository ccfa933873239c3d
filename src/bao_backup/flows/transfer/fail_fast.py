"""A store wrapper that times out early, so that a fallback target can take the backup."""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator
from typing import Any, TypeVar, cast

from bao_backup.blocking import Call
from bao_backup.core.documents.target import Target
from bao_backup.core.errors.storage import StorageError, StorageUnreachableError
from bao_backup.core.storage.objects import Stored
from bao_backup.ports import Store

T = TypeVar("T")

#: Seconds added to the target's request timeout.
MARGIN = 45.0


def open_impatiently(open_store: Callable[[], Store], target: Target, margin: float = MARGIN) -> Store:
    """Open a store whose calls raise StorageUnreachableError once it has stalled or failed for too long."""
    return cast("Store", _Impatient(open_store, target.request_timeout_seconds + margin))


class _Impatient:
    """Wraps a store with a time budget. Each call runs in a thread, as a hung share cannot be interrupted."""

    def __init__(self, open_store: Callable[[], Store], seconds: float) -> None:
        self._seconds = seconds
        self._doing = "open the target"
        #: The total time spent in failed calls. Retries at several levels would add up to many minutes.
        self._wasted = 0.0
        self._store = self._wait(lambda _: open_store())
        self._doing = f"access {self._store.location}"

    def __getattr__(self, name: str) -> Any:
        attribute = getattr(self._store, name)
        if not callable(attribute):
            return attribute
        return lambda *arguments, **options: self._wait(lambda _: attribute(*arguments, **options))

    def put(self, key: str, chunks: Iterator[bytes]) -> Stored:
        def upload(last_progress: Any) -> Stored:
            def tracked_chunks() -> Iterator[bytes]:
                last_progress[0] = None  # a slow source is not the store's fault
                for chunk in chunks:
                    last_progress[0] = time.monotonic()
                    yield chunk
                    self._raise_if_over(0)  # an upload that timed out must not complete later
                    last_progress[0] = None
                last_progress[0] = time.monotonic()

            return self._store.put(key, tracked_chunks())

        return self._wait(upload)

    def get(self, key: str, *, etag: str | None = None) -> Iterator[bytes]:
        chunks = self._wait(lambda _: self._store.get(key, etag=etag))
        while (chunk := self._wait(lambda _: next(chunks, None))) is not None:
            yield chunk

    def list(self, prefix: str, *, after: str = "") -> Iterator[Stored]:
        def gather(last_progress: Any) -> tuple[Stored, ...]:
            objects = []
            for stored in self._store.list(prefix, after=after):
                last_progress[0] = time.monotonic()
                objects.append(stored)
            return tuple(objects)

        yield from self._wait(gather)

    def _wait(self, work: Callable[[Any], T]) -> T:
        """Run `work` in a thread and return its result, unless the time budget runs out first.

        `work` receives a one-item list. It sets the item to the time of its last progress, or to None while
        it is not waiting for the store.
        """
        self._raise_if_over(0)
        last_progress = [time.monotonic()]
        results = []
        call = Call(lambda: results.append(work(last_progress)))

        def stalled_seconds() -> float:
            progress_time = last_progress[0]
            return time.monotonic() - progress_time if progress_time else 0.0

        while not call.has_ended():
            self._raise_if_over(stalled_seconds())
        try:
            call.raise_its_error()
        except StorageError as error:
            if error.transient or isinstance(error, StorageUnreachableError):
                self._wasted += stalled_seconds()
            raise
        return results[0]

    def _raise_if_over(self, silent: float) -> None:
        """Raise StorageUnreachableError if the time budget is used up. All later calls then fail too."""
        if self._wasted + silent >= self._seconds:
            self._wasted = self._seconds
            why = f"no successful response for {self._seconds:g} s"
            raise StorageUnreachableError(
                self._doing, why, hint="check that the store or its disk is responding"
            )
