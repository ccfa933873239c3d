"""The ledger of notifications as a file in the state folder."""

import os
from pathlib import Path

from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.host.blocking import SMALL_FILE_TIMEOUT, TimeoutCaller
from bao_backup.host.ownership import describe_os_error, open_file


class LedgerFile:
    """A `LedgerStore` in a file. Its folder is created on the first save."""

    def __init__(self, file: Path) -> None:
        self._file = file
        self._disk = TimeoutCaller()

    def load(self) -> bytes:
        try:
            return self._disk.call(SMALL_FILE_TIMEOUT, self._file.read_bytes)
        except FileNotFoundError:
            return b""
        except OSError as error:
            raise self._file_error("read", error) from error

    def save(self, content: bytes) -> None:
        try:
            self._disk.call(SMALL_FILE_TIMEOUT, lambda: self._write_atomically(content))
        except OSError as error:
            raise self._file_error("write", error) from error

    def _write_atomically(self, content: bytes) -> None:
        partial = self._file.with_suffix(".partial")
        with open(open_file(partial, os.O_WRONLY | os.O_CREAT | os.O_TRUNC, parents=True), "wb") as out:
            out.write(content)
            out.flush()
            os.fsync(out.fileno())
        partial.replace(self._file)

    def _file_error(self, verb: str, error: OSError) -> ConfigurationError:
        why = describe_os_error(error, self._file, self._file.with_suffix(".partial"))
        return ConfigurationError(
            f"{verb} {self._file}", why, hint="check the permissions and the free space"
        )
