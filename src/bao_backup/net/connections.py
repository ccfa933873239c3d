"""One connection of urllib3. A module of its own, so that only a run that sends a request loads the library.

Its pools are not used: they rewrite signed URLs, log them, and send a body within the timeout for connecting.
"""

from __future__ import annotations

import logging
import socket
import ssl
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager, suppress
from http.client import HTTPException
from urllib.parse import SplitResult, unquote

from urllib3 import BaseHTTPResponse
from urllib3.connection import HTTPConnection, HTTPSConnection, ProxyConfig
from urllib3.exceptions import HTTPError

from bao_backup.net.proxy import PORTS, Proxy
from bao_backup.net.timed_response import TimedResponse

# Its warning about a malformed header repeats the URL.
logging.getLogger("urllib3.connection").disabled = True


class _Plain(HTTPConnection):
    response_class = TimedResponse
    #: Opens the socket in place of the library.
    opener: Callable[[], socket.socket] | None = None

    def _new_conn(self) -> socket.socket:
        return self.opener() if self.opener else super()._new_conn()


class _Secure(_Plain, HTTPSConnection):
    """The same with TLS, to the host or to a proxy."""


class Connection:
    """Sends requests to one host, one after the other. Raises OSError, HTTPException and ValueError."""

    def __init__(self, http: _Plain, forwarder: Proxy | None) -> None:
        """`forwarder` is the HTTP proxy, if the connection ends there and not at the host."""
        self._http, self._forwarder = http, forwarder
        http.auto_open = 0

    @classmethod
    def open(
        cls, url: SplitResult, proxy: Proxy | None, trust: Callable[[], ssl.SSLContext], seconds: float
    ) -> Connection:
        """Connect to the host of a URL. `trust` holds for the host, and for a proxy with https://."""
        host, port, tls = unquote(url.hostname or ""), url.port or PORTS[url.scheme], url.scheme == "https"
        forwarder = proxy if proxy and not proxy.socks and not tls else None
        first = (proxy.host, proxy.port) if proxy and not proxy.socks else (host, port)
        http = _Plain(*first, timeout=seconds)
        if tls or (forwarder and forwarder.scheme == "https"):
            of_proxy = ProxyConfig(trust(), False, None, None)
            http = _Secure(*first, timeout=seconds, ssl_context=trust(), proxy_config=of_proxy)
        if proxy and proxy.socks:
            http.opener = lambda: proxy.open_socks(host, port, seconds)
        elif proxy and tls:
            http.set_tunnel(host.encode("idna").decode(), port, proxy.headers, proxy.scheme)
        try:
            with _plain_errors():
                http.connect()
        except BaseException:
            http.close()
            raise
        return cls(http, forwarder)

    @classmethod
    def over(cls, url: SplitResult, stream: socket.socket, forwarder: Proxy | None) -> Connection:
        """Use a socket that is connected already, with TLS if the URL has it."""
        http = _Plain(url.hostname or "", url.port or PORTS[url.scheme])
        http.sock = stream
        return cls(http, forwarder)

    @property
    def is_open(self) -> bool:
        """Whether it can take another request."""
        return self._http.is_connected

    def close(self) -> None:
        """End the connection."""
        self._http.close()

    @contextmanager
    def exchange(
        self, method: str, url: SplitResult, headers: Mapping[str, str], body: bytes | None, seconds: float
    ) -> Iterator[BaseHTTPResponse]:
        """Send a request, and give its response before the body is read."""
        target = (url.path or "/") + (f"?{url.query}" if url.query else "")
        if self._forwarder:
            target, headers = f"http://{url.netloc}{target}", {**headers, **self._forwarder.headers}
        self._http.timeout = seconds
        with _plain_errors():
            # A host may refuse a request before it has read all of it. Its answer can be read.
            with suppress(BrokenPipeError, ConnectionResetError, ssl.SSLEOFError):
                self._http.request(method, target, body, headers, preload_content=False, decode_content=False)
            with self._http.getresponse() as response:
                yield response


@contextmanager
def _plain_errors() -> Iterator[None]:
    """Raise the system's error in place of the library's, which wraps it."""
    try:
        yield
    except HTTPError as error:
        cause = error.__cause__
        raise (cause if isinstance(cause, OSError) else HTTPException(type(error).__name__)) from None
