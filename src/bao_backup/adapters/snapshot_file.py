"""Exposes a local snapshot file through the read methods of the `Store` port."""

import os
import stat
from collections.abc import Iterator
from datetime import UTC, datetime
from pathlib import Path
from typing import BinaryIO

from bao_backup.core.errors.storage import ObjectChangedError, ObjectNotFoundError, StorageError
from bao_backup.core.storage.objects import Stored
from bao_backup.host.ownership import describe_os_error

CHUNK_BYTES = 1 << 20
_SNAPSHOT_FILE_HINT = "pass a complete snapshot file, such as one written by the download command"


class SnapshotFile:
    """A read-only store that contains a single file, with the file's path as its key.

    The ETag consists of device, inode, size and modification time, to detect changes between two reads.
    """

    def __init__(self, path: Path) -> None:
        self._path = path

    @property
    def location(self) -> str:
        """Empty: the key is the complete path."""
        return ""

    def head(self, key: str) -> Stored:
        """Return the file's current metadata."""
        doing = f"inspect the file {self._path}"
        self._check_key(doing, key)
        try:
            file_stat = os.stat(self._path)
        except OSError as error:
            raise _storage_error(doing, error) from error
        if not stat.S_ISREG(file_stat.st_mode):
            # A pipe can be read only once, and opening one without a writer blocks for ever.
            why = "the path is not a regular file, but the snapshot must be read twice"
            raise StorageError(doing, why, hint="save the snapshot to a file first, and pass that file")
        return self._metadata(file_stat)

    def get(self, key: str, *, etag: str | None = None) -> Iterator[bytes]:
        """Yield chunks of 1 MiB. Raises ObjectChangedError if the file changed before or meanwhile."""
        doing = f"read the file {self._path}"
        self._check_key(doing, key)
        try:
            with self._path.open("rb", buffering=0) as file:
                self._check_unchanged(doing, file, etag)
                while chunk := file.read(CHUNK_BYTES):
                    yield chunk
                self._check_unchanged(doing, file, etag)
        except OSError as error:
            raise _storage_error(doing, error) from error

    def list(self, prefix: str) -> Iterator[Stored]:
        """Yield the file if it is under `prefix`."""
        if not prefix or str(self._path).startswith(f"{prefix}/"):
            yield self.head(str(self._path))

    def _check_key(self, doing: str, key: str) -> None:
        if key != str(self._path):
            raise ObjectNotFoundError(doing, f"the file is not {key}", hint=_SNAPSHOT_FILE_HINT)

    def _metadata(self, file_stat: os.stat_result) -> Stored:
        return Stored(
            key=str(self._path),
            size=file_stat.st_size,
            modified=datetime.fromtimestamp(file_stat.st_mtime, UTC),
            etag=f"{file_stat.st_dev:x}-{file_stat.st_ino:x}-{file_stat.st_size:x}-{file_stat.st_mtime_ns:x}",
        )

    def _check_unchanged(self, doing: str, file: BinaryIO, etag: str | None) -> None:
        if etag not in (None, self._metadata(os.fstat(file.fileno())).etag):
            hint = "restore again when no other program is writing to the file"
            raise ObjectChangedError(doing, "the file was modified in the meantime", hint=hint)


def _storage_error(doing: str, error: OSError) -> StorageError:
    why = describe_os_error(error)
    if isinstance(error, FileNotFoundError):
        return ObjectNotFoundError(doing, why, hint=_SNAPSHOT_FILE_HINT)
    return StorageError(doing, why, hint=_SNAPSHOT_FILE_HINT)
