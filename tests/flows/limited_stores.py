"""Fake stores that keep objects intact, but each lack one feature or guarantee of a normal store."""

from collections.abc import Iterator

from msgspec.structs import replace
from tests.fakes.store import FaultyStore, MemoryStore

from bao_backup.core.errors.storage import StorageDeniedError
from bao_backup.core.storage.objects import Stored
from bao_backup.ports import Store


class MisreadStore(FaultyStore):
    """Corrupts the last byte in the first `times` reads of one object. The stored object stays intact."""

    def __init__(self, store: Store, key: str, *, times: int) -> None:
        super().__init__(store)
        self._key = key
        self._times = times

    def get(self, key: str, *, etag: str | None = None) -> Iterator[bytes]:
        body = b"".join(super().get(key, etag=etag))
        wrong = key == self._key and self.calls.count(("get", key)) <= self._times
        yield body[:-1] + bytes([body[-1] ^ 1]) if wrong else body


class OverwritingStore(MemoryStore):
    """Ignores write conditions: a second object with the same key replaces the first."""

    def create(self, key: str, body: bytes) -> Stored:
        self.delete(key)
        return super().create(key, body)


class UnconditionalStore(MemoryStore):
    """Reports that it has no conditional writes, so callers check for an object before they write it."""

    @property
    def conditional(self) -> bool:
        return False


class RenamingStore(MemoryStore):
    """Returns an ETag for an upload that differs from the stored object's ETag."""

    def put(self, key: str, chunks: Iterator[bytes]) -> Stored:
        return replace(super().put(key, chunks), etag='"of-the-upload"')


class ReceiptlessStore(MemoryStore):
    """Denies the creation of small objects, such as receipts, while `refusing` is true."""

    refusing = True

    def create(self, key: str, body: bytes) -> Stored:
        if self.refusing:
            raise StorageDeniedError(f"create {self.location}/{key}", "the store does not allow it")
        return super().create(key, body)
