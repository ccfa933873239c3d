"""Lists and sorts more secrets than fit into memory.

The excess goes into anonymous temporary files, encrypted with keys that exist only in this process. A file is
closed when its object is freed. Everything here raises InternalError if the disk fails.
"""

import heapq
import os
import tempfile
import weakref
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager
from operator import itemgetter

import msgspec

from bao_backup.core.barrier.aes_gcm import KEY_SIZE, NONCE_SIZE, AesGcm
from bao_backup.core.errors.base import InternalError

#: The bytes that one list or sorter keeps in memory.
MAX_BUFFER_BYTES = 8 << 20
#: Python's memory overhead for one pair.
_PAIR_OVERHEAD_BYTES = 140
#: The size of an encrypted block. A merge holds one block of each file in memory.
_BLOCK_BYTES = 32 << 10
#: The number of files that are merged into one.
_FAN_IN = 32

Pair = tuple[bytes, bytes]
_KEY = itemgetter(0)
_PAIRS_DECODER = msgspec.msgpack.Decoder(list[Pair])


class Sorter:
    """A stable external merge sort of key-value pairs. It can be iterated any number of times."""

    def __init__(self, aes: AesGcm, max_buffer_bytes: int = MAX_BUFFER_BYTES) -> None:
        self._aes = aes
        self._max_buffer_bytes = max_buffer_bytes
        self._buffer: list[Pair] = []
        self._buffer_bytes = 0
        self._count = 0
        #: Sorted files, oldest first, each with its merge level.
        self._runs: list[tuple[int, _EncryptedFile]] = []

    def add(self, key: bytes, value: bytes) -> None:
        """Add a pair. Must not be called during an iteration."""
        self._buffer.append((key, value))
        self._count += 1
        self._buffer_bytes += len(key) + len(value) + _PAIR_OVERHEAD_BYTES
        if self._buffer_bytes > self._max_buffer_bytes:
            self._flush()

    def __len__(self) -> int:
        return self._count

    def __iter__(self) -> Iterator[Pair]:
        if self._runs and self._buffer:
            self._flush()  # frees the memory for the consumer
        self._buffer.sort(key=_KEY)
        return heapq.merge(*(file for _, file in self._runs), self._buffer, key=_KEY)

    def _flush(self) -> None:
        """Write the buffer to a sorted file, and merge whenever `_FAN_IN` files have the same level."""
        self._buffer.sort(key=_KEY)
        self._runs.append((0, _EncryptedFile(self._aes, self._buffer)))
        self._buffer = []
        self._buffer_bytes = 0
        while len(self._runs) >= _FAN_IN and self._runs[-_FAN_IN][0] == self._runs[-1][0]:
            merged = heapq.merge(*(file for _, file in self._runs[-_FAN_IN:]), key=_KEY)
            self._runs[-_FAN_IN:] = [(self._runs[-1][0] + 1, _EncryptedFile(self._aes, merged))]


class Spill:
    """An append-only list that spills to disk. It can be iterated any number of times."""

    def __init__(self, aes: AesGcm, max_buffer_bytes: int = MAX_BUFFER_BYTES) -> None:
        self._pairs = Sorter(aes, max_buffer_bytes)

    def add(self, value: bytes) -> None:
        """Add a value. Must not be called during an iteration."""
        self._pairs.add(b"", value)

    def __len__(self) -> int:
        return len(self._pairs)

    def __iter__(self) -> Iterator[bytes]:
        return map(itemgetter(1), self._pairs)


class Repeatable[T]:
    """An iterable that calls a function for each iteration."""

    def __init__(self, items: Callable[[], Iterable[T]]) -> None:
        self._items = items

    def __iter__(self) -> Iterator[T]:
        return iter(self._items())

    def __bool__(self) -> bool:
        return any(True for _ in self)


class _EncryptedFile:
    """Pairs in an encrypted temporary file. Each file has its own key, so a block's number is its nonce."""

    def __init__(self, aes: AesGcm, pairs: Iterable[Pair]) -> None:
        self._cipher = aes.cipher(os.urandom(KEY_SIZE))
        self._decrypt_error = aes.tag_error
        self._sizes: list[int] = []
        with _translate_disk_errors():
            self._file = tempfile.TemporaryFile()  # noqa: SIM115 - closed when this object is freed
            weakref.finalize(self, self._file.raw.close)  # without flushing: the disk may be full
            for number, block in enumerate(_split_into_blocks(pairs)):
                ciphertext = self._cipher.encrypt(_nonce(number), msgspec.msgpack.encode(block), None)
                self._sizes.append(self._file.write(ciphertext))
            self._file.flush()

    def __iter__(self) -> Iterator[Pair]:
        position = 0
        for number, size in enumerate(self._sizes):
            yield from self._read_block(number, position, size)
            position += size

    def _read_block(self, number: int, position: int, size: int) -> list[Pair]:
        with _translate_disk_errors():
            ciphertext = os.pread(self._file.fileno(), size, position)
        try:
            return _PAIRS_DECODER.decode(self._cipher.decrypt(_nonce(number), ciphertext, None))
        except self._decrypt_error:
            raise _spill_error("the file was changed") from None


def _split_into_blocks(pairs: Iterable[Pair]) -> Iterator[list[Pair]]:
    block = []
    size = 0
    for pair in pairs:
        block.append(pair)
        size += len(pair[0]) + len(pair[1]) + _PAIR_OVERHEAD_BYTES
        if size >= _BLOCK_BYTES:
            yield block
            block = []
            size = 0
    if block:
        yield block


def _nonce(number: int) -> bytes:
    return number.to_bytes(NONCE_SIZE, "big")


@contextmanager
def _translate_disk_errors() -> Iterator[None]:
    try:
        yield
    except OSError as error:
        raise _spill_error((error.strerror or "failed").lower()) from error


def _spill_error(why: str) -> InternalError:
    hint = "set TMPDIR to a writable folder with enough space, or pass a more specific path"
    return InternalError("sort the secrets in an encrypted temporary file", why, hint=hint)
