"""Creates a file atomically, readable only for its owner."""

from __future__ import annotations

import os
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from tempfile import mkstemp
from typing import BinaryIO

from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.host.ownership import describe_os_error

_WRITE_HINT = "choose a writable location with enough free space"


def check_new_file(file: Path, *, overwrite: bool, overwrite_option: str = "") -> None:
    """Raise ConfigurationError if the file cannot be created, before any work is done for it.

    `overwrite_option` is the command's option for overwriting, if it has one; the hint names it.
    """
    doing = f"write {file}"
    if str(file) == "-":
        hint = (
            "pass a file name: the output appears only after the backup is verified, which a stream does "
            "not allow"
        )
        raise ConfigurationError(doing, "standard output is not supported", hint=hint)
    if os.path.isdir(file):
        raise ConfigurationError(doing, "the path is a folder", hint="pass a file name")
    if not os.path.isdir(file.parent):
        raise ConfigurationError(
            doing, "the parent folder does not exist", hint="create the folder, or choose another path"
        )
    if os.path.lexists(file) and not overwrite:
        hint = (
            f"choose another name, or use {overwrite_option}"
            if overwrite_option
            else "choose another name, or move the existing file"
        )
        raise ConfigurationError(doing, "the file already exists", hint=hint)


@contextmanager
def create_atomically(file: Path, *, overwrite: bool) -> Iterator[tuple[BinaryIO, Path]]:
    """Yield an open temporary file and its path. Move it to `file` on success; delete it otherwise.

    Raises ConfigurationError if it cannot be written.
    """
    temporary = None
    try:
        # The name is random, so nobody can create it first. Only the owner may read the file.
        descriptor, name = mkstemp(prefix=".bao-backup-", suffix=".partial", dir=file.parent)
        temporary = Path(name)
        with open(descriptor, "wb") as out:
            yield out, temporary
            out.flush()
            os.fsync(out.fileno())
        _publish(temporary, file, overwrite=overwrite)
    except OSError as error:
        why = describe_os_error(error)
        raise ConfigurationError(f"write {file}", why, hint=_WRITE_HINT) from error
    finally:
        if temporary is not None:
            with suppress(OSError):  # the disk became read-only; report the first error
                temporary.unlink()


def _publish(temporary: Path, file: Path, *, overwrite: bool) -> None:
    """Move the file into place. Without `overwrite`, keep a file that was created there meanwhile."""
    if overwrite:
        temporary.replace(file)
        return
    try:
        os.link(temporary, file)
    except FileExistsError:
        raise
    except OSError:  # a file system without hard links
        temporary.rename(file)
