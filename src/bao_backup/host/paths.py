"""Tells whether a path exists, and does not mistake "cannot tell" for "no".

pathlib, `os.path` and `glob` treat a path as absent after any error, even "permission denied" or an I/O
error. Here a path is absent only if it leads to no file. Any other error is a ConfigurationError.
"""

import errno
import os
import stat
from pathlib import Path

from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.host.file_names import redact_error_filenames, redact_path
from bao_backup.host.ownership import describe_os_error

#: A loop of symlinks leads to no file, like a dangling symlink.
_ABSENT_ERRNOS = {errno.ENOENT, errno.ENOTDIR, errno.ELOOP}
_PERMISSION_HINT = "give this user access to it and to every folder above it, or name another path"
_HINTS: dict[int | None, str] = {
    errno.EACCES: _PERMISSION_HINT,
    errno.EPERM: _PERMISSION_HINT,
    errno.ENAMETOOLONG: "use a shorter name, and pass a file's name, not its content",
}
_DISK_HINT = "check the path, and that its disk or network share works"


def exists(path: Path | str, *, follow_symlinks: bool = True) -> bool:
    """Whether the path exists. Raises ConfigurationError if that is unknown."""
    return _mode(path, follow_symlinks=follow_symlinks) != 0


def is_file(path: Path | str, *, hint: str | None = None) -> bool:
    """Whether the path is a regular file. Raises ConfigurationError, with `hint`, if that is unknown."""
    return stat.S_ISREG(_mode(path, hint=hint))


def is_dir(path: Path | str) -> bool:
    """Whether the path is a folder. Raises ConfigurationError if that is unknown."""
    return stat.S_ISDIR(_mode(path))


def is_fifo(path: Path | str) -> bool:
    """Whether the path is a pipe. Raises ConfigurationError if that is unknown."""
    return stat.S_ISFIFO(_mode(path))


def may_exist(path: Path | str) -> bool:
    """Like `exists`, but True if that is unknown. For callers that open the path, and report its error.

    It is unknown for a broken link, and for a path below one: the link's disk may just not be mounted.
    """
    try:
        return exists(path) or any(map(_is_broken_link, (path, *Path(path).parents)))
    except ConfigurationError:
        return True


def may_be_file(path: Path | str) -> bool:
    """Like `is_file`, but True if that is unknown. For callers that open the path, and report its error."""
    try:
        return is_file(path)
    except ConfigurationError:
        return True


def list_folder(folder: Path) -> list[Path]:
    """Return the folder's entries, sorted; none if it is absent. Raises ConfigurationError."""
    try:
        return sorted(folder.iterdir()) if is_dir(folder) else []
    except OSError as error:
        raise access_error(folder, error) from error


def list_visible_files(folder: Path) -> list[Path]:
    """Like `list_folder`, but only regular files that are not hidden, as a mounted Secret's copies are."""
    return [entry for entry in list_folder(folder) if not entry.name.startswith(".") and is_file(entry)]


def access_error(path: Path | str, error: OSError, hint: str | None = None) -> ConfigurationError:
    """Build the error for an unreachable path. A name that may be a secret is redacted, in `error` too."""
    redact_error_filenames(error)
    default_hint = _HINTS.get(error.errno, _DISK_HINT)
    why = describe_os_error(error, Path(path))
    return ConfigurationError(f"access {redact_path(path)}", why, hint=hint or default_hint)


def _is_broken_link(path: Path | str) -> bool:
    return exists(path, follow_symlinks=False) and not exists(path)


def _mode(path: Path | str, *, follow_symlinks: bool = True, hint: str | None = None) -> int:
    """Return the path's `st_mode`, or 0 if it is absent."""
    try:
        return os.stat(path, follow_symlinks=follow_symlinks).st_mode
    except ValueError:  # no name has a null character, or half of a surrogate pair
        return 0
    except OSError as error:
        if error.errno in _ABSENT_ERRNOS:
            return 0
        raise access_error(path, error, hint) from error
