"""Reads the records of a stored snapshot, with their values."""

from __future__ import annotations

from collections.abc import Iterator
from typing import NamedTuple

from bao_backup.core.snapshot.contents import Contents
from bao_backup.core.snapshot.entries import Entry, EntryReader
from bao_backup.core.snapshot.reader import INPUT_SIZE, ArchiveReader
from bao_backup.core.storage.objects import Stored
from bao_backup.flows.catalog.read import Readable, about_stored
from bao_backup.flows.run_context import RunContext

#: The first storage path after all namespaces.
BEHIND_NAMESPACES = b"namespaces0"


class SnapshotSource(NamedTuple):
    """A stored snapshot that can be read several times."""

    store: Readable
    #: The object as it was found. A changed object is refused.
    stored: Stored
    context: RunContext


class SnapshotReading:
    """One reading of a snapshot. Yields its records in batches, in constant memory.

    The snapshot is verified at the end of the iteration, which raises ArchiveError for an invalid one. After
    an early stop, nothing is verified.
    """

    def __init__(self, source: SnapshotSource, *, counted: bool = False) -> None:
        """`counted`: whether `contents` has an inventory, which takes a fifth of the time."""
        self._source = source
        self._records = EntryReader()
        self._batch: list[Entry] = []
        self._archive = ArchiveReader(on_state=self._take, counted=counted)

    def __iter__(self) -> Iterator[list[Entry]]:
        """The batches, in the order of storage paths."""
        store, stored, context = self._source
        with about_stored(store, stored.key):
            for chunk in store.get(stored.key, etag=stored.etag):
                context.cancellation.raise_if_cancelled()
                # In small pieces: data may expand by a factor of a thousand.
                for start in range(0, len(chunk), INPUT_SIZE):
                    self._archive.feed(chunk[start : start + INPUT_SIZE])
                    batch, self._batch = self._batch, []
                    yield batch
                context.reporter.progress(self._archive.size, stored.size)
            self._records.finish()
            self._archive.finish()

    @property
    def contents(self) -> Contents:
        """The verified contents. Only available after the last batch."""
        return self._archive.finish()

    @property
    def sealed_sums(self) -> bytes:
        """`SHA256SUMS.sealed`, which the seal's key decrypts. Only available after the last batch."""
        return self._archive.sealed_sums

    def _take(self, piece: bytes) -> None:
        self._batch += self._records.feed(piece)


def read_until(source: SnapshotSource, end: bytes) -> Iterator[Entry]:
    """The records before the storage path `end`. The rest is not read, so the snapshot is not verified."""
    for batch in SnapshotReading(source):
        for entry in batch:
            if entry[0] >= end:
                return
            yield entry
