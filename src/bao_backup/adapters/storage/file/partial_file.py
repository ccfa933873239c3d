"""Atomic writes through partial files, which are locked, hidden from listings, and removed on failure.

The flock(2) lock shows whether the writer is alive: the kernel releases it when the process exits, even on
SIGKILL. Abandoned files are therefore detected without a timeout.
"""

import errno
import fcntl
import os
import re
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from enum import Enum
from typing import NamedTuple

from bao_backup.adapters.storage.file.disk import FILE_MODE
from bao_backup.host.ownership import chown_to_folder_owner
from bao_backup.host.write_behind import WriteBehind

_PARTIAL_NAME_PATTERN = re.compile(r"\.bao-backup-[0-9a-f]{16}\.partial")
#: flock(2) on file systems that have no locks.
_NO_LOCKS_ERRNOS = (errno.ENOLCK, errno.ENOTSUP, errno.ENOSYS, errno.EINVAL)
#: link(2) on file systems that have no hard links.
_NO_LINKS_ERRNOS = (errno.EPERM, errno.ENOTSUP, errno.ENOSYS, errno.EMLINK)


class SystemCalls(NamedTuple):
    """The system calls whose results depend on the file system and on other processes. Tests replace them."""

    open: Callable[..., int] = os.open
    write: Callable[[int, memoryview], int] = os.write
    link: Callable[..., None] = os.link
    unlink: Callable[..., None] = os.unlink
    flock: Callable[[int, int], None] = fcntl.flock


SYSTEM_CALLS = SystemCalls()


class _LockResult(Enum):
    """The result of trying to lock a file."""

    ACQUIRED = "ours"
    BUSY = "another's"
    #: Unknown: the file system has no locks.
    UNKNOWN = "unknown"


def is_partial(name: str) -> bool:
    """Return whether this is the name of a partial file."""
    return _PARTIAL_NAME_PATTERN.fullmatch(name) is not None


class PartialFile:
    """A partial file in an open folder. All methods raise OSError."""

    def __init__(self, folder: int, calls: SystemCalls = SYSTEM_CALLS) -> None:
        self._folder = folder
        self._calls = calls
        self._name, self._file = _create_locked_file(folder, calls)
        self.has_links = True
        self._write_behind = WriteBehind(self._file)

    def match_folder_owner(self, location: str) -> None:
        """Change the file's owner to the folder's owner. `location` names the store in a warning."""
        chown_to_folder_owner(self._file, self._folder, location)

    def write(self, chunk: bytes) -> None:
        """Append a chunk."""
        rest = memoryview(chunk)
        while rest:
            rest = rest[self._calls.write(self._file, rest) :]
        self._write_behind.add(len(chunk))

    def rename(self, name: str) -> os.stat_result:
        """Rename the file to `name`, replacing any existing object. It is on disk when this returns."""
        os.fsync(self._file)
        os.rename(self._name, name, src_dir_fd=self._folder, dst_dir_fd=self._folder)
        self._name = ""
        os.fsync(self._folder)
        return os.fstat(self._file)

    def replace(self, name: str, is_expected: Callable[[os.stat_result], bool]) -> os.stat_result | None:
        """Rename this file over the existing file `name`, and return its status.

        Changes nothing and returns None if `is_expected` rejects the existing file's status, or if another
        writer has locked that file. Raises FileNotFoundError if `name` does not exist.
        """
        with _lock_and_compare(self._folder, name, is_expected, self._calls) as matches:
            return self.rename(name) if matches else None

    def link(self, name: str) -> os.stat_result:
        """Publish this file as `name` with a hard link, sync it, and return its status.

        Raises FileExistsError if the name is taken.

        Some file systems have no hard links (FAT, many network shares). On those, the file is renamed after
        checking that the name is free, and `has_links` becomes False. That is not atomic: another program may
        take the name in between.
        """
        os.fsync(self._file)
        try:
            self._calls.link(self._name, name, src_dir_fd=self._folder, dst_dir_fd=self._folder)
        except OSError as error:
            if error.errno not in _NO_LINKS_ERRNOS:
                raise
            self.has_links = False
            with suppress(FileNotFoundError):
                os.stat(name, dir_fd=self._folder, follow_symlinks=False)
                raise FileExistsError(errno.EEXIST, os.strerror(errno.EEXIST)) from error
            return self.rename(name)
        self._calls.unlink(self._name, dir_fd=self._folder)
        self._name = ""
        os.fsync(self._folder)
        return os.fstat(self._file)

    def close(self) -> None:
        """Close the file, and remove it unless it was published under its final name."""
        # If the removal fails, for example because the disk is gone, a later sweep removes the file.
        with suppress(OSError):
            if self._name:
                self._calls.unlink(self._name, dir_fd=self._folder)
        os.close(self._file)


