"""What root creates in another user's folder belongs to that user: one `sudo` must not lock a service out.

The owner changes by descriptor, and only for what this process has just created. That user controls the names
in the folder, so root follows a link there only to something that the user owns. All functions raise OSError.
"""

from __future__ import annotations

import errno
import grp
import os
import pwd
import shlex
import stat
import warnings
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import NamedTuple

#: Opens a folder to pass through it, which needs no permission to read it on Linux.
_PASS = getattr(os, "O_PATH", os.O_RDONLY) | os.O_DIRECTORY | os.O_CLOEXEC
#: The last one gets the warnings. They belong to the process: files are written in many threads.
_LISTENERS: list[Callable[[str], None]] = [warnings.warn]
_warned: set[int] = set()


@contextmanager
def warning_to(listener: Callable[[str], None]) -> Iterator[None]:
    """Call `listener` if a file system refuses a change of the owner, once for each file system."""
    _warned.clear()
    _LISTENERS.append(listener)
    try:
        yield
    finally:
        _LISTENERS.remove(listener)


def hand_over(created: int, folder: int, where: str | Path) -> None:
    """Give a new file or folder to the owner of the folder that it is in. A warning names `where`."""
    owner = _other_owner(folder)
    if owner is None or os.fstat(created).st_uid == owner.st_uid:
        return
    try:
        os.fchown(created, owner.st_uid, owner.st_gid)
    except OSError as error:
        if owner.st_dev not in _warned:
            _warned.add(owner.st_dev)
            user = _user(owner.st_uid)
            _LISTENERS[-1](
                f"cannot assign new files in {where} to the folder's owner ({why_of(error)}), who may be "
                f"unable to use them: run bao-backup as {user}, and repair them with {_chown(user, where)}"
            )


def make_folder(folder: int, name: str, mode: int, where: str | Path) -> None:
    """Create a folder in an open one, unless the name is taken."""
    try:
        os.mkdir(name, mode, dir_fd=folder)
    except FileExistsError:
        return
    if _other_owner(folder) is not None:
        with _closing(os.open(name, os.O_RDONLY | os.O_DIRECTORY | os.O_NOFOLLOW, dir_fd=folder)) as created:
            if not os.listdir(created):  # else the owner has moved another folder to this name
                hand_over(created, folder, where)


def open_file(file: str | Path, flags: int, mode: int = 0o600, *, parents: bool = False) -> int:
    """As `os.open`, and fit to be an `opener`. `parents`: create missing folders, for their owner alone."""
    file = Path(file)
    if os.geteuid() != 0:
        if parents:
            file.parent.mkdir(0o700, parents=True, exist_ok=True)
        return os.open(file, flags, mode)
    with opened_folder(file.parent, create=parents) as folder:
        if _other_owner(folder) is None:
            return os.open(file.name, flags, mode, dir_fd=folder)
        if flags & os.O_CREAT:
            try:
                created = os.open(file.name, flags | os.O_EXCL, mode, dir_fd=folder)
            except FileExistsError:
                if flags & os.O_EXCL:
                    raise
            else:
                hand_over(created, folder, file.parent)
                return created
        found = _open_in(folder, file.name, flags & ~(os.O_CREAT | os.O_TRUNC))
        if flags & os.O_TRUNC:
            os.ftruncate(found, 0)
        return found


@contextmanager
def opened_folder(path: Path, *, create: bool = False) -> Iterator[int]:
    """A descriptor for `dir_fd`. `create`: create missing folders, for their owner alone."""
    path = path.absolute()
    folder = os.open(path.anchor, _PASS)
    try:
        for name in path.parts[1:]:
            try:
                inner = _open_in(folder, name, _PASS)
            except FileNotFoundError:
                if not create:
                    raise
                make_folder(folder, name, 0o700, path)
                inner = _open_in(folder, name, _PASS)
            os.close(folder)
            folder = inner
        yield folder
    finally:
        os.close(folder)


def check_link(file: Path) -> None:
    """Raise OSError if root must not follow this name. For a library that opens the file itself."""
    with suppress(FileNotFoundError), opened_folder(file.parent) as folder:
        if (owner := _other_owner(folder)) and file.is_symlink():
            found = file.stat() if file.exists() else None
            if found is None or found.st_uid != owner.st_uid:
                raise _planted(file.name)


class Reader(NamedTuple):
    """The user or the group that a folder is meant for."""

    #: None: the folder is root's, and only its group may enter it.
    uid: int | None
    gid: int

    @property
    def name(self) -> str:
        """The reader, for messages."""
        return f"the group {_group(self.gid)}" if self.uid is None else f"the user {_user(self.uid)}"

    def can_read(self, path: Path) -> bool:
        """Whether the mode lets it read this file, or list and enter this folder."""
        found = path.stat()
        needed = stat.S_IROTH | (stat.S_IXOTH if stat.S_ISDIR(found.st_mode) else 0)
        shift = 6 if found.st_uid == self.uid else 3 if found.st_gid == self.gid else 0
        return (found.st_mode >> shift) & needed == needed

    def repair_command(self, path: Path) -> str:
        """The command that gives it access to the path, and to all below it."""
        if self.uid is not None:
            return _chown(_user(self.uid), path)
        quoted = shlex.quote(str(path))
        return f"chgrp -R {shlex.quote(_group(self.gid))} {quoted} && chmod -R g+rX {quoted}"


