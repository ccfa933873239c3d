"""A folder behind the port `Store`: on a local disk or a mounted volume.

docs/decisions/0002-file-store.md says why it uses the operating system's calls.
"""

from __future__ import annotations

import os
import stat
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from datetime import UTC, datetime

from bao_backup.adapters.storage.file.disk import Disk, FolderEntry
from bao_backup.adapters.storage.file.partial_file import (
    SYSTEM,
    PartialFile,
    SystemCalls,
    is_partial,
    remove_if_dead,
    unlink_expected,
)
from bao_backup.adapters.storage.object_store.chunks import close
from bao_backup.core.catalog.names import is_object_name
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.errors.storage import (
    ObjectChangedError,
    ObjectNotFoundError,
    StorageDeniedError,
    StorageError,
)
from bao_backup.core.storage.facts import StoreFacts
from bao_backup.core.storage.objects import Stored
from bao_backup.core.storage.settings import DEAD_AFTER, MIB, check_key, check_prefix

CHUNK = MIB
#: The latest accepted time of a file, in the year 2200. Owners may set any time.
_LATEST = datetime(2200, 1, 1, tzinfo=UTC).timestamp()


class FolderStore:
    """Objects as files below one folder. Safe for use by several threads and programs."""

    def __init__(self, path: str, *, require_mount: bool = False, calls: SystemCalls = SYSTEM) -> None:
        """`require_mount`: every operation fails while no disk is mounted at the path."""
        self._disk = Disk(path, require_mount=require_mount)
        self._calls = calls
        self._conditional = True

    @property
    def location(self) -> str:
        """Such as "file:///backups"."""
        return self._disk.location

    @property
    def conditional(self) -> bool:
        """False as soon as the file system is known to have no hard links."""
        return self._conditional

    def put(self, key: str, chunks: Iterator[bytes]) -> Stored:
        """Write a partial file, sync it, rename it, and sync the folder."""
        try:
            with self._partial("write", key) as (partial, name):
                for chunk in chunks:  # errors of the source are passed on unchanged
                    with self._disk.doing("write", key):
                        partial.write(chunk)
                with self._disk.doing("write", key):
                    return _stored(key, partial.rename(name))
        finally:
            close(chunks)

    def create(self, key: str, body: bytes) -> Stored:
        """As `put`, but with link(2), which never replaces a file."""
        with self._partial("create", key) as (partial, name), self._disk.doing("create", key):
            partial.write(body)
            status = partial.link(name)
            self._conditional = partial.has_links
            return _stored(key, status)

    def replace(self, stored: Stored, body: bytes) -> Stored:
        """As `put`, if the name still belongs to the file that `stored` describes.

        The lock only excludes other `replace` calls, not a simultaneous `put` or `delete`.
        """
        doing, key = f"replace {self.location}/{stored.key}", stored.key
        try:
            with (
                self._partial("replace", key, create=False) as (partial, name),
                self._disk.doing("replace", key),
            ):
                partial.write(body)
                status = partial.replace(name, lambda there: _etag(there) == stored.etag)
        except ObjectNotFoundError as error:
            raise ObjectChangedError(doing, "the file was deleted in the meantime") from error
        if status is None:
            raise ObjectChangedError(doing, "the file was replaced in the meantime")
        return _stored(key, status)

    def get(self, key: str, *, etag: str | None = None) -> Iterator[bytes]:
        """Read the file that has the name now, even if it is replaced meanwhile."""
        return self._read(key, _names(key), etag)

    def head(self, key: str) -> Stored:
        """One stat(2)."""
        *folders, name = _names(key)
        with self._disk.doing("inspect", key), self._folder(folders) as folder:
            status = os.stat(name, dir_fd=folder, follow_symlinks=False)
        if not stat.S_ISREG(status.st_mode):
            raise ObjectNotFoundError(f"inspect {self.location}/{key}", "the path is not a regular file")
        return _stored(key, status)

    def list(self, prefix: str, *, after: str = "") -> Iterator[Stored]:
        """List the objects, one folder at a time."""
        for names, entry in self._walk(_folders(prefix)):
            key = "/".join((*names, entry.name))
            if key > after and not is_partial(entry.name):
                yield _stored(key, entry.status)

    def list_tiers(self, prefix: str) -> Iterator[Stored]:
        """As `list`: a folder has no tiers."""
        return self.list(prefix)

    def exempt(self, _key: str, _until: datetime | None, /) -> bool:
        """Do nothing: a folder has no lifecycle rules."""
        return False

    def delete(self, key: str) -> None:
        """Remove the file; its folders stay."""
        *folders, name = _names(key)
        try:
            with self._disk.doing("delete", key), self._folder(folders) as folder:
                os.unlink(name, dir_fd=folder)
                os.fsync(folder)
        except ObjectNotFoundError:
            return

    def delete_if_unchanged(self, stored: Stored) -> None:
        """As `delete`, if the name still belongs to that file.

        The lock excludes `replace`, but not a simultaneous `put`.
        """
        *folders, name = _names(stored.key)
        try:
            with self._disk.doing("delete", stored.key), self._folder(folders) as folder:
                deleted = unlink_expected(
                    folder, name, lambda there: _etag(there) == stored.etag, self._calls
                )
        except ObjectNotFoundError:
            return
        if not deleted:
            raise ObjectChangedError(
                f"delete {self.location}/{stored.key}", "the file was replaced in the meantime"
            )

    def delete_many(self, keys: Sequence[str]) -> Mapping[str, StorageError]:
        """As `delete`, but each folder is synced once."""
        inside: dict[tuple[str, ...], list[str]] = {}
        for key in keys:
            inside.setdefault(tuple(_names(key)[:-1]), []).append(key)
        failed: dict[str, StorageError] = {}
        for folders, there in inside.items():
            try:
                with self._disk.doing("delete", "/".join(folders)), self._folder(folders) as folder:
                    failed |= self._delete_in(folder, there)
                    os.fsync(folder)
            except ObjectNotFoundError:  # there is no such folder
                continue
            except StorageError as error:
                failed |= dict.fromkeys(there, error)
        return failed

    def sweep(self, prefix: str, _dead_after: float = DEAD_AFTER) -> int:
        """Remove partial files whose writer has ended."""
        swept = 0
        for names, entry in self._walk(_folders(prefix)):
            if is_partial(entry.name):
                with (
                    self._disk.doing("clean up", "/".join((*names, entry.name))),
                    self._folder(names) as folder,
                ):
                    swept += remove_if_dead(folder, entry.name, self._calls)
        return swept

    def now(self, prefix: str) -> datetime:
        """Touch the folder, which needs no block and no inode. A share takes the time from its server."""
        with self._disk.doing("read the clock of", prefix), self._folder(_folders(prefix)) as folder:
            os.utime(folder)
            return _stored(prefix, os.fstat(folder)).modified

    def describe(self) -> StoreFacts:
        """The facts that the file system reports about the folder and its disk."""
        with self._disk.doing("inspect"), self._folder([]) as folder:
            status, disk = os.fstat(folder), os.fstatvfs(folder)
        mode = stat.S_IMODE(status.st_mode)
        return StoreFacts(
            free=disk.f_bavail * disk.f_frsize,
            access=f"owner {status.st_uid}, group {status.st_gid}, mode {mode:04o}",
        )

    def _delete_in(self, folder: int, keys: Sequence[str]) -> dict[str, StorageError]:
        failed: dict[str, StorageError] = {}
        for key in keys:
            try:
                with self._disk.doing("delete", key):
                    os.unlink(_names(key)[-1], dir_fd=folder)
            except ObjectNotFoundError:
                continue
            except StorageError as error:
                failed[key] = error
        return failed

    def _read(self, key: str, names: Sequence[str], etag: str | None) -> Iterator[bytes]:
        with self._disk.doing("read", key), self._folder(names[:-1]) as folder:
            # Without O_NONBLOCK, opening a named pipe would wait for ever.
            flags = os.O_RDONLY | os.O_NOFOLLOW | os.O_NONBLOCK | os.O_CLOEXEC
            file = os.open(names[-1], flags, dir_fd=folder)
        try:
            status = os.fstat(file)
            if not stat.S_ISREG(status.st_mode):
                raise ObjectNotFoundError(f"read {self.location}/{key}", "the path is not a regular file")
            if etag not in (None, _etag(status)):
                raise ObjectChangedError(
                    f"read {self.location}/{key}", "the file was replaced in the meantime"
                )
            rest = status.st_size
            while rest:
                with self._disk.doing("read", key):
                    chunk = os.read(file, min(CHUNK, rest))
                if not chunk:
                    raise ObjectChangedError(
                        f"read {self.location}/{key}", "the file was truncated while it was being read"
                    )
                rest -= len(chunk)
                yield chunk
        finally:
            os.close(file)

    def _walk(self, names: Sequence[str]) -> Iterator[tuple[Sequence[str], FolderEntry]]:
        """The files below a folder, by name. Unreadable folders of the system are skipped."""
        waiting = [(tuple(names), self._entries(names))]
        while waiting:
            folder, entries = waiting[-1]
            entry = next(entries, None)
            if entry is None:
                waiting.pop()
            elif entry.is_folder:
                waiting.append(((*folder, entry.name), self._entries((*folder, entry.name), below=True)))
            else:
                yield folder, entry

    def _entries(self, names: Sequence[str], *, below: bool = False) -> Iterator[FolderEntry]:
        try:
            with self._disk.doing("list", "/".join(names)):
                return iter(self._disk.entries(names))
        except StorageDeniedError:
            # "lost+found", "@eaDir", ".snapshot": no namespace or cluster has such a name.
            if below and not is_object_name(names[-1]):
                return iter(())
            raise

    @contextmanager
    def _folder(self, names: Sequence[str], *, create: bool = False) -> Iterator[int]:
        folder = self._disk.open(names, create=create)
        try:
            yield folder
        finally:
            os.close(folder)

    @contextmanager
    def _partial(self, verb: str, key: str, *, create: bool = True) -> Iterator[tuple[PartialFile, str]]:
        *folders, name = _names(key)
        with self._disk.doing(verb, key):
            folder = self._disk.open(folders, create=create)
        try:
            with self._disk.doing(verb, key):
                partial = PartialFile(folder, self._calls)
            try:
                with self._disk.doing(verb, key):
                    partial.hand_over(self._disk.path)
                yield partial, name
            finally:
                partial.close()
        finally:
            os.close(folder)


def _names(key: str) -> list[str]:
    names = check_key(key).split("/")
    if is_partial(names[-1]):
        raise ConfigurationError(f"use the object key {key!r}", "this name is reserved for unfinished files")
    return names


def _folders(prefix: str) -> list[str]:
    folder = check_prefix(prefix)
    return folder.split("/") if folder else []


def _etag(status: os.stat_result) -> str:
    return f"{status.st_ino:x}-{status.st_mtime_ns:x}-{status.st_size:x}"


def _stored(key: str, status: os.stat_result) -> Stored:
    return Stored(
        key=key,
        size=status.st_size,
        modified=datetime.fromtimestamp(min(max(status.st_mtime, 0), _LATEST), UTC),
        etag=_etag(status),
    )
