"""Streams the records of a stored snapshot, with their values.

A partial read does not verify the snapshot. So if a record fails authentication there, `confirm_damage` reads
the whole backup before it is marked as damaged.
"""

from collections.abc import Callable, Iterator, Mapping

from bao_backup.core.errors.base import BaoBackupError
from bao_backup.core.errors.keys import RecordsUnreadableError
from bao_backup.core.errors.storage import ReadingsDifferError
from bao_backup.core.errors.verification import ArchiveError
from bao_backup.core.secrets.gaps import Gaps
from bao_backup.core.snapshot.contents import Contents
from bao_backup.core.snapshot.entries import Entry, EntryReader, Span, SpanReader
from bao_backup.core.snapshot.reader import SMALL_STEP_BYTES, ArchiveReader
from bao_backup.flows.verify.damage import record_damage
from bao_backup.flows.verify.reader import read_chunks, unknown_format_error, verify_whole_snapshot
from bao_backup.flows.verify.source import SnapshotSource

#: The first storage path after all namespaces.
END_OF_NAMESPACES = b"namespaces0"
#: No storage path comes after this one: they are UTF-8.
END_OF_PATHS = b"\xff"


class RecordStream:
    """One pass over a snapshot. Yields its records in batches, in constant memory.

    The snapshot is verified at the end of the iteration, which raises the errors of `read_chunks`. Stopping
    early verifies nothing.
    """

    def __init__(self, source: SnapshotSource, *, with_inventory: bool = False) -> None:
        """Prepare the pass. `with_inventory` fills `contents.inventory`, which takes a fifth of the time."""
        self._source = source
        self._reader = reader = EntryReader()
        self._batch = batch = list[Entry]()
        # The callback does not refer to `self`, so that the buffers are freed with the stream.
        self._archive = ArchiveReader(
            on_state=lambda piece: batch.extend(reader.feed(piece)), with_inventory=with_inventory
        )

    def __iter__(self) -> Iterator[list[Entry]]:
        """Yield the batches, in the order of storage paths."""
        # In small pieces: data may expand by a factor of a thousand.
        for _ in read_chunks(self._source, self._archive, max_chunk_bytes=SMALL_STEP_BYTES):
            batch = self._batch.copy()
            self._batch.clear()
            yield batch
        try:
            self._reader.finish()
        except ArchiveError as error:
            raise unknown_format_error(self._source, error) from error

    @property
    def contents(self) -> Contents:
        """The verified contents. Only available after the last batch."""
        return self._archive.finish()

    @property
    def mtime(self) -> int | None:
        """When the server wrote the archive, in seconds since 1970. None for a resealed copy."""
        return self._archive.mtime

    @property
    def sealed_sums(self) -> bytes:
        """`SHA256SUMS.sealed`, which the seal's key decrypts. Only available after the last batch."""
        return self._archive.sealed_sums


def read_until(source: SnapshotSource, end: bytes) -> Iterator[Entry]:
    """Yield the records before the storage path `end`. The rest is not read, so nothing is verified."""
    for batch in RecordStream(source):
        for entry in batch:
            if entry[0] >= end:
                return
            yield entry


def read_matching_batches(
    source: SnapshotSource, wanted: Callable[[bytes, bytes], bool]
) -> Iterator[list[Entry]]:
    """Read and verify a whole snapshot, but parse and yield only the batches that `wanted` selects.

    `wanted` is called with the first and the last storage path of a batch, after the previous batch was
    consumed. Raises the errors of `read_chunks`.
    """
    reader = SpanReader()

    def on_state(piece: bytes) -> None:
        reader.feed(piece)

    for _ in read_chunks(
        source, ArchiveReader(on_state=on_state, with_inventory=False), max_chunk_bytes=SMALL_STEP_BYTES
    ):
        spans, reader.spans = reader.spans, []
        yield from (_parse_span(source, span) for span in spans if wanted(span.first, span.last))
    try:
        reader.finish()
    except ArchiveError as error:
        raise unknown_format_error(source, error) from error


def _parse_span(source: SnapshotSource, span: Span) -> list[Entry]:
    """Parse a span's records. If that fails, verify the backup to tell damage from an unknown format."""
    try:
        return span.entries()
    except ArchiveError as error:
        verify_whole_snapshot(source)
        raise unknown_format_error(source, error) from error


def confirm_damage(source: SnapshotSource, records: Mapping[bytes, bytes], why: str) -> BaoBackupError:
    """Read the whole backup to confirm that `records` are damaged, and return the error to raise.

    `records` holds the stored values, by path, that failed authentication in a partial and so unverified
    read. `why` describes that failure. The backup is marked as damaged only if the full read yields the same
    values. Raises the errors of `read_chunks`.
    """
    doing = f"open {source.name}"
    source.context.reporter.report(f"{why}: reading all of {source.name} to confirm")
    reread = {path: value for batch in RecordStream(source) for path, value in batch if path in records}
    if reread != records:
        return ReadingsDifferError(doing, f"not checked: {why}, but a second read did not confirm it")
    return record_damage(source, RecordsUnreadableError(doing, why))


def raise_if_damaged(source: SnapshotSource, gaps: Gaps) -> None:
    """If `gaps` has a record that failed authentication, reread the backup and raise an error."""
    if gaps.damaged is not None:
        raise confirm_damage(source, dict([gaps.damaged]), "a record fails authentication")
