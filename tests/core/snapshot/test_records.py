"""The records of a snapshot, as its bytes come: the same ones whatever the pieces, in flat memory."""

from __future__ import annotations

import hashlib
import random
import struct
import tracemalloc
from collections.abc import Callable, Iterable, Iterator

import pytest
from hypothesis import given
from hypothesis import strategies as st
from tests.core.snapshot.archives import GENUINE, MOUNT, archive_of, cut, parts, records_of, state_of

from bao_backup.core.errors.verification import ArchiveError, ArchiveTruncatedError
from bao_backup.core.snapshot.reader import ArchiveReader
from bao_backup.core.snapshot.record_format import MAX_KEY_BYTES, MAX_RECORD_BYTES
from bao_backup.core.snapshot.records import MAX_UNHASHED_BYTES, Record, RecordParser, read_records
from bao_backup.core.snapshot.writer import build_archive, varint

MIB = 1 << 20
ENCRYPTED = b"\0\0\0\1\2" + bytes(28)


def record(key: bytes, value: bytes) -> Record:
    """The expected record, computed independently."""
    encrypted = len(value) >= 33 and value[0] == 0 and value[4] in (1, 2)
    digest = value if len(value) <= MAX_UNHASHED_BYTES else hashlib.blake2b(value, digest_size=16).digest()
    return Record(key, len(value), digest, encrypted)


def parse(state: bytes, sizes: Iterable[int] = ()) -> list[Record]:
    """The records of a `state.bin` in pieces of these sizes, and then the rest at once."""
    parser, found = RecordParser(), []
    for piece in cut(state, sizes):
        parser.feed(piece)
        found += parser.drain()
    parser.finish()
    assert parser.drain() == []
    return found


def archive(records: dict[bytes, bytes]) -> bytes:
    """A whole archive of these, sorted."""
    return b"".join(build_archive(sorted(records.items())))


# --- what is read -------------------------------------------------------------------------------


@pytest.mark.parametrize("size", [1, 7, 512, 4096, MIB])
def test_genuine(size: int) -> None:
    """A server's own snapshot: each record, in pieces of any size, and as many as the inventory counts."""
    data = GENUINE.read_bytes()
    found = list(read_records(data[start : start + size] for start in range(0, len(data), size)))
    assert found == [record(key, value) for key, value in records_of(data).items()]
    counted: list[tuple[bytes, int]] = []
    reader = ArchiveReader(on_key=lambda key, length: counted.append((key, length)))
    reader.feed(data)
    assert len(found) == reader.finish().inventory.entries == 95
    assert [(each.key, each.size) for each in found] == counted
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
def test_any_records_in_any_pieces(records: dict[bytes, bytes], sizes: list[int]) -> None:
    """The result does not depend on where a piece ends."""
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
def test_a_cut_at_each_byte(value: bytes) -> None:
    """Before and after each byte of a record between two others."""
    records = {b"a": b"before", b"b" * 130: value, b"c": b"behind"}
    state = state_of(records.items())
    expected = [record(key, each) for key, each in records.items()]
    for at in range(len(state) + 1):
        assert parse(state, [at]) == expected
    assert parse(state, [1] * len(state)) == expected


def test_an_empty_value_is_one() -> None:
    """Whether it is omitted, as servers do, or explicit."""
    left_out, explicit = b"\x03\x0a\x01k", b"\x05\x0a\x01k\x12\x00"
    assert parse(left_out) == parse(explicit) == parse(explicit, [1] * 5) == [record(b"k", b"")]


def test_only_the_barriers_form_is_encrypted() -> None:
    """An unencrypted value may be the same in two clusters, and is not a witness."""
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


def test_a_value_longer_than_a_piece() -> None:
    """It is digested in pieces, and the next record begins at its end."""
    long_value = random.Random(1).randbytes(3 * MIB)
    records = {b"a": long_value, b"b": b"next"}
    expected = [record(key, value) for key, value in records.items()]
    assert list(read_records([archive(records)])) == expected
    assert parse(state_of(records.items()), [1000] * 3000) == expected


# --- what is refused ----------------------------------------------------------------------------


@pytest.mark.parametrize("keys", [(b"b", b"a"), (b"a", b"a"), (b"a\0", b"a")])
def test_records_that_are_not_sorted(keys: tuple[bytes, ...]) -> None:
    """Two sorted streams are compared; unsorted ones would seem different although equal."""
    state = state_of([(key, b"v") for key in keys])
    with pytest.raises(ArchiveError, match="not sorted by key"):
        list(read_records([archive_of(parts(state).items())]))


def test_state_that_ends_inside_a_record() -> None:
    """At any place, even if its digest is right."""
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
        pytest.param(b"\0\0", id="a record without a key"),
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
        pytest.param(b"{}" * 30, id="something else"),
    ],
)
def test_what_is_no_record(state: bytes) -> None:
    """At once, or in single bytes."""
    for sizes in ([], [1] * min(len(state), 100)):
        with pytest.raises(ArchiveError, match="data that is not a record"):
            parse(state, sizes)
    with pytest.raises(ArchiveError):
        list(read_records([archive_of(parts(state).items())]))


@pytest.mark.parametrize("where", [0.1, 0.5, 0.99])
def test_an_archive_that_is_not_whole(where: float) -> None:
    """Truncated, or with a wrong byte: a partial snapshot is never compared."""
    data = GENUINE.read_bytes()
    at = int(len(data) * where)
    with pytest.raises(ArchiveTruncatedError):
        list(read_records([data[:at]]))
    with pytest.raises(ArchiveError):
        list(read_records([data[:at] + bytes([data[at] ^ 1]) + data[at + 1 :]]))
    with pytest.raises(ArchiveError):
        list(read_records([]))


@given(st.binary(max_size=300), st.lists(st.integers(0, 20), max_size=20))
def test_garbage(data: bytes, sizes: list[int]) -> None:
    """Any bytes are records, or refused; the pieces make no difference."""

    def outcome(sizes: Iterable[int]) -> list[Record] | str:
        try:
            return parse(data, sizes)
        except ArchiveError as error:
            return error.why

    assert outcome([]) == outcome(sizes)


# --- memory -------------------------------------------------------------------------------------

LARGE: dict[str, Callable[[], Iterator[tuple[bytes, bytes]]]] = {
    "a value of 64 MiB": lambda: iter([(MOUNT + b"a", bytes(64 * MIB))]),
    "values of 4 MiB": lambda: ((MOUNT + b"%02d" % number, bytes(4 * MIB)) for number in range(16)),
    "keys as long as they may be": lambda: (
        (struct.pack(">I", number) * 8192, b"v") for number in range(400)
    ),
    "many small ones": lambda: ((MOUNT + b"%08d" % number, b"") for number in range(15_000)),
}


@pytest.mark.parametrize("name", LARGE)
def test_memory_does_not_grow(name: str) -> None:
    """Neither with a value, nor with an archive that becomes a thousand times as long, in one chunk."""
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


def test_memory_does_not_grow_with_records_that_are_all_the_same() -> None:
    """A megabyte of them packs into one kilobyte: they are unsorted, which the second one shows."""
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


@pytest.mark.parametrize("size", [MAX_UNHASHED_BYTES - 1, MAX_UNHASHED_BYTES, MAX_UNHASHED_BYTES + 1])
def test_values_around_the_size_that_is_hashed(size):
    """The last byte counts, and the pieces do not."""
    value = random.Random(size).randbytes(size - 1)
    one, other = (state_of({b"a": value + end}.items()) for end in (b"1", b"2"))
    assert parse(one) == parse(one, [70_000] * 7) != parse(other)
