"""The port of object stores and folders."""

from collections.abc import Iterator, Mapping, Sequence
from datetime import datetime
from typing import Protocol

from bao_backup.core.errors.storage import StorageError
from bao_backup.core.storage.facts import StoreFacts
from bao_backup.core.storage.objects import Stored
from bao_backup.core.storage.settings import ABANDONED_AFTER_SECONDS


class Store(Protocol):
    """Stores backups: one bucket, container or folder. Keys are relative, with slashes.

    All failures are `StorageError` types, except for invalid keys (`check_key`),
    which are a ConfigurationError. Stores retry single requests by themselves, before they raise an error. No
    method creates a bucket.
    """

    @property
    def location(self) -> str:
        """The store's address for messages: "s3://bucket", "file:///backups". Contains no credentials."""
        ...

    @property
    def conditional(self) -> bool:
        """Whether conditional writes are in use. False once the store has rejected them as unsupported.

        From then on, `create` and `replace` check the object first and then write, so two concurrent
        processes could overwrite each other's object.
        """
        ...

    def put(self, key: str, chunks: Iterator[bytes]) -> Stored:
        """Stream `chunks` (each a new `bytes` object) into `key`, in constant memory.

        The complete object becomes visible in one step, after the iterator has ended normally. The result
        describes the data that was sent, and includes the lock's expiry if the target locks objects. Use
        `head` to see what the store holds.

        If the iterator raises, the upload is aborted, and the exception is raised unchanged. If the store
        fails, the upload is aborted, the iterator is closed, and a StorageError is raised. If the store's
        checksum differs from that of the sent data, the object is deleted, and StoredDiffersError is raised.

        After an error that is `restartable`, the caller should upload the data again from its start. A store
        may keep a part that arrives after the abort. That part is invisible, and `sweep` removes it.
        """
        ...

    def create(self, key: str, body: bytes) -> Stored:
        """Write a small object if the key is free. Otherwise raise ObjectExistsError and change nothing.

        If the request had to be retried, an object with these bytes counts as written by this call.
        """
        ...

    def replace(self, stored: Stored, body: bytes) -> Stored:
        """Replace the object `stored`, as returned by `head`, with a small object.

        Raises ObjectChangedError, and changes nothing, if the object was replaced or deleted.
        """
        ...

    def get(self, key: str, *, etag: str | None = None) -> Iterator[bytes]:
        """Read an object in chunks, resuming after a broken connection.

        Raises ObjectChangedError if the object changes while it is read, or does not have `etag`, if that is
        given. Raises ObjectNotFoundError for a missing object, at the first chunk at the latest, and
        ObjectArchivedError for an archived one, with the command that thaws it.
        """
        ...

    def head(self, key: str) -> Stored:
        """Return an object's metadata, or raise ObjectNotFoundError."""
        ...

    def list(self, prefix: str, *, after: str = "") -> Iterator[Stored]:
        """List the objects below the folder `prefix` ("" for all), sorted by key. The list may be empty.

        With `after`, only greater keys are listed, so the store can skip the earlier ones.
        """
        ...

    def list_tiers(self, prefix: str) -> Iterator[Stored]:
        """List objects like `list`, and also set `archived` on backups. This may be slower."""
        ...

    def read_tags(self, key: str, /) -> Mapping[str, str]:
        """Return an object's tags, with one request. A store without tags returns none, and sends nothing."""
        ...

    def exempt(self, key: str, until: datetime | None, /) -> bool:
        """Exempt an object from lifecycle rules until at least `until`. None removes the exemption.

        Returns False, and changes nothing, if the store cannot exempt this object.
        """
        ...

    def delete(self, key: str) -> None:
        """Delete an object. Deleting a missing object is not an error."""
        ...

    def delete_if_unchanged(self, stored: Stored) -> None:
        """Delete the object `stored`, as returned by `put` or `head`. A missing object is not an error.

        Raises ObjectChangedError, and deletes nothing, if another object now has this key.
        """
        ...

    def delete_many(self, keys: Sequence[str]) -> Mapping[str, StorageError]:
        """Delete objects in any order, in bulk if the store supports that.

        The store's errors are not raised, but returned by key for the objects that may still exist.
        """
        ...

    def sweep(self, prefix: str, abandoned_after: float = ABANDONED_AFTER_SECONDS, /) -> int:
        """Remove the unfinished uploads of killed processes below `prefix`, and return their number.

        `list` does not show such uploads. An upload that may still be in progress is never removed. If the
        store cannot detect whether the writer is alive, an upload counts as abandoned after `abandoned_after`
        seconds without progress.
        """
        ...

    def now(self, prefix: str, /) -> datetime | None:
        """Return the time on the store's clock, or None if the store does not report it.

        `prefix` is a folder that contains objects. This works even if the store is full.
        """
        ...

    def describe(self) -> StoreFacts:
        """Read the store's versioning, lock and lifecycle settings. Changes nothing.

        A fact may be an `UnknownFact`, if the identity may not see it, or if the store does not have it.
        Raises StorageError if the store does not respond, or denies all requests.
        """
        ...
