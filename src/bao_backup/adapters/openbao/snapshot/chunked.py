"""Decodes HTTP's chunked coding without I/O: finds the body in the received bytes, and its end.

http.client needs 0.25 s more processor time for each GiB in chunks of Vault's size
(docs/decisions/0004-reading-chunks.md). It also accepts a body that ends within the last chunk. Source: RFC
9112, section 7.1.
"""

import re

#: The end of a chunk and the header of the next one. Nearly all arrive in one piece.
_BOUNDARY_PATTERN = re.compile(rb"\r\n([0-9A-Fa-f]{1,15})\r\n")
_HEADER_PATTERN = re.compile(rb"([0-9A-Fa-f]{1,15})[ \t]*(?:;[^\r\n]*)?\r\n")
#: The size limit of chunk headers with their extensions, and of trailers.
_MAX_LINE_BYTES = 4096


class ChunkedBody:
    """Finds the parts of the body in the received bytes.

    Attributes:
        ended: the last chunk and its line end have been received.
    """

    def __init__(self) -> None:
        self.ended = False
        self._remaining = 0
        self._line = b""
        self._line_handler = self._read_size

    def feed(self, received: bytearray, start: int, end: int) -> list[memoryview]:
        """Take `received[start:end]`, and return the parts of the body in it, without copying.

        Raises ValueError for an invalid chunk.
        """
        view = memoryview(received)
        parts = []
        remaining = self._remaining
        while start < end and not self.ended:
            if remaining:
                stop = min(start + remaining, end)
                parts.append(view[start:stop])
                remaining -= stop - start
                start = stop
                if not remaining and (boundary := _BOUNDARY_PATTERN.match(received, start, end)):
                    start = boundary.end()
                    remaining = self._begin_chunk(int(boundary[1], 16))
            else:
                start, remaining = self._read_line(received, start, end)
        self._remaining = remaining
        return parts

    def _read_line(self, received: bytearray, start: int, end: int) -> tuple[int, int]:
        """Read a framing line: a chunk's size, the line end after its data, or a trailer.

        An incomplete line is buffered until the next call. Returns the offset in `received` at which to
        continue, and the size of the chunk that starts there, or 0 if none does.
        """
        stop = received.find(b"\n", start, end) + 1 or end
        self._line += received[start:stop]
        if len(self._line) > _MAX_LINE_BYTES:
            raise ValueError("a chunk's header is too long")
        if not self._line.endswith(b"\n"):
            return stop, 0
        line, self._line = self._line, b""
        return stop, self._line_handler(line)

    def _begin_chunk(self, size: int) -> int:
        """Select the handler of the line after a chunk, and return `size`.

        The size 0 marks the last chunk.
        """
        self._line_handler = self._read_end if size else self._read_trailer
        return size

    def _read_size(self, line: bytes) -> int:
        header = _HEADER_PATTERN.fullmatch(line)
        if header is None:
            raise ValueError("a chunk's header is invalid")
        return self._begin_chunk(int(header[1], 16))

    def _read_end(self, line: bytes) -> int:
        if line != b"\r\n":
            raise ValueError("a chunk is longer than its header says")
        self._line_handler = self._read_size
        return 0

    def _read_trailer(self, line: bytes) -> int:
        self.ended = line == b"\r\n"
        return 0