def unlink_expected(
    folder: int, name: str, is_expected: Callable[[os.stat_result], bool], calls: SystemCalls = SYSTEM_CALLS
) -> bool:
    """Remove the file `name` if `is_expected` accepts its status and no other writer has locked it.

    Returns whether the file was removed. Raises OSError.
    """
    with _lock_and_compare(folder, name, is_expected, calls) as matches:
        if matches:
            calls.unlink(name, dir_fd=folder)
            os.fsync(folder)
    return matches


def remove_if_abandoned(folder: int, name: str, calls: SystemCalls = SYSTEM_CALLS) -> bool:
    """Remove a partial file unless a process may be writing it. Return True if removed. Raises OSError."""
    try:
        file = calls.open(name, os.O_RDWR | os.O_NOFOLLOW | os.O_CLOEXEC, dir_fd=folder)
    except FileNotFoundError:
        return False
    try:
        if _try_lock(file, calls) is not _LockResult.ACQUIRED:
            return False
        calls.unlink(name, dir_fd=folder)
    except FileNotFoundError:
        return False
    finally:
        os.close(file)
    return True


@contextmanager
def _lock_and_compare(
    folder: int, name: str, is_expected: Callable[[os.stat_result], bool], calls: SystemCalls
) -> Iterator[bool]:
    """Lock the file `name` for the block, and yield whether `is_expected` accepts its status.

    Yields False without waiting if another writer holds the lock.
    """
    file = calls.open(name, os.O_RDWR | os.O_NOFOLLOW | os.O_CLOEXEC, dir_fd=folder)
    try:
        is_uncontended = _try_lock(file, calls) is not _LockResult.BUSY
        # Another file may have taken the name before this one was locked.
        yield is_uncontended and is_expected(os.stat(name, dir_fd=folder, follow_symlinks=False))
    finally:
        os.close(file)


def _create_locked_file(folder: int, calls: SystemCalls) -> tuple[str, int]:
    """Create and lock a partial file with a random name. Return its name and descriptor."""
    while True:
        name = f".bao-backup-{os.urandom(8).hex()}.partial"
        flags = os.O_WRONLY | os.O_CREAT | os.O_EXCL | os.O_NOFOLLOW | os.O_CLOEXEC
        file = calls.open(name, flags, FILE_MODE, dir_fd=folder)
        # A sweep may have seen the file just before it was locked, and removed it as abandoned.
        if _try_lock(file, calls) is not _LockResult.BUSY and os.fstat(file).st_nlink:
            return name, file
        os.close(file)


def _try_lock(file: int, calls: SystemCalls) -> _LockResult:
    """Try to lock a file without blocking.

    Returns UNKNOWN if the file system has no locks. Abandoned partial files cannot be detected on such a file
    system, so they are never removed.
    """
    try:
        calls.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BlockingIOError:
        return _LockResult.BUSY
    except OSError as error:
        if error.errno in _NO_LOCKS_ERRNOS:
            return _LockResult.UNKNOWN
        raise
    return _LockResult.ACQUIRED
