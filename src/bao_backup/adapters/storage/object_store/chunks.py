"""Counts the bytes of an upload, and distinguishes errors of their source from errors of the store."""

from __future__ import annotations

from collections import deque
from collections.abc import Iterator

from isal.isal_zlib import crc32

from bao_backup.core.errors.storage import StorageError


class ChunkSource:
    """Wraps an upload's chunk iterator: counts its bytes, and records any exception that it raises."""

    def __init__(self, chunks: Iterator[bytes], most: int, *, summed: bool = False, held: int = 0) -> None:
        """`max_size` limits the object, in bytes. Up to `rewind_limit` bytes are buffered for `rewind`."""
        self._held = held
        self._passed: list[bytes] = []
        self._chunks = chunks
        self._most = most
        self._summed = summed
        self._ahead: deque[bytes] = deque()
        self.size = 0
        #: The CRC-32 of the chunks so far.
        self.crc = 0
        self.begun = self.ended = False
        self.raised: BaseException | None = None

    def exceeds(self, size: int) -> bool:
        """Return whether there are more than `size` bytes, by reading ahead. Raises the source's errors."""
        for chunk in self._chunks:
            self._ahead.append(chunk)
            size -= len(chunk)
            if size < 0:
                return True
        return False

    def rewind(self) -> bool:
        """Restart at the first chunk. After more than `rewind_limit` bytes, do nothing and return False."""
        if self.size > self._held:
            return False
        self._ahead.extendleft(reversed(self._passed))
        self._passed = []
        self.size = 0
        self.crc = 0
        self.begun = self.ended = False
        return True

    def __iter__(self) -> Iterator[bytes]:
        return self

    def __next__(self) -> bytes:
        self.begun = True
        try:
            chunk = self._ahead.popleft() if self._ahead else next(self._chunks)
            self.size += len(chunk)
            if self.size <= self._held:
                self._passed.append(chunk)
            else:
                self._passed.clear()
            if self._summed:
                self.crc = crc32(chunk, self.crc)
            if self.size > self._most:
                raise StorageError(
                    "upload the snapshot",
                    f"the snapshot is larger than {self._most} bytes, the limit for 10,000 parts",
                    hint="raise spec.backup.target.partSize",
                )
        except StopIteration:
            self.ended = True
            raise
        except BaseException as error:
            self.raised = error
            raise
        return chunk


def close(chunks: Iterator[bytes]) -> None:
    """Close an iterator if it has a `close` method."""
    close_method = getattr(chunks, "close", None)
    if close_method is not None:
        close_method()
