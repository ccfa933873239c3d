"""Reads the records of a snapshot with their values, from a stream of `state.bin`."""

from typing import NamedTuple

from bao_backup.core.errors.verification import ArchiveError
from bao_backup.core.snapshot.record_format import (
    KEY_TAG,
    MAX_KEY_BYTES,
    VALUE_TAG,
    invalid_record_error,
    read_varint,
)
from bao_backup.core.snapshot.tar import READING_ARCHIVE

#: A storage path, and its value. A plain tuple, since there are millions of them.
Entry = tuple[bytes, bytes]

#: The default limit of a record, which is held in memory. Servers accept 1 MiB by default (`max_entry_size`).
MAX_ENTRY_BYTES = 64 << 20


class EntryReader:
    """Parses `state.bin` in pieces of any size. Buffers at most one incomplete record."""

    def __init__(self, max_bytes: int = MAX_ENTRY_BYTES) -> None:
        self._max_bytes = max_bytes
        self._buffer: list[bytes] = []
        self._buffer_size = 0
        #: The full size of the buffered record, including its length prefix. 0 if not known yet.
        self._expected_size = 0

    def feed(self, data: bytes) -> list[Entry]:
        """Add a piece, and return the records that it completes. Raises ArchiveError for invalid bytes."""
        start = 0
        entries: list[Entry] = []
        if self._buffer:
            # Only the buffered record is copied; the rest of `data` is parsed in place.
            start = (
                min(self._expected_size - self._buffer_size, len(data)) if self._expected_size else len(data)
            )
            self._buffer.append(data[:start])
            self._buffer_size += start
            if self._buffer_size < self._expected_size:
                return entries
            buffered = b"".join(self._buffer)
            self._buffer = []
            self._buffer_size = 0
            self._expected_size = 0
            entries = self._read(buffered, 0)
        return entries + self._read(data, start)

    def finish(self) -> None:
        """Raise ArchiveError if the last record is incomplete."""
        if self._buffer:
            raise ArchiveError(READING_ARCHIVE, "state.bin ends inside a record")

    def _read(self, data: bytes, position: int) -> list[Entry]:  # noqa: PLR0912 - a call costs as much as a record
        """Parse the records from `position` on, and buffer an incomplete last one.

        This is the hot loop (0.7 µs per record), so varints of up to two bytes are decoded inline.
        """
        entries: list[Entry] = []
        end = len(data)
        while position < end:
            record_start = position
            try:
                size = data[position]
                position += 1
                if size > 127:
                    high = data[position]
                    if high < 128:
                        size += (high << 7) - 128
                        position += 1
                    else:
                        size, position = read_varint(data, record_start)
                record_end = position + size
                if record_end > end:
                    self._buffer_partial(data[record_start:], record_end - record_start)
                    return entries
                size = data[position + 1]
                path_start = position + 2
                if size > 127:
                    size, path_start = read_varint(data, position + 1)
                path_end = path_start + size
                if data[position] != KEY_TAG or not 0 < size <= MAX_KEY_BYTES or path_end > record_end:
                    raise invalid_record_error()
                if path_end == record_end:  # protobuf omits an empty value
                    entries.append((data[path_start:path_end], b""))
                else:
                    size = data[path_end + 1]
                    value_start = path_end + 2
                    if size > 127:
                        high = data[value_start]
                        if high < 128:
                            size += (high << 7) - 128
                            value_start += 1
                        else:
                            size, value_start = read_varint(data, path_end + 1)
                    if data[path_end] != VALUE_TAG or value_start + size != record_end:
                        raise invalid_record_error()
                    entries.append((data[path_start:path_end], data[value_start:record_end]))
            except IndexError:
                self._buffer_partial(data[record_start:], 0)
                return entries
            position = record_end
        return entries

    def _buffer_partial(self, partial: bytes, expected_size: int) -> None:
        """Keep an incomplete record for the next `feed`.

        `expected_size` is its full size, or 0 if unknown.
        """
        if expected_size > self._max_bytes:
            raise ArchiveError(
                READING_ARCHIVE, f"state.bin has a record of more than {self._max_bytes >> 20} MiB"
            )
        self._buffer = [partial]
        self._buffer_size = len(partial)
        self._expected_size = expected_size


class Span(NamedTuple):
    """Consecutive unparsed records, with the storage paths of the first and the last."""

    first: bytes
    last: bytes
    data: bytes

    def entries(self) -> list[Entry]:
        """Parse the records. Raises ArchiveError for invalid bytes."""
        reader = EntryReader()
        entries = reader.feed(self.data)
        reader.finish()
        return entries


class SpanReader(EntryReader):
    """Finds only record boundaries, which is much faster. `feed` adds to `spans`, and returns no entries."""

    def __init__(self) -> None:
        super().__init__()
        self.spans: list[Span] = []

    def _read(self, data: bytes, position: int) -> list[Entry]:
        """Add the complete records from `position` on to `spans`, and buffer an incomplete last one."""
        span_start = last_start = position
        expected_size = 0
        end = len(data)
        try:
            while True:  # an IndexError ends the loop at the end of the data
                size = data[position]
                if size < 128:
                    record_end = position + size + 1
                elif (high := data[position + 1]) < 128:
                    record_end = position + size + (high << 7) - 126
                else:
                    record_end = sum(read_varint(data, position))
                if record_end > end:
                    expected_size = record_end - position
                    break
                last_start = position
                position = record_end
        except IndexError:
            pass
        if position > span_start:
            self.spans.append(
                Span(_read_path(data, span_start), _read_path(data, last_start), data[span_start:position])
            )
        if position < end:
            self._buffer_partial(data[position:], expected_size)
        return []


def _read_path(data: bytes, start: int) -> bytes:
    """Return the storage path of the complete record that begins at `start`."""
    try:
        length, tag_position = read_varint(data, start)
        path_size, path_start = read_varint(data, tag_position + 1)
    except IndexError:
        raise invalid_record_error() from None
    if (
        data[tag_position] != KEY_TAG
        or not 0 < path_size <= MAX_KEY_BYTES
        or path_start + path_size > tag_position + length
    ):
        raise invalid_record_error()
    return data[path_start : path_start + path_size]
