"""A small HTTP response with a time limit, for the adapters of servers and of stores.

A socket's timeout begins again with each byte. So a peer that sends a byte now and then would hold a call for
days, in the headers as well as in the body.
"""

from __future__ import annotations

import io
import socket
import time
from http.client import HTTPResponse
from math import inf
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from _typeshed import WriteableBuffer


class TimedResponse(HTTPResponse):
    """The `response_class` of a connection. Not for streams.

    From its first byte on, the whole response has as many seconds as the socket's timeout. A read that begins
    later raises TimeoutError.
    """

    def __init__(
        self, sock: socket.socket, debuglevel: int = 0, method: str | None = None, url: str | None = None
    ) -> None:
        super().__init__(sock, debuglevel, method, url)
        self.fp.close()  # only the reader: the socket stays open
        self.fp = io.BufferedReader(_TimedReader(sock.makefile("rb", 0), sock.gettimeout() or inf))

    def _read_next_chunk_size(self) -> int:
        size: int = super()._read_next_chunk_size()  # type: ignore[misc]
        if size < 0:  # some releases of Python would read to the end, whatever the limit is
            raise ValueError("the response has a negative chunk size")
        return size


class _TimedReader(io.RawIOBase):
    def __init__(self, source: io.RawIOBase, seconds: float) -> None:
        self._source = source
        self._seconds = seconds
        self._deadline = inf

    def readable(self) -> bool:
        return True

    def readinto(self, buffer: WriteableBuffer) -> int | None:
        if time.monotonic() > self._deadline:
            raise TimeoutError
        count = self._source.readinto(buffer)
        self._deadline = min(self._deadline, time.monotonic() + self._seconds)
        return count

    def close(self) -> None:
        self._source.close()
        super().close()
