"""Lists and sorts more secrets than fit into memory.

The excess goes into anonymous temporary files, encrypted with keys that exist only in this process. A file is
closed when its object is freed. Everything here raises InternalError if the disk fails.
"""

from __future__ import annotations

import heapq
import os
import tempfile
import weakref
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager
from operator import itemgetter
from typing import Generic, TypeVar

import msgspec

from bao_backup.core.barrier.aes_gcm import KEY_SIZE, NONCE_SIZE, AesGcm
from bao_backup.core.errors.base import InternalError

#: The bytes that one list or sorter keeps in memory.
HELD = 8 << 20
#: Python's memory overhead for one pair.
_OVERHEAD = 140
#: The size of an encrypted block. A merge holds one block of each file in memory.
_BLOCK = 32 << 10
#: The number of files that are merged into one.
_FAN_IN = 32

Pair = tuple[bytes, bytes]
T = TypeVar("T")
_KEY = itemgetter(0)
_PAIRS = msgspec.msgpack.Decoder(list[Pair])


class Sorter:
    """A stable external merge sort of key-value pairs. It can be iterated any number of times."""

    def __init__(self, aes: AesGcm, held: int = HELD) -> None:
        self._aes = aes
        self._limit = held
        self._held: list[Pair] = []
        self._size = 0
        self._count = 0
        #: Sorted files, oldest first, each with its merge level.
        self._runs: list[tuple[int, _File]] = []

    def add(self, key: bytes, value: bytes) -> None:
        """Add a pair. Must not be called during an iteration."""
        self._held.append((key, value))
        self._count += 1
        self._size += len(key) + len(value) + _OVERHEAD
        if self._size > self._limit:
            self._write()

    def __len__(self) -> int:
        return self._count

    def __iter__(self) -> Iterator[Pair]:
        if self._runs and self._held:
            self._write()  # frees the memory for the consumer
        self._held.sort(key=_KEY)
        return heapq.merge(*(file for _, file in self._runs), self._held, key=_KEY)

    def _write(self) -> None:
        """Write the buffer to a sorted file, and merge whenever `_FAN_IN` files have the same level."""
        self._held.sort(key=_KEY)
        self._runs.append((0, _File(self._aes, self._held)))
        self._held = []
        self._size = 0
        while len(self._runs) >= _FAN_IN and self._runs[-_FAN_IN][0] == self._runs[-1][0]:
            merged = heapq.merge(*(file for _, file in self._runs[-_FAN_IN:]), key=_KEY)
            self._runs[-_FAN_IN:] = [(self._runs[-1][0] + 1, _File(self._aes, merged))]


class Spill:
    """An append-only list that spills to disk. It can be iterated any number of times."""

    def __init__(self, aes: AesGcm, held: int = HELD) -> None:
        self._pairs = Sorter(aes, held)

    def add(self, value: bytes) -> None:
        """Add a value. Must not be called during an iteration."""
        self._pairs.add(b"", value)

    def __len__(self) -> int:
        return len(self._pairs)

    def __iter__(self) -> Iterator[bytes]:
        return map(itemgetter(1), self._pairs)


class Repeatable(Generic[T]):
    """An iterable that calls a function for each iteration."""

    def __init__(self, items: Callable[[], Iterable[T]]) -> None:
        self._items = items

    def __iter__(self) -> Iterator[T]:
        return iter(self._items())

    def __bool__(self) -> bool:
        return any(True for _ in self)


class _File:
    """Pairs in an encrypted temporary file. Each file has its own key, so a block's number is its nonce."""

    def __init__(self, aes: AesGcm, pairs: Iterable[Pair]) -> None:
        self._cipher = aes.cipher(os.urandom(KEY_SIZE))
        self._refusal = aes.refusal
        self._sizes: list[int] = []
        with _disk():
            self._file = tempfile.TemporaryFile()  # noqa: SIM115 - closed when this object is freed
            weakref.finalize(self, self._file.raw.close)  # without flushing: the disk may be full
            for number, block in enumerate(_blocks(pairs)):
                ciphertext = self._cipher.encrypt(_nonce(number), msgspec.msgpack.encode(block), None)
                self._sizes.append(self._file.write(ciphertext))
            self._file.flush()

    def __iter__(self) -> Iterator[Pair]:
        position = 0
        for number, size in enumerate(self._sizes):
            yield from self._read(number, position, size)
            position += size

    def _read(self, number: int, position: int, size: int) -> list[Pair]:
        with _disk():
            ciphertext = os.pread(self._file.fileno(), size, position)
        try:
            return _PAIRS.decode(self._cipher.decrypt(_nonce(number), ciphertext, None))
        except self._refusal:
            raise _failed("the file was changed") from None


def _blocks(pairs: Iterable[Pair]) -> Iterator[list[Pair]]:
    block = []
    size = 0
    for pair in pairs:
        block.append(pair)
        size += len(pair[0]) + len(pair[1]) + _OVERHEAD
        if size >= _BLOCK:
            yield block
            block = []
            size = 0
    if block:
        yield block


def _nonce(number: int) -> bytes:
    return number.to_bytes(NONCE_SIZE, "big")


@contextmanager
def _disk() -> Iterator[None]:
    try:
        yield
    except OSError as error:
        raise _failed((error.strerror or "failed").lower()) from error


def _failed(why: str) -> InternalError:
    hint = "set TMPDIR to a writable folder with enough space, or pass a more specific path"
    return InternalError("sort the secrets in an encrypted temporary file", why, hint=hint)
