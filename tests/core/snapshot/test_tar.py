"""The tar layer reads archives of any size as Go writes them, and refuses invalid ones with a reason."""

import gzip
import re
import tarfile

import pytest
from tests.core.snapshot.archives import END, parts, pax_record, prove, refusal, tar_of, with_checksum

from bao_backup.core.errors.verification import ArchiveError, ArchiveTruncatedError
from bao_backup.core.snapshot.inventory import InventoryReader
from bao_backup.core.snapshot.members import SnapshotMembers
from bao_backup.core.snapshot.tar import TarReader
from bao_backup.core.snapshot.writer import (
    BLOCK_SIZE,
    build_meta,
    tar_header,
    tar_member,
)

RIGHT = parts()
META_SIZE = len(RIGHT["meta.json"])
TAR = tar_of(RIGHT.items())


def with_tar(tar: bytes) -> bytes:
    """Return this tar, gzipped."""
    return gzip.compress(tar, mtime=0)


def patched(offset: int, new: bytes, *, checksum: bool = True) -> bytes:
    """Return the valid archive with `new` at `offset` of its first tar header.

    The header's checksum is updated unless `checksum` is false.
    """
    block = TAR[:offset] + new + TAR[offset + len(new) : BLOCK_SIZE]
    return with_tar((with_checksum(block) if checksum else block) + TAR[BLOCK_SIZE:] + END)


def pax(*records: bytes, size: int = 0) -> bytes:
    """Return a PAX header with these records, followed by meta.json with `size` in its own header."""
    body = b"".join(records)
    header = tarfile.TarInfo("PaxHeaders.0/meta.json")
    header.size, header.type = len(body), tarfile.XHDTYPE
    meta = RIGHT["meta.json"]
    member = tar_header("meta.json", size) + meta + bytes(-len(meta) % BLOCK_SIZE)
    return header.tobuf() + body + bytes(-len(body) % BLOCK_SIZE) + member


def rest_after(member: str) -> bytes:
    """Return the rest of the tar after `member`."""
    names = list(RIGHT)
    return tar_of((name, RIGHT[name]) for name in names[names.index(member) + 1 :]) + END


