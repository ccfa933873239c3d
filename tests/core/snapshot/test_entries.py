"""Reading records with their values from a `state.bin` that arrives in pieces of any size."""

import pytest
from hypothesis import given
from hypothesis import strategies as st
from tests.core.snapshot.archives import GENUINE, cut, records_of, state_of

from bao_backup.core.errors.verification import ArchiveError
from bao_backup.core.snapshot.entries import MAX_ENTRY_BYTES, Entry, EntryReader, SpanReader
from bao_backup.core.snapshot.writer import varint


def read(state: bytes, *sizes: int) -> list[Entry]:
    """Return the entries of a `state.bin`, fed in pieces of these sizes and then the rest at once."""
    reader = EntryReader()
    entries = [entry for piece in cut(state, sizes) for entry in reader.feed(piece)]
    reader.finish()
    return entries


RECORD = st.tuples(st.binary(min_size=1, max_size=200), st.binary(max_size=300))


@given(records=st.lists(RECORD, max_size=20), sizes=st.lists(st.integers(0, 400), max_size=30))
def test_records_written_to_state_bin_are_read_back_however_the_input_is_split(
    records: list[Entry], sizes: list[int]
) -> None:
    assert read(state_of(records), *sizes) == records


@given(records=st.lists(RECORD, max_size=20), sizes=st.lists(st.integers(0, 400), max_size=30))
def test_the_spans_of_a_snapshot_hold_all_its_records_and_give_their_first_and_last_keys(
    records: list[Entry], sizes: list[int]
) -> None:
    """A span is a run of a snapshot's consecutive records that are not yet parsed."""
    reader, records = SpanReader(), [(b"long", bytes(20_000)), *records]
    for piece in cut(state_of(records), sizes):
        reader.feed(piece)
    reader.finish()
    batches = [span.entries() for span in reader.spans]
    assert [entry for batch in batches for entry in batch] == records
    assert [span[:2] for span in reader.spans] == [(batch[0][0], batch[-1][0]) for batch in batches]


def test_a_real_servers_records_are_read_as_an_independent_parser_reads_them() -> None:
    records = records_of(GENUINE.read_bytes())
    assert dict(read(state_of(records.items()), 1, 2, 3, 1000)) == records


def test_a_record_value_of_over_1_mib_is_reassembled_from_64_kib_pieces() -> None:
    record = (b"core/long", bytes(range(256)) * 5000)
    assert read(state_of([record]), *[1 << 16] * 30) == [record]


@given(st.binary(max_size=100))
def test_arbitrary_bytes_are_parsed_or_raise_an_archive_error_naming_state_bin(state: bytes) -> None:
    for parse in (read, SpanReader().feed):
        try:
            parse(state)
        except ArchiveError as error:
            assert "state.bin" in error.why  # noqa: PT017 - some random bytes are valid records


def test_a_record_that_declares_over_64_mib_is_refused_as_soon_as_it_begins() -> None:
    with pytest.raises(ArchiveError, match="more than 64 MiB"):
        EntryReader().feed(varint(MAX_ENTRY_BYTES + 1) + b"\x0a\x01a")
