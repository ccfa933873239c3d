"""A small HTTP client that talks to servers independently of the code under test."""

import json
import select
import ssl
import weakref
from collections.abc import Mapping
from contextlib import closing, suppress
from dataclasses import dataclass, field
from http.client import HTTPConnection, HTTPException, HTTPSConnection
from queue import Empty, SimpleQueue
from typing import Any
from urllib.parse import urlsplit

from tests.harness.errors import HarnessError, RequestError

#: How long a server may take to respond, in seconds.
TIMEOUT = 120.0


@dataclass(frozen=True)
class Answer:
    """An HTTP response whose body has been read in full."""

    status: int
    body: bytes = field(repr=False)
    #: Keyed by lower-case name.
    headers: Mapping[str, str] = field(default_factory=dict, repr=False)

    def json(self) -> Any:
        """Parse the body as JSON. Returns None if the body is empty."""
        return json.loads(self.body) if self.body else None


def connect(url: str, context: ssl.SSLContext | None = None, timeout: float = TIMEOUT) -> HTTPConnection:
    """Return a connection to the host of `url`. For https, `context` is required."""
    parts = urlsplit(url)
    if parts.hostname is None or parts.port is None:
        raise HarnessError(f"{url} has no host or no port")
    if parts.scheme == "https":
        return HTTPSConnection(parts.hostname, parts.port, timeout=timeout, context=context)
    return HTTPConnection(parts.hostname, parts.port, timeout=timeout)


def request(
    method: str,
    url: str,
    *,
    body: bytes = b"",
    headers: Mapping[str, str] | None = None,
    context: ssl.SSLContext | None = None,
    timeout: float = TIMEOUT,
) -> Answer:
    """Send one request and return the response, whatever its status. Raises HarnessError if none arrives."""
    with closing(connect(url, context, timeout)) as connection:
        return _exchange(connection, method, url, body, headers or {})


class Connections:
    """A pool of keep-alive connections to one server, since a handshake costs more than a request."""

    def __init__(self, url: str, context: ssl.SSLContext | None) -> None:
        self._url, self._context = url, context
        self._idle: SimpleQueue[HTTPConnection] = SimpleQueue()
        weakref.finalize(self, _close_all, self._idle)

    def request(
        self, method: str, path: str, body: bytes, headers: Mapping[str, str], timeout: float
    ) -> Answer:
        """Send a request over a pooled connection. Otherwise like the module-level `request`."""
        connection = self._kept(timeout) or connect(self._url, self._context, timeout)
        answer = _exchange(connection, method, self._url + path, body, headers)
        if connection.sock is not None:
            self._idle.put(connection)
        return answer

    def _kept(self, timeout: float) -> HTTPConnection | None:
        with suppress(Empty):
            while connection := self._idle.get_nowait():
                # An idle connection is readable only if the server has closed it.
                ended = select.poll()
                ended.register(connection.sock, select.POLLIN)
                if not ended.poll(0):
                    connection.sock.settimeout(timeout)
                    return connection
                connection.close()
        return None

    def close(self) -> None:
        """Close the idle connections."""
        _close_all(self._idle)


def _close_all(idle: SimpleQueue[HTTPConnection]) -> None:
    while not idle.empty():
        idle.get().close()


def _exchange(
    connection: HTTPConnection, method: str, url: str, body: bytes, headers: Mapping[str, str]
) -> Answer:
    parts = urlsplit(url)
    path = (parts.path or "/") + (f"?{parts.query}" if parts.query else "")
    try:
        connection.request(method, path, body=body or None, headers=dict(headers))
        response = connection.getresponse()
        named = {name.lower(): value for name, value in response.getheaders()}
        return Answer(response.status, response.read(), named)
    except (OSError, HTTPException) as error:
        connection.close()
        raise RequestError(f"{method} {url}: {error or type(error).__name__}") from error
