"""Downloads a backup, and verifies it at the same time."""

from __future__ import annotations

from collections.abc import Callable

from bao_backup.core.errors.storage import ObjectArchivedError
from bao_backup.core.snapshot.contents import Contents
from bao_backup.core.snapshot.reader import ArchiveReader
from bao_backup.flows.catalog.read import Readable
from bao_backup.flows.catalog.reading import read_chunks
from bao_backup.flows.catalog.source import Recorder, SnapshotSource, find_object, find_receipt
from bao_backup.flows.run_context import RunContext
from bao_backup.ports import Store


def open_download(
    store: Readable, key: str, context: RunContext, recorder: Recorder | None = None
) -> SnapshotSource:
    """The backup with its receipt. One without a readable receipt is only compared with its own checksums."""
    stored, missing = find_object(store, key, recorder or Recorder()), f"{key} has no receipt"
    try:
        receipt = find_receipt(store, key)
    except ObjectArchivedError:
        receipt, missing = None, f"warning: the receipt of {key} is archived"
    if receipt is None:
        context.reporter.report(f"{missing}: verified against its internal checksums only")
    return SnapshotSource(store, stored, context, receipt, recorder)


def download(source: SnapshotSource, write: Callable[[bytes], object]) -> Contents:
    """Pass each chunk to `write`. Returns the verified contents.

    The written data is only complete after a normal return. Raises as `read_chunks` otherwise.
    """
    source.context.reporter.report(f"reading {source.name}")
    reader = ArchiveReader()
    for chunk in read_chunks(source, reader):
        write(chunk)
    return reader.finish()


def download_unverified(store: Store, key: str, write: Callable[[bytes], object], context: RunContext) -> int:
    """Pass each chunk of any object to `write`, and return its size. For packed and damaged snapshots."""
    stored, size = store.head(key), 0
    for chunk in store.get(key, etag=stored.etag):
        context.cancellation.raise_if_cancelled()
        write(chunk)
        size += len(chunk)
        context.reporter.progress(size, stored.size)
    return size
