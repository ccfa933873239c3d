"""Traverses a folder using file descriptors, and translates OS errors."""

import errno
import os
import stat
import threading
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager, nullcontext
from fnmatch import fnmatchcase
from itertools import chain
from pathlib import Path
from typing import NamedTuple

from bao_backup.core import shell
from bao_backup.core.errors import storage as storage_errors
from bao_backup.core.errors.storage import StorageError, StorageQuotaError
from bao_backup.host.ownership import describe_foreign_owner, make_folder

#: Permissions for the owner and its group. The umask may remove some.
FOLDER_MODE = 0o750
FILE_MODE = 0o640
#: Matches the names of backups and their receipts.
_BACKUP_FILES = "*Z-????????.snap*"

_FULL = (storage_errors.StorageFullError, "no space left on the disk")
_DENIED = (storage_errors.StorageDeniedError, "permission denied")
_PERMISSION_HINT = (
    "this user needs read and write access to the folder and its contents: check the owner, mode and mount "
    "options"
)
_UNRESPONSIVE = (storage_errors.StorageUnavailableError, "the file system is not responding")

#: errno(3) -> error type and cause.
BY_ERRNO: Mapping[int, tuple[type[StorageError], str]] = {
    errno.ENOSPC: _FULL,
    errno.EDQUOT: (StorageQuotaError, "the disk quota is exceeded"),
    errno.EFBIG: (storage_errors.StorageFullError, "the file is too large for the file system"),
    errno.EACCES: _DENIED,
    # link(2) also fails like this without hard links.
    errno.EPERM: (
        storage_errors.StorageDeniedError,
        "the file permissions or the file system do not permit this operation",
    ),
    errno.EROFS: (storage_errors.StorageDeniedError, "the file system is read-only"),
    errno.ENOTSUP: (
        StorageError,
        "the file system does not support this operation (hard links, for example)",
    ),
    errno.ENOENT: (storage_errors.ObjectNotFoundError, "the file does not exist"),
    errno.EEXIST: (storage_errors.ObjectExistsError, "the file already exists"),
    errno.ENOTDIR: (StorageError, "a part of the path is a file, not a folder"),
    errno.ELOOP: (StorageError, "the path is a symbolic link, which bao-backup does not follow"),
    errno.EISDIR: (StorageError, "a folder with this name exists"),
    errno.ENOTEMPTY: (StorageError, "a folder with this name exists"),
    errno.EIO: (StorageError, "the disk reported an I/O error"),
    errno.ESTALE: _UNRESPONSIVE,
    errno.ETIMEDOUT: _UNRESPONSIVE,
    errno.EHOSTDOWN: _UNRESPONSIVE,
    errno.EHOSTUNREACH: _UNRESPONSIVE,
    errno.ENOTCONN: _UNRESPONSIVE,
    errno.EMFILE: (storage_errors.StorageUnavailableError, "too many open files"),
    errno.ENFILE: (storage_errors.StorageUnavailableError, "too many open files"),
}


class FolderEntry(NamedTuple):
    """A file or folder within a folder."""

    name: str
    is_folder: bool
    status: os.stat_result


