"""Implements the `Store` port for a folder on a local disk or a mounted volume.

docs/decisions/0002-file-store.md explains why it uses system calls directly.
"""

import os
import stat
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from datetime import UTC, datetime

from bao_backup.adapters.storage.file.disk import Disk, FolderEntry
from bao_backup.adapters.storage.file.partial_file import (
    SYSTEM_CALLS,
    PartialFile,
    SystemCalls,
    is_partial,
    remove_if_abandoned,
    unlink_expected,
)
from bao_backup.adapters.storage.object_store.chunks import close_iterator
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
from bao_backup.core.storage.settings import ABANDONED_AFTER_SECONDS, MIB, check_key, check_prefix

CHUNK_BYTES = MIB
#: Modification times are clamped to the year 2200, since a file's owner can set any time.
_MAX_TIMESTAMP = datetime(2200, 1, 1, tzinfo=UTC).timestamp()


class FolderStore:
    """Stores objects as files below one folder. Safe for use by several threads and processes."""

    def __init__(self, path: str, *, require_mount: bool = False, calls: SystemCalls = SYSTEM_CALLS) -> None:
        """With `require_mount`, every operation fails unless a disk is mounted at `path`."""
        self._disk = Disk(path, require_mount=require_mount)
        self._calls = calls
        self._conditional = True

    @property
    def location(self) -> str:
        """The folder's URL, such as "file:///backups"."""
        return self._disk.location

    @property
    def conditional(self) -> bool:
        """Whether `create` is atomic. False once the file system is known to have no hard links."""
        return self._conditional

    def put(self, key: str, chunks: Iterator[bytes]) -> Stored:
        """Write a partial file, sync it, rename it, and sync the folder."""
        try:
            with self._open_partial_file("write", key) as (partial, name):
                for chunk in chunks:  # errors of the source are passed on unchanged
                    with self._disk.translate_errors("write", key):
                        partial.write(chunk)
                with self._disk.translate_errors("write", key):
                    return _stored_from_stat(key, partial.rename(name))
        finally:
            close_iterator(chunks)

    def create(self, key: str, body: bytes) -> Stored:
        """Write a new file like `put`, but publish it with link(2), which never overwrites a file."""
        with (
            self._open_partial_file("create", key) as (partial, name),
            self._disk.translate_errors("create", key),
        ):
            partial.write(body)
            status = partial.link(name)
            self._conditional = partial.has_links
            return _stored_from_stat(key, status)

    def replace(self, stored: Stored, body: bytes) -> Stored:
        """Replace the file that `stored` describes, or raise ObjectChangedError if it has changed.

        The file is locked between the comparison and the rename. That guards against a concurrent `replace`,
        but not against `put` or `delete`, which ignore the lock.
        """
        key = stored.key
        doing = f"replace {self.location}/{key}"
        try:
            with (
                self._open_partial_file("replace", key, create=False) as (partial, name),
                self._disk.translate_errors("replace", key),
            ):
                partial.write(body)
                status = partial.replace(name, lambda current: _etag(current) == stored.etag)
        except ObjectNotFoundError as error:
            raise ObjectChangedError(doing, "the file was deleted in the meantime") from error
        if status is None:
            raise ObjectChangedError(doing, "the file was replaced in the meantime")
        return _stored_from_stat(key, status)

    def get(self, key: str, *, etag: str | None = None) -> Iterator[bytes]:
        """Stream a file. Once it is open, replacing it does not affect the read."""
        return self._read(key, _split_key(key), etag)

    def head(self, key: str) -> Stored:
        """Return a file's metadata, from stat(2)."""
        *folders, name = _split_key(key)
        with self._disk.translate_errors("inspect", key), self._open_folder(folders) as folder:
            status = os.stat(name, dir_fd=folder, follow_symlinks=False)
        if not stat.S_ISREG(status.st_mode):
            raise ObjectNotFoundError(f"inspect {self.location}/{key}", "the path is not a regular file")
        return _stored_from_stat(key, status)

    def list(self, prefix: str, *, after: str = "") -> Iterator[Stored]:
        """List the objects, one folder at a time."""
        for names, entry in self._walk(_split_prefix(prefix)):
            key = "/".join((*names, entry.name))
            if key > after and not is_partial(entry.name):
                yield _stored_from_stat(key, entry.status)

    def list_tiers(self, prefix: str) -> Iterator[Stored]:
        """List the objects like `list`, since a folder has no tiers."""
        return self.list(prefix)

    def read_tags(self, _key: str, /) -> Mapping[str, str]:
        """Return no tags: files have none."""
        return {}

    def exempt(self, _key: str, _until: datetime | None, /) -> bool:
        """Do nothing: a folder has no lifecycle rules."""
        return False

    def delete(self, key: str) -> None:
        """Remove the file; its folders stay."""
        *folders, name = _split_key(key)
        try:
            with self._disk.translate_errors("delete", key), self._open_folder(folders) as folder:
                os.unlink(name, dir_fd=folder)
                os.fsync(folder)
        except ObjectNotFoundError:
            return

    def delete_if_unchanged(self, stored: Stored) -> None:
        """Delete the file that `stored` describes, or raise ObjectChangedError if it has changed.

        The file is locked between the comparison and the deletion. That guards against a concurrent
        `replace`, but not against `put`, which ignores the lock.
        """
        *folders, name = _split_key(stored.key)
        try:
            with self._disk.translate_errors("delete", stored.key), self._open_folder(folders) as folder:
                deleted = unlink_expected(
                    folder, name, lambda current: _etag(current) == stored.etag, self._calls
                )
        except ObjectNotFoundError:
            return
        if not deleted:
            raise ObjectChangedError(
                f"delete {self.location}/{stored.key}", "the file was replaced in the meantime"
            )

    def delete_many(self, keys: Sequence[str]) -> Mapping[str, StorageError]:
        """Delete files, syncing each folder only once. Return the errors by key."""
        keys_by_folder: dict[tuple[str, ...], list[str]] = {}
        for key in keys:
            keys_by_folder.setdefault(tuple(_split_key(key)[:-1]), []).append(key)
        errors: dict[str, StorageError] = {}
        for folders, folder_keys in keys_by_folder.items():
            try:
                with (
                    self._disk.translate_errors("delete", "/".join(folders)),
                    self._open_folder(folders) as folder,
                ):
                    errors |= self._unlink_files(folder, folder_keys)
                    os.fsync(folder)
            except ObjectNotFoundError:  # there is no such folder
                continue
            except StorageError as error:
                errors |= dict.fromkeys(folder_keys, error)
        return errors

    def sweep(self, prefix: str, _abandoned_after: float = ABANDONED_AFTER_SECONDS) -> int:
        """Remove the partial files whose writer has exited, and return their number."""
        swept = 0
        for names, entry in self._walk(_split_prefix(prefix)):
            if is_partial(entry.name):
                with (
                    self._disk.translate_errors("clean up", "/".join((*names, entry.name))),
                    self._open_folder(names) as folder,
                ):
                    swept += remove_if_abandoned(folder, entry.name, self._calls)
        return swept

    def now(self, prefix: str) -> datetime:
        """Return the file system's time, by touching the folder and reading its modification time.

        That needs no free block or inode. A network share takes the time from its server.
        """
        with (
            self._disk.translate_errors("read the clock of", prefix),
            self._open_folder(_split_prefix(prefix)) as folder,
        ):
            os.utime(folder)
            return _stored_from_stat(prefix, os.fstat(folder)).modified

    def describe(self) -> StoreFacts:
        """Return the folder's owner and mode, and the free space on its disk."""
        with self._disk.translate_errors("inspect"), self._open_folder([]) as folder:
            status = os.fstat(folder)
            disk = os.fstatvfs(folder)
        mode = stat.S_IMODE(status.st_mode)
        return StoreFacts(
            free=disk.f_bavail * disk.f_frsize,
            access=f"owner {status.st_uid}, group {status.st_gid}, mode {mode:04o}",
        )

    def _unlink_files(self, folder: int, keys: Sequence[str]) -> dict[str, StorageError]:
        """Delete the files of `keys` from one open folder, ignoring missing ones. Return errors by key."""
        errors: dict[str, StorageError] = {}
        for key in keys:
            try:
                with self._disk.translate_errors("delete", key):
                    os.unlink(_split_key(key)[-1], dir_fd=folder)
            except ObjectNotFoundError:
                continue
            except StorageError as error:
                errors[key] = error
        return errors

    def _read(self, key: str, names: Sequence[str], etag: str | None) -> Iterator[bytes]:
        """Yield a file's content in chunks. `names` is `key` split at its slashes.

        Raises ObjectChangedError if `etag` is given and does not match, or if the file shrinks during the
        read.
        """
        with self._disk.translate_errors("read", key), self._open_folder(names[:-1]) as folder:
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
            remaining = status.st_size
            while remaining:
                with self._disk.translate_errors("read", key):
                    chunk = os.read(file, min(CHUNK_BYTES, remaining))
                if not chunk:
                    raise ObjectChangedError(
                        f"read {self.location}/{key}", "the file was truncated while it was being read"
                    )
                remaining -= len(chunk)
                yield chunk
        finally:
            os.close(file)

    def _walk(self, names: Sequence[str]) -> Iterator[tuple[Sequence[str], FolderEntry]]:
        """Yield each file below a folder with its parent's path, in key order."""
        stack = [(tuple(names), self._list_entries(names))]
        while stack:
            folder, entries = stack[-1]
            entry = next(entries, None)
            if entry is None:
                stack.pop()
            elif entry.is_folder:
                subfolder = (*folder, entry.name)
                stack.append((subfolder, self._list_entries(subfolder, is_subfolder=True)))
            else:
                yield folder, entry

    def _list_entries(self, names: Sequence[str], *, is_subfolder: bool = False) -> Iterator[FolderEntry]:
        """List the entries of the folder with the path `names`.

        An unreadable subfolder counts as empty if it cannot contain backups, such as "lost+found".
        """
        try:
            with self._disk.translate_errors("list", "/".join(names)):
                return iter(self._disk.list_entries(names))
        except StorageDeniedError:
            # Backups are in folders named after Kubernetes objects, unlike "@eaDir" or ".snapshot".
            if is_subfolder and not is_object_name(names[-1]):
                return iter(())
            raise

    @contextmanager
    def _open_folder(self, names: Sequence[str], *, create: bool = False) -> Iterator[int]:
        folder = self._disk.open(names, create=create)
        try:
            yield folder
        finally:
            os.close(folder)

    @contextmanager
    def _open_partial_file(
        self, verb: str, key: str, *, create: bool = True
    ) -> Iterator[tuple[PartialFile, str]]:
        """Yield a new partial file in the key's folder, and the file's final name."""
        *folders, name = _split_key(key)
        with self._disk.translate_errors(verb, key):
            folder = self._disk.open(folders, create=create)
        try:
            with self._disk.translate_errors(verb, key):
                partial = PartialFile(folder, self._calls)
            try:
                with self._disk.translate_errors(verb, key):
                    partial.match_folder_owner(self._disk.path)
                yield partial, name
            finally:
                partial.close()
        finally:
            os.close(folder)


def _split_key(key: str) -> list[str]:
    names = check_key(key).split("/")
    if is_partial(names[-1]):
        raise ConfigurationError(f"use the object key {key!r}", "this name is reserved for unfinished files")
    return names


def _split_prefix(prefix: str) -> list[str]:
    folder = check_prefix(prefix)
    return folder.split("/") if folder else []


def _etag(status: os.stat_result) -> str:
    return f"{status.st_ino:x}-{status.st_mtime_ns:x}-{status.st_size:x}"


def _stored_from_stat(key: str, status: os.stat_result) -> Stored:
    return Stored(
        key=key,
        size=status.st_size,
        modified=datetime.fromtimestamp(min(max(status.st_mtime, 0), _MAX_TIMESTAMP), UTC),
        etag=_etag(status),
    )
