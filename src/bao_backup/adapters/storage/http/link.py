"""Connections for our own requests: direct or through a proxy, and reusable."""

from __future__ import annotations

import base64
import select
import ssl
import urllib.request
from http.client import HTTPConnection, HTTPResponse, HTTPSConnection
from typing import NamedTuple, Self
from urllib.parse import SplitResult, unquote, urlsplit

from bao_backup.net.timed_response import TimedResponse


class Route(NamedTuple):
    """The route to a host, with timeouts in seconds."""

    #: The timeout for each read and write, and for the whole answer from its first byte.
    timeout: float
    #: The timeout for connecting, including TLS.
    connect_timeout: float
    #: The trusted CAs. Required for https.
    context: ssl.SSLContext | None = None
    #: URL of an HTTP proxy; empty: directly.
    proxy: str = ""


class _Connected(HTTPConnection):
    """A connection with its own timeout for connecting."""

    response_class = TimedResponse
    connect_timeout: float = 0

    def connect(self) -> None:
        patience, self.timeout = self.timeout, self.connect_timeout
        try:
            super().connect()
        finally:
            self.timeout = patience
        self.sock.settimeout(patience)


class _SecurelyConnected(_Connected, HTTPSConnection):
    """The same with TLS. The timeout for connecting includes the handshake."""


class Link:
    """Sends requests to one host, one after the other. Not for several threads.

    The connection is kept for the next request once `keep` has seen the whole answer. It never follows
    redirects: keys and tokens are only sent to the configured host.
    """

    def __init__(self) -> None:
        self._connection: HTTPConnection | None = None
        self._is_free = False

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_error: object) -> None:
        self.close()

    def send(self, request: urllib.request.Request, route: Route) -> HTTPResponse:
        """Send a request, and return its answer before the body is read. Raises OSError or HTTPException."""
        if self._connection is None or not self._is_free or _is_ended(self._connection):
            self.close()
            self._connection = _connection(request, route)
        self._is_free = False
        body = request.data
        if not isinstance(body, bytes | None):
            raise TypeError("the body of a request is bytes")
        headers, selector = dict(request.header_items()), request.selector
        if route.proxy and request.type == "http":
            headers, selector = headers | _authorization(urlsplit(route.proxy)), request.full_url
        self._connection.request(request.get_method(), selector, body, headers)
        return self._connection.getresponse()

    def keep(self, answer: HTTPResponse) -> None:
        """Keep the connection for the next request, if the answer was read completely."""
        if answer.length == 0:
            answer.read()  # closes the answer, not the connection
        self._is_free = answer.isclosed()

    def close(self) -> None:
        """End the connection."""
        if self._connection is not None:
            self._connection.close()
            self._connection = None


def _connection(request: urllib.request.Request, route: Route) -> HTTPConnection:
    host = request.host
    proxy = urlsplit(route.proxy)
    at = proxy.netloc.rpartition("@")[2] or host
    if proxy.scheme == "http" and proxy.port is None:
        at = f"{at.removesuffix(':')}:80"  # otherwise the default port would be the store's
    connection: _Connected
    if request.type == "https":
        # Without a context, Python would read all CAs of the system.
        context = route.context or ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        connection = _SecurelyConnected(at, timeout=route.timeout, context=context)
        if route.proxy:
            connection.set_tunnel(host, headers=_authorization(proxy))
    else:
        connection = _Connected(at, timeout=route.timeout)
    connection.connect_timeout = route.connect_timeout
    return connection


def _authorization(proxy: SplitResult) -> dict[str, str]:
    """The header with the user name and password from a proxy's URL, if it has them."""
    if not proxy.username:
        return {}
    login = f"{unquote(proxy.username)}:{unquote(proxy.password or '')}"
    return {"Proxy-Authorization": f"Basic {base64.b64encode(login.encode()).decode()}"}


def _is_ended(connection: HTTPConnection) -> bool:
    """Whether the server has closed the connection: otherwise nothing is readable before a request."""
    if connection.sock is None:
        return True
    poll = select.poll()
    poll.register(connection.sock, select.POLLIN)
    return bool(poll.poll(0))
