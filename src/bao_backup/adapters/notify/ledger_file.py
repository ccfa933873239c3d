"""The ledger of notifications as a file in the state folder."""

from __future__ import annotations

import os
from pathlib import Path

from bao_backup.blocking import FILE_SECONDS, OneAtATime
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.ownership import open_file, why_of


class LedgerFile:
    """A `LedgerStore` in a file. Its folder is created on the first save."""

    def __init__(self, file: Path) -> None:
        self._file = file
        self._disk = OneAtATime()

    def load(self) -> bytes:
        try:
            return self._disk.within(FILE_SECONDS, self._file.read_bytes)
        except FileNotFoundError:
            return b""
        except OSError as error:
            raise self._error("read", error) from error

    def save(self, content: bytes) -> None:
        try:
            self._disk.within(FILE_SECONDS, lambda: self._write(content))
        except OSError as error:
            raise self._error("write", error) from error

    def _write(self, content: bytes) -> None:
        partial = self._file.with_suffix(".partial")
        with open(open_file(partial, os.O_WRONLY | os.O_CREAT | os.O_TRUNC, parents=True), "wb") as out:
            out.write(content)
            out.flush()
            os.fsync(out.fileno())
        partial.replace(self._file)

    def _error(self, verb: str, error: OSError) -> ConfigurationError:
        why = why_of(error, self._file, self._file.with_suffix(".partial"))
        return ConfigurationError(
            f"{verb} {self._file}", why, hint="check the permissions and the free space"
        )
