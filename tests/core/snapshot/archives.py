"""Snapshot archives for tests: one from a real server, and builders for valid and invalid ones."""

import gzip
import hashlib
import io
import tarfile
from collections.abc import Iterable, Sequence
from pathlib import Path

from bao_backup.core.errors.verification import ArchiveError
from bao_backup.core.snapshot.contents import Contents
from bao_backup.core.snapshot.reader import ArchiveReader
from bao_backup.core.snapshot.writer import (
    BLOCK_SIZE,
    Record,
    build_meta,
    build_sums,
    encode_records,
    tar_member,
)

GENUINE = Path(__file__).parents[2] / "data/openbao-2.4.4/snapshot.snap"
END = bytes(2 * BLOCK_SIZE)
MOUNT = b"logical/c0f7965e-fdd8-6df8-c8fa-9a5380de59ba/"
RECORDS: tuple[Record, ...] = ((b"core/lock", b"somebody"), (MOUNT + b"a", b"\0\0\0\1\2" + bytes(40)))


def prove(data: bytes, *, sizes: Sequence[int] = ()) -> Contents:
    """Read an archive and return its contents. It is fed in pieces of `sizes`, then the rest at once."""
    reader = ArchiveReader()
    for piece in cut(data, sizes):
        reader.feed(piece)
    return reader.finish()


def refusal(data: bytes) -> ArchiveError:
    """Return the error that reading `data` must raise."""
    try:
        contents = prove(data)
    except ArchiveError as error:
        return error
    raise AssertionError(f"it was accepted: {contents}")


def cut(data: bytes, sizes: Iterable[int]) -> list[bytes]:
    """Split `data` into pieces of these sizes, followed by the remainder."""
    pieces = []
    for size in sizes:
        pieces.append(data[:size])
        data = data[size:]
    return [*pieces, data]


def state_of(records: Iterable[Record] = RECORDS) -> bytes:
    """Return a `state.bin` that holds these records."""
    return b"".join(head + value for head, value in encode_records(list(records)))


def records_of(archive: bytes) -> dict[bytes, bytes]:
    """Return a valid archive's keys and values, parsed independently of the product."""
    with tarfile.open(fileobj=io.BytesIO(archive), mode="r:gz") as tar:
        member = tar.extractfile("state.bin")
        assert member is not None
        state = member.read()

    def number(at: int) -> tuple[int, int]:
        found = shift = 0
        while state[at] > 127:
            found, shift, at = found | (state[at] & 127) << shift, shift + 7, at + 1
        return found | state[at] << shift, at + 1

    records, at = {}, 0
    while at < len(state):
        length, at = number(at)
        end = at + length
        size, start = number(at + 1)
        key, value = state[start : start + size], b""
        if start + size < end:
            size, begin = number(start + size + 1)
            value = state[begin : begin + size]
        records[key], at = value, end
    return records


def parts(state: bytes | None = None, **changed: bytes) -> dict[str, bytes]:
    """Return the four members of a valid archive. `changed` replaces `meta`, `sums` or `sealed`."""
    state = state_of() if state is None else state
    meta = changed.get("meta", build_meta(size=len(state), index=7, term=2))
    digests = {"meta.json": sha256(meta), "state.bin": sha256(state)}
    return {
        "meta.json": meta,
        "state.bin": state,
        "SHA256SUMS": changed.get("sums", build_sums(digests)),
        "SHA256SUMS.sealed": changed.get("sealed", b"sealed"),
    }


def tar_of(members: Iterable[tuple[str, bytes]]) -> bytes:
    """Return a tar of these members, without its end blocks."""
    return b"".join(b"".join(tar_member(name, body)) for name, body in members)


def pax_record(keyword: str, value: str) -> bytes:
    """Encode a line of a PAX header, which begins with its own length."""
    rest = f" {keyword}={value}\n"
    return f"{len(rest) + len(str(len(rest) + len(str(len(rest)))))}{rest}".encode()


def with_checksum(block: bytes) -> bytes:
    """Fill in a header block's checksum: the sum of its bytes, with the checksum field counted as spaces."""
    total = sum(block[:148]) + sum(b" " * 8) + sum(block[156:])
    return block[:148] + b"%06o\0 " % total + block[156:]


def archive_of(members: Iterable[tuple[str, bytes]], end: bytes = END) -> bytes:
    """Return a gzipped tar of these members."""
    return gzip.compress(tar_of(members) + end, mtime=0)


def sha256(data: bytes) -> str:
    """Return the SHA-256 digest in hex, as the reader reports it."""
    return hashlib.sha256(data).hexdigest()