class Disk:
    """A store's root folder. Paths below it are lists of names, resolved without following symlinks."""

    def __init__(self, path: str, *, require_mount: bool = False) -> None:
        self.path = path
        self.location = f"file://{path}"
        self._require_mount = require_mount
        #: Keeps other threads from writing into a new folder before its owner is set.
        self._create_lock = threading.Lock()

    @contextmanager
    def translate_errors(self, verb: str, key: str = "") -> Iterator[None]:
        """Translate an OSError raised in the block. `verb` and `key` name the operation in the error."""
        try:
            yield
        except OSError as error:
            doing = f"{verb} {self.location}/{key}" if key else f"{verb} {self.location}"
            error_type, why = BY_ERRNO.get(
                error.errno or 0, (StorageError, "the file system returned an error")
            )
            hint = _PERMISSION_HINT if error_type is storage_errors.StorageDeniedError else None
            if error.errno in {errno.EACCES, errno.EPERM}:
                # The owner is named in the reason, because retention does not report hints.
                why += describe_foreign_owner(Path(self.path, key))
            raise error_type(doing, why, hint=hint, details=str(error)) from error

    def open(self, names: Sequence[str], *, create: bool = False) -> int:
        """Open a folder and return its descriptor, which the caller must close.

        `names` is the path below the root. With `create`, missing folders are created, except for the root.

        Raises:
            BucketNotFoundError: the root folder does not exist, or the required disk is not mounted.
            StorageError: one of the folders is a symbolic link.
            OSError: another failure, which `translate_errors` translates.
        """
        folder = self._open_root()
        for depth, name in enumerate(names, 1):
            try:
                with self._create_lock if create else nullcontext():
                    subfolder = _open_subfolder(folder, name, self.path, create=create)
            except NotADirectoryError as error:
                if stat.S_ISLNK(os.lstat(name, dir_fd=folder).st_mode):
                    raise _linked_folder_error(Path(self.path, *names[:depth])) from error
                raise
            finally:
                os.close(folder)
            folder = subfolder
        return folder

    def list_entries(self, names: Sequence[str]) -> list[FolderEntry]:
        """Return a folder's entries in key order, or [] if the folder does not exist.

        Only regular files and folders with valid UTF-8 names are included. Raises StorageError instead of
        leaving out a link that stands for the folder of a namespace or a cluster.
        """
        try:
            folder = self.open(names)
        except FileNotFoundError, NotADirectoryError:
            return []
        try:
            with os.scandir(folder) as scan:
                dir_entries = list(scan)
            entries = [entry for entry in map(_stat_entry, dir_entries) if entry is not None]
            links = [Path(self.path, *names, entry.name) for entry in dir_entries if entry.is_symlink()]
        finally:
            os.close(folder)
        # A link next to backups is inside a cluster's folder, so it cannot stand for one.
        if links and not any(fnmatchcase(entry.name, _BACKUP_FILES) for entry in entries):
            self._refuse_links_to_backups(links)
        return sorted(entries, key=lambda entry: entry.name + "/" if entry.is_folder else entry.name)

    def _refuse_links_to_backups(self, links: Sequence[Path]) -> None:
        """Raise StorageError if a link leads out of the store, to the folder of a namespace or a cluster."""
        root = Path(self.path).resolve()
        for link in links:
            backup_files = chain(link.glob(_BACKUP_FILES), link.glob(f"*/{_BACKUP_FILES}"))
            if not link.resolve().is_relative_to(root) and any(backup_files):
                raise _linked_folder_error(link)

    def _open_root(self) -> int:
        try:
            folder = os.open(self.path, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)
        except FileNotFoundError, NotADirectoryError:
            raise storage_errors.BucketNotFoundError(
                f"open {self.location}",
                "the folder does not exist",
                hint=(
                    "check the path, and that its disk is mounted; create the folder only if it never held "
                    f"backups: mkdir -p {shell.operands(str(self.path))}"
                ),
            ) from None
        if self._require_mount and not _is_mount_point(folder):
            os.close(folder)
            raise storage_errors.BucketNotFoundError(
                f"open {self.location}",
                "the folder is not a mount point, but spec.backup.target.requireMount is true",
                hint=(
                    "mount the disk; if the backups are in a subfolder of the mount point, set that "
                    "subfolder as pathPrefix"
                ),
            )
        return folder


def _linked_folder_error(link: Path) -> StorageError:
    return StorageError(
        f"open file://{link}",
        "the path is a symbolic link, which bao-backup does not follow",
        hint="move or mount the folder itself there; only the target's own path may be a link",
    )


def _is_mount_point(folder: int) -> bool:
    """Return whether an open folder is on a different file system than its parent.

    A bind mount does not count: systemd creates one for each path of a service, whether or not a disk is
    mounted.
    """
    parent = os.stat("..", dir_fd=folder)
    return os.fstat(folder).st_dev != parent.st_dev


def _open_subfolder(folder: int, name: str, root_path: str, *, create: bool) -> int:
    """Open the subfolder `name` of the descriptor `folder` without following symlinks.

    Returns the new descriptor. With `create`, a missing subfolder is created first. `root_path` names the
    store in a warning.
    """
    flags = os.O_RDONLY | os.O_DIRECTORY | os.O_NOFOLLOW | os.O_CLOEXEC
    try:
        return os.open(name, flags, dir_fd=folder)
    except FileNotFoundError:
        if not create:
            raise
    # Always sync: another process may have created the folder and not synced it yet.
    make_folder(folder, name, FOLDER_MODE, root_path)
    os.fsync(folder)
    return os.open(name, flags, dir_fd=folder)


def _stat_entry(dir_entry: os.DirEntry[str]) -> FolderEntry | None:
    """Stat a directory entry.

    Returns None if the entry was just deleted, its name is not valid UTF-8, or it is neither a regular file
    nor a folder.
    """
    try:
        dir_entry.name.encode()
        status = dir_entry.stat(follow_symlinks=False)
    except UnicodeEncodeError:
        # No key has such a name, so the file is not ours.
        return None
    except FileNotFoundError:
        # deleted since the folder was read
        return None
    if not (stat.S_ISREG(status.st_mode) or stat.S_ISDIR(status.st_mode)):
        return None
    return FolderEntry(dir_entry.name, stat.S_ISDIR(status.st_mode), status)
