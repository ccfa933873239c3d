"""The archive reader accepts a real snapshot in pieces of any size, and refuses it truncated or corrupted."""

import gzip
import io
import json
import tarfile
from collections.abc import Iterator

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st
from tests.core.snapshot.archives import (
    GENUINE,
    MOUNT,
    RECORDS,
    archive_of,
    cut,
    parts,
    prove,
    refusal,
    sha256,
)

from bao_backup.core.errors.verification import ArchiveError, ArchiveTruncatedError
from bao_backup.core.snapshot.contents import Contents, Server
from bao_backup.core.snapshot.reader import ArchiveReader
from bao_backup.core.snapshot.writer import Record, build_archive

SNAPSHOT = GENUINE.read_bytes()
TRAILER_SIZE = 8
#: The gzip header's MTIME, XFL and OS fields (RFC 1952). No checksum covers them, and nothing uses them.
UNPROTECTED = range(4, 10)
FTEXT_OFFSET = 3
#: The single-bit flips after the header that the reader accepts, found by trying all 244,040.
SAME_CONTENT = [
    (323, 0x80),
    (30_087, 0x01),
    (30_087, 0x02),
    (30_087, 0x04),
    (30_267, 0x40),
    (30_268, 0x08),
    (30_268, 0x20),
    (30_283, 0x01),
    (30_283, 0x02),
    (30_283, 0x04),
    (30_489, 0x01),
    (30_489, 0x20),
    (30_502, 0x10),
    (30_502, 0x20),
    (30_502, 0x40),
    (30_502, 0x80),
]

keys = st.one_of(
    st.binary(min_size=1, max_size=200),
    st.binary(max_size=20).map(lambda end: MOUNT + end),
    st.sampled_from([b"core/seal-config", b"core/versions/1.21.2", b"sys/token/id/h1", b"sys/expire/id/a/b"]),
)
values = st.one_of(st.binary(max_size=400), st.binary(max_size=60).map(lambda end: b"\0\0\0\5\2" + end))
records_of_any_kind = st.lists(st.tuples(keys, values), max_size=30)


def test_a_real_openbao_snapshot_is_accepted_with_its_metadata_and_digests() -> None:
    recorded = json.loads(GENUINE.with_name("snapshot.json").read_bytes())
    contents = prove(SNAPSHOT)
    assert (contents.size, contents.sha256) == (recorded["size"], recorded["sha256"])
    meta = contents.meta
    assert (meta.id, meta.index, meta.term, meta.version) == ("bolt-snapshot", 77, 3, 1)
    assert (meta.size, meta.configuration_index) == (36630, 1)
    assert meta.servers == (Server(id="node0", address="127.0.0.1:18201", suffrage="Voter"),)
    with tarfile.open(fileobj=io.BytesIO(SNAPSHOT)) as archive:
        bodies = {name: archive.extractfile(name) for name in archive.getnames()}
        assert contents.members == {name: sha256(body.read()) for name, body in bodies.items() if body}
    assert len(contents.members) == 4


@pytest.mark.thorough
def test_a_snapshot_cut_off_at_any_byte_is_refused_as_truncated() -> None:
    """A failed `finish` leaves the reader unchanged, so one pass covers all 30,515 lengths."""
    reader = ArchiveReader()
    for size in range(len(SNAPSHOT)):
        with pytest.raises(ArchiveTruncatedError) as caught:
            reader.finish()
        assert f"after {size:,} bytes" in caught.value.why
        reader.feed(SNAPSHOT[size : size + 1])
    assert reader.finish() == prove(SNAPSHOT)


@pytest.mark.parametrize(
    ("size", "place"),
    [
        (0, "inside the gzip header"),
        (9, "inside the gzip header"),
        (30, "inside the gzip header"),
        (150, "before the first member"),
        (300, "inside meta.json"),
        (20_000, "inside state.bin"),
        (30_507, "before the end of its gzip stream"),
        (30_514, "before the end of its gzip stream"),
    ],
)
def test_the_truncation_error_says_where_the_archive_ends(size: int, place: str) -> None:
    error = refusal(SNAPSHOT[:size])
    assert error.why == f"the archive ends after {size:,} bytes, {place}"
    assert (error.reason, error.exit_code) == ("ArchiveTruncated", 6)


@pytest.mark.thorough
@pytest.mark.parametrize("part", range(4))
def test_inverting_any_snapshot_byte_is_detected_except_in_three_gzip_header_fields(part: int) -> None:
    """The reader refuses the snapshot, unless the byte is in MTIME, XFL or OS, which no checksum covers."""
    for offset in range(part, len(SNAPSHOT), 4):
        error = flipped(offset, 0xFF)
        if offset in UNPROTECTED:
            assert isinstance(error, Contents), offset
        else:
            assert isinstance(error, ArchiveError), offset


