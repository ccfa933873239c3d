"""Runs the contract in the user's own bucket. Each test gets a new folder, which is emptied afterwards."""

import os
import secrets
from collections.abc import Iterator
from contextlib import contextmanager, suppress

from msgspec.structs import replace
from tests.contracts.storage.operations import KEY, keys
from tests.contracts.storage.stores import Place

from bao_backup.adapters.storage import open_store
from bao_backup.core.documents.target import Target
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.errors.storage import StorageDeniedError
from bao_backup.core.storage.objects import Stored
from bao_backup.core.storage.settings import MIB, check_key, check_prefix
from bao_backup.ports import Store

#: The age at which an upload counts as abandoned. It is negative so that every upload counts, even if the
#: store's clock is ahead.
ANY_AGE = -900.0


class InFolder:
    """Presents one folder of a store as a `Store`, with no access to anything outside the folder."""

    def __init__(self, store: Store, folder: str) -> None:
        self._store = store
        self._folder = check_key(folder)
        self.location = f"{store.location}/{folder}"
        self.describe = store.describe

    @property
    def conditional(self):
        return self._store.conditional

    def put(self, key, chunks):
        return self._inner(self._store.put(self._key(key), chunks))

    def create(self, key, body):
        return self._inner(self._store.create(self._key(key), body))

    def replace(self, stored, body):
        return self._inner(self._store.replace(self._outer(stored), body))

    def get(self, key, *, etag=None):
        return self._store.get(self._key(key), etag=etag)

    def head(self, key):
        return self._inner(self._store.head(self._key(key)))

    def list(self, prefix, *, after=""):
        listed = self._store.list(self._prefix(prefix), after=after and self._key(after))
        return map(self._inner, listed)

    def list_tiers(self, prefix):
        return map(self._inner, self._store.list_tiers(self._prefix(prefix)))

    def read_tags(self, key):
        return self._store.read_tags(self._key(key))

    def exempt(self, key, until):
        return self._store.exempt(self._key(key), until)

    def delete(self, key):
        self._store.delete(self._key(key))

    def delete_if_unchanged(self, stored):
        self._store.delete_if_unchanged(self._outer(stored))

    def delete_many(self, keys):
        failed = self._store.delete_many([self._key(key) for key in keys])
        return {key.removeprefix(f"{self._folder}/"): error for key, error in failed.items()}

    def sweep(self, prefix, *abandoned_after):
        return self._store.sweep(self._prefix(prefix), *abandoned_after)

    def now(self, prefix):
        return self._store.now(self._prefix(prefix))

    def _key(self, key: str) -> str:
        return f"{self._folder}/{check_key(key)}"

    def _prefix(self, prefix: str) -> str:
        return f"{self._folder}/{check_prefix(prefix)}"

    def _outer(self, stored: Stored) -> Stored:
        return replace(stored, key=self._key(stored.key))

    def _inner(self, stored: Stored) -> Stored:
        assert stored.key.startswith(f"{self._folder}/"), f"{stored.key} is outside the folder"
        return replace(stored, key=stored.key.removeprefix(f"{self._folder}/"))


class NamedStore:
    """The user's bucket, opened with the credentials in the environment."""

    def __init__(self, target: Target) -> None:
        """Open the store. Raises BaoBackupError if the tests would be unable to delete their objects."""
        self._target = replace(target, part_size=5 * MIB)
        self._store = open_store(self._target, os.environ)
        self._folder = f"{target.path_prefix}/bao-backup-test-{secrets.token_hex(4)}".lstrip("/")
        self.location = f"{self._store.location}/{self._folder}"
        facts = self._store.describe()
        #: Whether the bucket keeps deleted objects as old versions.
        self.keeps_versions = facts.versioning is True
        if facts.lock_default or target.object_lock:
            why = "new objects would be locked, and could not be removed"
            raise ConfigurationError(f"test {self._store.location}", why, hint="use a bucket without locks")
        with self.place() as place:  # detects hidden locks, and credentials that may not delete
            place.store.create("probe", b"")

    @contextmanager
    def place(self) -> Iterator[Place]:
        """Yield an empty folder. Raises StorageError if it cannot be emptied afterwards."""
        store = InFolder(self._store, f"{self._folder}/{secrets.token_hex(4)}")

        def unfinished() -> list[str]:
            return [KEY] * store.sweep(KEY.rpartition("/")[0], ANY_AGE)

        unversioned = "test_describe_on_a_fresh_store_reports_no_versioning_and_adds_or_deletes_no_key"
        gaps = {unversioned: "the bucket keeps versions"} if self.keeps_versions else {}
        traits = self._target.provider.facts.traits
        try:
            yield Place(store, traits, unfinished, self._target, many=1_050, gaps=gaps, keeps_late_parts=True)
        finally:
            for error in store.delete_many(keys(store)).values():
                raise error
            with suppress(StorageDeniedError):  # the sweep tests already report this denial
                unfinished()
