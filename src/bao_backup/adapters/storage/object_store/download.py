"""Downloads an object in chunks, resuming after broken connections."""

import time
from collections import deque
from collections.abc import Callable, Generator, Iterator
from typing import TYPE_CHECKING

import obstore

from bao_backup.adapters.storage.errors.translate import ErrorTranslator
from bao_backup.adapters.storage.object_store.conditional_writes import SmallObjects, normalize_etag
from bao_backup.core.documents.target import Target
from bao_backup.core.errors.base import InternalError
from bao_backup.core.errors.storage import (
    ObjectChangedError,
    StorageError,
    StorageUnavailableError,
)
from bao_backup.core.storage.settings import MIB, MIN_RANGED_BYTES

if TYPE_CHECKING:
    # The library has these types only for type checkers.
    from obstore import GetOptions, GetResult
    from obstore.store import ObjectStore

#: The limit on consecutive attempts that make no progress.
MAX_READ_ATTEMPTS = 3

#: Bytes of each chunk.
CHUNK_BYTES = MIB
#: An attempt that fails before it has read this much may have taken too many connections.
STEADY_BYTES = 64 * MIB


class ObjectDownload:
    """A resumable download of one object. Tracks its ETag and the bytes received."""

    def __init__(
        self,
        key: str,
        etag: str | None,
        small_objects: SmallObjects,
        translator: ErrorTranslator,
        range_client: Callable[[], ObjectStore],
    ) -> None:
        self._key = key
        self._etag = etag
        self._small_objects = small_objects
        self._translator = translator
        self._range_client = range_client
        self._doing = translator.format_action("read", key)
        self._offset = 0
        self._size: int | None = None
        self._may_use_ranges = True

    def chunks(self, target: Target) -> Iterator[bytes]:
        """Yield the object's chunks, resuming after transient errors. Raises StorageError."""
        attempts = 0
        while self._size is None or self._offset < self._size:
            start_offset = self._offset
            try:
                for chunk in self._small_objects.call("read", self._key, self._open):
                    self._offset += len(chunk)
                    yield chunk
            except StorageError as error:
                self._may_use_ranges = self._offset - start_offset >= STEADY_BYTES
                attempts = 1 if self._offset > start_offset else attempts + 1
                if not (error.transient and self._etag) or attempts >= MAX_READ_ATTEMPTS:
                    raise
                time.sleep(target.first_retry_pause * 2**attempts)

    def _open(self) -> Iterator[bytes]:
        """Request the object from the current offset, and return an iterator over its remaining chunks.

        Records the object's ETag and size. Without an ETag, ranges could come from different versions.
        """
        options: GetOptions = {"range": {"offset": self._offset}} if self._offset else {}
        result = self._get(self._small_objects.client, self._offset, options)
        self._etag = normalize_etag(result.meta["e_tag"]) or self._etag
        self._size = size = result.meta["size"]
        stream = self._stream(result, size)
        if self._etag is None or size - self._offset < MIN_RANGED_BYTES or not self._may_use_ranges:
            return stream
        # Only loaded for large objects.
        from bao_backup.adapters.storage.object_store.ranges import RangedRead  # noqa: PLC0415

        return RangedRead(self._read_range, self._offset, size).chunks(stream)

    def _read_range(self, start: int, end: int) -> deque[bytes]:
        with self._translator.translate_errors("read", self._key):
            result = self._get(self._range_client(), start, {"range": (start, end)})
        return deque(self._stream(result, end))

    def _get(self, client: ObjectStore, start: int, options: GetOptions) -> GetResult:
        """Request bytes from `start` on. The request fails if the object no longer has the expected ETag."""
        if self._etag is not None:
            options["if_match"] = self._etag
        result = obstore.get(client, self._key, options=options)
        etag = normalize_etag(result.meta["e_tag"])
        if None not in (self._etag, etag) and etag != self._etag:
            raise ObjectChangedError(self._doing, "the object was replaced while it was being read")
        if result.range[0] != start:
            raise InternalError(self._doing, f"requested byte {start}, but got byte {result.range[0]}")
        return result

    def _stream(self, result: GetResult, end: int) -> Generator[bytes]:
        """Yield the body of a response, and raise an error if it ends before the byte `end`."""
        offset = result.range[0]
        with self._translator.translate_errors("read", self._key):
            for chunk in result.stream(min_chunk_size=CHUNK_BYTES):
                offset += len(chunk)
                yield chunk
        if offset < end:
            why = f"the download ended at byte {offset} of {self._size}"
            raise StorageUnavailableError(self._doing, why)
