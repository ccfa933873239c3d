"""Reads the records of a snapshot with their values, from a stream of `state.bin`.

For those who decrypt values. To compare records, `records` digests values and holds none.
"""

from __future__ import annotations

from typing import NamedTuple

from bao_backup.core.errors.verification import ArchiveError
from bao_backup.core.snapshot.record_format import KEY_LIMIT, KEY_TAG, VALUE_TAG, not_a_record, read_varint
from bao_backup.core.snapshot.tar import READING

#: A storage path, and its value. A plain tuple, since there are millions of them.
Entry = tuple[bytes, bytes]

#: The size limit of a value, which is held in memory. Servers accept 1 MiB by default (`max_entry_size`).
ENTRY_LIMIT = 64 << 20


class EntryReader:
    """Parses `state.bin` in pieces of any size. Holds at most one incomplete record."""

    def __init__(self) -> None:
        self._held: list[bytes] = []
        self._held_size = 0
        #: Size of the held record with its length; 0: more bytes are needed to know it.
        self._due = 0

    def feed(self, data: bytes) -> list[Entry]:
        """Add a piece, and return the records that it completes. Raises ArchiveError for invalid bytes."""
        start, entries = 0, list[Entry]()
        if self._held:
            # Only the held record is joined: the rest of `data` is read where it is.
            start = min(self._due - self._held_size, len(data)) if self._due else len(data)
            self._held.append(data[:start])
            self._held_size += start
            if self._held_size < self._due:
                return entries
            held, self._held, self._held_size, self._due = b"".join(self._held), [], 0, 0
            entries = self._read(held, 0)
        return entries + self._read(data, start)

    def finish(self) -> None:
        """Raise ArchiveError if the last record is incomplete."""
        if self._held:
            raise ArchiveError(READING, "state.bin ends inside a record")

    def _read(self, data: bytes, position: int) -> list[Entry]:  # noqa: PLR0912 - a call costs as much as a record
        """The hot loop, 0.7 µs a record: it reads varints of two bytes in place. Reads from `position` on."""
        entries: list[Entry] = []
        end = len(data)
        while position < end:
            start = position
            try:
                size = data[position]
                position += 1
                if size > 127:
                    high = data[position]
                    if high < 128:
                        size += (high << 7) - 128
                        position += 1
                    else:
                        size, position = read_varint(data, start)
                stop = position + size
                if stop > end:
                    self._hold(data[start:], stop - start)
                    return entries
                size, path = data[position + 1], position + 2
                if size > 127:
                    size, path = read_varint(data, position + 1)
                value = path + size
                if data[position] != KEY_TAG or not 0 < size <= KEY_LIMIT or value > stop:
                    raise not_a_record()
                if value == stop:  # an empty value is left out
                    entries.append((data[path:value], b""))
                else:
                    size, begin = data[value + 1], value + 2
                    if size > 127:
                        high = data[begin]
                        if high < 128:
                            size += (high << 7) - 128
                            begin += 1
                        else:
                            size, begin = read_varint(data, value + 1)
                    if data[value] != VALUE_TAG or begin + size != stop:
                        raise not_a_record()
                    entries.append((data[path:value], data[begin:stop]))
            except IndexError:
                self._hold(data[start:], 0)
                return entries
            position = stop
        return entries

    def _hold(self, rest: bytes, due: int) -> None:
        if due > ENTRY_LIMIT:
            raise ArchiveError(READING, f"state.bin has a record of more than {ENTRY_LIMIT >> 20} MiB")
        self._held, self._held_size, self._due = [rest], len(rest), due


class Span(NamedTuple):
    """Neighbouring records that are not parsed yet, with the storage paths of the first and the last."""

    first: bytes
    last: bytes
    data: bytes

    def entries(self) -> list[Entry]:
        """Its records. Raises ArchiveError for invalid bytes."""
        reader = EntryReader()
        entries = reader.feed(self.data)
        reader.finish()
        return entries


class SpanReader(EntryReader):
    """Finds only where records end, which is much faster. `feed` adds to `spans`, and returns nothing."""

    def __init__(self) -> None:
        super().__init__()
        self.spans: list[Span] = []

    def _read(self, data: bytes, position: int) -> list[Entry]:
        begin = last = position
        due, end = 0, len(data)
        try:
            while True:  # the end of the data is an IndexError, too
                size = data[position]
                if size < 128:
                    stop = position + size + 1
                elif (high := data[position + 1]) < 128:
                    stop = position + size + (high << 7) - 126
                else:
                    stop = sum(read_varint(data, position))
                if stop > end:
                    due = stop - position
                    break
                last, position = position, stop
        except IndexError:
            pass
        if position > begin:
            self.spans.append(Span(_path_at(data, begin), _path_at(data, last), data[begin:position]))
        if position < end:
            self._hold(data[position:], due)
        return []


def _path_at(data: bytes, start: int) -> bytes:
    """The storage path of the whole record that begins at `start`."""
    try:
        length, tag = read_varint(data, start)
        size, path = read_varint(data, tag + 1)
    except IndexError:
        raise not_a_record() from None
    if data[tag] != KEY_TAG or not 0 < size <= KEY_LIMIT or path + size > tag + length:
        raise not_a_record()
    return data[path : path + size]
