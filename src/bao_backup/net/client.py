"""The client for small requests: those whose answer fits into memory."""

from __future__ import annotations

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
from bao_backup.net.tls import trusting

if TYPE_CHECKING:
    from bao_backup.net.connections import Connection

#: The default size limit of an answer, in bytes. A page of a listing has about 700 KB.
LARGEST_ANSWER = 8 << 20
#: After these, the next request gets a new connection: behind a balancer, another node may be well.
_TRY_ELSEWHERE = frozenset({408, 429, *range(500, 600)})
_NONE: Mapping[str, str] = MappingProxyType({})


class HttpAnswer(NamedTuple):
    """A complete answer."""

    status: int
    body: bytes
    #: By their names in lower case.
    headers: Mapping[str, str] = _NONE

    @property
    def text(self) -> str:
        """The body as text, with replacement characters for invalid bytes."""
        return self.body.decode(errors="replace")


class AnswerTooLargeError(HTTPException):
    """The answer exceeds the limit. The text names it."""


class NoAnswerError(Exception):
    """A request got no complete answer. The text says why, and has no secret.

    Attributes:
        cause: the system's error.
        proxy: the proxy that was chosen, if any.
        sent: whether the host may have received the request.
    """

    def __init__(self, cause: OSError | HTTPException, proxy: Proxy | None, *, sent: bool) -> None:
        super().__init__(_why(cause) + (f", through the proxy {proxy}" if proxy else ""))
        self.cause, self.proxy, self.sent = cause, proxy, sent


class _Idle(NamedTuple):
    connection: Connection
    origin: tuple[str, str]
    since: float


class Client:
    """Sends requests, and never follows a redirect. Safe for use by several threads.

    Args:
        trust: makes the TLS context, when the first connection needs it.
        proxy: the proxy in a document. Empty: that of the environment. None: always connect directly.
        connect_timeout: seconds for connecting, including TLS. 0: the timeout of the request.
        keep: seconds for which an idle connection is used again. 0: each request has its own.
        repeat: whether to send a request again if the host has just closed the kept connection.
        connect: opens each connection, in place of the first three. It returns the socket, and the HTTP proxy
            if the socket ends there.
    """

    def __init__(
        self,
        trust: Callable[[], ssl.SSLContext] = trusting,
        *,
        proxy: str | None = "",
        connect_timeout: float = 0,
        keep: float = 0,
        repeat: bool = False,
        connect: Callable[[], tuple[socket.socket, Proxy | None]] | None = None,
        now: Callable[[], float] = time.monotonic,
    ) -> None:
        self._trust, self._proxy, self._connect = cache(trust), None if connect else proxy, connect
        self._connect_timeout, self._keep, self._now = connect_timeout, keep, now
        self._ended = (ConnectionError, ssl.SSLEOFError) if repeat else ()
        self._idle: list[_Idle] = []
        weakref.finalize(self, _close_all, self._idle)  # nobody closes a store

    def close(self) -> None:
        """Close the idle connections. The client can be used again."""
        _close_all(self._idle)

    def request(
        self,
        method: str,
        url: str,
        headers: Mapping[str, str] = _NONE,
        body: bytes | None = None,
        *,
        timeout: float,
        limit: int = LARGEST_ANSWER,
    ) -> HttpAnswer:
        """Send a request, and return its answer for every status.

        Args:
            method: the HTTP method.
            url: with http or https. It is sent as it is.
            headers: the headers of the request.
            body: the body of the request.
            timeout: seconds for each read and write, and for the whole answer from its first byte.
            limit: the size limit of the answer's body, in bytes. 0: the body is not read.

        Raises NoAnswerError, and ConfigurationError for an invalid proxy.
        """
        parts, connection, sent = urlsplit(url), None, False
        proxy = None if self._proxy is None else proxy_for(url, self._proxy)
        if not any(name.lower() == "user-agent" for name in headers):
            headers = {**headers, "User-Agent": "bao-backup"}

        def exchange(over: Connection) -> HttpAnswer:
            try:
                answer = _exchange(over, method, parts, headers, body, timeout, limit)
            except BaseException:
                over.close()
                raise
            if self._keep and limit and answer.status not in _TRY_ELSEWHERE:
                self._idle.append(_Idle(over, parts[:2], self._now()))
            else:
                over.close()
            return answer

        cause: OSError | HTTPException
        try:
            if connection := self._take(parts):
                sent = True
                with suppress(*self._ended):
                    return exchange(connection)
            connection, sent = self._open(parts, proxy, self._connect_timeout or timeout), True
            return exchange(connection)
        except (OSError, HTTPException, ValueError) as error:
            # The text of any other error may repeat the URL or a header.
            safe = isinstance(error, OSError | AnswerTooLargeError)
            cause = error if safe else HTTPException(type(error).__name__)  # type: ignore[assignment]
        raise NoAnswerError(cause, proxy, sent=sent) from cause

    def _take(self, url: SplitResult) -> Connection | None:
        with suppress(IndexError):
            while True:
                connection, origin, since = self._idle.pop()
                if origin == url[:2] and self._now() - since < self._keep and connection.is_open:
                    return connection
                connection.close()
        return None

    def _open(self, url: SplitResult, proxy: Proxy | None, seconds: float) -> Connection:
        from bao_backup.net.connections import Connection  # noqa: PLC0415 - it loads urllib3

        if self._connect:
            return Connection.over(url, *self._connect())
        return Connection.open(url, proxy, self._trust, seconds)


def _exchange(
    connection: Connection,
    method: str,
    url: SplitResult,
    headers: Mapping[str, str],
    body: bytes | None,
    timeout: float,
    limit: int,
) -> HttpAnswer:
    content = bytearray()
    with connection.exchange(method, url, headers, body, timeout) as response:
        while limit and (piece := response.read1(1 << 16)):
            content += piece
            if len(content) > limit:
                raise AnswerTooLargeError(f"the response exceeds the limit of {limit} bytes")
        named = {name.lower(): value for name, value in response.headers.items()}
        return HttpAnswer(response.status, bytes(content), named)


def _close_all(idle: list[_Idle]) -> None:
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


def _why(cause: OSError | HTTPException) -> str:
    if isinstance(cause, ProxyError):
        return f"the proxy {cause}"
    if isinstance(cause, AnswerTooLargeError):
        return str(cause)
    if known := next((why for kind, why in _REASONS if isinstance(cause, kind)), ""):
        return known
    # Without a number it is the library's own, which names the status of a proxy that opens no tunnel.
    return str(getattr(cause, "strerror", None) or cause)[:100].lower()
