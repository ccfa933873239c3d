"""Streaming a snapshot's records: the result does not depend on the pieces, and memory stays bounded."""

import gzip
import random
import struct
import tracemalloc
from collections.abc import Callable, Iterable, Iterator

import pytest
from hypothesis import given
from hypothesis import strategies as st
from tests.core.snapshot.archives import GENUINE, MOUNT, archive_of, cut, parts, records_of, state_of

from bao_backup.core.errors.verification import ArchiveError, ArchiveTruncatedError
from bao_backup.core.snapshot.entries import MAX_ENTRY_BYTES
from bao_backup.core.snapshot.reader import ArchiveReader
from bao_backup.core.snapshot.record_format import MAX_KEY_BYTES, MAX_RECORD_BYTES
from bao_backup.core.snapshot.records import Record, read_records
from bao_backup.core.snapshot.writer import build_archive, varint

MIB = 1 << 20
ENCRYPTED = b"\0\0\0\1\2" + bytes(28)


def record(key: bytes, value: bytes) -> Record:
    """Return the expected record, computed independently of the product."""
    encrypted = len(value) >= 33 and value[0] == 0 and value[4] in (1, 2)
    return Record(key, value, encrypted)


def parse(state: bytes, sizes: Iterable[int] = ()) -> list[Record]:
    """Return the records of a `state.bin`, fed in pieces of these sizes and then the rest at once."""
    stored = gzip.compress(gzip.decompress(archive_of(parts(state).items())), compresslevel=0)
    state_start = stored.index(b"state.bin") + 512  # after its tar header
    return list(read_records(cut(stored, [state_start, *sizes])))


def archive(records: dict[bytes, bytes]) -> bytes:
    """Return a complete archive of these records, sorted by key."""
    return b"".join(build_archive(sorted(records.items())))


# --- valid input --------------------------------------------------------------------------------


@pytest.mark.parametrize("size", [1, 7, 512, 4096, MIB])
def test_all_records_of_a_real_snapshot_are_read_whatever_the_piece_size(size: int) -> None:
    """The records match both an independent parser and the inventory."""
    data = GENUINE.read_bytes()
    found = list(read_records(data[start : start + size] for start in range(0, len(data), size)))
    assert found == [record(key, value) for key, value in records_of(data).items()]
    counted: list[tuple[bytes, int]] = []
    reader = ArchiveReader(on_key=lambda key, length: counted.append((key, length)))
    reader.feed(data)
    assert len(found) == reader.finish().inventory.entries == 95
    assert [(each.key, len(each.value)) for each in found] == counted
    assert sum(each.encrypted for each in found) == 91


values = st.one_of(
    st.binary(max_size=40),
    st.builds(
        lambda term, rest: struct.pack(">I", term) + b"\2" + rest, st.integers(0, 9), st.binary(max_size=40)
    ),
    st.integers(120, 20_000).map(bytes),
)
states = st.dictionaries(st.binary(min_size=1, max_size=200), values, max_size=12).map(
    lambda found: dict(sorted(found.items()))
)


@given(states, st.lists(st.integers(0, 300), max_size=40))
def test_arbitrary_records_are_read_back_however_the_input_is_split(
    records: dict[bytes, bytes], sizes: list[int]
) -> None:
    expected = [record(key, value) for key, value in records.items()]
    assert parse(state_of(records.items()), sizes) == expected
    assert list(read_records(cut(archive(records), sizes))) == expected


@pytest.mark.parametrize(
    "value",
    [
        b"",
        b"v",
        bytes(32),
        ENCRYPTED,
        ENCRYPTED[:-1],
        b"\1" + ENCRYPTED,
        bytes(4) + b"\3" + bytes(40),
        bytes(200),
    ],
)
def test_a_record_is_parsed_the_same_when_the_input_is_split_at_any_byte(value: bytes) -> None:
    records = {b"a": b"before", b"b" * 130: value, b"c": b"behind"}
    state = state_of(records.items())
    expected = [record(key, each) for key, each in records.items()]
    for at in range(len(state) + 1):
        assert parse(state, [at]) == expected
    assert parse(state, [1] * len(state)) == expected


