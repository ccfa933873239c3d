"""The HTTP client for requests whose response fits into memory."""

import socket
import ssl
import time
import weakref
from collections.abc import Callable, Mapping
from contextlib import suppress
from functools import cache
from http.client import HTTPException, RemoteDisconnected
from types import MappingProxyType
from typing import TYPE_CHECKING, NamedTuple
from urllib.parse import SplitResult, urlsplit

from bao_backup.net.proxy import Proxy, ProxyError, proxy_for
from bao_backup.net.tls import create_tls_context

if TYPE_CHECKING:
    from bao_backup.net.connections import Connection

#: The default size limit of a response. A page of a listing is about 700 KB.
MAX_RESPONSE_BYTES = 8 << 20
#: After these statuses the connection is not reused: behind a load balancer, another node may be healthy.
_RECONNECT_STATUSES = frozenset({408, 429, *range(500, 600)})
_NO_HEADERS: Mapping[str, str] = MappingProxyType({})


class HttpResponse(NamedTuple):
    """A fully read HTTP response."""

    status: int
    body: bytes
    #: Keyed by lowercase name.
    headers: Mapping[str, str] = _NO_HEADERS

    @property
    def text(self) -> str:
        """The body as text, with replacement characters for invalid bytes."""
        return self.body.decode(errors="replace")


class ResponseTooLargeError(HTTPException):
    """The response exceeds the size limit, which the message states."""


class NoResponseError(Exception):
    """A request got no complete response. The message gives the reason, and contains no secrets.

    Attributes:
        cause: the underlying error.
        proxy: the proxy that was chosen, if any.
        sent: whether the host may have received the request.
    """

    def __init__(self, cause: OSError | HTTPException, proxy: Proxy | None, *, sent: bool) -> None:
        super().__init__(_describe_failure(cause) + (f", through the proxy {proxy}" if proxy else ""))
        self.cause = cause
        self.proxy = proxy
        self.sent = sent


class _IdleConnection(NamedTuple):
    connection: Connection
    origin: tuple[str, str]
    since: float


