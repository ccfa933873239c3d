"""Parses a tar stream strictly, from pieces of any size: one pass, bounded memory, no I/O.

POSIX 1003.1-1988 (ustar) with what Go's archive/tar adds for a member of 8 GiB and more: a PAX
header with its size (POSIX 1003.1-2001), or GNU's binary size. Links, folders, long names and
sparse files are refused, since a snapshot has none.
"""

import re
import tarfile
from collections.abc import Callable
from typing import Protocol

from bao_backup.core.errors.verification import ArchiveError, ArchiveTruncatedError

READING_ARCHIVE = "read the snapshot archive"
BLOCK_SIZE = 512
ZERO_BLOCK = bytes(BLOCK_SIZE)
#: Go writes a few dozen bytes.
MAX_PAX_BYTES = 16 << 10
#: The trailer is zeros: two blocks are required; some writers pad to 10 KiB.
MAX_TRAILER_BYTES = 1 << 20
SIZE_LIMIT = 1 << 63
#: PAX keywords that change neither a member's name nor its content.
IGNORED_PAX_KEYWORDS = frozenset({"mtime", "atime", "ctime", "uid", "gid", "uname", "gname"})
#: The numbers that Go and `tarfile` read alike. `tarfile` also takes "-1", "1_0", "0o7" and a binary
#: checksum, which a server refuses, and it reads digits after a leading zero byte as 0.
_OCTAL = re.compile(rb" *([0-7]+(\0.*)?)?[ \0]*", re.DOTALL)
#: A binary number has 8 or 12 bytes, and must fit into 64 bits.
_OCTAL_OR_BINARY = re.compile(
    _OCTAL.pattern + rb"|(\x80\0{3}[\0-\x7f]|\xff{4}[\x80-\xff]).{7}|[\x80\xff].{7}", re.DOTALL
)
_NUMBER_FIELDS = (
    (_OCTAL_OR_BINARY, 100, 108),  # mode
    (_OCTAL_OR_BINARY, 108, 116),  # uid
    (_OCTAL_OR_BINARY, 116, 124),  # gid
    (_OCTAL_OR_BINARY, 124, 136),  # size
    (_OCTAL_OR_BINARY, 136, 148),  # mtime
    (_OCTAL, 148, 156),  # checksum
    (_OCTAL_OR_BINARY, 329, 337),  # devmajor
    (_OCTAL_OR_BINARY, 337, 345),  # devminor
)
#: The times that a header can hold in octal. A binary one may be beyond any calendar.
_VALID_MTIMES = range(1, 8**12)


class MemberHandler(Protocol):
    """Receives the members of an archive. Each method may raise ArchiveError."""

    def begin(self, name: str, size: int) -> None:
        """Start a regular file."""
        ...

    def feed(self, piece: bytes) -> None:
        """Receive the next bytes of the file."""
        ...

    def end(self) -> None:
        """Finish the file."""
        ...

    def close(self) -> None:
        """Finish the archive."""
        ...


