"""Assigns what root creates in another user's folder to that user, so `sudo` cannot lock a service out.

Ownership is changed by descriptor, and only for what this process has just created. The other user controls
the names in the folder, so root follows a link there only to something that the user owns. All functions
raise OSError.
"""

import errno
import grp
import os
import pwd
import stat
import warnings
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import NamedTuple

from bao_backup.core import shell

#: Flags to open a folder only for traversal, which needs no read permission on Linux.
_TRAVERSE_FLAGS = getattr(os, "O_PATH", os.O_RDONLY) | os.O_DIRECTORY | os.O_CLOEXEC
#: The last listener gets the warnings. The list is process-wide, because many threads write files.
_WARNING_LISTENERS: list[Callable[[str], None]] = [warnings.warn]
_warned_devices: set[int] = set()


@contextmanager
def redirect_ownership_warnings(listener: Callable[[str], None]) -> Iterator[None]:
    """Within this context, call `listener` once for each file system on which `chown` fails."""
    _warned_devices.clear()
    _WARNING_LISTENERS.append(listener)
    try:
        yield
    finally:
        _WARNING_LISTENERS.remove(listener)


def chown_to_folder_owner(created: int, folder: int, path: str | Path) -> None:
    """As root, assign a new file or folder to the owner of its parent. If that fails, warn about `path`.

    `created` and `folder` are the descriptors of the new entry and of its parent.
    """
    owner = _stat_if_foreign_folder(folder)
    if owner is None or os.fstat(created).st_uid == owner.st_uid:
        return
    try:
        os.fchown(created, owner.st_uid, owner.st_gid)
    except OSError as error:
        if owner.st_dev not in _warned_devices:
            _warned_devices.add(owner.st_dev)
            user = _user_name(owner.st_uid)
            _WARNING_LISTENERS[-1](
                f"cannot assign new files in {path} to the folder's "
                f"owner ({describe_os_error(error)}), who may be "
                f"unable to use them: run bao-backup as {user}, "
                f"and repair them with {_chown_command(user, path)}"
            )


def make_folder(folder: int, name: str, mode: int, path: str | Path) -> None:
    """Create the subfolder `name` under the descriptor `folder`, unless the name already exists.

    As root, assign the new subfolder to the owner of `folder`. `path` is only used in the warning if that
    fails.
    """
    try:
        os.mkdir(name, mode, dir_fd=folder)
    except FileExistsError:
        return
    if _stat_if_foreign_folder(folder) is not None:
        with _closing_descriptor(
            os.open(name, os.O_RDONLY | os.O_DIRECTORY | os.O_NOFOLLOW, dir_fd=folder)
        ) as created:
            if not os.listdir(created):  # else the owner has moved another folder to this name
                chown_to_folder_owner(created, folder, path)


def open_file(file: str | Path, flags: int, mode: int = 0o600, *, parents: bool = False) -> int:
    """Like `os.open`, with this module's rules for ownership and links. Usable as an `opener`.

    With `parents`, create missing folders, accessible only to their owner.
    """
    file = Path(file)
    if os.geteuid() != 0:
        if parents:
            file.parent.mkdir(0o700, parents=True, exist_ok=True)
        return os.open(file, flags, mode)
    with open_folder(file.parent, create=parents) as folder:
        if _stat_if_foreign_folder(folder) is None:
            return os.open(file.name, flags, mode, dir_fd=folder)
        if flags & os.O_CREAT:
            try:
                created = os.open(file.name, flags | os.O_EXCL, mode, dir_fd=folder)
            except FileExistsError:
                if flags & os.O_EXCL:
                    raise
            else:
                chown_to_folder_owner(created, folder, file.parent)
                return created
        existing = _open_existing(folder, file.name, flags & ~(os.O_CREAT | os.O_TRUNC))
        if flags & os.O_TRUNC:
            os.ftruncate(existing, 0)
        return existing