def reader_of(folder: int | Path) -> Reader | None:
    """Who must be able to read what root puts into this folder. None if this process is not root.

    That is its owner, or its group if root shares the folder with that group alone, as the package does.
    """
    if os.geteuid() != 0:
        return None
    found = os.stat(folder)
    if found.st_uid != 0:
        return Reader(found.st_uid, found.st_gid)
    access = found.st_mode & (stat.S_IRGRP | stat.S_IXGRP | stat.S_IRWXO)
    return Reader(None, found.st_gid) if found.st_gid and access == stat.S_IRGRP | stat.S_IXGRP else None


def find_unreadable(top: Path) -> tuple[Path, Reader] | None:
    """The first file or folder in `top` that is closed to whom its surroundings are meant for."""
    if os.geteuid() != 0 or not os.path.exists(top):
        return None
    reader = (reader_of(top) if top.is_dir() else None) or reader_of(top.absolute().parent)
    if reader is None:
        return None
    below = (path for path in sorted(top.rglob("*")) if path.exists() and not path.name.startswith("."))
    return next(((path, reader) for path in (top, *below) if not reader.can_read(path)), None)


def share_with_group(created: int, folder: int) -> None:
    """Let the group read a new file or folder, if root shares the folder above it with that group alone."""
    reader = reader_of(folder)
    if reader is not None and reader.uid is None:
        mode = os.fstat(created).st_mode
        os.fchown(created, -1, reader.gid)
        os.fchmod(created, stat.S_IMODE(mode) | stat.S_IRGRP | (stat.S_IXGRP if stat.S_ISDIR(mode) else 0))


def why_of(error: OSError, *paths: Path) -> str:
    """The system's words for an error. If another user's file on one of the paths denied it, the repair."""
    why = (error.strerror or "failed").lower()
    return why + foreign_file(*paths) if error.errno in {errno.EACCES, errno.EPERM} else why


def foreign_file(*paths: Path) -> str:
    """A clause that names what another user left in this user's folder, and the repair. Empty for nothing."""
    me = os.geteuid()
    for each in (part for path in paths for part in (*reversed(path.absolute().parents), path.absolute())):
        with suppress(OSError):
            found = each.lstat()
            is_folder = stat.S_ISDIR(found.st_mode)
            usable = os.access(each, os.R_OK | os.W_OK | (os.X_OK if is_folder else 0), effective_ids=True)
            above = each.parent.stat()
            if me and found.st_uid != me and not usable and (above.st_uid == me or _is_shared(above)):
                repair = _chown(_user(me), each.parent if above.st_uid == me and not is_folder else each)
                return f": {each} belongs to {_user(found.st_uid)}; as root, run {repair}"
    return ""


def _is_shared(folder: os.stat_result) -> bool:
    """Whether root lets a group of this user write there, and not everybody."""
    for_group = folder.st_mode & (stat.S_IWGRP | stat.S_IWOTH) == stat.S_IWGRP
    return folder.st_uid == 0 and for_group and folder.st_gid in (os.getegid(), *os.getgroups())


def _other_owner(folder: int) -> os.stat_result | None:
    """The status of the folder, if this process is root and the folder is not root's."""
    status = os.fstat(folder) if os.geteuid() == 0 else None
    return status if status is not None and status.st_uid != 0 else None


def _open_in(folder: int, name: str, flags: int) -> int:
    """Open what exists. In another user's folder, a link, symbolic or hard, must lead to that user's own."""
    owner = _other_owner(folder)
    if owner is None:
        return os.open(name, flags, dir_fd=folder)
    linked = stat.S_ISLNK(os.lstat(name, dir_fd=folder).st_mode)
    if linked and os.stat(name, dir_fd=folder).st_uid != owner.st_uid:
        raise _planted(name)  # before the open, which alone may affect a device
    opened = os.open(name, flags | (0 if linked else os.O_NOFOLLOW), dir_fd=folder)
    found = os.fstat(opened)
    if found.st_uid != owner.st_uid and (linked or (stat.S_ISREG(found.st_mode) and found.st_nlink > 1)):
        os.close(opened)
        raise _planted(name)
    return opened


def _planted(name: str) -> OSError:
    return OSError(errno.ELOOP, f"{name} is another user's symlink, which root does not follow")


@contextmanager
def _closing(descriptor: int) -> Iterator[int]:
    try:
        yield descriptor
    finally:
        os.close(descriptor)


def _user(uid: int) -> str:
    try:
        return pwd.getpwuid(uid).pw_name
    except KeyError:
        return str(uid)


def _group(gid: int) -> str:
    try:
        return grp.getgrgid(gid).gr_name
    except KeyError:
        return str(gid)


def _chown(user: str, path: str | Path) -> str:
    return shlex.join(("chown", "-R", user, str(path)))
