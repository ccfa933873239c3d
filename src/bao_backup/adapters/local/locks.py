"""One manager for each state folder: a file lock that ends with its process.

A lock on an open file, which ends with its process.
"""

from __future__ import annotations

import fcntl
import os
import time
from pathlib import Path

from bao_backup.core.errors.configuration import AnotherManagerError, ConfigurationError
from bao_backup.ownership import open_file, why_of

#: Attempts to take a lock, and seconds between them: others hold it briefly when they test whether it is
#: free.
ATTEMPTS = 10
PAUSE = 0.02


def hold(folder: Path) -> int:
    """Lock the state folder for this manager, until the file descriptor that this returns is closed.

    Raises AnotherManagerError, and ConfigurationError when the folder cannot be used.
    """
    doing = f"lock the state directory {folder}"
    try:
        descriptor = open_file(folder / "manager.lock", os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, parents=True)
    except OSError as error:
        why = why_of(error, folder / "manager.lock")
        hint = (
            "make sure that the path is a folder that this user can write to, or choose another with --state"
        )
        raise ConfigurationError(doing, why, hint=hint) from error
    if wait_for_lock(descriptor):
        return descriptor
    os.close(descriptor)
    raise AnotherManagerError(doing, "another manager is already using the directory")


def hold_again(folder: Path, descriptor: int) -> None:
    """If the lock's file was deleted, create and lock a new one under this descriptor. Raises as `hold`."""
    if inode_of(folder / "manager.lock") != os.fstat(descriptor).st_ino:
        new = hold(folder)
        os.dup2(new, descriptor, inheritable=False)
        os.close(new)


def inode_of(file: Path) -> int:
    """The file's number on its disk. 0 if it cannot be found."""
    try:
        return file.stat().st_ino
    except OSError:
        return 0


def manager_runs(folder: Path) -> bool:
    """Whether a manager holds the state folder now."""
    try:
        descriptor = open_file(folder / "manager.lock", os.O_RDWR | os.O_CLOEXEC)
    except FileNotFoundError:
        return False
    except OSError as error:
        why = why_of(error, folder / "manager.lock")
        hint = "run this command as the manager's user"
        raise ConfigurationError(f"read the state directory {folder}", why, hint=hint) from error
    try:
        return is_locked(descriptor)
    finally:
        os.close(descriptor)


def take_lock(descriptor: int) -> bool:
    """Lock the file until no copy of `descriptor` is open; False when another process has the lock."""
    try:
        fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BlockingIOError:
        return False
    return True


def is_locked(descriptor: int) -> bool:
    """Whether a process holds the lock. The test is a shared lock, so two tests do not see each other."""
    try:
        fcntl.flock(descriptor, fcntl.LOCK_SH | fcntl.LOCK_NB)
    except BlockingIOError:
        return True
    fcntl.flock(descriptor, fcntl.LOCK_UN)
    return False


def wait_for_lock(descriptor: int) -> bool:
    """Lock the file as `take_lock`; waits for processes that only test whether it is locked."""
    for attempt in range(ATTEMPTS):
        if attempt:
            time.sleep(PAUSE)
        if take_lock(descriptor):
            return True
    return False
