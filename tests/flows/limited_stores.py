"""Stores that keep objects well, and lack something that others have."""

from __future__ import annotations

from collections.abc import Iterator

from msgspec.structs import replace
from tests.fakes.store import FaultyStore, MemoryStore

from bao_backup.core.errors.storage import StorageDeniedError
from bao_backup.core.storage.objects import Stored
from bao_backup.ports import Store


class MisreadStore(FaultyStore):
    """The first readings of one object arrive with a wrong last byte. The object itself stays whole."""

    def __init__(self, store: Store, key: str, *, times: int) -> None:
        super().__init__(store)
        self._key = key
        self._times = times

    def get(self, key: str, *, etag: str | None = None) -> Iterator[bytes]:
        body = b"".join(super().get(key, etag=etag))
        wrong = key == self._key and self.calls.count(("get", key)) <= self._times
        yield body[:-1] + bytes([body[-1] ^ 1]) if wrong else body


class OverwritingStore(MemoryStore):
    """It ignores conditions: a second object with the same key replaces the first."""

    def create(self, key: str, body: bytes) -> Stored:
        self.delete(key)
        return super().create(key, body)


class UnconditionalStore(MemoryStore):
    """It has refused a condition, so that objects are looked for before they are written."""

    @property
    def conditional(self) -> bool:
        return False


class RenamingStore(MemoryStore):
    """The ETag at the end of an upload differs from the object's ETag afterwards."""

    def put(self, key: str, chunks: Iterator[bytes]) -> Stored:
        return replace(super().put(key, chunks), etag='"of-the-upload"')


class ReceiptlessStore(MemoryStore):
    """It refuses to create small objects after a test requests it."""

    refusing = True

    def create(self, key: str, body: bytes) -> Stored:
        if self.refusing:
            raise StorageDeniedError(f"create {self.location}/{key}", "the store does not allow it")
        return super().create(key, body)
