"""File locks (`flock`), which are released when their process exits.

One of them, `manager.lock`, ensures that only one manager uses a state directory.
"""

import fcntl
import os
import time
from pathlib import Path

from bao_backup.core.errors.configuration import AnotherManagerError, ConfigurationError
from bao_backup.host.ownership import describe_os_error, open_file

#: Locking is retried, because other processes hold a lock briefly to test whether it is free.
MAX_LOCK_ATTEMPTS = 10
LOCK_RETRY_SECONDS = 0.02


def lock_state_directory(folder: Path) -> int:
    """Lock the state directory for this manager. Return a file descriptor; closing it releases the lock.

    Raises AnotherManagerError if it is already locked, and ConfigurationError if it cannot be used.
    """
    doing = f"lock the state directory {folder}"
    try:
        descriptor = open_file(folder / "manager.lock", os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, parents=True)
    except OSError as error:
        why = describe_os_error(error, folder / "manager.lock")
        hint = (
            "make sure that the path is a folder that this user can write to, or choose another with --state"
        )
        raise ConfigurationError(doing, why, hint=hint) from error
    if try_lock_with_retries(descriptor):
        return descriptor
    os.close(descriptor)
    raise AnotherManagerError(doing, "another manager is already using the directory")


def relock_if_deleted(folder: Path, descriptor: int) -> None:
    """If the lock file was deleted, create and lock a new one under the same descriptor.

    Raises the same errors as `lock_state_directory`.
    """
    if get_inode(folder / "manager.lock") != os.fstat(descriptor).st_ino:
        new_descriptor = lock_state_directory(folder)
        os.dup2(new_descriptor, descriptor, inheritable=False)
        os.close(new_descriptor)


def get_inode(file: Path) -> int:
    """Return the file's inode number, or 0 if `stat` fails."""
    try:
        return file.stat().st_ino
    except OSError:
        return 0


def is_manager_running(folder: Path) -> bool:
    """Return whether a manager currently holds the state directory's lock."""
    try:
        descriptor = open_file(folder / "manager.lock", os.O_RDWR | os.O_CLOEXEC)
    except FileNotFoundError:
        return False
    except OSError as error:
        why = describe_os_error(error, folder / "manager.lock")
        hint = "run this command as the manager's user"
        raise ConfigurationError(f"read the state directory {folder}", why, hint=hint) from error
    try:
        return is_locked(descriptor)
    finally:
        os.close(descriptor)


def try_lock(descriptor: int) -> bool:
    """Lock the file until all copies of `descriptor` are closed. Return False if it is already locked."""
    try:
        fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BlockingIOError:
        return False
    return True


def is_locked(descriptor: int) -> bool:
    """Return whether a process holds the lock. Uses a shared lock, so concurrent tests do not interfere."""
    try:
        fcntl.flock(descriptor, fcntl.LOCK_SH | fcntl.LOCK_NB)
    except BlockingIOError:
        return True
    fcntl.flock(descriptor, fcntl.LOCK_UN)
    return False


def try_lock_with_retries(descriptor: int) -> bool:
    """Like `try_lock`, but retry briefly to outlast processes that are only testing the lock."""
    for attempt in range(MAX_LOCK_ATTEMPTS):
        if attempt:
            time.sleep(LOCK_RETRY_SECONDS)
        if try_lock(descriptor):
            return True
    return False
