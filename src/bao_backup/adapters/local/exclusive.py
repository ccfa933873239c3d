"""One manager for each state folder: a file lock that ends with its process."""

from __future__ import annotations

import os
from pathlib import Path

from bao_backup.adapters.local.file_lock import is_locked, wait_for_lock
from bao_backup.core.errors.configuration import AnotherManagerError, ConfigurationError
from bao_backup.ownership import open_file, why_of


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