INVALID_NUMBER = "the tar header before the first member has .*an invalid number"
WRONG: dict[str, tuple[bytes, str]] = {
    "a wrong checksum": (
        patched(100, b"0000777", checksum=False),
        "the tar header before the first member has .*",
    ),
    "a checksum that is no number": (
        patched(148, b"what? \0 ", checksum=False),
        "the tar header .* a wrong checksum or an invalid number",
    ),
    "no magic": (patched(257, bytes(8)), "the tar header before the first member is not in ustar format"),
    "a size that is no number": (patched(124, b"99999999999"), INVALID_NUMBER),
    "a negative binary size": (patched(124, b"\xff" * 12), INVALID_NUMBER),
    "an endless binary size": (patched(124, b"\x80\0\0\0" + b"\xff" * 8), INVALID_NUMBER),
    "a size with a sign": (patched(124, b"+"), INVALID_NUMBER),
    "a size with an underscore": (patched(125, b"_"), INVALID_NUMBER),
    "a size with Python's prefix": (patched(124, b"0o"), INVALID_NUMBER),
    "a size after a zero byte": (patched(124, b"\0"), INVALID_NUMBER),
    "a mode with a tab": (patched(100, b"\t"), INVALID_NUMBER),
    "an owner that is no number": (patched(108, b"x"), INVALID_NUMBER),
    "a negative group": (patched(116, b"-"), INVALID_NUMBER),
    "an endless binary time": (patched(136, b"\x80\x01"), INVALID_NUMBER),
    "a device with a sign": (patched(329, b"+1"), INVALID_NUMBER),
    "a binary checksum": (
        patched(148, b"\x80" + int(TAR[148:154], 8).to_bytes(7), checksum=False),
        INVALID_NUMBER,
    ),
    "a name with a prefix": (patched(345, b"folder"), "a tar header has bytes where zeros belong"),
    "something behind a name": (patched(20, b"x"), "a tar header has bytes where zeros belong"),
    "a link": (patched(156, b"2"), r"'meta.json' is not a regular file \(type b'2'\)"),
    "a folder": (patched(156, b"5"), r"'meta.json' is not a regular file \(type b'5'\)"),
    "a global PAX header": (patched(156, b"g"), r"'meta.json' is not a regular file \(type b'g'\)"),
    "a GNU long name": (patched(156, b"L"), r"'meta.json' is not a regular file \(type b'L'\)"),
    "padding that is not zeros": (
        with_tar(TAR[: BLOCK_SIZE + META_SIZE] + b"x" + TAR[BLOCK_SIZE + META_SIZE + 1 :] + END),
        "the padding after meta.json is not zeros",
    ),
    "no end": (with_tar(TAR), "the gzip stream is complete, but the tar ends after SHA256SUMS.sealed"),
    "half an end": (
        with_tar(TAR + END[:BLOCK_SIZE]),
        "the gzip stream is complete, but the tar ends inside its end blocks",
    ),
    "an end block and a byte": (
        with_tar(TAR + END[: BLOCK_SIZE + 1]),
        "the gzip stream is complete, but the tar ends inside its end blocks",
    ),
    "a member cut off": (
        with_tar(TAR[:1600]),
        "the gzip stream is complete, but the tar ends inside state.bin",
    ),
    "a block and a half at the end": (
        with_tar(TAR + END + bytes(1)),
        "the tar does not end at a block boundary",
    ),
    "one end block and more": (
        with_tar(TAR + END[:BLOCK_SIZE] + TAR),
        "the tar has data after its end block",
    ),
    "more after the end": (with_tar(TAR + END + TAR), "the tar has data after its end block"),
    "a byte after the end": (with_tar(TAR + END + bytes(511) + b"x"), "the tar has data after its end block"),
    "endless zeros": (
        with_tar(TAR + bytes((1 << 20) + BLOCK_SIZE)),
        "more than 1,048,576 zeros follow the last member",
    ),
    "a PAX size that lies": (
        with_tar(pax(pax_record("size", str(META_SIZE + BLOCK_SIZE))) + rest_after("meta.json")),
        "meta.json is invalid: .*",
    ),
    "a PAX size that is no number": (
        with_tar(pax(pax_record("size", "-1"))),
        "a PAX header has an invalid size",
    ),
    "an endless PAX size": (
        with_tar(pax(pax_record("size", str(1 << 63)))),
        "a PAX header has an invalid size",
    ),
    "two PAX sizes": (with_tar(pax(pax_record("size", "1") * 2)), "a PAX header has an invalid size"),
    "a PAX name": (
        with_tar(pax(pax_record("path", "x"))),
        "a PAX header sets 'path', which no snapshot needs",
    ),
    "a sparse file": (
        with_tar(pax(pax_record("GNU.sparse.major", "1"))),
        "a PAX header sets 'GNU.sparse.major', .*",
    ),
    "a PAX record too long": (with_tar(pax(b"99 size=1\n")), "a PAX header has a record with a wrong length"),
    "a PAX record of no length": (
        with_tar(pax(b"0 size=1\n")),
        "a PAX header has a record with a wrong length",
    ),
    "a PAX record without end": (
        with_tar(pax(b"9 size=1\0")),
        "a PAX header has a record that is not KEYWORD=VALUE",
    ),
    "a PAX record without value": (
        with_tar(pax(b"8 size1\n")),
        "a PAX header has a record that is not KEYWORD=VALUE",
    ),
    "an empty PAX header": (with_tar(pax()), "a PAX header is 0 bytes, not 1 to 16,384"),
    "an endless PAX header": (with_tar(pax(bytes(16_385))), "a PAX header is 16,385 bytes, not 1 to 16,384"),
    "two PAX headers": (
        with_tar(pax(pax_record("size", "1"))[: 2 * BLOCK_SIZE] * 2),
        "two PAX headers follow each other",
    ),
    "a PAX header and no member": (
        with_tar(TAR + pax(pax_record("size", "1"))[: 2 * BLOCK_SIZE] + END),
        "a PAX header has no member after it",
    ),
}


@pytest.mark.parametrize("name", WRONG)
def test_a_malformed_or_unsupported_tar_is_refused_with_the_reason(name: str) -> None:
    data, why = WRONG[name]
    error = refusal(data)
    assert re.fullmatch(why, error.why), error.why
    assert isinstance(error, ArchiveTruncatedError) == ("the tar ends" in error.why)


