"""Any object store that the obstore library supports, behind the port `Store`."""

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
#: An upload of up to so many bytes is held in memory, if another client may have to repeat it.
REPEATABLE = 8 * MIB

_BROKEN_LIST = "upgrade the store: its pagination is broken"

Sweep = Callable[[str, float], int]
#: From keys and a function that deletes one object: the keys that may still exist, with the errors.
DeleteMany = Callable[[Sequence[str], Callable[[str], None]], Mapping[str, StorageError]]
#: Locks a new object until this time, or leaves that to the bucket. Returns the end of the lock, or raises
#: StorageError.
Lock = Callable[[Stored, datetime], datetime | None]


class ObjectStoreHandle(NamedTuple):
    """An open bucket: the library's client, its location, and the vendor's functions."""

    client: ObjectStore
    location: str
    translator: Translator
    sweep: Sweep
    #: Deletes an object only if it is still the one that `head` described.
    delete_exactly: Callable[[Stored], None]
    #: Gets a page of a listing by its token (see `pages`), if the library cannot read the keys.
    list_page: Callable[[str, str], ListingPage]
    #: Returns a key that this store does not change, or raises ConfigurationError.
    check: Callable[[str], str] = check_key
    #: Gets a short page of a folder after a key. The library always asks for a whole one.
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
    #: None: every object can be read at once.
    tiers: Tiers | None = None
    exempt: Exempt = lambda _key, _until: False
    #: Returns another client for this upload, or None. It may read ahead in the source.
    upload_client: Callable[[str, ChunkSource], ObjectStore | None] | None = None
    #: Returns the client that avoids this refusal of a write, or None.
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
        proxy = (getattr(place.client, "client_options", None) or {}).get("proxy_url", "")
        self._translator.proxy = "" if proxy in ("", NOWHERE) else str(read_proxy("the target", proxy))
        self._check = place.check
        self._short_page = place.short_page
        self._tiers = place.tiers
        self._upload_client = place.upload_client or (lambda _key, _source: None)
        self._target = target
        of_class = {"Storage-Class": target.storage_class} if target.storage_class else {}
        self._attributes = {**of_class, **target.metadata} or None
        options = ObjectOptions(self._attributes, target.tags)
        self._small = SmallObjects(place.client, place.translator, options, target)

    @property
    def location(self) -> str:
        """Such as "s3://bucket"."""
        return self._location

    @property
    def conditional(self) -> bool:
        """False as soon as the store has refused a condition."""
        return self._small.conditional

    def put(self, key: str, chunks: Iterator[bytes]) -> Stored:
        """Upload in parts; the object appears when the last one is in and the upload is completed.

        The library reads the chunks in the calling thread, and panics if it is called again there. So their
        source must not use such a store in this thread.
        """
        held = REPEATABLE if self._place.other_client else 0
        source = ChunkSource(chunks, self._target.part_size * MAX_PARTS, summed=True, held=held)
        begun = datetime.now(UTC)
        # The library does not close the iterator if a request fails.
        try:
            client = self._upload_client(self._check(key), source) or self._client
            sent = call_with_retries(lambda: self._upload(client, key, source), self._target)
        except BaseException:
            if source.raised is not None:
                raise source.raised from None
            raise
        finally:
            close(chunks)
        if isinstance(sent, StorageError):
            sent = self._after_failure(key, source, sent)
        return self._finished(sent, begun)

    def _upload(self, client: ObjectStore, key: str, source: ChunkSource) -> Stored | StorageError:
        """Upload once. An error is raised while a retry has all the data, and returned later."""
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
        """Whether another client avoids the refusal. It writes from now on."""
        other = self._place.other_client(error) if self._place.other_client else None
        if other is None or other is refused:
            return False
        self._client = self._small.client = other
        return True

    def _after_failure(self, key: str, source: ChunkSource, error: StorageError) -> Stored:
        """Return the object if only the answer to the completion was lost. Otherwise raise the error."""
        if source.raised is not None:
            raise source.raised
        doubtful = source.ended and (error.transient or error.retries)
        if doubtful and (arrived := find_arrived(self, key, source.size, source.crc)):
            return arrived
        error.restartable |= error.transient and error.retries < self._target.max_retries
        raise error

    def create(self, key: str, body: bytes) -> Stored:
        """One request that the store refuses if the object exists."""
        return self._write(self._check(key), body, lambda: self._small.create(key, body))

    def replace(self, stored: Stored, body: bytes) -> Stored:
        """As `create`, but with the condition that the object is still the one that `stored` describes."""
        return self._write(self._check(stored.key), body, lambda: self._small.replace(stored, body))

    def _write(self, key: str, body: bytes, write: Callable[[], PutResult]) -> Stored:
        begun, client = datetime.now(UTC), self._client
        send = partial(write_once, self, key, body, lambda: _sent(key, len(body), write()))
        try:
            stored = send()
        except StorageError as error:
            if not self._changes_client(client, error):
                raise
            stored = send()
        return self._finished(stored, begun)

    def _finished(self, stored: Stored, begun: datetime) -> Stored:
        """Verify and lock a new object, if configured. Delete it if that fails."""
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
        """Stream the object. After a broken connection, the reading continues at the same byte."""
        return self._read(self._check(key), etag)

    def head(self, key: str) -> Stored:
        """One request. The answer does not distinguish a missing bucket from a missing object."""
        return _stored(self._small.head(self._check(key)))

    def list(self, prefix: str, *, after: str = "") -> Iterator[Stored]:
        """List in pages of 1,000, requested on demand. Keys that no backup can have are left out."""
        folder = check_prefix(prefix)
        if after and self._short_page is not None:
            yield from list_after(after, partial(self._short_page, folder), partial(self._list, folder))
        else:
            yield from self._list(folder, after)

    def _list(self, folder: str, after: str) -> Iterator[Stored]:
        with self._translator.doing("list", folder):
            pages = obstore.list(self._client, folder or None, offset=after or None, chunk_size=PAGE)
        first, last, ordered = None, after, True
        while True:
            try:
                with self._translator.doing("list", folder):
                    try:
                        page = next(pages, None)
                    except InvalidPathError:
                        break  # there is an object with a key such as "a//b"
            except StorageError as error:
                if not (error.transient and self._target.max_retries and ordered) or error.retries:
                    raise
                break  # the library does not retry an answer that ends early, and cannot go on
            if page is None and first is None:
                break  # the bucket is empty, or the answer is a web page
            if page is None:
                return
            for meta in page:
                if meta["path"] == first:
                    why = "the store keeps returning the same page"
                    raise StorageError(self._translator.named("list", folder), why, hint=_BROKEN_LIST)
                ordered = ordered and not after < meta["path"] < last
                first, last = first or meta["path"], max(last, meta["path"])
                if meta["path"] > after:  # some stores ignore the offset
                    yield _stored(meta)
        # Stores list in the order of keys, so the last key shows which objects were yielded already.
        rest = list_pages(partial(self._place.list_page, folder), self._translator.named("list", folder))
        yield from (stored for stored in rest if stored.key > last)

    def list_tiers(self, prefix: str) -> Iterator[Stored]:
        """List by requests of our own: the library leaves the tiers out."""
        folder = check_prefix(prefix)
        return self.list(prefix) if self._tiers is None else self._tiers.list(f"{folder}/" if folder else "")

    def exempt(self, key: str, until: datetime | None) -> bool:
        """By a tag or a hold."""
        return self._place.exempt(self._check(key), until)

    def delete(self, key: str) -> None:
        """One request, after a look at a backup's lock. Only some stores report a missing object."""
        if key.endswith(BACKUP_SUFFIXES):
            self._place.check_free(self._check(key))
        self._delete(key)

    def _delete(self, key: str) -> None:
        with suppress(ObjectNotFoundError):
            self._small.ask("delete", self._check(key), lambda: obstore.delete(self._client, key))

    def delete_if_unchanged(self, stored: Stored) -> None:
        """One request that the store refuses if the object was replaced.

        Some stores ignore the condition, so this checks first.
        """
        try:
            there = self.head(stored.key)
            if None not in (stored.etag, there.etag) and stored.etag != there.etag:
                doing = f"delete {self._location}/{stored.key}"
                raise ObjectChangedError(doing, "the object was replaced in the meantime")
            self._place.delete_exactly(replace(there, locked_until=stored.locked_until))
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
        """One request, where a store can be full."""
        return self._place.now(check_prefix(prefix))

    def describe(self) -> StoreFacts:
        """Ask with one or a few requests."""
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
