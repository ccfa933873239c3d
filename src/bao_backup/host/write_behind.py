"""Sends a large file to the disk while it is still being written, so that little is left for `fsync`."""

import io
import os
from collections.abc import Buffer
from contextlib import suppress

#: After this many bytes, the kernel is told to start writing them to the disk.
_WRITE_BEHIND_BYTES = 16 << 20


class WriteBehind:
    """Counts the bytes that are appended to a new file, and starts their writeback."""

    def __init__(self, descriptor: int) -> None:
        self._descriptor = descriptor
        self._size = 0
        self._writeback_offset = 0

    def add(self, count: int) -> None:
        """Record that `count` more bytes were written."""
        self._size += count
        if self._size - self._writeback_offset >= _WRITE_BEHIND_BYTES and hasattr(os, "posix_fadvise"):
            # On the whole file, this also frees the pages that are written. They cost less than new ones.
            with suppress(OSError):  # `fsync` reports all errors
                os.posix_fadvise(self._descriptor, 0, 0, os.POSIX_FADV_DONTNEED)
            self._writeback_offset = self._size


class WriteBehindFile(io.BufferedWriter):
    """A buffered file with `WriteBehind`. It takes over the descriptor."""

    def __init__(self, descriptor: int) -> None:
        super().__init__(io.FileIO(descriptor, "wb"))
        self._write_behind = WriteBehind(descriptor)

    def write(self, buffer: Buffer, /) -> int:
        """Append the bytes, and return their number."""
        count = super().write(buffer)
        self._write_behind.add(count)
        return count
