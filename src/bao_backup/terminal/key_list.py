"""Lists the storage keys of a snapshot. They may be many millions, so they are kept on disk."""

import tempfile
from collections.abc import Iterator
from itertools import batched
from types import TracebackType
from typing import Self

import msgspec

from bao_backup.core.errors.base import InternalError, one_line
from bao_backup.host.ownership import describe_os_error
from bao_backup.terminal.output import write_out

#: How many keys are written at once.
BATCH_SIZE = 1000


class KeyList:
    """Collects keys while a snapshot is read, and prints them once the snapshot is verified.

    Key names are sensitive: the file is temporary, has no name, and disappears with the process.
    All methods raise InternalError if the disk fails.
    """

    def __init__(self) -> None:
        try:
            self._file = tempfile.TemporaryFile()  # noqa: SIM115 - closed by `__exit__`
        except OSError as error:
            raise _temporary_file_error(error) from error

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self,
        _type: type[BaseException] | None,
        _error: BaseException | None,
        _traceback: TracebackType | None,
    ) -> None:
        self._file.raw.close()  # without flushing: the rest is not needed, and may not fit on the disk

    def add(self, key: bytes, size: int) -> None:
        """Add a key and the size of its value."""
        line = f"{size} {one_line(key.decode('utf-8', 'backslashreplace'))}\n"
        try:
            self._file.write(line.encode())
        except OSError as error:
            raise _temporary_file_error(error) from error

    def print_table(self) -> None:
        """Print one line for each key: size and name."""
        for batch in self._batches():
            write_out("\n".join(f"{size:>10}  {key}" for size, key in batch))

    def print_json(self, header: object) -> None:
        """Print one JSON document: the fields of `header`, then `keys`."""
        fields = msgspec.json.format(msgspec.json.encode(header), indent=2).decode()
        write_out(f'{fields.removesuffix("}").rstrip()},\n  "keys": [')
        pending = ""
        for batch in self._batches():
            if pending:
                write_out(f"{pending},")
            rows = (msgspec.json.encode({"key": key, "size": size}).decode() for size, key in batch)
            pending = ",\n".join(f"    {row}" for row in rows)
        if pending:
            write_out(pending)
        write_out("  ]\n}")

    def _batches(self) -> Iterator[list[tuple[int, str]]]:
        try:
            self._file.seek(0)
        except OSError as error:
            raise _temporary_file_error(error) from error
        for lines in batched(self._file, BATCH_SIZE, strict=False):
            parts = (line.decode().removesuffix("\n").split(" ", 1) for line in lines)
            yield [(int(size), key) for size, key in parts]


def _temporary_file_error(error: OSError) -> InternalError:
    why = describe_os_error(error)
    hint = "set TMPDIR to a folder with enough space, or omit --keys"
    return InternalError("write the snapshot's keys to a temporary file", why, hint=hint)
