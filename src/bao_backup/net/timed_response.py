"""An HTTP response with an overall deadline, for small responses from servers and stores.

A socket's timeout restarts with each byte, so a peer that trickles its headers or body could block a call for
days.
"""

import io
import socket
import time
from http.client import HTTPResponse
from math import inf
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from _typeshed import WriteableBuffer


class TimedResponse(HTTPResponse):
    """A connection's `response_class` that enforces a deadline. Not for streaming.

    The socket's timeout applies to the whole response, counted from its first byte. A read that starts after
    the deadline raises TimeoutError.
    """

    def __init__(
        self, sock: socket.socket, debuglevel: int = 0, method: str | None = None, url: str | None = None
    ) -> None:
        super().__init__(sock, debuglevel, method, url)
        self.fp.close()  # only the reader: the socket stays open
        self.fp = io.BufferedReader(_TimedReader(sock.makefile("rb", 0), sock.gettimeout() or inf))

    def _read_next_chunk_size(self) -> int:
        size: int = super()._read_next_chunk_size()  # type: ignore[misc]
        if size < 0:  # http.client would read to the end, whatever the limit is
            raise ValueError("the response has a negative chunk size")
        return size


class _TimedReader(io.RawIOBase):
    def __init__(self, source: io.RawIOBase, timeout: float) -> None:
        self._source = source
        self._timeout = timeout
        self._deadline = inf

    def readable(self) -> bool:
        return True

    def readinto(self, buffer: WriteableBuffer) -> int | None:
        if time.monotonic() > self._deadline:
            raise TimeoutError
        count = self._source.readinto(buffer)
        self._deadline = min(self._deadline, time.monotonic() + self._timeout)
        return count

    def close(self) -> None:
        self._source.close()
        super().close()
