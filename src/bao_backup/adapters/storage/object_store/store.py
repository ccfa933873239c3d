"""Implements the `Store` port for any object store that obstore supports."""

from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import suppress
from datetime import UTC, datetime
from functools import cache, partial
from typing import TYPE_CHECKING, NamedTuple

import obstore
from msgspec.structs import replace
from obstore.exceptions import InvalidPathError

from bao_backup.adapters.storage.errors.translate import ErrorTranslator
from bao_backup.adapters.storage.http.connection import BLACKHOLE_PROXY_URL, call_with_retries
from bao_backup.adapters.storage.object_store.chunks import ChunkSource, close_iterator, uploads
from bao_backup.adapters.storage.object_store.conditional_writes import (
    SmallObjects,
    find_written_object,
    normalize_etag,
    write_idempotently,
)
from bao_backup.adapters.storage.object_store.download import ObjectDownload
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
from bao_backup.core.storage.settings import ABANDONED_AFTER_SECONDS, MAX_PARTS, MIB, check_key, check_prefix
from bao_backup.host.malloc import use_one_malloc_arena
from bao_backup.net.proxy import parse_proxy

if TYPE_CHECKING:
    # The library has these types only for type checkers.
    from obstore import ObjectMeta, PutResult
    from obstore.store import ObjectStore, RetryConfig

#: Objects on each page of a listing.
PAGE_SIZE = 1000
#: Uploads up to this size are buffered in memory if a fallback client may have to repeat them.
MAX_REWIND_BYTES = 8 * MIB

_BROKEN_PAGINATION_HINT = "upgrade the store: its pagination is broken"

Sweep = Callable[[str, float], int]
#: Takes keys and a function that deletes one object. Returns the errors of the keys that may still exist.
DeleteMany = Callable[[Sequence[str], Callable[[str], None]], Mapping[str, StorageError]]
#: Locks a new object until the given time, or leaves that to the bucket. Returns when the lock expires, if
#: there is one, or raises StorageError.
Lock = Callable[[Stored, datetime], datetime | None]


class ObjectStoreHandle(NamedTuple):
    """An open bucket: its obstore client, its location, and the provider-specific operations."""

    client: ObjectStore
    location: str
    translator: ErrorTranslator
    sweep: Sweep
    #: Deletes an object only if it is still the one that `head` described.
    delete_if_unchanged: Callable[[Stored], None]
    #: Gets a page of a listing by its token (see `pages`), if the library cannot read the keys.
    list_page: Callable[[str, str], ListingPage]
    #: Returns a new client like `client`, with other retry options.
    connect: Callable[[RetryConfig], ObjectStore]
    #: Returns the key, or raises ConfigurationError if it is invalid or this store would alter it.
    validate_key: Callable[[str], str] = check_key
    #: Fetches a short page of a folder after a key. obstore always requests a full page.
    short_page: Callable[[str, str], ListingPage] | None = None
    #: Deletes many objects with few requests. None: one request for each object.
    delete_many: DeleteMany | None = None
    #: None: objects are not locked after their upload.
    lock: Lock | None = None
    #: Checks the encryption of a new object. Raises StorageError. None: no encryption was requested.
    verify_encryption: Callable[[Stored], None] | None = None
    #: Returns the facts of the bucket. Raises StorageError.
    describe: Callable[[], StoreFacts] = StoreFacts
    now: Callable[[str], datetime | None] = lambda _folder: None
    #: None: the store has no archive tier.
    tiers: Tiers | None = None
    read_tags: Callable[[str], Mapping[str, str]] = lambda _key: {}
    exempt: Exempt = lambda _key, _until: False
    #: Returns another client for this upload, or None. It may read ahead in the source.
    upload_client: Callable[[str, ChunkSource], ObjectStore | None] | None = None
    #: Returns a client that avoids this write error, or None.
    fallback_client: Callable[[StorageError], ObjectStore | None] | None = None
    #: Raises StorageError if deleting this object may only hide a locked one.
    check_unlocked: Callable[[str], None] = lambda _key: None


