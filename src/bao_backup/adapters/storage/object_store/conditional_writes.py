"""Conditional writes of small objects: create if absent, and replace if unchanged.

If a store does not support preconditions, the object is checked first and then written, so another process
may write in between. If the response to a write is lost, the store rejects the retry, because the object
exists or the upload is complete. `find_written_object` recognizes such a write as successful.

Source: Amazon S3 User Guide, "Add preconditions to S3 operations with conditional requests".
"""

from collections.abc import Callable, Mapping
from contextlib import suppress
from typing import TYPE_CHECKING

import obstore
from isal.isal_zlib import crc32

from bao_backup.adapters.storage.errors.translate import ErrorTranslator
from bao_backup.adapters.storage.http.connection import call_with_retries
from bao_backup.core.documents.target import Target
from bao_backup.core.errors.storage import (
    ObjectChangedError,
    ObjectExistsError,
    ObjectLockedError,
    ObjectNotFoundError,
    StorageError,
)
from bao_backup.core.storage.objects import Stored
from bao_backup.ports import Store

if TYPE_CHECKING:
    # The library has these types only for type checkers.
    from obstore import ObjectMeta, PutMode, PutResult, UpdateVersion
    from obstore.store import ObjectStore


class SmallObjects:
    """Writes small objects into one bucket. Thread-safe."""

    def __init__(
        self,
        client: ObjectStore,
        translator: ErrorTranslator,
        attributes: Mapping[str, str] | None,
        target: Target,
    ) -> None:
        self._target = target
        self.client = client
        self._translator = translator
        self._attributes = attributes
        #: False once the store has rejected preconditions as unsupported.
        self.conditional = True

    def call[T](self, verb: str, key: str, request: Callable[[], T]) -> T:
        """Call `request`, which uses obstore, and translate its exceptions into StorageError.

        Transient failures are retried, unless obstore has used up the retries. `verb` and `key` name the
        operation in errors.
        """

        def attempt() -> T:
            with self._translator.translate_errors(verb, key):
                return request()

        return call_with_retries(attempt, self._target)

    def head(self, key: str) -> ObjectMeta:
        """Fetch an object's metadata. Raises ObjectNotFoundError, or another StorageError."""
        return self.call("inspect", key, lambda: obstore.head(self.client, key))

    def create(self, key: str, body: bytes) -> PutResult:
        """Write an object unless its key is taken. Raises ObjectExistsError, or another StorageError.

        If the store has no conditional writes, this checks that the key is free and then writes, which is not
        atomic.
        """
        try:
            result = self.call("create", key, lambda: self._write_conditionally(key, body, "create"))
        except StorageError as error:
            # For an existing object, some stores report its lock, or use an error code of their own.
            if type(error) in (ObjectLockedError, StorageError) and self._is_known_to_exist(key):
                raise self._already_exists_error(key, error.retries) from error
            raise
        if result is not None:
            return result
        with suppress(ObjectNotFoundError):
            self.head(key)
            raise self._already_exists_error(key)
        return self.call("create", key, lambda: self._write(key, body, "overwrite"))

    def replace(self, stored: Stored, body: bytes) -> PutResult:
        """Replace the object that `stored` describes, or raise ObjectChangedError if it has changed.

        If the store has no conditional writes, this compares the ETag and then writes, which is not atomic.
        Other failures raise StorageError.
        """
        key = stored.key
        expected_version: UpdateVersion = {}
        if stored.etag is not None:
            expected_version["e_tag"] = stored.etag
        if stored.version is not None:
            expected_version["version"] = stored.version
        try:
            result = self.call("upload", key, lambda: self._write_conditionally(key, body, expected_version))
            if result is not None:
                return result
            if normalize_etag(self.head(key)["e_tag"]) != stored.etag:
                raise ObjectChangedError(
                    self._translator.format_action("upload", key), "the object was replaced in the meantime"
                )
            return self.call("upload", key, lambda: self._write(key, body, "overwrite"))
        except ObjectNotFoundError as error:
            raise ObjectChangedError(error.doing, "the object was deleted in the meantime") from error

    def _write_conditionally(self, key: str, body: bytes, mode: PutMode) -> PutResult | None:
        """Write an object with a precondition. Return None if the store does not support that."""
        if self.conditional:
            try:
                return self._write(key, body, mode)
            except Exception as error:
                if not self._translator.is_condition_unsupported(error):
                    raise
                self.conditional = False
        return None

    def _write(self, key: str, body: bytes, mode: PutMode) -> PutResult:
        return obstore.put(
            self.client,
            key,
            body,
            attributes=dict(self._attributes) if self._attributes else None,
            tags=self._target.tags_for(key) or None,
            mode=mode,
            use_multipart=False,
        )

    def _is_known_to_exist(self, key: str) -> bool:
        try:
            self.head(key)
        except StorageError:
            return False
        return True

    def _already_exists_error(self, key: str, retries: int = 0) -> ObjectExistsError:
        error = ObjectExistsError(self._translator.format_action("create", key), "the object already exists")
        error.retries = retries
        return error


def normalize_etag(text: str | None) -> str | None:
    """Return an ETag in the quoted form of headers (RFC 9110, section 8.8.3), or None if it is empty.

    Some responses omit the quotes: Azure's listings, and Ceph's response to a completed upload.
    """
    value = (text or "").strip().removeprefix("W/").strip('"')
    return f'"{value}"' if value else None


def find_written_object(store: Store, key: str, size: int, crc: int) -> Stored | None:
    """Return the object at `key` if it is readable and has this size and CRC-32, else None."""
    with suppress(StorageError):
        stored = store.head(key)
        if stored.size == size:
            actual_crc = 0
            for chunk in store.get(key, etag=stored.etag):
                actual_crc = crc32(chunk, actual_crc)
            return stored if actual_crc == crc else None
    return None


def write_idempotently(store: Store, key: str, body: bytes, write: Callable[[], Stored]) -> Stored:
    """Call `write`, a conditional write of `body`, tolerating a lost response.

    If a retry is rejected but the object contains `body`, an earlier attempt succeeded, and that object is
    returned.
    """
    try:
        return write()
    except (ObjectExistsError, ObjectChangedError, ObjectLockedError) as error:
        written = find_written_object(store, key, len(body), crc32(body)) if error.retries else None
        if written is None:
            raise
        return written