class TarReader:
    """Parses a tar stream, and passes its content to `members`. Raises ArchiveError for a wrong format.

    Attributes:
        location: the position in the archive, for messages: "inside state.bin".
        ended: whether the two end blocks have been read.
        mtime: the time of the last member read, in seconds since 1970. None if it has none.
    """

    def __init__(self, members: MemberHandler) -> None:
        self.location = "before the first member"
        self.ended = False
        self.mtime: int | None = None
        self._members = members
        self._state: Callable[[bytes, int], int] = self._read_header
        self._buffer = bytearray()
        self._name = ""
        self._remaining = 0
        self._padding = 0
        self._pax_size: int | None = None
        self._after_pax = False
        self._trailer_size = 0

    def feed(self, data: bytes) -> None:
        """Add the next bytes."""
        position = 0
        while position < len(data):
            position = self._state(data, position)

    def finish(self) -> None:
        """End the stream. Raises ArchiveTruncatedError if the end blocks are missing."""
        if not self.ended:
            raise ArchiveTruncatedError(
                READING_ARCHIVE, f"the gzip stream is complete, but the tar ends {self.location}"
            )
        if self._trailer_size % BLOCK_SIZE:
            raise ArchiveError(READING_ARCHIVE, "the tar does not end at a block boundary")

    # Each state reads at least one byte from `position` on, and returns its new position.

    def _read_header(self, data: bytes, position: int) -> int:
        position = self._fill_buffer(data, position, BLOCK_SIZE)
        if len(self._buffer) == BLOCK_SIZE:
            block = bytes(self._buffer)
            self._buffer.clear()
            if block == ZERO_BLOCK:
                self._begin_trailer()
            else:
                self._begin_member(block)
        return position

    def _begin_trailer(self) -> None:
        if self._after_pax:
            raise ArchiveError(READING_ARCHIVE, "a PAX header has no member after it")
        self._members.close()
        self.location = "inside its end blocks"
        self._trailer_size = BLOCK_SIZE
        self._state = self._read_trailer

    def _begin_member(self, block: bytes) -> None:
        header = read_header(block, self.location)
        name, size = header.name, header.size
        if any(block[:100].partition(b"\0")[2] + block[345:]):  # no member needs the prefix field
            raise ArchiveError(READING_ARCHIVE, "a tar header has bytes where zeros belong")
        if header.type == tarfile.XHDTYPE:
            self._begin_pax(size)
            return
        if header.type not in {tarfile.REGTYPE, tarfile.AREGTYPE}:
            raise ArchiveError(READING_ARCHIVE, f"{name!r} is not a regular file (type {header.type!r})")
        if self._pax_size is not None:
            size = self._pax_size
        self._pax_size = None
        self._after_pax = False
        self._name = name
        self.mtime = int(header.mtime) if header.mtime in _VALID_MTIMES else None
        self._members.begin(name, size)
        self.location = f"inside {name}"
        self._remaining = size
        self._padding = -size % BLOCK_SIZE
        self._state = self._read_body
        if not size:
            self._end_body()

    def _begin_pax(self, size: int) -> None:
        if self._after_pax:
            raise ArchiveError(READING_ARCHIVE, "two PAX headers follow each other")
        if not 0 < size <= MAX_PAX_BYTES:
            raise ArchiveError(READING_ARCHIVE, f"a PAX header is {size:,} bytes, not 1 to {MAX_PAX_BYTES:,}")
        self._after_pax = True
        self._remaining = size
        self._padding = -size % BLOCK_SIZE
        self._state = self._read_pax

    def _read_pax(self, data: bytes, position: int) -> int:
        position = self._fill_buffer(data, position, self._remaining)
        if len(self._buffer) == self._remaining:
            self._pax_size = read_pax_size(bytes(self._buffer))
            self._buffer.clear()
            self._state = self._read_padding if self._padding else self._read_header
        return position

    def _read_body(self, data: bytes, position: int) -> int:
        piece = (
            data
            if not position and len(data) <= self._remaining
            else data[position : position + self._remaining]
        )
        self._members.feed(piece)
        self._remaining -= len(piece)
        if not self._remaining:
            self._end_body()
        return position + len(piece)

    def _end_body(self) -> None:
        self.location = f"after {self._name}"
        self._members.end()
        self._state = self._read_padding if self._padding else self._read_header

    def _read_padding(self, data: bytes, position: int) -> int:
        piece = data[position : position + self._padding]
        if any(piece):
            raise ArchiveError(READING_ARCHIVE, f"the padding {self.location} is not zeros")
        self._padding -= len(piece)
        if not self._padding:
            self._state = self._read_header
        return position + len(piece)

    def _read_trailer(self, data: bytes, position: int) -> int:
        count = len(data) - position
        if data.count(0, position) != count:
            raise ArchiveError(READING_ARCHIVE, "the tar has data after its end block")
        self._trailer_size += count
        if self._trailer_size > MAX_TRAILER_BYTES:
            raise ArchiveError(
                READING_ARCHIVE, f"more than {MAX_TRAILER_BYTES:,} zeros follow the last member"
            )
        self.ended = self._trailer_size >= 2 * BLOCK_SIZE
        return len(data)

    def _fill_buffer(self, data: bytes, position: int, size: int) -> int:
        """Buffer bytes from `position` on until the buffer has `size` bytes. Return the new position."""
        piece = data[position : position + size - len(self._buffer)]
        self._buffer += piece
        return position + len(piece)


def read_header(block: bytes, location: str) -> tarfile.TarInfo:
    """Parse a header block. Raises ArchiveError if it is invalid, or if a server would refuse it."""
    try:
        header = tarfile.TarInfo.frombuf(block, "ascii", "backslashreplace")
    except tarfile.HeaderError as error:
        why = f"the tar header {location} has a wrong checksum or an invalid number"
        raise ArchiveError(READING_ARCHIVE, why, details=str(error)) from error
    if block[257:265] not in {b"ustar\x0000", b"ustar  \x00"}:
        raise ArchiveError(READING_ARCHIVE, f"the tar header {location} is not in ustar format")
    if header.size < 0 or not all(form.fullmatch(block, start, end) for form, start, end in _NUMBER_FIELDS):
        raise ArchiveError(READING_ARCHIVE, f"the tar header {location} has an invalid number")
    return header


def read_pax_size(body: bytes) -> int | None:
    """Return the `size` in a PAX header, if any. Its records are "LENGTH KEYWORD=VALUE" and a newline."""
    size = None
    while body:
        length, _, _ = body[:6].partition(b" ")
        if not length.isdigit() or not len(length) + 3 <= int(length) <= len(body):
            raise ArchiveError(READING_ARCHIVE, "a PAX header has a record with a wrong length")
        record, body = body[: int(length)], body[int(length) :]
        keyword, equals, value = record[len(length) + 1 : -1].partition(b"=")
        name = keyword.decode("ascii", "backslashreplace")
        if record[-1:] != b"\n" or not equals:
            raise ArchiveError(READING_ARCHIVE, "a PAX header has a record that is not KEYWORD=VALUE")
        if name == "size":
            if size is not None or not value.isdigit() or len(value) > 19 or int(value) >= SIZE_LIMIT:
                raise ArchiveError(READING_ARCHIVE, "a PAX header has an invalid size")
            size = int(value)
        elif name not in IGNORED_PAX_KEYWORDS:
            raise ArchiveError(READING_ARCHIVE, f"a PAX header sets {name[:40]!r}, which no snapshot needs")
    return size