@contextmanager
def open_folder(path: Path, *, create: bool = False) -> Iterator[int]:
    """Yield a folder's descriptor, for `dir_fd`. With `create`, create missing folders with mode 0700."""
    path = path.absolute()
    folder = os.open(path.anchor, _TRAVERSE_FLAGS)
    try:
        for name in path.parts[1:]:
            try:
                child = _open_existing(folder, name, _TRAVERSE_FLAGS)
            except FileNotFoundError:
                if not create:
                    raise
                make_folder(folder, name, 0o700, path)
                child = _open_existing(folder, name, _TRAVERSE_FLAGS)
            os.close(folder)
            folder = child
        yield folder
    finally:
        os.close(folder)


def check_symlink_owner(file: Path) -> None:
    """Raise OSError for a symlink that root must not follow. For files that a library opens itself."""
    with suppress(FileNotFoundError), open_folder(file.parent) as folder:
        if (owner := _stat_if_foreign_folder(folder)) and stat.S_ISLNK(file.lstat().st_mode):
            target_stat = file.stat() if file.exists() else None
            if target_stat is None or target_stat.st_uid != owner.st_uid:
                raise _unsafe_link_error(file.name)


class IntendedReader(NamedTuple):
    """The user or the group that a folder is meant for."""

    #: None: the folder is root's, and only its group may enter it.
    uid: int | None
    gid: int

    @property
    def name(self) -> str:
        """The user or the group, as named in messages."""
        return (
            f"the group {_group_name(self.gid)}" if self.uid is None else f"the user {_user_name(self.uid)}"
        )

    @property
    def group(self) -> str:
        """The name of the folder's group."""
        return _group_name(self.gid)

    def can_read(self, path: Path) -> bool:
        """Whether the path's mode lets this reader read the file, or list and enter the folder."""
        path_stat = path.stat()
        needed = stat.S_IROTH | (stat.S_IXOTH if stat.S_ISDIR(path_stat.st_mode) else 0)
        if path_stat.st_uid == self.uid:
            shift = 6  # the owner's bits
        elif path_stat.st_gid == self.gid:
            shift = 3  # the group's bits
        else:
            shift = 0
        return (path_stat.st_mode >> shift) & needed == needed

    def repair_command(self, path: Path) -> str:
        """Return the shell command that gives this reader access to the path, recursively."""
        if self.uid is not None:
            return _chown_command(_user_name(self.uid), path)
        quoted = shell.operands(str(path))
        return f"chgrp -R {shell.quote(_group_name(self.gid))} {quoted} && chmod -R g+rX {quoted}"


def intended_reader(folder: int | Path) -> IntendedReader | None:
    """Return who must be able to read what root puts in this folder. None if this process is not root.

    That is the folder's owner. If root owns the folder and lets only its group read it, as bao-backup's
    system package does, it is that group. For any other folder of root, the result is None.
    """
    if os.geteuid() != 0:
        return None
    folder_stat = os.stat(folder)
    if folder_stat.st_uid != 0:
        return IntendedReader(folder_stat.st_uid, folder_stat.st_gid)
    access = folder_stat.st_mode & (stat.S_IRGRP | stat.S_IXGRP | stat.S_IRWXO)
    is_group_only = access == stat.S_IRGRP | stat.S_IXGRP
    return IntendedReader(None, folder_stat.st_gid) if folder_stat.st_gid and is_group_only else None


def find_unreadable(root: Path) -> tuple[Path, IntendedReader] | None:
    """Return the first path in the tree that its intended reader cannot read, and that reader."""
    if os.geteuid() != 0 or not os.path.exists(root):
        return None
    reader = (intended_reader(root) if root.is_dir() else None) or intended_reader(root.absolute().parent)
    if reader is None:
        return None
    descendants = (
        path for path in sorted(root.rglob("*")) if path.exists() and not path.name.startswith(".")
    )
    return next(((path, reader) for path in (root, *descendants) if not reader.can_read(path)), None)


def share_with_group(created: int, folder: int) -> None:
    """Make a new file or folder readable for its parent's group, if root shares the parent only with it.

    `created` and `folder` are the descriptors of the new entry and of its parent.
    """
    reader = intended_reader(folder)
    if reader is not None and reader.uid is None:
        mode = os.fstat(created).st_mode
        os.fchown(created, -1, reader.gid)
        os.fchmod(created, stat.S_IMODE(mode) | stat.S_IRGRP | (stat.S_IXGRP if stat.S_ISDIR(mode) else 0))


