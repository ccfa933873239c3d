"""The reader accepts exactly the gzip streams that zlib accepts, whichever library inflates them."""

import gzip
import random
import zlib

import pytest
from tests.core.snapshot.archives import END, MOUNT, parts, prove, state_of, tar_of

from bao_backup.core.errors.verification import ArchiveError
from bao_backup.core.snapshot.reader import GZIP_WBITS, STEP_BYTES, UNCOMPRESSED_GZIP_PATTERN

TAR = tar_of(parts().items()) + END
HEADER = b"\x1f\x8b\x08\0\0\0\0\0\0\xff"


def packed(tar, level=0, strategy=zlib.Z_DEFAULT_STRATEGY, last=b"\x03\0"):
    """Return a gzip stream of several blocks. By default it ends like OpenBao 2.7's, with an empty block.

    That last block uses fixed Huffman codes.
    """
    pack = zlib.compressobj(level, zlib.DEFLATED, -15, strategy=strategy)
    blocks = [pack.compress(part) + pack.flush(zlib.Z_SYNC_FLUSH) for part in (tar[:700], tar[700:])]
    trailer = zlib.crc32(tar).to_bytes(4, "little") + len(tar).to_bytes(4, "little")
    return b"".join((HEADER, *blocks, last, trailer))


STREAMS = {
    "stored": packed(TAR),
    "stored to the end": packed(TAR, last=b"\x01\0\0\xff\xff"),
    "compressed": packed(TAR, 6, zlib.Z_HUFFMAN_ONLY),
}


def zlib_accepts(data):
    """Return whether zlib reads `data` as exactly one complete gzip member that contains `TAR`."""
    unpacker = zlib.decompressobj(GZIP_WBITS)
    try:
        return unpacker.decompress(data) == TAR and unpacker.eof and not unpacker.unused_data
    except zlib.error:
        return False


def compare(streams):
    """Assert that the reader and zlib agree on each stream, and return the set of verdicts.

    Each stream is read in one piece, and again with small pieces at its beginning and its end.
    """
    rng, verdicts = random.Random(1), set()
    for number, data in enumerate(streams):
        small = [rng.randrange(8) for _ in range(12)]
        for sizes in ((), [*small[:6], max(len(data) - sum(small), 0), *small[6:]]):
            try:
                accepted = bool(prove(data, sizes=sizes))
            except ArchiveError:
                accepted = False
            assert accepted == zlib_accepts(data), (number, sizes)
            verdicts.add(accepted)
    return verdicts


def test_uncompressed_sample_streams_select_isa_l_and_the_compressed_one_selects_zlib():
    """Only the uncompressed ones match the pattern by which the archive reader chooses its inflate library.

    This ensures that the tests that use these samples cover both libraries.
    """
    assert [bool(UNCOMPRESSED_GZIP_PATTERN.match(data)) for data in STREAMS.values()] == [True, True, False]


@pytest.mark.parametrize("name", STREAMS)
def test_the_archive_reader_accepts_a_flipped_bit_if_and_only_if_zlib_does(name):
    """The flips cover the header, the first codes, the last blocks, the trailer and 100 random bits."""
    data = STREAMS[name]
    bits = range(8 * len(data))
    chosen = [*bits[: 8 * 60], *bits[-8 * 20 :], *random.Random(1).sample(bits, 100)]
    number = int.from_bytes(data, "little")
    assert compare((number ^ 1 << bit).to_bytes(len(data), "little") for bit in chosen) == {True, False}


@pytest.mark.parametrize("name", STREAMS)
def test_a_truncated_gzip_stream_or_one_with_trailing_bytes_is_refused(name):
    """ISA-L reads ahead, so a few trailing bytes could go unnoticed."""
    data = STREAMS[name]
    cut = [data[:size] for size in (*range(30), *range(len(data) - 30, len(data)))]
    continued = [data + more for more in (*map(bytes, range(1, 20)), gzip.compress(b""), data)]
    assert compare([*cut, *continued]) == {False}
    assert compare([data]) == {True}


def test_every_combination_of_optional_gzip_header_fields_is_accepted():
    """The optional fields are the extra field, the name, the comment and the header's checksum."""
    streams = []
    for flags in range(32):
        fields = {4: b"\2\0ab", 8: b"name\0", 16: b"comment\0"}
        header = HEADER[:3] + bytes([flags]) + HEADER[4:]
        header += b"".join(field for flag, field in fields.items() if flags & flag)
        header += zlib.crc32(header).to_bytes(4, "little")[:2] if flags & 2 else b""
        streams.append(header + STREAMS["stored"][len(HEADER) :])
    assert compare(streams) == {True}


@pytest.mark.parametrize("first", [0, 6])
@pytest.mark.parametrize("size", [STEP_BYTES, 2 * STEP_BYTES, 6 * STEP_BYTES])
def test_a_chunk_that_inflates_to_several_output_buffers_is_read_completely(first, size):
    """This also holds when the stream begins with a stored block."""
    tar = tar_of(parts(state_of([(MOUNT + b"a", bytes(size))])).items()) + END
    tar += bytes(-len(tar) % (2 * STEP_BYTES))
    begun, rest = zlib.compressobj(first, zlib.DEFLATED, -15), zlib.compressobj(6, zlib.DEFLATED, -15)
    blocks = begun.compress(tar[:9]) + begun.flush(zlib.Z_SYNC_FLUSH) + rest.compress(tar[9:]) + rest.flush()
    assert prove(HEADER + blocks + packed(tar)[-8:]).inventory.entries == 1
