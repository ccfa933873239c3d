"""The files that `init` writes: all of them, or none."""

from __future__ import annotations

import os
from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path

from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.host.ownership import describe_os_error, make_folder, open_file, open_folder, share_with_group

#: The mode of new folders: they may hold Secrets.
_FOLDER_MODE = 0o700
#: Only the owner may read a Secret, and the service's group in a folder that root shares with it.
SECRET_FILE_MODE = 0o600


class NewFiles:
    """Collects files in memory, and writes them at the end. A failure leaves nothing behind."""

    def __init__(self) -> None:
        self._files: dict[Path, tuple[str, int]] = {}
        self._created: list[Path] = []

    def add(self, file: Path, text: str, mode: int = SECRET_FILE_MODE) -> None:
        """Add a file. Raises ConfigurationError if it exists with different content."""
        try:
            is_new_or_identical = (
                not file.exists() or file.read_text(encoding="utf-8", errors="replace") == text
            )
        except OSError as error:
            raise _file_error(f"read {file}", error) from error
        if not is_new_or_identical:
            hint = "remove the file, or choose a --file in another folder"
            why = "the file already exists with different content"
            raise ConfigurationError(f"write {file}", why, hint=hint)
        self._files[file] = text, mode

    def add_secret(self, folder: Path, values: Mapping[str, str]) -> None:
        """Add a Secret: one file for each key. Raises as `add` does."""
        for key, value in values.items():
            self.add(folder / key, f"{value}\n")

    def write(self) -> None:
        """Write all files. On failure, remove everything created so far, and raise ConfigurationError."""
        try:
            for file, (text, mode) in self._files.items():
                if not file.exists():
                    self._write_file(file, text, mode)
        except BaseException:
            self._roll_back()
            raise

    def _write_file(self, file: Path, text: str, mode: int) -> None:
        try:
            for folder in reversed([ancestor for ancestor in file.parents if not ancestor.exists()]):
                self._create_folder(folder)
            descriptor = open_file(file, os.O_WRONLY | os.O_CREAT | os.O_EXCL, mode)
            self._created.append(file)
            with open(descriptor, "w", encoding="utf-8") as out, open_folder(file.parent) as parent:
                share_with_group(descriptor, parent)
                out.write(text)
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
                else:
                    path.unlink()


def _file_error(doing: str, error: OSError) -> ConfigurationError:
    return ConfigurationError(doing, describe_os_error(error))