def test_a_bit_flip_in_the_gzip_header_is_accepted_only_in_ftext_mtime_xfl_and_os() -> None:
    passed = {
        (offset, bit)
        for offset in range(10)
        for bit in range(8)
        if isinstance(flipped(offset, 1 << bit), Contents)
    }
    assert passed == {(FTEXT_OFFSET, 0)} | {(offset, bit) for offset in UNPROTECTED for bit in range(8)}


def test_any_bit_flip_in_the_gzip_trailer_is_refused() -> None:
    for offset in range(len(SNAPSHOT) - TRAILER_SIZE, len(SNAPSHOT)):
        for bit in range(8):
            assert isinstance(flipped(offset, 1 << bit), ArchiveError)


@pytest.mark.parametrize(("offset", "mask"), SAME_CONTENT)
def test_a_bit_flip_that_decompresses_to_the_same_content_is_accepted(offset: int, mask: int) -> None:
    """Deflate may copy a run of zeros from any earlier zero, and a stored block begins with padding bits.

    The archive's checksums cover only the content. Detecting such flips is left to the digest of the whole
    object.
    """
    assert isinstance(flipped(offset, mask), Contents)


@given(sizes=st.lists(st.integers(0, 5000), max_size=40))
@settings(max_examples=60)
def test_a_real_snapshot_gives_the_same_contents_in_pieces_of_any_size(sizes: list[int]) -> None:
    assert prove(SNAPSHOT, sizes=sizes) == prove(SNAPSHOT)


@given(
    records=records_of_any_kind,
    level=st.sampled_from([0, 6]),
    sizes=st.lists(st.integers(0, 300), max_size=30),
)
def test_a_built_archive_is_read_back_with_its_metadata_and_record_count(
    records: list[Record], level: int, sizes: list[int]
) -> None:
    servers = (
        Server(id="a", address="127.0.0.1:8201"),
        Server(id="b", address="[::1]:1", suffrage="Nonvoter"),
    )
    data = b"".join(build_archive(records, index=9, term=4, servers=servers, level=level))
    contents = prove(data, sizes=sizes)
    assert (contents.size, contents.sha256) == (len(data), sha256(data))
    assert (contents.meta.index, contents.meta.term, contents.meta.servers) == (9, 4, servers)
    inventory = contents.inventory
    assert inventory.complete
    assert inventory.entries == sum(area.entries for area in inventory.areas) == len(records)
    assert inventory.size == sum(area.size for area in inventory.areas) == contents.meta.size


def test_an_archive_built_from_a_generator_function_is_readable_by_tarfile() -> None:
    """The archive is identical to one built from a sequence of the same records."""

    def fresh() -> Iterator[Record]:
        yield from RECORDS

    data = b"".join(build_archive(fresh, sealed=b"s", mtime=12345))
    with tarfile.open(fileobj=io.BytesIO(gzip.decompress(data))) as archive:
        members = archive.getmembers()
    assert [member.name for member in members] == list(parts())
    assert {(member.mode, member.mtime, member.type) for member in members} == {
        (0o600, 12345, tarfile.REGTYPE)
    }
    assert data == b"".join(build_archive(RECORDS, sealed=b"s", mtime=12345))


def test_after_an_error_the_archive_reader_raises_the_same_error_on_feed_and_finish() -> None:
    reader = ArchiveReader()
    with pytest.raises(ArchiveError) as first:
        reader.feed(b"<html>502 Bad Gateway</html>")
    with pytest.raises(ArchiveError) as second:
        reader.feed(SNAPSHOT)
    with pytest.raises(ArchiveError) as third:
        reader.finish()
    assert first.value.message == second.value.message == third.value.message
    assert first.value.why == "the data is not gzip"


def test_the_on_key_callback_receives_each_key_and_its_values_size() -> None:
    seen: list[tuple[bytes, int]] = []
    reader = ArchiveReader(on_key=lambda key, size: seen.append((key, size)))
    for piece in cut(archive_of(parts().items()), [7] * 200):
        reader.feed(piece)
    reader.finish()
    assert seen == [(key, len(value)) for key, value in RECORDS]


def test_the_archive_readers_result_leaks_no_secret_from_record_keys_or_values() -> None:
    """The names of areas are the only part of a key that the result may hold."""
    secret = b"hunter2"
    records = [
        (area + secret, secret) for area in (b"", b"core/", b"sys/token/id/", MOUNT, b"auth/", b"sys/")
    ]
    assert "hunter2" not in str(prove(b"".join(build_archive(records))))


def flipped(offset: int, mask: int) -> Contents | ArchiveError:
    """Read the real snapshot with `mask` XORed into one byte, and return the contents or the error.

    If the snapshot is accepted, this asserts that only the digest of the whole object differs.
    """
    data = SNAPSHOT[:offset] + bytes([SNAPSHOT[offset] ^ mask]) + SNAPSHOT[offset + 1 :]
    try:
        contents = prove(data)
    except ArchiveError as error:
        return error
    genuine = prove(SNAPSHOT)
    assert contents.sha256 == sha256(data) != genuine.sha256
    assert (contents.meta, contents.members) == (genuine.meta, genuine.members)
    assert contents.inventory == genuine.inventory
    return contents
