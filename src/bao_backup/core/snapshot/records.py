"""Reads the records of a snapshot one by one, to compare them. They come sorted by key."""

from collections.abc import Iterable, Iterator
from typing import NamedTuple

from bao_backup.core.errors.verification import ArchiveError
from bao_backup.core.snapshot.entries import Entry, EntryReader
from bao_backup.core.snapshot.reader import ArchiveReader
from bao_backup.core.snapshot.record_format import MAX_RECORD_BYTES, is_encrypted
from bao_backup.core.snapshot.tar import READING_ARCHIVE

#: How many compressed bytes are read at a time. The records of up to twice as many are held in memory.
STEP_BYTES = 128 << 10


class Record(NamedTuple):
    """One record of `state.bin`, to be compared with another."""

    key: bytes
    value: bytes
    #: Whether the value is encrypted by the barrier. Its nonce makes each write unique.
    encrypted: bool


class _NoDigest:
    """A no-op digest that skips the SHA-256 of the whole archive, which is not needed here."""

    def update(self, chunk: bytes, /) -> None:
        pass

    def hexdigest(self) -> str:
        return ""


def read_records(chunks: Iterable[bytes]) -> Iterator[Record]:
    """Yield the records of a complete snapshot archive, read from its chunks.

    The archive is verified at the same time: after the last record, the snapshot is known to be complete.
    Raises ArchiveError for an invalid archive, and for invalid or unsorted records.
    """
    # Whatever a server can restore must also be confirmed, however large a record is.
    reader = EntryReader(max_bytes=MAX_RECORD_BYTES)
    entries: list[Entry] = []
    archive = ArchiveReader(
        on_state=lambda data: entries.extend(reader.feed(data)), with_inventory=False, digest=_NoDigest()
    )
    previous_key = b""
    for chunk in chunks:
        for _ in archive.feed_in_steps(chunk, STEP_BYTES):
            for key, value in entries:
                if key <= previous_key:
                    raise ArchiveError(READING_ARCHIVE, "the records are not sorted by key")
                previous_key = key
                yield Record(key, value, is_encrypted(value, 0, len(value)))
            entries.clear()
    archive.finish()
    reader.finish()