@pytest.mark.parametrize(
    "data",
    [
        with_tar(pax(pax_record("size", str(META_SIZE))) + rest_after("meta.json")),
        with_tar(pax(pax_record("mtime", "1795374105.5"), size=META_SIZE) + rest_after("meta.json")),
        patched(124, b"\x80" + META_SIZE.to_bytes(11, "big")),
        patched(257, b"ustar  \0"),
        patched(108, b"\x80" + (1 << 31).to_bytes(7)),
    ],
    ids=[
        "a size in a PAX header",
        "a time in a PAX header",
        "a binary size",
        "GNU's magic",
        "a binary owner",
    ],
)
def test_a_tar_with_pax_headers_binary_sizes_or_gnu_magic_reads_like_a_plain_one(data: bytes) -> None:
    """The digests of the members are compared."""
    assert prove(data).members == prove(with_tar(TAR + END)).members


class RecordingMembers:
    """A stand-in for `SnapshotMembers` that records the name and size of each member."""

    def __init__(self) -> None:
        self.begun: list[tuple[str, int]] = []

    def begin(self, name: str, size: int) -> None:
        self.begun.append((name, size))

    def feed(self, piece: bytes) -> None:
        raise AssertionError(f"no body was fed: {piece!r}")

    def end(self) -> None: ...

    def close(self) -> None: ...


@pytest.mark.parametrize("size", [8**11 - 1, 8**11, 9 << 30, 1 << 43])
def test_the_size_of_a_member_of_about_8_gib_or_more_is_read_from_its_header(size: int) -> None:
    """The header has a PAX size from 8 GiB upwards."""
    members = RecordingMembers()
    TarReader(members).feed(tar_header("state.bin", size))
    assert members.begun == [("state.bin", size)]


@pytest.mark.parametrize("size", [8**11, 9 << 30, (1 << 63) - 1])
def test_a_binary_size_of_8_gib_or_more_is_read(size: int) -> None:
    header = tarfile.TarInfo("state.bin")
    header.size = size
    members = RecordingMembers()
    TarReader(members).feed(header.tobuf(tarfile.GNU_FORMAT))
    assert members.begun == [("state.bin", size)]


def test_the_header_that_go_writes_for_a_9_gib_member_is_read() -> None:
    """Go 1.26 writes a PAX header with one record, followed by a header with size 0."""

    def block(name: bytes, numbers: bytes, device: bytes) -> bytes:
        fields = name.ljust(100, b"\0") + numbers.ljust(157, b"\0") + b"ustar\x0000".ljust(72, b"\0") + device
        return fields.ljust(BLOCK_SIZE, b"\0")

    zero = b"0000000\0"
    members = RecordingMembers()
    reader = TarReader(members)
    reader.feed(block(b"PaxHeaders.0/state.bin", zero * 3 + b"00000000023\x0000000000000\x00012026\0 x", b""))
    reader.feed(b"19 size=9663676416\n".ljust(BLOCK_SIZE, b"\0"))
    numbers = b"0000600\0" + zero * 2 + b"00000000000\x0015300636031\x00011031\0 0"
    reader.feed(block(b"state.bin", numbers, zero * 2))
    assert (members.begun, reader.mtime) == ([("state.bin", 9 << 30)], 1795374105)


@pytest.mark.parametrize("mtime", [bytes(12), b"\xff" * 12, b"\x80" + (1 << 62).to_bytes(11)])
def test_a_missing_negative_or_endless_time_counts_as_none(mtime: bytes) -> None:
    reader = TarReader(RecordingMembers())
    reader.feed(with_checksum(TAR[:136] + mtime + TAR[148:BLOCK_SIZE]))
    assert reader.mtime is None


def test_a_tar_header_size_that_contradicts_meta_json_is_refused_before_the_body() -> None:
    meta = build_meta(size=100, index=1, term=1)
    reader = TarReader(SnapshotMembers(InventoryReader()))
    reader.feed(b"".join(tar_member("meta.json", meta)))
    with pytest.raises(
        ArchiveError, match="says that state\\.bin has 100 bytes, but the tar header says 9,663,676,416"
    ):
        reader.feed(tar_header("state.bin", 9 << 30))