class CloudStore:
    """One bucket or container. Safe for use by several threads."""

    def __init__(self, handle: ObjectStoreHandle, target: Target) -> None:
        use_one_malloc_arena()
        self._handle = handle
        self._client = handle.client
        self._location = handle.location
        self._translator = handle.translator
        client_options = getattr(handle.client, "client_options", None) or {}
        proxy = client_options.get("proxy_url", "")
        self._translator.proxy = (
            "" if proxy in ("", BLACKHOLE_PROXY_URL) else str(parse_proxy("the target", proxy))
        )
        self._validate_key = handle.validate_key
        self._short_page = handle.short_page
        self._tiers = handle.tiers
        self._upload_client = handle.upload_client or (lambda _key, _source: None)
        self._target = target
        class_attribute = {"Storage-Class": target.storage_class} if target.storage_class else {}
        self._attributes = {**class_attribute, **target.metadata} or None
        self._small_objects = SmallObjects(handle.client, handle.translator, self._attributes, target)
        # Retries of ranges would hide refusals, and crowd out the uploads of other programs.
        self._range_client = cache(lambda: handle.connect({"max_retries": 0}))

    @property
    def location(self) -> str:
        """The bucket's URL, such as "s3://bucket"."""
        return self._location

    @property
    def conditional(self) -> bool:
        """Whether conditional writes are in use. False once the store has rejected them as unsupported."""
        return self._small_objects.conditional

    def put(self, key: str, chunks: Iterator[bytes]) -> Stored:
        """Stream chunks as a multipart upload. The object appears when the upload is completed.

        obstore reads the chunks in the calling thread, and panics if it is re-entered. So their source must
        not use a `CloudStore` in this thread.
        """
        rewind_limit = MAX_REWIND_BYTES if self._handle.fallback_client else 0
        source = ChunkSource(
            chunks, self._target.part_size * MAX_PARTS, compute_crc=True, rewind_limit=rewind_limit
        )
        started_at = datetime.now(UTC)
        uploads.add(source)
        # The library does not close the iterator if a request fails.
        try:
            client = self._upload_client(self._validate_key(key), source) or self._client
            outcome = call_with_retries(lambda: self._attempt_upload(client, key, source), self._target)
        except BaseException:
            if source.error is not None:
                raise source.error from None
            raise
        finally:
            uploads.remove(source)
            close_iterator(chunks)
        stored = self._recover_upload(key, source, outcome) if isinstance(outcome, StorageError) else outcome
        return self._finalize(stored, started_at)

    def _attempt_upload(self, client: ObjectStore, key: str, source: ChunkSource) -> Stored | StorageError:
        """Attempt an upload, and return the stored object or the error.

        If the upload fails before it has consumed a chunk, the error is raised instead, so that
        `call_with_retries` can simply try again.

        If a differently configured client avoids the error, the upload is repeated with that client, provided
        that `source` can still be rewound.
        """
        try:
            with self._translator.translate_errors("upload", key):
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
            if source.error is None and self._switch_to_fallback(client, error):
                if source.rewind():
                    return self._attempt_upload(self._client, key, source)
                error.restartable = True
            if not source.started:
                raise
            return error
        return _stored_from_put(key, source.size, result)

    def _switch_to_fallback(self, failed_client: ObjectStore, error: StorageError) -> bool:
        """Use a differently configured client for all later writes, if the provider has one for `error`.

        For example, S3 has a client that sends checksums, for buckets that require them. Returns whether the
        client was switched.
        """
        fallback = self._handle.fallback_client(error) if self._handle.fallback_client else None
        if fallback is None or fallback is failed_client:
            return False
        self._client = self._small_objects.client = fallback
        return True

    def _recover_upload(self, key: str, source: ChunkSource, error: StorageError) -> Stored:
        """Handle a failed upload: return the object if it was stored and only the response was lost.

        Otherwise raise the source's own error if there is one, or else `error`. That is marked `restartable`
        if it is transient and retries remain.
        """
        if source.error is not None:
            raise source.error
        may_have_completed = source.exhausted and (error.transient or error.retries)
        if may_have_completed and (written := find_written_object(self, key, source.size, source.crc)):
            return written
        error.restartable |= error.transient and error.retries < self._target.max_retries
        raise error

    def create(self, key: str, body: bytes) -> Stored:
        """Write a small object with one conditional request, which fails if the object exists."""
        return self._write(self._validate_key(key), body, lambda: self._small_objects.create(key, body))

    def replace(self, stored: Stored, body: bytes) -> Stored:
        """Replace a small object with one conditional request, which fails if `stored` has changed."""
        return self._write(
            self._validate_key(stored.key), body, lambda: self._small_objects.replace(stored, body)
        )

    def _write(self, key: str, body: bytes, write: Callable[[], PutResult]) -> Stored:
        """Call `write`, a conditional write of `body` to `key`, and return the stored object.

        If a differently configured client avoids its error, the write is repeated once with that client. The
        object's encryption is then verified and the object is locked, as configured.
        """
        started_at = datetime.now(UTC)
        client = self._client
        send = partial(write_idempotently, self, key, body, lambda: _stored_from_put(key, len(body), write()))
        try:
            stored = send()
        except StorageError as error:
            if not self._switch_to_fallback(client, error):
                raise
            stored = send()
        return self._finalize(stored, started_at)

    def _finalize(self, stored: Stored, started_at: datetime) -> Stored:
        """Verify a new object's encryption and lock the object, if the target requires that.

        The lock period counts from `started_at`, the start of the upload. If either step fails, the object is
        deleted and the error is raised.
        """
        try:
            if self._handle.verify_encryption is not None:
                self._handle.verify_encryption(stored)
            if self._handle.lock is None:
                return stored
            return replace(
                stored, locked_until=self._handle.lock(stored, self._target.locked_until(started_at))
            )
        except StorageError:
            with suppress(StorageError):
                self.delete_if_unchanged(stored)
            raise

    def get(self, key: str, *, etag: str | None = None) -> Iterator[bytes]:
        """Stream the object, resuming after a broken connection. A large one is read in concurrent ranges."""
        return self._read(self._validate_key(key), etag)

    def head(self, key: str) -> Stored:
        """Fetch an object's metadata. A missing bucket is indistinguishable from a missing object."""
        return _stored_from_meta(self._small_objects.head(self._validate_key(key)))

    def list(self, prefix: str, *, after: str = "") -> Iterator[Stored]:
        """List objects in pages of 1,000, fetched on demand. Invalid keys such as "a//b" are skipped."""
        folder = check_prefix(prefix)
        if after and self._short_page is not None:
            yield from list_after(after, partial(self._short_page, folder), partial(self._list, folder))
        else:
            yield from self._list(folder, after)

    def _list(self, folder: str, after: str) -> Iterator[Stored]:
        """Yield the objects below `folder` whose keys sort after `after`.

        The listing starts with obstore. If obstore meets a key that it cannot parse, gets a truncated
        response or finds nothing, the loop ends with `break`, and direct requests list the remaining objects.
        """
        with self._translator.translate_errors("list", folder):
            pages = obstore.list(self._client, folder or None, offset=after or None, chunk_size=PAGE_SIZE)
        first_key = None
        last_key = after
        is_sorted = True
        while True:
            try:
                with self._translator.translate_errors("list", folder):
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
                    raise StorageError(
                        self._translator.format_action("list", folder), why, hint=_BROKEN_PAGINATION_HINT
                    )
                is_sorted = is_sorted and not after < key < last_key
                first_key = first_key or key
                last_key = max(last_key, key)
                if key > after:  # some stores ignore the offset
                    yield _stored_from_meta(meta)
        # Stores list in the order of keys, so the last key shows which objects were yielded already.
        full_listing = list_pages(
            partial(self._handle.list_page, folder), self._translator.format_action("list", folder)
        )
        yield from (stored for stored in full_listing if stored.key > last_key)

    def list_tiers(self, prefix: str) -> Iterator[Stored]:
        """List objects with their `archived` flag, using direct requests because obstore omits the tier."""
        folder = check_prefix(prefix)
        if self._tiers is None:
            return self.list(prefix)
        return self._tiers.list(f"{folder}/" if folder else "")

    def read_tags(self, key: str) -> Mapping[str, str]:
        """Fetch an object's tags, if the provider has tags."""
        return self._handle.read_tags(self._validate_key(key))

    def exempt(self, key: str, until: datetime | None) -> bool:
        """Exempt an object from lifecycle rules, using the provider's tag or hold."""
        return self._handle.exempt(self._validate_key(key), until)

    def delete(self, key: str) -> None:
        """Delete an object, ignoring a missing one.

        For a snapshot, StorageError is raised if deleting may only hide a locked version.
        """
        if key.endswith(BACKUP_SUFFIXES):
            self._handle.check_unlocked(self._validate_key(key))
        self._delete(key)

    def _delete(self, key: str) -> None:
        with suppress(ObjectNotFoundError):
            self._small_objects.call(
                "delete", self._validate_key(key), lambda: obstore.delete(self._client, key)
            )

    def delete_if_unchanged(self, stored: Stored) -> None:
        """Delete the object that `stored` describes, or raise ObjectChangedError if it was replaced.

        The delete request is conditional. Some stores ignore the condition, so the ETag is also compared
        beforehand.
        """
        try:
            current = self.head(stored.key)
            if None not in (stored.etag, current.etag) and stored.etag != current.etag:
                doing = f"delete {self._location}/{stored.key}"
                raise ObjectChangedError(doing, "the object was replaced in the meantime")
            self._handle.delete_if_unchanged(replace(current, locked_until=stored.locked_until))
        except ObjectNotFoundError:
            return

    def delete_many(self, keys: Sequence[str]) -> Mapping[str, StorageError]:
        """Use bulk deletes where the store supports them, concurrent deletes elsewhere."""
        for key in keys:
            self._validate_key(key)
        if self._handle.delete_many is not None:
            return self._handle.delete_many(keys, self._delete)
        # Only loaded to delete many objects.
        from bao_backup.adapters.storage.object_store.delete_many import delete_concurrently  # noqa: PLC0415

        return delete_concurrently(self._delete, keys)

    def sweep(self, prefix: str, abandoned_after: float = ABANDONED_AFTER_SECONDS) -> int:
        """Abort abandoned uploads."""
        folder = check_prefix(prefix)
        with self._translator.translate_errors("clean up", folder):
            return self._handle.sweep(folder, abandoned_after)

    def now(self, prefix: str) -> datetime | None:
        """Fetch the time on the store's clock, without writing an object.

        This is only implemented for providers whose stores can run out of space. For other providers, it
        returns None.
        """
        return self._handle.now(check_prefix(prefix))

    def describe(self) -> StoreFacts:
        """Fetch the bucket's facts, with one or a few requests."""
        return self._handle.describe()

    def _read(self, key: str, etag: str | None) -> Iterator[bytes]:
        """Yield an object's chunks. If it is archived, add the command that thaws it to the error."""
        try:
            download = ObjectDownload(key, etag, self._small_objects, self._translator, self._range_client)
            yield from download.chunks(self._target)
        except ObjectArchivedError as error:
            if self._tiers is None:
                raise
            raise with_thaw_command(self._tiers, key, error) from error


def _stored_from_meta(meta: ObjectMeta) -> Stored:
    return Stored(
        key=meta["path"],
        size=meta["size"],
        modified=meta["last_modified"].astimezone(UTC),
        etag=normalize_etag(meta["e_tag"]),
        version=meta["version"],
    )


def _stored_from_put(key: str, size: int, result: PutResult) -> Stored:
    return Stored(
        key=key,
        size=size,
        modified=datetime.now(UTC),
        etag=normalize_etag(result["e_tag"]),
        version=result["version"],
    )
