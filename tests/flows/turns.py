"""Interleaves the store calls of several programs, one call at a time, in an order that the test chooses."""

import threading
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager

from bao_backup.core.errors.storage import StorageError
from bao_backup.core.storage.facts import StoreFacts
from bao_backup.core.storage.objects import Stored
from bao_backup.core.storage.settings import ABANDONED_AFTER_SECONDS
from bao_backup.ports import Store

#: The timeout in seconds for the next turn. Only a faulty test reaches it.
LONGEST = 20


class Turns:
    """Blocks each call until it is its program's turn.

    `order` lists, in sequence, which program gets how many calls. A finished program gives up its remaining
    turns. Once the list is used up, calls pass in any order.
    """

    def __init__(self, order: Sequence[tuple[str, int]]) -> None:
        self._order = [name for name, calls in order for _ in range(calls)]
        self._ended: set[str] = set()
        self._changed = threading.Condition()
        #: The program and method of each call so far.
        self.calls: list[tuple[str, str]] = []

    @contextmanager
    def call(self, name: str, method: str) -> Iterator[None]:
        """Wait for the turn, and keep the others waiting until the call is over."""
        with self._changed:
            assert self._changed.wait_for(lambda: self._next() in (name, None), LONGEST), (
                f"{name} never had it"
            )
            self.calls.append((name, method))
            try:
                yield
            finally:
                del self._order[:1]
                self._changed.notify_all()

    def end(self, name: str) -> None:
        """Record that a program has finished and makes no more calls."""
        with self._changed:
            self._ended.add(name)
            self._changed.notify_all()

    def _next(self) -> str | None:
        while self._order and self._order[0] in self._ended:
            self._order.pop(0)
        return self._order[0] if self._order else None


class StoreInTurns:
    """One program's view of the store. An upload takes its turn after its last byte was read."""

    def __init__(self, store: Store, turns: Turns, name: str) -> None:
        self._store, self._turns, self._name = store, turns, name

    @property
    def location(self) -> str:
        return self._store.location

    @property
    def conditional(self) -> bool:
        return self._store.conditional

    def put(self, key: str, chunks: Iterator[bytes]) -> Stored:
        body = [*chunks]
        with self._turns.call(self._name, "put"):
            return self._store.put(key, iter(body))

    def create(self, key: str, body: bytes) -> Stored:
        with self._turns.call(self._name, "create"):
            return self._store.create(key, body)

    def replace(self, stored: Stored, body: bytes) -> Stored:
        with self._turns.call(self._name, "replace"):
            return self._store.replace(stored, body)

    def get(self, key: str, *, etag: str | None = None) -> Iterator[bytes]:
        with self._turns.call(self._name, "get"):
            return iter([*self._store.get(key, etag=etag)])

    def head(self, key: str) -> Stored:
        with self._turns.call(self._name, "head"):
            return self._store.head(key)

    def list(self, prefix: str, *, after: str = "") -> Iterator[Stored]:
        with self._turns.call(self._name, "list"):
            return iter([*self._store.list(prefix, after=after)])

    def delete(self, key: str) -> None:
        with self._turns.call(self._name, "delete"):
            self._store.delete(key)

    def delete_if_unchanged(self, stored: Stored) -> None:
        with self._turns.call(self._name, "delete"):
            self._store.delete_if_unchanged(stored)

    def delete_many(self, keys: Sequence[str]) -> Mapping[str, StorageError]:
        with self._turns.call(self._name, "delete"):
            return self._store.delete_many(keys)

    def sweep(self, prefix: str, dead_after: float = ABANDONED_AFTER_SECONDS) -> int:
        with self._turns.call(self._name, "sweep"):
            return self._store.sweep(prefix, dead_after)

    def describe(self) -> StoreFacts:
        with self._turns.call(self._name, "describe"):
            return self._store.describe()
