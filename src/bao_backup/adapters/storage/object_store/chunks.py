"""Counts the bytes of an upload, and distinguishes errors of their source from errors of the store."""

from collections import deque
from collections.abc import Iterator

from isal.isal_zlib import crc32

from bao_backup.core.errors.storage import StorageError

#: The uploads that this process is running.
uploads: set[ChunkSource] = set()


class ChunkSource:
    """Wraps an upload's chunk iterator: counts its bytes, and records any exception that it raises."""

    def __init__(
        self, chunks: Iterator[bytes], max_size: int, *, compute_crc: bool = False, rewind_limit: int = 0
    ) -> None:
        """Wrap `chunks`, which may have at most `max_size` bytes in total.

        Up to `rewind_limit` bytes are kept in memory, so that `rewind` can replay them.
        """
        self._rewind_limit = rewind_limit
        self._rewind_buffer: list[bytes] = []
        self._chunks = chunks
        self._max_size = max_size
        self._compute_crc = compute_crc
        self._read_ahead: deque[bytes] = deque()
        self.size = 0
        #: The CRC-32 of the chunks so far.
        self.crc = 0
        self.started = self.exhausted = False
        self.error: BaseException | None = None

    def exceeds(self, size: int) -> bool:
        """Return whether the source has more than `size` bytes.

        The chunks that this reads are buffered, and iteration still yields them. Errors of the source are
        raised unchanged.
        """
        for chunk in self._chunks:
            self._read_ahead.append(chunk)
            size -= len(chunk)
            if size < 0:
                return True
        return False

    def rewind(self) -> bool:
        """Restart the iteration at the first chunk, and return True.

        Returns False, and does nothing, if more than `rewind_limit` bytes have been consumed.
        """
        if self.size > self._rewind_limit:
            return False
        self._read_ahead.extendleft(reversed(self._rewind_buffer))
        self._rewind_buffer = []
        self.size = 0
        self.crc = 0
        self.started = self.exhausted = False
        return True

    def __iter__(self) -> Iterator[bytes]:
        return self

    def __next__(self) -> bytes:
        self.started = True
        try:
            chunk = self._read_ahead.popleft() if self._read_ahead else next(self._chunks)
            self.size += len(chunk)
            if self.size <= self._rewind_limit:
                self._rewind_buffer.append(chunk)
            else:
                self._rewind_buffer.clear()
            if self._compute_crc:
                self.crc = crc32(chunk, self.crc)
            if self.size > self._max_size:
                raise StorageError(
                    "upload the snapshot",
                    f"the snapshot is larger than {self._max_size} bytes, the limit for 10,000 parts",
                    hint="raise spec.backup.target.partSize",
                )
        except StopIteration:
            self.exhausted = True
            raise
        except BaseException as error:
            self.error = error
            self._rewind_buffer.clear()  # the error's traceback keeps this object alive
            raise
        return chunk


def close_iterator(chunks: Iterator[bytes]) -> None:
    """Close an iterator if it has a `close` method."""
    close_method = getattr(chunks, "close", None)
    if close_method is not None:
        close_method()
