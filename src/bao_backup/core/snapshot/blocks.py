"""Splits a stream into blocks, each with the digest of the stream up to its end.

The digests from a first pass verify each block of a second pass before it is sent. A single digest at the end
would be too late: a server accepts a complete snapshot even if more data follows it.
"""

import hashlib
from typing import NamedTuple

#: In bytes. Each block needs 32 bytes of memory for its digest.
BLOCK_SIZE = 1 << 20


class Block(NamedTuple):
    """A part of the stream."""

    content: bytes
    #: SHA-256 of the stream up to the end of this block.
    digest: bytes


class BlockSplitter:
    """Splits chunks of any size into blocks of `size` bytes."""

    def __init__(self, size: int = BLOCK_SIZE) -> None:
        self._size = size
        self._digest = hashlib.sha256()
        self._buffer: list[bytes] = []
        self._free_bytes = size

    def feed(self, chunk: bytes) -> list[Block]:
        """Add a chunk, and return the complete blocks."""
        blocks = []
        while len(chunk) >= self._free_bytes:
            self._append(chunk[: self._free_bytes])
            chunk = chunk[self._free_bytes :]
            blocks.append(self.flush())
        if chunk:
            self._append(chunk)
            self._free_bytes -= len(chunk)
        return blocks

    def flush(self) -> Block:
        """Return the buffered bytes as a block. It is empty if the stream is at a block boundary."""
        block = Block(b"".join(self._buffer), self._digest.digest())
        self._buffer = []
        self._free_bytes = self._size
        return block

    def _append(self, piece: bytes) -> None:
        self._digest.update(piece)
        self._buffer.append(piece)