class Client:
    """A thread-safe HTTP client that never follows redirects.

    Args:
        tls_context: creates the TLS context when the first connection needs it.
        proxy: the proxy from a document. Empty: use the environment's. None: always connect directly.
        connect_timeout: seconds for connecting, including TLS. 0: the request's timeout.
        keep_alive: seconds for which an idle connection is reused. 0: one connection per request.
        retry_stale: whether to resend a request if the host has just closed the reused connection.
        connect: opens each connection, overriding the first three arguments. It returns the socket, and the
            HTTP proxy if the socket is connected to one.
    """

    def __init__(
        self,
        tls_context: Callable[[], ssl.SSLContext] = create_tls_context,
        *,
        proxy: str | None = "",
        connect_timeout: float = 0,
        keep_alive: float = 0,
        retry_stale: bool = False,
        connect: Callable[[], tuple[socket.socket, Proxy | None]] | None = None,
        now: Callable[[], float] = time.monotonic,
    ) -> None:
        self._tls_context = cache(tls_context)
        self._proxy = None if connect else proxy
        self._connect = connect
        self._connect_timeout = connect_timeout
        self._keep_alive = keep_alive
        self._now = now
        self._stale_errors = (ConnectionError, ssl.SSLEOFError) if retry_stale else ()
        self._idle: list[_IdleConnection] = []
        weakref.finalize(self, _close_all, self._idle)  # stores are never closed explicitly

    def close(self) -> None:
        """Close the idle connections. The client can be used again."""
        _close_all(self._idle)

    def request(
        self,
        method: str,
        url: str,
        headers: Mapping[str, str] = _NO_HEADERS,
        body: bytes | None = None,
        *,
        timeout: float,
        limit: int = MAX_RESPONSE_BYTES,
    ) -> HttpResponse:
        """Send a request, and return the response whatever its status.

        Args:
            method: the HTTP method.
            url: an http or https URL. It is sent without normalization.
            headers: the headers of the request.
            body: the body of the request.
            timeout: seconds for each read and write, and for the whole response from its first byte.
            limit: the size limit of the response body, in bytes. 0: the body is not read.

        Raises NoResponseError, and ConfigurationError for an invalid proxy.
        """
        parts = urlsplit(url)
        sent = False
        proxy = None if self._proxy is None else proxy_for(url, self._proxy)
        if not any(name.lower() == "user-agent" for name in headers):
            headers = {**headers, "User-Agent": "bao-backup"}

        def exchange(connection: Connection) -> HttpResponse:
            try:
                response = _exchange(connection, method, parts, headers, body, timeout, limit)
            except BaseException:
                connection.close()
                raise
            if self._keep_alive and limit and response.status not in _RECONNECT_STATUSES:
                self._idle.append(_IdleConnection(connection, parts[:2], self._now()))
            else:
                connection.close()
            return response

        cause: OSError | HTTPException
        try:
            if connection := self._take_idle_connection(parts):
                sent = True
                with suppress(*self._stale_errors):
                    return exchange(connection)
            connection = self._open_connection(parts, proxy, self._connect_timeout or timeout)
            sent = True
            return exchange(connection)
        except (OSError, HTTPException, ValueError) as error:
            # Only OSError and our size error are safe to show. The messages of the other types may include
            # the URL or a header, so only their type name is kept.
            is_safe = isinstance(error, OSError | ResponseTooLargeError)
            cause = error if is_safe else HTTPException(type(error).__name__)  # type: ignore[assignment]
        raise NoResponseError(cause, proxy, sent=sent) from cause

    def _take_idle_connection(self, url: SplitResult) -> Connection | None:
        """Pop a reusable idle connection to the URL's origin, closing unusable ones on the way."""
        with suppress(IndexError):
            while True:
                connection, origin, since = self._idle.pop()
                if origin == url[:2] and self._now() - since < self._keep_alive and connection.is_open:
                    return connection
                connection.close()
        return None

    def _open_connection(self, url: SplitResult, proxy: Proxy | None, timeout: float) -> Connection:
        from bao_backup.net.connections import Connection  # noqa: PLC0415 - it loads urllib3

        if self._connect:
            return Connection.from_socket(url, *self._connect())
        return Connection.open(url, proxy, self._tls_context, timeout)


def _exchange(
    connection: Connection,
    method: str,
    url: SplitResult,
    headers: Mapping[str, str],
    body: bytes | None,
    timeout: float,
    limit: int,
) -> HttpResponse:
    """Send a request on a connection, and read a response body of at most `limit` bytes."""
    content = bytearray()
    with connection.exchange(method, url, headers, body, timeout) as response:
        while limit and (chunk := response.read1(1 << 16)):
            content += chunk
            if len(content) > limit:
                raise ResponseTooLargeError(f"the response exceeds the limit of {limit} bytes")
        response_headers = {name.lower(): value for name, value in response.headers.items()}
        return HttpResponse(response.status, bytes(content), response_headers)


def _close_all(idle: list[_IdleConnection]) -> None:
    with suppress(IndexError):
        while True:
            idle.pop().connection.close()


_REASONS: tuple[tuple[type[Exception], str], ...] = (
    (TimeoutError, "the request timed out"),
    (ssl.SSLCertVerificationError, "the certificate failed verification"),
    (ssl.SSLError, "the TLS handshake failed"),
    (socket.gaierror, "the host name does not resolve"),
    (ConnectionRefusedError, "the connection was refused"),
    (RemoteDisconnected, "the connection was closed without a response"),
    (HTTPException, "the response was incomplete"),
)


def _describe_failure(cause: OSError | HTTPException) -> str:
    """Return a short reason for a failed request."""
    if isinstance(cause, ProxyError):
        return f"the proxy {cause}"
    if isinstance(cause, ResponseTooLargeError):
        return str(cause)
    for error_type, reason in _REASONS:
        if isinstance(cause, error_type):
            return reason
    # An error without an errno comes from the HTTP library, and has the status of a proxy that refused a
    # tunnel.
    return str(getattr(cause, "strerror", None) or cause)[:100].lower()