def test_an_omitted_value_and_an_explicit_empty_value_give_the_same_record() -> None:
    """Servers omit an empty value."""
    left_out, explicit = b"\x03\x0a\x01k", b"\x05\x0a\x01k\x12\x00"
    assert parse(left_out) == parse(explicit) == parse(explicit, [1] * 5) == [record(b"k", b"")]


def test_only_values_in_the_barriers_format_are_marked_as_encrypted() -> None:
    """An unencrypted value may be the same in two clusters, so it is no evidence of a restore."""
    forms = {
        b"a": ENCRYPTED,
        b"b": b"\0\xff\xff\xff\1" + bytes(28),
        b"c": ENCRYPTED[:-1],
        b"d": b"\1\0\0\0\2" + bytes(28),
        b"e": b"\0\0\0\1\3" + bytes(28),
        b"f": b"",
    }
    found = parse(state_of(forms.items()))
    assert [each.encrypted for each in found] == [True, True, False, False, False, False]


def test_a_value_spanning_many_pieces_is_read_whole_and_the_next_record_is_found() -> None:
    long_value = random.Random(1).randbytes(3 * MIB)
    records = {b"a": long_value, b"b": b"next"}
    expected = [record(key, value) for key, value in records.items()]
    assert list(read_records([archive(records)])) == expected
    assert parse(state_of(records.items()), [1000] * 3000) == expected


# --- invalid input ------------------------------------------------------------------------------


@pytest.mark.parametrize("keys", [(b"b", b"a"), (b"a", b"a"), (b"a\0", b"a")])
def test_records_with_unsorted_or_duplicate_keys_are_refused(keys: tuple[bytes, ...]) -> None:
    """The comparison merges sorted streams, so equal data in another order would appear to differ."""
    state = state_of([(key, b"v") for key in keys])
    with pytest.raises(ArchiveError, match="not sorted by key"):
        list(read_records([archive_of(parts(state).items())]))


def test_a_state_bin_that_ends_inside_a_record_is_refused_despite_a_valid_digest() -> None:
    whole = state_of([(b"a", b"v"), (b"b", bytes(100))])
    ends = {len(state_of([(b"a", b"v")])), len(whole), 0}
    for at in set(range(len(whole))) - ends:
        with pytest.raises(ArchiveError, match="ends inside a record"):
            parse(whole[:at])
        with pytest.raises(ArchiveError, match="ends inside a record"):
            list(read_records([archive_of(parts(whole[:at]).items())]))


@pytest.mark.parametrize(
    "state",
    [
        pytest.param(b"\0\0\0", id="a record without a key"),
        pytest.param(b"\x02\x0a\x00", id="an empty key"),
        pytest.param(b"\x05\x0b\x01k\x12\x00", id="another tag for the key"),
        pytest.param(b"\x05\x0a\x01k\x1a\x00", id="another tag for the value"),
        pytest.param(b"\x05\x0a\x09k\x12\x00", id="a key beyond its record"),
        pytest.param(b"\x06\x0a\x01k\x12\x00x", id="a value shorter than its record"),
        pytest.param(b"\x05\x0a\x01k\x12\x07value", id="a value beyond its record"),
        pytest.param(
            varint(MAX_KEY_BYTES + 9) + b"\x0a" + varint(MAX_KEY_BYTES + 1) + bytes(MAX_KEY_BYTES + 9),
            id="a long key",
        ),
        pytest.param(varint(MAX_RECORD_BYTES + 1) + b"\x0a\x01k", id="a record that no server reads"),
        pytest.param(b"\xff" * 40, id="a number without end"),
        pytest.param(b"{}" * 100, id="something else"),
    ],
)
def test_a_malformed_record_is_refused_whether_fed_whole_or_byte_by_byte(state: bytes) -> None:
    for sizes in ([], [1] * min(len(state), 100)):
        with pytest.raises(ArchiveError, match="data that is not a record"):
            parse(state, sizes)
    with pytest.raises(ArchiveError):
        list(read_records([archive_of(parts(state).items())]))


