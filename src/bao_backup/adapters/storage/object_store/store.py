"""Implements the `Store` port for any object store that obstore supports."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import suppress
from datetime import UTC, datetime
from functools import partial
from typing import TYPE_CHECKING, NamedTuple

import obstore
from msgspec.structs import replace
from obstore.exceptions import InvalidPathError

from bao_backup.adapters.storage.errors.translate import Translator
from bao_backup.adapters.storage.http.connection import NOWHERE, call_with_retries
from bao_backup.adapters.storage.object_store.chunks import ChunkSource, close
from bao_backup.adapters.storage.object_store.conditional_writes import (
    ObjectOptions,
    SmallObjects,
    find_arrived,
    read_etag,
    write_once,
)
from bao_backup.adapters.storage.object_store.download import ObjectReading
from bao_backup.adapters.storage.object_store.pages import ListingPage, list_after, list_pages
from bao_backup.adapters.storage.object_store.tiers import Exempt, Tiers, with_thaw_command
from bao_backup.core.catalog.names import BACKUP_SUFFIXES
from bao_backup.core.documents.target import Target
from bao_backup.core.errors.storage import (
    ObjectArchivedError,
    ObjectChangedError,
    ObjectNotFoundError,
    StorageError,
)
from bao_backup.core.storage.facts import StoreFacts
from bao_backup.core.storage.objects import Stored
from bao_backup.core.storage.settings import DEAD_AFTER, MAX_PARTS, MIB, check_key, check_prefix
from bao_backup.net.proxy import read_proxy

if TYPE_CHECKING:
    # The library has these types only for type checkers.
    from obstore import ObjectMeta, PutResult
    from obstore.store import ObjectStore

#: Objects on each page of a listing.
PAGE = 1000
#: Uploads up to this size are buffered in memory if a fallback client may have to repeat them.
REPEATABLE = 8 * MIB

_BROKEN_LIST = "upgrade the store: its pagination is broken"

Sweep = Callable[[str, float], int]
#: Takes keys and a function that deletes one object. Returns the errors of the keys that may still exist.
DeleteMany = Callable[[Sequence[str], Callable[[str], None]], Mapping[str, StorageError]]
#: Locks a new object until the given time, or leaves that to the bucket. Returns when the lock expires, or
#: raises StorageError.
Lock = Callable[[Stored, datetime], datetime | None]


class ObjectStoreHandle(NamedTuple):
    """An open bucket: its obstore client, its location, and the provider-specific operations."""

    client: ObjectStore
    location: str
    translator: Translator
    sweep: Sweep
    #: Deletes an object only if it is still the one that `head` described.
    delete_exactly: Callable[[Stored], None]
    #: Gets a page of a listing by its token (see `pages`), if the library cannot read the keys.
    list_page: Callable[[str, str], ListingPage]
    #: Returns the key, or raises ConfigurationError if it is invalid or this store would alter it.
    check: Callable[[str], str] = check_key
    #: Fetches a short page of a folder after a key. obstore always requests a full page.
    short_page: Callable[[str, str], ListingPage] | None = None
    #: Deletes many objects with few requests. None: one request for each object.
    delete_many: DeleteMany | None = None
    #: None: objects are not locked after their upload.
    lock: Lock | None = None
    #: Checks the encryption of a new object. Raises StorageError. None: no encryption was requested.
    confirm: Callable[[Stored], None] | None = None
    #: Returns the facts of the bucket. Raises StorageError.
    describe: Callable[[], StoreFacts] = StoreFacts
    now: Callable[[str], datetime | None] = lambda _folder: None
    #: None: the store has no archive tier.
    tiers: Tiers | None = None
    exempt: Exempt = lambda _key, _until: False
    #: Returns another client for this upload, or None. It may read ahead in the source.
    upload_client: Callable[[str, ChunkSource], ObjectStore | None] | None = None
    #: Returns a client that avoids this write error, or None.
    other_client: Callable[[StorageError], ObjectStore | None] | None = None
    #: Raises StorageError if deleting this object may only hide a locked one.
    check_free: Callable[[str], None] = lambda _key: None


class CloudStore:
    """One bucket or container. Safe for use by several threads."""

    def __init__(self, place: ObjectStoreHandle, target: Target) -> None:
        self._place = place
        self._client = place.client
        self._location = place.location
        self._translator = place.translator
        client_options = getattr(place.client, "client_options", None) or {}
        proxy = client_options.get("proxy_url", "")
        self._translator.proxy = "" if proxy in ("", NOWHERE) else str(read_proxy("the target", proxy))
        self._check = place.check
        self._short_page = place.short_page
        self._tiers = place.tiers
        self._upload_client = place.upload_client or (lambda _key, _source: None)
        self._target = target
        class_attribute = {"Storage-Class": target.storage_class} if target.storage_class else {}
        self._attributes = {**class_attribute, **target.metadata} or None
        options = ObjectOptions(self._attributes, target.tags)
        self._small = SmallObjects(place.client, place.translator, options, target)

    @property
    def location(self) -> str:
        """The bucket's URL, such as "s3://bucket"."""
        return self._location

    @property
    def conditional(self) -> bool:
        """Whether conditional writes are in use. False once the store has rejected them as unsupported."""
        return self._small.conditional

    def put(self, key: str, chunks: Iterator[bytes]) -> Stored:
        """Stream chunks as a multipart upload. The object appears when the upload is completed.

        obstore reads the chunks in the calling thread, and panics if it is re-entered. So their source must
        not use a `CloudStore` in this thread.
        """
        rewind_limit = REPEATABLE if self._place.other_client else 0
        source = ChunkSource(chunks, self._target.part_size * MAX_PARTS, summed=True, held=rewind_limit)
        started_at = datetime.now(UTC)
        # The library does not close the iterator if a request fails.
        try:
            client = self._upload_client(self._check(key), source) or self._client
            outcome = call_with_retries(lambda: self._upload(client, key, source), self._target)
        except BaseException:
            if source.raised is not None:
                raise source.raised from None
            raise
        finally:
            close(chunks)
        stored = self._after_failure(key, source, outcome) if isinstance(outcome, StorageError) else outcome
        return self._finished(stored, started_at)

    def _upload(self, client: ObjectStore, key: str, source: ChunkSource) -> Stored | StorageError:
        """Attempt an upload, switching to the fallback client if the error calls for it.

        An error is raised while no chunk has been consumed, so that the caller can retry. After that, it is
        returned.
        """
        try:
            with self._translator.doing("upload", key):
                result = obstore.put(
                    client,
                    key,
                    source,
                    attributes=self._attributes,
                    tags=self._target.tags or None,
                    chunk_size=self._target.part_size,
                    max_concurrency=self._target.concurrency,
                )
        except StorageError as error:
            if source.raised is None and self._changes_client(client, error):
                if source.rewind():
                    return self._upload(self._client, key, source)
                error.restartable = True
            if not source.begun:
                raise
            return error
        return _sent(key, source.size, result)

    def _changes_client(self, refused: ObjectStore, error: StorageError) -> bool:
        """Switch to a fallback client that avoids `error`, for all later writes.

        Return False if none does.
        """
        fallback = self._place.other_client(error) if self._place.other_client else None
        if fallback is None or fallback is refused:
            return False
        self._client = self._small.client = fallback
        return True

    def _after_failure(self, key: str, source: ChunkSource, error: StorageError) -> Stored:
        """Return the object if the upload completed and only its response was lost. Otherwise raise."""
        if source.raised is not None:
            raise source.raised
        may_have_completed = source.ended and (error.transient or error.retries)
        if may_have_completed and (written := find_arrived(self, key, source.size, source.crc)):
            return written
        error.restartable |= error.transient and error.retries < self._target.max_retries
        raise error

    def create(self, key: str, body: bytes) -> Stored:
        """Write a small object with one conditional request, which fails if the object exists."""
        return self._write(self._check(key), body, lambda: self._small.create(key, body))

    def replace(self, stored: Stored, body: bytes) -> Stored:
        """Replace a small object with one conditional request, which fails if `stored` has changed."""
        return self._write(self._check(stored.key), body, lambda: self._small.replace(stored, body))

    def _write(self, key: str, body: bytes, write: Callable[[], PutResult]) -> Stored:
        """Run a conditional write, repeating it with the fallback client if needed, and finalize it."""
        started_at = datetime.now(UTC)
        client = self._client
        send = partial(write_once, self, key, body, lambda: _sent(key, len(body), write()))
        try:
            stored = send()
        except StorageError as error:
            if not self._changes_client(client, error):
                raise
            stored = send()
        return self._finished(stored, started_at)

    def _finished(self, stored: Stored, begun: datetime) -> Stored:
        """Verify a new object's encryption and lock it, as configured. Delete it if that fails."""
        try:
            if self._place.confirm is not None:
                self._place.confirm(stored)
            if self._place.lock is None:
                return stored
            return replace(stored, locked_until=self._place.lock(stored, self._target.locked_until(begun)))
        except StorageError:
            with suppress(StorageError):
                self.delete_if_unchanged(stored)
            raise

    def get(self, key: str, *, etag: str | None = None) -> Iterator[bytes]:
        """Stream the object, resuming at the same byte after a broken connection."""
        return self._read(self._check(key), etag)

    def head(self, key: str) -> Stored:
        """Fetch an object's metadata. A missing bucket is indistinguishable from a missing object."""
        return _stored(self._small.head(self._check(key)))

    def list(self, prefix: str, *, after: str = "") -> Iterator[Stored]:
        """List in pages of 1,000, requested on demand. Keys that no backup can have are left out."""
        folder = check_prefix(prefix)
        if after and self._short_page is not None:
            yield from list_after(after, partial(self._short_page, folder), partial(self._list, folder))
        else:
            yield from self._list(folder, after)

    def _list(self, folder: str, after: str) -> Iterator[Stored]:
        """List with obstore, falling back to direct requests where its listing fails or is empty."""
        with self._translator.doing("list", folder):
            pages = obstore.list(self._client, folder or None, offset=after or None, chunk_size=PAGE)
        first_key = None
        last_key = after
        is_sorted = True
        while True:
            try:
                with self._translator.doing("list", folder):
                    try:
                        page = next(pages, None)
                    except InvalidPathError:
                        break  # there is an object with a key such as "a//b"
            except StorageError as error:
                if not (error.transient and self._target.max_retries and is_sorted) or error.retries:
                    raise
                break  # obstore can neither retry nor resume a truncated response
            if page is None and first_key is None:
                break  # the bucket is empty, or the response is a web page
            if page is None:
                return
            for meta in page:
                key = meta["path"]
                if key == first_key:
                    why = "the store keeps returning the same page"
                    raise StorageError(self._translator.named("list", folder), why, hint=_BROKEN_LIST)
                is_sorted = is_sorted and not after < key < last_key
                first_key = first_key or key
                last_key = max(last_key, key)
                if key > after:  # some stores ignore the offset
                    yield _stored(meta)
        # Stores list in the order of keys, so the last key shows which objects were yielded already.
        full_listing = list_pages(
            partial(self._place.list_page, folder), self._translator.named("list", folder)
        )
        yield from (stored for stored in full_listing if stored.key > last_key)

    def list_tiers(self, prefix: str) -> Iterator[Stored]:
        """List objects with their `archived` flag, using direct requests because obstore omits the tier."""
        folder = check_prefix(prefix)
        if self._tiers is None:
            return self.list(prefix)
        return self._tiers.list(f"{folder}/" if folder else "")

    def exempt(self, key: str, until: datetime | None) -> bool:
        """Exempt an object from lifecycle rules, using the provider's tag or hold."""
        return self._place.exempt(self._check(key), until)

    def delete(self, key: str) -> None:
        """Delete an object, ignoring a missing one. For a backup, check its lock first."""
        if key.endswith(BACKUP_SUFFIXES):
            self._place.check_free(self._check(key))
        self._delete(key)

    def _delete(self, key: str) -> None:
        with suppress(ObjectNotFoundError):
            self._small.ask("delete", self._check(key), lambda: obstore.delete(self._client, key))

    def delete_if_unchanged(self, stored: Stored) -> None:
        """Delete an object with a conditional request, which fails if the object was replaced.

        Some stores ignore the condition, so this checks first.
        """
        try:
            current = self.head(stored.key)
            if None not in (stored.etag, current.etag) and stored.etag != current.etag:
                doing = f"delete {self._location}/{stored.key}"
                raise ObjectChangedError(doing, "the object was replaced in the meantime")
            self._place.delete_exactly(replace(current, locked_until=stored.locked_until))
        except ObjectNotFoundError:
            return

    def delete_many(self, keys: Sequence[str]) -> Mapping[str, StorageError]:
        """Use bulk deletes where the store supports them, concurrent deletes elsewhere."""
        for key in keys:
            self._check(key)
        if self._place.delete_many is not None:
            return self._place.delete_many(keys, self._delete)
        # Only loaded to delete many objects.
        from bao_backup.adapters.storage.object_store.delete_many import delete_each  # noqa: PLC0415

        return delete_each(self._delete, keys)

    def sweep(self, prefix: str, dead_after: float = DEAD_AFTER) -> int:
        """Abort abandoned uploads."""
        folder = check_prefix(prefix)
        with self._translator.doing("clean up", folder):
            return self._place.sweep(folder, dead_after)

    def now(self, prefix: str) -> datetime | None:
        """Fetch the store's time. Only providers whose stores can be full do so; the others return None."""
        return self._place.now(check_prefix(prefix))

    def describe(self) -> StoreFacts:
        """Fetch the bucket's facts, with one or a few requests."""
        return self._place.describe()

    def _read(self, key: str, etag: str | None) -> Iterator[bytes]:
        try:
            yield from ObjectReading(key, etag).chunks(self._small, self._translator, self._target)
        except ObjectArchivedError as error:
            if self._tiers is None:
                raise
            raise with_thaw_command(self._tiers, key, error) from error


def _stored(meta: ObjectMeta) -> Stored:
    return Stored(
        key=meta["path"],
        size=meta["size"],
        modified=meta["last_modified"].astimezone(UTC),
        etag=read_etag(meta["e_tag"]),
        version=meta["version"],
    )


def _sent(key: str, size: int, result: PutResult) -> Stored:
    return Stored(
        key=key,
        size=size,
        modified=datetime.now(UTC),
        etag=read_etag(result["e_tag"]),
        version=result["version"],
    )
