"""The port of object stores and folders."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from datetime import datetime
from typing import Protocol

from bao_backup.core.errors.storage import StorageError
from bao_backup.core.storage.facts import StoreFacts
from bao_backup.core.storage.objects import Stored
from bao_backup.core.storage.settings import DEAD_AFTER


class Store(Protocol):
    """Stores backups: one bucket, container or folder. Keys are relative, with slashes.

    All failures are `core.errors.StorageError` types, except for invalid keys (`core.storage.check_key`),
    which are a ConfigurationError. Stores retry single requests by themselves, before they raise an error. No
    method creates a bucket.
    """

    @property
    def location(self) -> str:
        """The store's address for people: "s3://bucket", "file:///backups". Never a credential."""
        ...

    @property
    def conditional(self) -> bool:
        """False once the store has refused conditional writes.

        From then on, `create` and `replace` check the object first, and write afterwards: two programs at the
        same moment could replace each other's object.
        """
        ...

    def put(self, key: str, chunks: Iterator[bytes]) -> Stored:
        """Stream `chunks` (each a new `bytes` object) into `key`, in constant memory.

        The complete object becomes visible in one step, after the iterator has ended normally. If the
        iterator raises, the upload is aborted, and the exception is raised unchanged. If the store fails, the
        upload is aborted, the iterator is closed, and a StorageError is raised. Returns a description of the
        sent object, with the end of its lock if the target locks objects. `head` describes the stored one. If
        the store's checksum differs from that of the sent data, the object is deleted, and StoredDiffersError
        is raised.

        After an error that is `restartable`, the caller should try again with the data from its start.
        A store may keep a part that arrives after the abort. That part is invisible, and `sweep` removes it.
        """
        ...

    def create(self, key: str, body: bytes) -> Stored:
        """Write a small object if there is none. Otherwise raise ObjectExistsError and change nothing.

        If the request had to be retried, an object with these bytes counts as written by this call.
        """
        ...

    def replace(self, stored: Stored, body: bytes) -> Stored:
        """Replace `stored`, as `head` described it, by a small object.

        Raises ObjectChangedError, and changes nothing, if the object was replaced or deleted.
        """
        ...

    def get(self, key: str, *, etag: str | None = None) -> Iterator[bytes]:
        """Read an object in chunks. Continues after a broken connection.

        Raises ObjectChangedError if the object changes while it is read, or does not have `etag`, if that is
        given. Raises ObjectNotFoundError for a missing object, at the first chunk at the latest, and
        ObjectArchivedError for an archived one, with the command that thaws it.
        """
        ...

    def head(self, key: str) -> Stored:
        """Describe an object, or raise ObjectNotFoundError."""
        ...

    def list(self, prefix: str, *, after: str = "") -> Iterator[Stored]:
        """List the objects below the folder `prefix` ("" for all), sorted by key. The list may be empty.

        With `after`, only objects with greater keys: the store need not go through those before.
        """
        ...

    def list_tiers(self, prefix: str) -> Iterator[Stored]:
        """As `list`, and tell which backups are `archived`. It may be slower."""
        ...

    def exempt(self, key: str, until: datetime | None, /) -> bool:
        """Exempt an object from the store's lifecycle rules until then, or longer. None ends that.

        Returns False, and changes nothing, if the store has no means for this object.
        """
        ...

    def delete(self, key: str) -> None:
        """Delete an object. Deleting a missing object is not an error."""
        ...

    def delete_if_unchanged(self, stored: Stored) -> None:
        """Delete `stored`, as `put` or `head` described it. A missing object is not an error.

        Raises ObjectChangedError if another object has this key now. That one stays.
        """
        ...

    def delete_many(self, keys: Sequence[str]) -> Mapping[str, StorageError]:
        """Delete objects in any order, many with one request if the store supports that.

        Returns the keys of objects that may still exist, with the errors. Refusals of the store are not
        raised.
        """
        ...

    def sweep(self, prefix: str, dead_after: float = DEAD_AFTER, /) -> int:
        """Remove the unfinished uploads of killed programs below `prefix`. Returns their number.

        `list` does not show them. Never removes an upload that may still be under way. If the store cannot
        tell, an upload counts as abandoned after this number of seconds without progress.
        """
        ...

    def now(self, prefix: str, /) -> datetime | None:
        """The time by the store's own clock. It needs no free space. None if the store does not tell it.

        `prefix` is a folder with objects.
        """
        ...

    def describe(self) -> StoreFacts:
        """The facts that the store reports: versions, locks and lifecycle rules. Changes nothing.

        A fact may be an `UnknownFact`, if the identity may not see it, or if the store does not have it.
        Raises StorageError if the store does not respond, or denies all requests.
        """
        ...