def describe_os_error(error: OSError, *paths: Path) -> str:
    """Return the error's `strerror` in lower case.

    If access was denied because another user owns one of the `paths` or a folder above it, append that owner
    and the command that repairs the ownership.
    """
    why = (error.strerror or "failed").lower()
    return why + describe_foreign_owner(*paths) if error.errno in {errno.EACCES, errno.EPERM} else why


def describe_foreign_owner(*paths: Path) -> str:
    """Explain which file or folder of another user blocks access to one of the paths.

    Return a clause to append to an error, such as ": /srv/state belongs to root; as root, run chown …", or ""
    if there is no such entry. An entry only counts if its parent belongs to this user, or is shared with one
    of this user's groups.
    """
    euid = os.geteuid()
    for path in paths:
        for entry in (*reversed(path.absolute().parents), path.absolute()):
            with suppress(OSError):
                entry_stat = entry.lstat()
                is_folder = stat.S_ISDIR(entry_stat.st_mode)
                needed = os.R_OK | os.W_OK | (os.X_OK if is_folder else 0)
                is_usable = os.access(entry, needed, effective_ids=True)
                parent_stat = entry.parent.stat()
                owns_parent = parent_stat.st_uid == euid
                is_foreign = entry_stat.st_uid != euid
                if (
                    euid != 0
                    and is_foreign
                    and not is_usable
                    and (owns_parent or _is_group_shared(parent_stat))
                ):
                    repair = _chown_command(
                        _user_name(euid), entry.parent if owns_parent and not is_folder else entry
                    )
                    return f": {entry} belongs to {_user_name(entry_stat.st_uid)}; as root, run {repair}"
    return ""


def _is_group_shared(folder: os.stat_result) -> bool:
    """Whether the folder is root's, and writable by one of this user's groups but not by everyone."""
    for_group = folder.st_mode & (stat.S_IWGRP | stat.S_IWOTH) == stat.S_IWGRP
    return folder.st_uid == 0 and for_group and folder.st_gid in (os.getegid(), *os.getgroups())


def _stat_if_foreign_folder(folder: int) -> os.stat_result | None:
    """Return the folder's stat result if this process is root and another user owns it, else None."""
    status = os.fstat(folder) if os.geteuid() == 0 else None
    return status if status is not None and status.st_uid != 0 else None


def _open_existing(folder: int, name: str, flags: int) -> int:
    """Open the existing entry `name` under the descriptor `folder`, and return its descriptor.

    As root in another user's folder, raise OSError for a symlink or hard link to a file that this user does
    not own.
    """
    owner = _stat_if_foreign_folder(folder)
    if owner is None:
        return os.open(name, flags, dir_fd=folder)
    is_symlink = stat.S_ISLNK(os.lstat(name, dir_fd=folder).st_mode)
    if is_symlink and os.stat(name, dir_fd=folder).st_uid != owner.st_uid:
        raise _unsafe_link_error(name)  # check first: merely opening a device may affect it
    descriptor = os.open(name, flags | (0 if is_symlink else os.O_NOFOLLOW), dir_fd=folder)
    file_stat = os.fstat(descriptor)
    if file_stat.st_uid != owner.st_uid and (
        is_symlink or (stat.S_ISREG(file_stat.st_mode) and file_stat.st_nlink > 1)
    ):
        os.close(descriptor)
        raise _unsafe_link_error(name)
    return descriptor


def _unsafe_link_error(name: str) -> OSError:
    return OSError(errno.ELOOP, f"{name} is another user's symlink, which root does not follow")


@contextmanager
def _closing_descriptor(descriptor: int) -> Iterator[int]:
    try:
        yield descriptor
    finally:
        os.close(descriptor)


def _user_name(uid: int) -> str:
    try:
        return pwd.getpwuid(uid).pw_name
    except KeyError:
        return str(uid)


def _group_name(gid: int) -> str:
    try:
        return grp.getgrgid(gid).gr_name
    except KeyError:
        return str(gid)


def _chown_command(user: str, path: str | Path) -> str:
    return f"chown -R {shell.operands(user, str(path))}"
