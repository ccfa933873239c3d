"""Builds files that hold a snapshot archive as a server sends it, in HTTP chunked encoding."""

import os
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from itertools import cycle
from pathlib import Path

from bao_backup.core.snapshot.writer import Record, build_archive

#: The chunk sizes that Vault 1.21 alternates: it writes 16 KiB of compressed data at a time through a 2 KiB
#: buffer.
CHUNKS = (2048, 14341)
#: Values are slices of these random bytes, so that they are as incompressible as encrypted data.
POOL = os.urandom(4 << 20)
#: The distance between two values in POOL, large enough that gzip's 32 KiB window finds no repetition.
STRIDE = 104_729
MOUNT = b"logical/8d0f3c1e-5c1b-4f0e-9d55-2a6f0e7b9c44/"
#: The header of a value that the barrier has encrypted: the key's term and the format version.
ENCRYPTED = (1).to_bytes(4, "big") + b"\2"


@dataclass(frozen=True)
class Shape:
    """The total size of an archive's entries, and the size of each entry's value, in bytes."""

    size: int
    entry: int = 64 << 10

    @property
    def name(self) -> str:
        """The stem of the archive's file name."""
        return f"{self.size}-{self.entry}"


@dataclass(frozen=True)
class Prepared:
    """A chunk-encoded archive on disk. `size` excludes the chunk framing."""

    file: Path
    size: int


def prepare(shape: Shape, folder: Path, say: Callable[[str], None]) -> Prepared:
    """Return the archive of this shape in `folder`, and build it first if it is missing."""
    folder.mkdir(parents=True, exist_ok=True)
    for there in folder.glob(f"{shape.name}.*.chunks"):
        return Prepared(there, int(there.suffixes[-2][1:]))
    say(f"preparing an archive of {shape.size:,} bytes, entries of {shape.entry:,}")
    partial = folder / f"{shape.name}.partial"
    size = 0
    with partial.open("wb") as out:
        for chunk in in_chunks(build_archive(lambda: records(shape), level=0)):
            out.write(b"%x\r\n%b\r\n" % (len(chunk), chunk))
            size += len(chunk)
        out.write(b"0\r\n\r\n")
    return Prepared(partial.rename(folder / f"{shape.name}.{size}.chunks"), size)


def records(shape: Shape) -> Iterator[Record]:
    """Yield the entries of one mount, sorted by key as in a server's storage."""
    body = shape.entry - len(ENCRYPTED)
    count = shape.size // shape.entry
    step = (1 << 128) // count
    for number in range(count):
        start = number * STRIDE % (len(POOL) - body)
        key = number * step + int.from_bytes(POOL[start : start + 8], "big")
        yield MOUNT + b"%032x" % key, ENCRYPTED + POOL[start : start + body]


def in_chunks(pieces: Iterator[bytes]) -> Iterator[bytes]:
    """Split the pieces into chunks of the alternating sizes in CHUNKS, across piece boundaries."""
    sizes = cycle(CHUNKS)
    size = next(sizes)
    rest = b""
    for piece in pieces:
        data = rest + piece
        start = 0
        while len(data) - start >= size:
            yield data[start : start + size]
            start += size
            size = next(sizes)
        rest = data[start:]
    if rest:
        yield rest
