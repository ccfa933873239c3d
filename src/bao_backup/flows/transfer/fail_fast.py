"""A store that is given up soon, because another target waits for the backup."""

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

#: Seconds beyond one request's timeout.
MARGIN = 45.0


def open_impatiently(open_store: Callable[[], Store], target: Target, margin: float = MARGIN) -> Store:
    """Open a store whose calls raise StorageUnreachableError once it was silent or failing for too long."""
    return cast("Store", _Impatient(open_store, target.request_timeout_seconds + margin))


class _Impatient:
    """Each call runs in a thread of its own, since nothing interrupts a share that hangs."""

    def __init__(self, open_store: Callable[[], Store], seconds: float) -> None:
        self._seconds, self._doing = seconds, "open the target"
        #: Seconds that calls took to fail. Retries at several levels would add up to many minutes.
        self._wasted = 0.0
        self._store = self._wait(lambda _: open_store())
        self._doing = f"access {self._store.location}"

    def __getattr__(self, name: str) -> Any:
        found = getattr(self._store, name)
        if not callable(found):
            return found
        return lambda *arguments, **options: self._wait(lambda _: found(*arguments, **options))

    def put(self, key: str, chunks: Iterator[bytes]) -> Stored:
        def upload(since: Any) -> Stored:
            def watched() -> Iterator[bytes]:
                since[0] = None  # a slow source is not the store's fault
                for chunk in chunks:
                    since[0] = time.monotonic()
                    yield chunk
                    self._raise_if_over(0)  # an upload that was given up must not complete later
                    since[0] = None
                since[0] = time.monotonic()

            return self._store.put(key, watched())

        return self._wait(upload)

    def get(self, key: str, *, etag: str | None = None) -> Iterator[bytes]:
        chunks = self._wait(lambda _: self._store.get(key, etag=etag))
        while (chunk := self._wait(lambda _: next(chunks, None))) is not None:
            yield chunk

    def list(self, prefix: str, *, after: str = "") -> Iterator[Stored]:
        def gather(since: Any) -> tuple[Stored, ...]:
            def each(stored: Stored) -> Stored:
                since[0] = time.monotonic()
                return stored

            return tuple(map(each, self._store.list(prefix, after=after)))

        yield from self._wait(gather)

    def _wait(self, work: Callable[[Any], T]) -> T:
        """`work` gets a list, and sets its item to the time of its last progress, or None while it rests."""
        self._raise_if_over(0)
        since, returned = [time.monotonic()], []
        call = Call(lambda: returned.append(work(since)))

        def silence() -> float:
            return time.monotonic() - last if (last := since[0]) else 0.0

        while not call.has_ended():
            self._raise_if_over(silence())
        try:
            call.raise_its_error()
        except StorageError as error:
            if error.transient or isinstance(error, StorageUnreachableError):
                self._wasted += silence()
            raise
        return returned[0]

    def _raise_if_over(self, silent: float) -> None:
        if self._wasted + silent >= self._seconds:
            self._wasted = self._seconds
            why = f"no successful response for {self._seconds:g} s"
            raise StorageUnreachableError(
                self._doing, why, hint="check that the store or its disk is responding"
            )
