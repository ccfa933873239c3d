"""A bucket in memory behind the Store port."""

import hashlib
import threading
from collections.abc import Callable, Iterator, Mapping, Sequence
from datetime import UTC, datetime, timedelta

from msgspec.structs import replace

from bao_backup.core.errors.storage import (
    ObjectArchivedError,
    ObjectChangedError,
    ObjectExistsError,
    ObjectLockedError,
    ObjectNotFoundError,
    StorageError,
)
from bao_backup.core.storage.facts import EXPIRY_TAG, EXPIRY_TAG_PINNED, StoreFacts
from bao_backup.core.storage.objects import Stored
from bao_backup.core.storage.settings import ABANDONED_AFTER_SECONDS, MIB, check_key, check_prefix

CHUNK = MIB


def _now() -> datetime:
    return datetime.now(UTC)


class MemoryStore:
    """A bucket in memory. Safe for use by several threads."""

    def __init__(
        self, name: str = "bucket", now: Callable[[], datetime] = _now, locked_for: timedelta | None = None
    ) -> None:
        """Create an empty bucket. `locked_for` is how long each new object is locked."""
        self._name = name
        self._now = now
        self._locked_for = locked_for
        self._locked: dict[str, datetime] = {}
        self._lock = threading.Lock()
        self._objects: dict[str, tuple[Stored, bytes]] = {}
        #: The keys of archived objects.
        self.archived: set[str] = set()
        #: The keys of objects that are exempt from lifecycle rules.
        self.exempted: set[str] = set()
        #: The tags with which all objects were written.
        self.tags: Mapping[str, str] = {}
        #: The facts that `describe` returns.
        self.facts = StoreFacts(versioning=False, lock=locked_for is not None, lifecycle=())

    @property
    def location(self) -> str:
        """The bucket's URL, such as "memory://bucket"."""
        return f"memory://{self._name}"

    @property
    def conditional(self) -> bool:
        """Always True."""
        return True

    def put(self, key: str, chunks: Iterator[bytes]) -> Stored:
        """Collect the chunks, and create the object at the end."""
        check_key(key)
        body = b"".join(chunks)
        with self._lock:
            return self._keep(key, body)

    def create(self, key: str, body: bytes) -> Stored:
        """Create the object atomically, unless the key exists."""
        check_key(key)
        with self._lock:
            if key in self._objects:
                raise ObjectExistsError(f"create {self.location}/{key}", "there is one already")
            return self._keep(key, body)

    def replace(self, stored: Stored, body: bytes) -> Stored:
        """Replace the object atomically, unless its ETag has changed."""
        check_key(stored.key)
        with self._lock:
            there = self._objects.get(stored.key)
            if there is None or there[0].etag != stored.etag:
                raise ObjectChangedError(f"replace {self.location}/{stored.key}", "it was replaced")
            return self._keep(stored.key, body)

    def get(self, key: str, *, etag: str | None = None) -> Iterator[bytes]:
        """Yield the object in chunks of 1 MiB."""
        check_key(key)
        return self._read(key, etag)

    def head(self, key: str) -> Stored:
        """The entry of `list` for this key."""
        return self._find("inspect", check_key(key))[0]

    def list(self, prefix: str, *, after: str = "") -> Iterator[Stored]:
        """Yield the objects under `prefix` whose keys sort after `after`, in key order."""
        folder = check_prefix(prefix)
        with self._lock:
            found = [self._objects[key][0] for key in sorted(self._objects) if key > after]
        yield from (stored for stored in found if not folder or stored.key.startswith(f"{folder}/"))

    def list_tiers(self, prefix: str) -> Iterator[Stored]:
        """List the objects, and flag those whose keys are in `archived`."""
        return (replace(stored, archived=stored.key in self.archived) for stored in self.list(prefix))

    def read_tags(self, key: str) -> Mapping[str, str]:
        """Return `tags`. In those of an exempted object, the expiry tag has changed."""
        self.head(key)
        is_retagged = EXPIRY_TAG in self.tags and key in self.exempted
        return {**self.tags, EXPIRY_TAG: EXPIRY_TAG_PINNED} if is_retagged else self.tags

    def exempt(self, key: str, until: datetime | None) -> bool:
        """Add the key to `exempted`, or remove it if `until` is None."""
        self.head(key)
        (self.exempted.discard if until is None else self.exempted.add)(key)
        return True

    def delete(self, key: str) -> None:
        """Delete the object."""
        check_key(key)
        with self._lock:
            self._delete(key)

    def delete_if_unchanged(self, stored: Stored) -> None:
        """Delete the object atomically, unless its ETag has changed."""
        with self._lock:
            there = self._objects.get(stored.key)
            if there is not None and there[0].etag != stored.etag:
                raise ObjectChangedError(f"delete {self.location}/{stored.key}", "it was replaced")
            self._delete(stored.key)

    def delete_many(self, keys: Sequence[str]) -> Mapping[str, StorageError]:
        """Delete the objects, one after the other."""
        kept: dict[str, StorageError] = {}
        for key in keys:
            try:
                self.delete(key)
            except StorageError as error:
                kept[key] = error
        return kept

    def sweep(self, prefix: str, _dead_after: float = ABANDONED_AFTER_SECONDS) -> int:
        """Do nothing: unfinished uploads end with the process."""
        check_prefix(prefix)
        return 0

    def now(self, _prefix: str, /) -> datetime:
        """Return the store's time, with which new objects are stamped."""
        return self._now()

    def describe(self) -> StoreFacts:
        """The facts that the test has set."""
        return self.facts

    def _read(self, key: str, etag: str | None) -> Iterator[bytes]:
        stored, body = self._find("read", key)
        if key in self.archived:
            raise ObjectArchivedError(f"read {self.location}/{key}", "it is in an archive")
        if etag not in (None, stored.etag):
            raise ObjectChangedError(f"read {self.location}/{key}", "it was replaced meanwhile")
        for start in range(0, len(body), CHUNK):
            yield body[start : start + CHUNK]

    def _find(self, verb: str, key: str) -> tuple[Stored, bytes]:
        with self._lock:
            found = self._objects.get(key)
        if found is None:
            raise ObjectNotFoundError(f"{verb} {self.location}/{key}", "there is no such object")
        return found

    def _delete(self, key: str) -> None:
        until = self._locked.get(key)
        if until is not None and until > self._now():
            raise ObjectLockedError(f"delete {self.location}/{key}", f"it is locked until {until}")
        self._objects.pop(key, None)

    def _keep(self, key: str, body: bytes) -> Stored:
        etag = hashlib.sha256(body).hexdigest()
        stored = Stored(key=key, size=len(body), modified=self._now(), etag=etag)
        self._objects[key] = (stored, body)
        if self._locked_for is None:
            return stored
        self._locked[key] = stored.modified + self._locked_for
        return replace(stored, locked_until=self._locked[key])
