"""Reads the records of a snapshot one by one: key, size of the value, and its digest.

Reads `state.bin` in constant memory: large values are hashed in pieces. Records come
sorted by key, as bbolt stores them.
"""

import hashlib
from collections.abc import Iterable, Iterator
from typing import NamedTuple

from bao_backup.core.errors.verification import ArchiveError
from bao_backup.core.snapshot.reader import ArchiveReader
from bao_backup.core.snapshot.record_format import (
    KEY_TAG,
    MAX_KEY_BYTES,
    TERM_SIZE,
    VALUE_TAG,
    invalid_record_error,
    is_encrypted,
    read_varint,
)
from bao_backup.core.snapshot.tar import READING_ARCHIVE

#: How many compressed bytes are read at a time. The records of up to twice as many are held in memory.
STEP_BYTES = 128 << 10
#: The size of the BLAKE2b digests in bytes.
DIGEST_SIZE = 16
#: A value up to this size serves as its own digest: comparing it is much faster than hashing it.
MAX_UNHASHED_BYTES = 512 << 10
#: Length, tag and length, each varint at most five bytes, and the longest key.
_MAX_HEADER_BYTES = MAX_KEY_BYTES + 32


class Record(NamedTuple):
    """One record of `state.bin`, to be compared with another."""

    key: bytes
    #: Bytes of the value.
    size: int
    #: A small value itself, else its BLAKE2b-128.
    digest: bytes
    #: Whether the value is encrypted by the barrier. Its nonce makes each write unique.
    encrypted: bool


class _NoDigest:
    """A no-op digest that skips the SHA-256 of the whole archive, which is not needed here."""

    def update(self, chunk: bytes, /) -> None:
        pass

    def hexdigest(self) -> str:
        return ""


class _SmallValue(bytearray):
    """A buffer with the interface of a hash, whose digest is the value itself."""

    update = bytearray.extend

    def digest(self) -> bytes:
        return bytes(self)


def read_records(chunks: Iterable[bytes]) -> Iterator[Record]:
    """Yield the records of a complete snapshot archive, read from its chunks.

    The archive is verified at the same time: after the last record, the snapshot is known to be complete.
    Raises ArchiveError for an invalid archive, and for invalid or unsorted records.
    """
    parser = RecordParser()
    archive = ArchiveReader(on_state=parser.feed, with_inventory=False, digest=_NoDigest())
    for chunk in chunks:
        for _ in archive.feed_in_steps(chunk, STEP_BYTES):
            yield from parser.drain()
    archive.finish()
    parser.finish()


class RecordParser:
    """Parses `state.bin` in pieces of any size. `drain` returns the complete records."""

    def __init__(self) -> None:
        self._ready: list[Record] = []
        #: The beginning of a record whose header is incomplete.
        self._buffer = b""
        self._key = self._previous_key = b""
        self._size = 0
        #: Bytes of the current value that are still to come.
        self._remaining = 0
        self._digest: _SmallValue | hashlib.blake2b = _SmallValue()
        self._encrypted = False

    def feed(self, data: bytes) -> None:
        """Add the next bytes. Raises ArchiveError for invalid or unsorted records."""
        position = 0
        if self._remaining:
            position = min(self._remaining, len(data))
            self._digest.update(data[:position])
            self._remaining -= position
            if self._remaining:
                return
            self._finish_record()
        if self._buffer:
            data = self._buffer + data[position:]
            position = 0
            self._buffer = b""
        while position < len(data):
            value_start = self._read_header(data, position)
            if value_start is None:
                self._buffer = bytes(data[position:])
                if len(self._buffer) > _MAX_HEADER_BYTES:
                    raise invalid_record_error()
                return
            value = data[value_start : value_start + self._remaining]
            self._digest.update(value)
            self._remaining -= len(value)
            position = value_start + len(value)
            if not self._remaining:
                self._finish_record()

    def drain(self) -> list[Record]:
        """Return the records that were completed since the last call."""
        ready, self._ready = self._ready, []
        return ready

    def finish(self) -> None:
        """Raise ArchiveError if the last record is incomplete."""
        if self._remaining or self._buffer:
            raise ArchiveError(READING_ARCHIVE, "state.bin ends inside a record")

    def _read_header(self, data: bytes, start: int) -> int | None:
        """Parse the lengths and the key of the record at `start`, and return where its value begins.

        Returns None if more bytes are needed.
        """
        try:
            length, position = read_varint(data, start)
            record_end = position + length
            if data[position] != KEY_TAG:
                raise invalid_record_error()
            key_size, key_start = read_varint(data, position + 1)
            key_end = key_start + key_size
            if not 0 < key_size <= MAX_KEY_BYTES or key_end > record_end:
                raise invalid_record_error()
            if len(data) < key_end:
                return None
            size = 0
            value_start = key_end
            if key_end < record_end:
                if data[key_end] != VALUE_TAG:
                    raise invalid_record_error()
                size, value_start = read_varint(data, key_end + 1)
                if value_start + size != record_end:
                    raise invalid_record_error()
                if len(data) < value_start + min(size, TERM_SIZE + 1):
                    return None
            self._key = data[key_start:key_end]
        except IndexError:
            return None
        self._size = self._remaining = size
        self._digest = (
            _SmallValue() if size <= MAX_UNHASHED_BYTES else hashlib.blake2b(digest_size=DIGEST_SIZE)
        )
        self._encrypted = is_encrypted(data, value_start, size)
        return value_start

    def _finish_record(self) -> None:
        if self._key <= self._previous_key:
            raise ArchiveError(READING_ARCHIVE, "the records are not sorted by key")
        self._previous_key = self._key
        self._ready.append(Record(self._key, self._size, self._digest.digest(), self._encrypted))
