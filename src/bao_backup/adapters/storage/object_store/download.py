"""Downloads an object in chunks, resuming after broken connections."""

import time
from collections.abc import Iterator
from functools import partial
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
from bao_backup.core.storage.settings import MIB

if TYPE_CHECKING:
    # The library has these types only for type checkers.
    from obstore import GetOptions, GetResult
    from obstore.store import ObjectStore

#: The limit on consecutive attempts that make no progress.
MAX_READ_ATTEMPTS = 3

#: Bytes of each chunk.
CHUNK_BYTES = MIB


class ObjectDownload:
    """A resumable download of one object. Tracks its ETag and the bytes received."""

    def __init__(self, key: str, etag: str | None) -> None:
        self._key = key
        self.etag = etag
        self.offset = 0
        self._size: int | None = None

    @property
    def is_complete(self) -> bool:
        return self._size is not None and self.offset >= self._size

    def chunks(
        self, small_objects: SmallObjects, translator: ErrorTranslator, target: Target
    ) -> Iterator[bytes]:
        """Yield the object's chunks, resuming after transient errors. Raises StorageError."""
        doing = translator.format_action("read", self._key)
        attempts = 0
        while not self.is_complete:
            start_offset = self.offset
            try:
                chunks = small_objects.call(
                    "read", self._key, partial(self.open, small_objects.client, doing)
                )
                while True:
                    with translator.translate_errors("read", self._key):
                        chunk = next(chunks, None)
                    if chunk is None:
                        break
                    self.offset += len(chunk)
                    yield chunk
                self.check_complete(doing)
            except StorageError as error:
                attempts = 1 if self.offset > start_offset else attempts + 1
                if not (error.transient and self.etag) or attempts >= MAX_READ_ATTEMPTS:
                    raise
                time.sleep(target.first_retry_pause * 2**attempts)

    def open(self, client: ObjectStore, doing: str) -> Iterator[bytes]:
        """Request the object from the current offset, and return an iterator over its remaining chunks.

        Records the object's ETag and size. The request fails if the object no longer has the expected ETag.
        """
        options: GetOptions = {}
        if self.etag is not None:
            options["if_match"] = self.etag
        if self.offset:
            options["range"] = {"offset": self.offset}
        result: GetResult = obstore.get(client, self._key, options=options)
        meta = result.meta
        etag = normalize_etag(meta["e_tag"])
        if None not in (self.etag, etag) and etag != self.etag:
            raise ObjectChangedError(doing, "the object was replaced while it was being read")
        if result.range[0] != self.offset:
            raise InternalError(doing, f"requested byte {self.offset}, but got byte {result.range[0]}")
        self.etag = etag or self.etag
        self._size = meta["size"]
        return iter(result.stream(min_chunk_size=CHUNK_BYTES))

    def check_complete(self, doing: str) -> None:
        """Raise an error if the stream ended early."""
        if not self.is_complete:
            raise StorageUnavailableError(doing, f"the download ended at byte {self.offset} of {self._size}")
