"""A wrapper that makes chosen calls to any store fail."""

import threading
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import Literal

from bao_backup.core.errors.storage import (
    StorageError,
)
from bao_backup.core.storage.facts import StoreFacts
from bao_backup.core.storage.objects import Stored
from bao_backup.core.storage.settings import ABANDONED_AFTER_SECONDS
from bao_backup.ports import Store

Method = Literal[
    "put", "create", "replace", "get", "head", "list", "delete", "sweep", "describe", "read_tags", "exempt"
]


@dataclass(frozen=True)
class Fault:
    """A failure at one call of one method.

    Without `after` and `lost_answer`, the call fails before it has any effect.
    """

    method: Method
    error: BaseException
    #: The first failing call of this method, counted from 1. With `key`, only calls with this key (or prefix)
    #: count.
    call: int = 1
    key: str | None = None
    #: How many calls in a row fail.
    times: int = 1
    #: put and get: fail after this number of bytes. list: after this number of objects.
    after: int | None = None
    #: The call takes effect, but its response is lost.
    lost_answer: bool = False


class FaultyStore:
    """Any store, with faults. `calls` lists all calls in order: (method, key)."""

    def __init__(self, store: Store, faults: Iterable[Fault] = ()) -> None:
        self._store = store
        self._faults = tuple(faults)
        self._lock = threading.Lock()
        self.calls: list[tuple[Method, str]] = []

    @property
    def location(self) -> str:
        """The inner store's location."""
        return self._store.location

    @property
    def conditional(self) -> bool:
        """Whether the inner store supports conditional writes."""
        return self._store.conditional

    def put(self, key: str, chunks: Iterator[bytes]) -> Stored:
        """Delegate to the inner store. A fault with `after` aborts the upload."""
        fault = self._due("put", key)
        try:
            if fault is not None and fault.after is not None:
                chunks = _cut(chunks, fault.after, fault.error, len)
            return self._run(fault, lambda: self._store.put(key, chunks))
        finally:
            _close(chunks)

    def create(self, key: str, body: bytes) -> Stored:
        """Delegate to the inner store, unless a fault is due."""
        return self._run(self._due("create", key), lambda: self._store.create(key, body))

    def replace(self, stored: Stored, body: bytes) -> Stored:
        """Delegate to the inner store, unless a fault is due."""
        return self._run(self._due("replace", stored.key), lambda: self._store.replace(stored, body))

    def get(self, key: str, *, etag: str | None = None) -> Iterator[bytes]:
        """Delegate to the inner store. A fault is raised while the chunks are read."""
        fault = self._due("get", key)
        chunks = self._store.get(key, etag=etag)
        return chunks if fault is None else _cut(chunks, fault.after or 0, fault.error, len)

    def head(self, key: str) -> Stored:
        """Delegate to the inner store, unless a fault is due."""
        return self._run(self._due("head", key), lambda: self._store.head(key))

    def list(self, prefix: str, *, after: str = "") -> Iterator[Stored]:
        """Delegate to the inner store. A fault is raised while the listing is read."""
        return self._listed(prefix, self._store.list(prefix, after=after))

    def list_tiers(self, prefix: str) -> Iterator[Stored]:
        """Delegate to the inner store. Faults of `list` apply."""
        return self._listed(prefix, self._store.list_tiers(prefix))

    def read_tags(self, key: str) -> Mapping[str, str]:
        """Delegate to the inner store, unless a fault is due."""
        return self._run(self._due("read_tags", key), lambda: self._store.read_tags(key))

    def exempt(self, key: str, until: datetime | None) -> bool:
        """Delegate to the inner store, unless a fault is due."""
        return self._run(self._due("exempt", key), lambda: self._store.exempt(key, until))

    def _listed(self, prefix: str, found: Iterator[Stored]) -> Iterator[Stored]:
        fault = self._due("list", prefix)
        return found if fault is None else _cut(found, fault.after or 0, fault.error, lambda _stored: 1)

    def delete(self, key: str) -> None:
        """Delegate to the inner store, unless a fault is due."""
        self._run(self._due("delete", key), lambda: self._store.delete(key))

    def delete_if_unchanged(self, stored: Stored) -> None:
        """Delegate to the inner store. Faults of `delete` apply."""
        self._run(self._due("delete", stored.key), lambda: self._store.delete_if_unchanged(stored))

    def delete_many(self, keys: Sequence[str]) -> Mapping[str, StorageError]:
        """Delete the objects one after the other. Faults of `delete` apply to each."""
        failed: dict[str, StorageError] = {}
        for key in keys:
            try:
                self.delete(key)
            except StorageError as error:
                failed[key] = error
        return failed

    def sweep(self, prefix: str, abandoned_after: float = ABANDONED_AFTER_SECONDS) -> int:
        """Delegate to the inner store, unless a fault is due."""
        return self._run(self._due("sweep", prefix), lambda: self._store.sweep(prefix, abandoned_after))

    def now(self, prefix: str) -> datetime | None:
        """Delegate to the inner store. Faults of `describe` apply."""
        return self._run(self._due("describe", prefix), lambda: self._store.now(prefix))

    def describe(self) -> StoreFacts:
        """Delegate to the inner store, unless a fault is due."""
        return self._run(self._due("describe", ""), self._store.describe)

    def _due(self, method: Method, key: str) -> Fault | None:
        """Count the call, and return its fault."""
        with self._lock:
            self.calls.append((method, key))
            calls = list(self.calls)
        for fault in self._faults:
            if fault.method != method or fault.key not in (None, key):
                continue
            count = sum(each == method and fault.key in (None, at) for each, at in calls)
            if fault.call <= count < fault.call + fault.times:
                return fault
        return None

    def _run[T](self, fault: Fault | None, act: Callable[[], T]) -> T:
        if fault is None or fault.after is not None:
            return act()
        if fault.lost_answer:
            act()
        raise fault.error


def _cut[T](items: Iterator[T], after: int, error: BaseException, measure: Callable[[T], int]) -> Iterator[T]:
    """Yield items until their size reaches `after`, then raise the fault."""
    passed = 0
    try:
        while passed < after:
            item = next(items, None)
            if item is None:
                break
            passed += measure(item)
            yield item
        raise error
    finally:
        _close(items)


def _close[T](items: Iterator[T]) -> None:
    ending = getattr(items, "close", None)
    if ending is not None:
        ending()
