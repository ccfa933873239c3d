"""Creates files atomically: one from a stream, or several small ones together."""

import os
from collections.abc import Iterator, Mapping
from contextlib import contextmanager, suppress
from pathlib import Path
from tempfile import mkstemp
from typing import BinaryIO

from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.host.ownership import describe_os_error, make_folder, open_file, open_folder, share_with_group
from bao_backup.host.paths import exists, is_dir
from bao_backup.host.write_behind import WriteBehindFile

_WRITE_HINT = "choose a writable location with enough free space"
#: The mode of new folders: they may hold Secrets.
_FOLDER_MODE = 0o700
#: Only the owner may read a Secret, and the service's group in a folder that root shares with it.
SECRET_FILE_MODE = 0o600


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
    if is_dir(file):
        raise ConfigurationError(doing, "the path is a folder", hint="pass a file name")
    if not is_dir(file.parent):
        raise ConfigurationError(
            doing, "the parent folder does not exist", hint="create the folder, or choose another path"
        )
    if exists(file, follow_symlinks=False) and not overwrite:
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
        with WriteBehindFile(descriptor) as out:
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


class NewFiles:
    """Collects files in memory, and writes them at the end. A failure leaves nothing behind."""

    def __init__(self) -> None:
        self._files: dict[Path, tuple[bytes, int]] = {}
        self._replacing: set[Path] = set()
        self._created: list[Path] = []

    @property
    def paths(self) -> list[Path]:
        """The files that were added."""
        return list(self._files)

    def add(self, file: Path, text: str, mode: int = SECRET_FILE_MODE) -> None:
        """Add a file. Raises ConfigurationError if it exists with different content."""
        try:
            is_new_or_identical = (
                not exists(file) or file.read_text(encoding="utf-8", errors="replace") == text
            )
        except OSError as error:
            raise _file_error(f"read {file}", error) from error
        if not is_new_or_identical:
            hint = "another set-up may need that file, so choose another folder"
            why = "the file already exists with different content"
            raise ConfigurationError(f"write {file}", why, hint=hint)
        self._files[file] = text.encode(), mode

    def add_or_replace(self, file: Path, content: bytes) -> None:
        """Add a private file that may exist. It is replaced atomically, and stays after a later failure."""
        self._files[file] = content, SECRET_FILE_MODE
        if exists(file):
            self._replacing.add(file)

    def add_secret(self, folder: Path, values: Mapping[str, str]) -> None:
        """Add a Secret: one file for each key. Raises as `add` does."""
        for key, value in values.items():
            self.add(folder / key, f"{value}\n")

    def write(self) -> None:
        """Write all files. On failure, remove everything created so far, and raise ConfigurationError."""
        try:
            for file, (content, mode) in self._files.items():
                if file in self._replacing or not exists(file):
                    self._write_file(file, content, mode)
        except BaseException:
            self._roll_back()
            raise

    def _write_file(self, file: Path, content: bytes, mode: int) -> None:
        try:
            for folder in reversed([ancestor for ancestor in file.parents if not exists(ancestor)]):
                self._create_folder(folder)
            # The file appears only when it is whole: a later run would keep half an identity.
            partial = file.with_name(f".{file.name}.partial")
            partial.unlink(missing_ok=True)
            self._created.append(partial)
            descriptor = open_file(partial, os.O_WRONLY | os.O_CREAT | os.O_EXCL, mode)
            with open(descriptor, "wb") as out, open_folder(file.parent) as parent:
                share_with_group(descriptor, parent)
                out.write(content)
                out.flush()
                os.fsync(descriptor)
            _publish(partial, file, overwrite=file in self._replacing)
            self._created.append(file)
            partial.unlink(missing_ok=True)
        except OSError as error:
            raise _file_error(f"write {file}", error) from error

    def _create_folder(self, folder: Path) -> None:
        with open_folder(folder.parent) as parent:
            make_folder(parent, folder.name, _FOLDER_MODE, folder.parent)
            self._created.append(folder)
            descriptor = os.open(folder.name, os.O_RDONLY | os.O_DIRECTORY | os.O_NOFOLLOW, dir_fd=parent)
            try:
                share_with_group(descriptor, parent)
            finally:
                os.close(descriptor)

    def _roll_back(self) -> None:
        for path in reversed(self._created):
            with suppress(OSError):  # a folder in which somebody else has put a file stays
                if path.is_dir():
                    path.rmdir()
                elif path not in self._replacing:
                    path.unlink()


def read_existing(file: Path) -> bytes | None:
    """Return the file's exact content, or None if there is no such file. Raises ConfigurationError."""
    try:
        return file.read_bytes()
    except FileNotFoundError:
        return None
    except OSError as error:
        raise _file_error(f"read {file}", error) from error


def remove_file(file: Path) -> None:
    """Remove the file. Raises ConfigurationError."""
    try:
        file.unlink()
    except OSError as error:
        raise _file_error(f"remove {file}", error) from error


def _file_error(doing: str, error: OSError) -> ConfigurationError:
    return ConfigurationError(doing, describe_os_error(error))
