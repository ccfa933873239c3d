"""Reads receipts, small objects and snapshots from a store, and checks a snapshot against its receipt.

`map_concurrently` runs such requests for many keys in a thread pool.
"""

from collections import deque
from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import Protocol

from bao_backup.core.catalog.names import is_encrypted, receipt_key
from bao_backup.core.catalog.receipt import (
    MAX_RECEIPT_BYTES,
    Fingerprint,
    Receipt,
    decode_receipt,
    stored_fingerprint,
)
from bao_backup.core.catalog.unmanaged import is_backup_key
from bao_backup.core.errors.storage import ObjectNotFoundError
from bao_backup.core.errors.verification import ArchiveError, StoredDiffersError
from bao_backup.core.snapshot.contents import Contents
from bao_backup.core.snapshot.reader import ArchiveReader
from bao_backup.core.storage.objects import Stored
from bao_backup.core.storage.settings import MIN_RANGED_BYTES
from bao_backup.flows.run_context import RunContext
from bao_backup.flows.transfer.age import AGE_MAGIC, StreamMeter, decrypt
from bao_backup.flows.transfer.chunk_queue import read_ahead, threaded_reader

#: The maximum number of requests in flight.
CONCURRENCY = 8


class Readable(Protocol):
    """The read-only subset of the `Store` port. Local files implement it, too."""

    @property
    def location(self) -> str:
        """See `Store.location`. Empty if the key is the complete location."""
        ...

    def get(self, key: str, *, etag: str | None = None) -> Iterator[bytes]:
        """See `Store.get`."""
        ...

    def head(self, key: str) -> Stored:
        """See `Store.head`."""
        ...

    def list(self, prefix: str) -> Iterator[Stored]:
        """See `Store.list`."""
        ...


def read_receipt(store: Readable, key: str) -> Receipt:
    """Read the receipt of the backup `key`. Raises ObjectNotFoundError if there is none."""
    body = read_small(store, receipt_key(key), MAX_RECEIPT_BYTES)
    return decode_receipt(body, key)


def read_small(store: Readable, key: str, max_bytes: int) -> bytes:
    """Read an object into memory, stopping as soon as it exceeds `max_bytes`.

    The result is then longer than `max_bytes`, so that the caller can detect an oversized object.
    """
    body = bytearray()
    for chunk in store.get(key):
        body += chunk
        if len(body) > max_bytes:
            break
    return bytes(body)


def head_if_exists(store: Readable, key: str) -> Stored | None:
    """Return an object's metadata, or None if there is no such object. Raises StorageError."""
    try:
        return store.head(key)
    except ObjectNotFoundError:
        return None


def stored_chunks(
    store: Readable, stored: Stored, context: RunContext, prefetched: Sequence[bytes] = ()
) -> Iterator[bytes]:
    """Yield the object's bytes, from the store unless they are `prefetched`, and report the progress."""
    chunks = prefetched or store.get(stored.key, etag=stored.etag)
    if stored.size >= MIN_RANGED_BYTES:  # a cancellation must not wait for a whole range
        chunks = read_ahead(chunks, context.cancellation)
    size = 0
    for chunk in chunks:
        context.cancellation.raise_if_cancelled()
        yield chunk
        size += len(chunk)
        context.reporter.progress(size, stored.size)


def needs_identity(store: Readable, key: str, identities: Sequence[object]) -> bool:
    """Whether the object is encrypted, and needs an age identity.

    For a backup, its key decides. A local file or a foreign object is checked for the age header, but only if
    there are `identities`.
    """
    if store.location and is_backup_key(key):
        return is_encrypted(key)
    return bool(identities) and read_small(store, key, len(AGE_MAGIC)).startswith(AGE_MAGIC)


def snapshot_chunks(store: Readable, stored: Stored, identities: Sequence[object]) -> Iterator[bytes]:
    """Stream a snapshot, decrypted if necessary but not verified. Raises like `get` and `decrypt`."""
    must_decrypt = needs_identity(store, stored.key, identities)
    chunks = store.get(stored.key, etag=stored.etag)
    return decrypt(chunks, identities, stored.key) if must_decrypt else chunks


def feed_chunks(chunks: Iterable[bytes], reader: ArchiveReader, max_piece_bytes: int = 0) -> Iterator[bytes]:
    """Feed the chunks to `reader` and yield them, split into `max_piece_bytes` pieces unless that is 0."""
    for chunk in chunks:
        step = max_piece_bytes or len(chunk) or 1
        for start in range(0, len(chunk), step):
            part = chunk[start : start + step]
            reader.feed(part)
            yield part


def read_contents_once(store: Readable, stored: Stored, context: RunContext) -> Contents:
    """Read and validate a stored snapshot in one attempt, and return its contents. Raises ArchiveError.

    This is for a run that replaces or deletes an invalid object. For a verdict on a backup, use
    `flows.verify.reader`.
    """
    try:
        with threaded_reader() as reader:
            deque(feed_chunks(stored_chunks(store, stored, context), reader), maxlen=0)
            return reader.finish()
    except ArchiveError as error:
        raise type(error)(f"verify {store.location}/{stored.key}", error.why, hint="retry the run") from error


def read_fingerprint(store: Readable, stored: Stored, context: RunContext) -> Fingerprint:
    """Read a stored object, and return its size and SHA-256.

    A plaintext snapshot is also validated. An encrypted one is only hashed, and not decrypted.
    """
    if not is_encrypted(stored.key):
        return stored_fingerprint(read_contents_once(store, stored, context))
    meter = StreamMeter()
    deque(meter.count(stored_chunks(store, stored, context)), maxlen=0)
    return meter.fingerprint


def check_against_receipt(receipt: Receipt, contents: Contents | Fingerprint) -> None:
    """Raise StoredDiffersError if the object differs from the receipt."""
    doing = f"verify {receipt.key} against its receipt"
    if contents.size != receipt.size:
        raise StoredDiffersError(doing, f"found {contents.size} bytes, but the receipt says {receipt.size}")
    if contents.sha256 != receipt.sha256:
        raise StoredDiffersError(doing, "the SHA-256 does not match the receipt")


def map_concurrently[T](function: Callable[[str], T], keys: Sequence[str]) -> dict[str, T]:
    """Call `function` for each key in a thread pool, and return the results by key."""
    if len(keys) < 2:
        return {key: function(key) for key in keys}
    # Imported lazily: most runs delete only one backup.
    from concurrent.futures import ThreadPoolExecutor  # noqa: PLC0415

    with ThreadPoolExecutor(CONCURRENCY) as pool:
        return dict(zip(keys, pool.map(function, keys), strict=True))


def find_concurrently[T](check: Callable[[str], T | None], keys: Sequence[str]) -> dict[str, T]:
    """Call `check` for each key in a thread pool, and return what it found by key. None means nothing."""
    return {key: found for key, found in map_concurrently(check, keys).items() if found is not None}
