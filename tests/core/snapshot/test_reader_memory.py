"""The archive reader's memory is bounded for any input."""

import itertools
import os
import struct
import tracemalloc
import zlib
from collections.abc import Callable, Iterable, Iterator
from pathlib import Path

import pytest
from tests.core.snapshot.archives import MOUNT, archive_of, parts, state_of

from bao_backup.core.errors.verification import ArchiveError
from bao_backup.core.snapshot.reader import ArchiveReader
from bao_backup.core.snapshot.writer import (
    BLOCK_SIZE,
    Record,
    build_archive,
    build_meta,
    tar_header,
    tar_member,
    varint,
)

MIB = 1 << 20
#: Allows for two 512 KiB output buffers, zlib's window, a 1 MiB chunk of test input, and a margin.
BOUND = 4 * MIB


def squeezed(pieces: Iterable[bytes]) -> Iterator[bytes]:
    """Yield the pieces as a gzip stream with maximum compression."""
    pack = zlib.compressobj(9, zlib.DEFLATED, 31)
    for piece in pieces:
        yield pack.compress(piece)
    yield pack.flush()


def gzip_header(flags: int) -> bytes:
    """Return the fixed ten bytes of a gzip header with these flags."""
    return b"\x1f\x8b\x08" + bytes([flags]) + bytes(6)


def state(size: int, body: Iterable[bytes]) -> Iterator[bytes]:
    """Yield the start of a tar: meta.json, the header of a state.bin of `size` bytes, and `body`."""
    yield from tar_member("meta.json", build_meta(size=size, index=1, term=1))
    yield tar_header("state.bin", size)
    yield from body


def zeros(size: int) -> Iterator[bytes]:
    """Return `size` zero bytes in chunks of 1 MiB."""
    return itertools.repeat(bytes(MIB), size // MIB)


def records(count: int, record: Callable[[int], Record]) -> Callable[[], Iterator[Record]]:
    """Return a function that generates `count` records lazily."""
    return lambda: map(record, range(count))


def endless(head: bytes, piece: bytes, count: int) -> Iterator[bytes]:
    """Return `head`, followed by `count` repetitions of `piece`."""
    return itertools.chain([head], itertools.repeat(piece, count))


HOSTILE: dict[str, tuple[Callable[[], Iterator[bytes]], str]] = {
    "64 MiB of zeros and nothing else": (lambda: squeezed(zeros(64 * MIB)), "the archive has no meta.json"),
    "64 MiB of zeros after a member": (
        lambda: squeezed(itertools.chain(state(0, [bytes(BLOCK_SIZE)]), zeros(64 * MIB))),
        "the archive has no SHA256SUMS",
    ),
    "128 MiB of zeros in state.bin": (
        lambda: squeezed(state(1 << 40, zeros(128 * MIB))),
        "the archive unpacks to more than 100 times its size, unlike a snapshot",
    ),
    "a record of 2 GiB": (
        lambda: squeezed(state(1 << 40, endless(varint((1 << 31) - 1) + b"\x0a\x01k\x12", bytes(MIB), 64))),
        "the gzip stream is complete, but the tar ends inside state.bin",
    ),
    "a value of nearly 2 GiB": (
        lambda: squeezed(
            state(
                1 << 40,
                endless(varint((1 << 31) - 1) + b"\x0a\x01k\x12" + varint((1 << 31) - 9), bytes(MIB), 64),
            )
        ),
        "the gzip stream is complete, but the tar ends inside state.bin",
    ),
    "an endless key": (
        lambda: squeezed(
            state(1 << 40, endless(varint(1 << 30) + b"\x0a" + varint(1 << 29), b"k" * MIB, 64))
        ),
        "the gzip stream is complete, but the tar ends inside state.bin",
    ),
    "an endless meta.json": (
        lambda: squeezed(itertools.chain([tar_header("meta.json", 1 << 30)], zeros(64 * MIB))),
        "meta.json has 1,073,741,824 bytes, not 1 to 1,048,576",
    ),
    "a name without end in the gzip header": (
        lambda: endless(gzip_header(8), b"n" * 65_536, 200),
        "nothing can be unpacked from the first 1,048,576 bytes",
    ),
    "a comment without end in the gzip header": (
        lambda: endless(gzip_header(16), b"n" * MIB, 20),
        "nothing can be unpacked from the first 1,048,576 bytes",
    ),
    "empty deflate blocks without end": (
        lambda: endless(gzip_header(0), b"\0\0\0\xff\xff" * 10_000, 100),
        "nothing can be unpacked from the first 1,048,576 bytes",
    ),
}

LARGE: dict[str, tuple[int, Callable[[int], Record]]] = {
    "twenty thousand mounts": (
        20_000,
        lambda number: (b"logical/%08x-0000-0000-0000-000000000000/k" % number, b"v"),
    ),
    "values of 4 MiB": (12, lambda number: (MOUNT + b"%d" % number, bytes(4 * MIB))),
    "keys as long as they may be": (500, lambda number: (struct.pack(">I", number) * 8192, b"v")),
    "seal configurations that are too large": (20, lambda _: (b"core/seal-config", bytes(4 * MIB))),
}


def peak_of(chunks: Iterable[bytes], reader: ArchiveReader) -> int:
    """Feed the chunks to the reader, and return the peak memory of both in bytes.

    This asserts that the peak is below `BOUND`, even if the reader raises an error.
    """
    tracemalloc.start()
    try:
        for chunk in chunks:
            reader.feed(chunk)
    finally:
        peak = tracemalloc.get_traced_memory()[1]
        tracemalloc.stop()
        assert peak < BOUND, f"{peak:,}"
    return peak


@pytest.mark.parametrize("name", HOSTILE)
def test_a_decompression_bomb_or_endless_field_is_refused_within_4_mib_of_memory(name: str) -> None:
    chunks, why = HOSTILE[name]
    with pytest.raises(ArchiveError) as caught:
        peak_of(chunks(), ArchiveReader())
    assert caught.value.why == why


@pytest.mark.parametrize("name", LARGE)
def test_a_large_valid_archive_is_read_completely_within_4_mib_of_memory(name: str) -> None:
    count, record = LARGE[name]
    packed = list(build_archive(records(count, record), level=1))
    reader = ArchiveReader()
    peak_of(packed, reader)
    inventory = reader.finish().inventory
    assert (inventory.entries, inventory.complete) == (count, True)
    assert len(inventory.areas) <= 1001


@pytest.mark.system
@pytest.mark.thorough
def test_reading_a_million_tiny_records_grows_resident_memory_by_under_4_mib() -> None:
    """The kernel's figure is used, because tracemalloc would take minutes."""
    eight = state_of([(b"sys/policy/%d" % number, b"v") for number in range(8)])
    packed = archive_of(parts(eight * 125_000).items())
    before = resident()
    reader = ArchiveReader()
    reader.feed(packed)
    assert resident() - before < BOUND
    assert reader.finish().inventory.entries == 1_000_000


def resident() -> int:
    """Return this process's resident memory in bytes (see statm in proc(5))."""
    return int(Path("/proc/self/statm").read_text().split()[1]) * os.sysconf("SC_PAGE_SIZE")