@pytest.mark.parametrize("where", [0.1, 0.5, 0.99])
def test_reading_records_from_a_truncated_corrupt_or_empty_archive_raises_an_error(where: float) -> None:
    """A partial snapshot must never be compared."""
    data = GENUINE.read_bytes()
    at = int(len(data) * where)
    with pytest.raises(ArchiveTruncatedError):
        list(read_records([data[:at]]))
    with pytest.raises(ArchiveError):
        list(read_records([data[:at] + bytes([data[at] ^ 1]) + data[at + 1 :]]))
    with pytest.raises(ArchiveError):
        list(read_records([]))


@given(st.binary(max_size=300), st.lists(st.integers(0, 20), max_size=20))
def test_arbitrary_bytes_give_the_same_records_or_error_however_they_are_split(
    data: bytes, sizes: list[int]
) -> None:
    def outcome(sizes: Iterable[int]) -> list[Record] | str:
        try:
            return parse(data, sizes)
        except ArchiveError as error:
            return error.why

    assert outcome([]) == outcome(sizes)


# --- memory -------------------------------------------------------------------------------------

LARGE: dict[str, Callable[[], Iterator[tuple[bytes, bytes]]]] = {
    "values of 4 MiB": lambda: ((MOUNT + b"%02d" % number, bytes(4 * MIB)) for number in range(16)),
    "keys as long as they may be": lambda: (
        (struct.pack(">I", number) * 8192, b"v") for number in range(400)
    ),
    "many small ones": lambda: ((MOUNT + b"%08d" % number, b"") for number in range(15_000)),
}


@pytest.mark.parametrize("name", LARGE)
def test_large_values_long_keys_or_many_records_are_read_within_16_mib_of_memory(name: str) -> None:
    """The archive is fed as one chunk, which may inflate to a thousand times its size."""
    packed = b"".join(build_archive(LARGE[name], level=9))
    count = 0
    tracemalloc.start()
    try:
        before = tracemalloc.get_traced_memory()[0]
        for _ in read_records([packed]):
            count += 1
        peak = tracemalloc.get_traced_memory()[1] - before
    finally:
        tracemalloc.stop()
    assert count == sum(1 for _ in LARGE[name]())
    assert peak < 16 * MIB, f"{peak:,}"


def test_a_flood_of_identical_records_is_refused_as_unsorted_within_16_mib_of_memory() -> None:
    """A megabyte of such records compresses to a kilobyte.

    The second record already shows the duplicate key.
    """
    packed = archive_of(parts(b"\x03\x0a\x01k" * (MIB // 8)).items())
    tracemalloc.start()
    try:
        before = tracemalloc.get_traced_memory()[0]
        with pytest.raises(ArchiveError, match="not sorted by key"):
            list(read_records([packed]))
        peak = tracemalloc.get_traced_memory()[1] - before
    finally:
        tracemalloc.stop()
    assert peak < 16 * MIB, f"{peak:,}"


def test_a_record_above_the_limit_for_decrypting_is_read_in_about_twice_its_size():
    """A server's `max_entry_size` has no such limit, and its restore must still be confirmed."""
    size = MAX_ENTRY_BYTES + 1
    packed = b"".join(build_archive([(b"a", bytes(size)), (b"b", b"next")], level=1))
    tracemalloc.start()
    try:
        sizes = [len(each.value) for each in read_records([packed])]
        peak = tracemalloc.get_traced_memory()[1]
    finally:
        tracemalloc.stop()
    assert sizes == [size, 4]
    assert peak < 2 * size + 16 * MIB, f"{peak:,}"
