"""Reads small objects and receipts, and compares a snapshot with its receipt."""

from __future__ import annotations

from collections import deque
from collections.abc import Iterator
from threading import Lock
from typing import Protocol

from bao_backup.core.catalog.names import receipt_key
from bao_backup.core.catalog.receipt import MAXIMUM_RECEIPT_SIZE, Receipt, decode_receipt
from bao_backup.core.errors.verification import ArchiveError, StoredDiffersError
from bao_backup.core.snapshot.contents import Contents
from bao_backup.core.snapshot.reader import ArchiveReader
from bao_backup.core.storage.objects import Stored
from bao_backup.flows.run_context import RunContext

#: Held while JSON from a store is decoded, since several threads may read at once. msgspec prepares a type
#: when it is first decoded, and crashes the process if another thread needs it meanwhile (seen with 0.22.0).
DECODING = Lock()


class Readable(Protocol):
    """The read methods of the port `Store`. A file on this machine also has them."""

    @property
    def location(self) -> str:
        """As `Store.location`. Empty if the key is the complete location."""
        ...

    def get(self, key: str, *, etag: str | None = None) -> Iterator[bytes]:
        """As of a Store."""
        ...

    def head(self, key: str) -> Stored:
        """As of a Store."""
        ...

    def list(self, prefix: str) -> Iterator[Stored]:
        """As of a Store."""
        ...


def read_receipt(store: Readable, key: str) -> Receipt:
    """Read the receipt of the backup `key`. Raises ObjectNotFoundError if there is none."""
    body = read_small(store, receipt_key(key), MAXIMUM_RECEIPT_SIZE)
    with DECODING:
        return decode_receipt(body, key)


def read_small(store: Readable, key: str, longest: int) -> bytes:
    """Read an object of at most `longest` bytes. Of a larger one, return a part that is too long."""
    body = bytearray()
    for chunk in store.get(key):
        body += chunk
        if len(body) > longest:
            break
    return bytes(body)


def fed_chunks(
    store: Readable, stored: Stored, context: RunContext, reader: ArchiveReader, piece: int = 0
) -> Iterator[bytes]:
    """Yield each chunk after `reader` has taken it, in pieces of at most `piece` bytes unless that is 0."""
    for chunk in store.get(stored.key, etag=stored.etag):
        context.cancellation.raise_if_cancelled()
        step = piece or len(chunk) or 1
        for start in range(0, len(chunk), step):
            part = chunk[start : start + step]
            reader.feed(part)
            yield part
        context.reporter.progress(reader.size, stored.size)


def read_whole(store: Readable, stored: Stored, context: RunContext) -> Contents:
    """Read an object once, for a run that replaces or deletes it if it is wrong. Raises ArchiveError.

    It gives no verdict on a backup: `reading.read_chunks` does.
    """
    reader = ArchiveReader()
    try:
        deque(fed_chunks(store, stored, context, reader), maxlen=0)
        return reader.finish()
    except ArchiveError as error:
        raise type(error)(f"prove {store.location}/{stored.key}", error.why, hint="run it again") from error


def compare(receipt: Receipt, contents: Contents) -> None:
    """Raise StoredDiffersError if the contents differ from the receipt."""
    doing = f"compare {receipt.key} with its receipt"
    if contents.size != receipt.size:
        raise StoredDiffersError(doing, f"{contents.size} bytes, the receipt says {receipt.size}")
    if contents.sha256 != receipt.sha256:
        raise StoredDiffersError(doing, "its SHA-256 is not the receipt's")
