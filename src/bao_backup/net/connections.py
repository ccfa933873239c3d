"""A single urllib3 connection. This module is separate so that urllib3 is only loaded to send a request.

urllib3's pools are not used: they rewrite signed URLs, log them, and apply the connect timeout to sending the
body.
"""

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

from bao_backup.net.proxy import DEFAULT_PORTS, Proxy
from bao_backup.net.timed_response import TimedResponse

# urllib3's warning about a malformed header includes the URL.
logging.getLogger("urllib3.connection").disabled = True


class _HttpConnection(HTTPConnection):
    response_class = TimedResponse
    #: If set, opens the socket instead of urllib3.
    opener: Callable[[], socket.socket] | None = None

    def _new_conn(self) -> socket.socket:
        return self.opener() if self.opener else super()._new_conn()


class _HttpsConnection(_HttpConnection, HTTPSConnection):
    """A connection with TLS, to the host or to a proxy."""


class Connection:
    """Sends requests to one host sequentially. Raises OSError, HTTPException and ValueError."""

    def __init__(self, http: _HttpConnection, forward_proxy: Proxy | None) -> None:
        """Wrap a connected urllib3 connection.

        `forward_proxy` is set if the socket is connected to an HTTP proxy that forwards each request, and is
        None if the socket reaches the host directly or through a tunnel.
        """
        self._http = http
        self._forward_proxy = forward_proxy
        http.auto_open = 0

    @classmethod
    def open(
        cls, url: SplitResult, proxy: Proxy | None, tls_context: Callable[[], ssl.SSLContext], timeout: float
    ) -> Connection:
        """Connect to the host of a URL. `tls_context` applies to the host and to an https:// proxy."""
        host = unquote(url.hostname or "")
        port = url.port or DEFAULT_PORTS[url.scheme]
        uses_tls = url.scheme == "https"
        forward_proxy = proxy if proxy and not proxy.is_socks and not uses_tls else None
        first_hop = (proxy.host, proxy.port) if proxy and not proxy.is_socks else (host, port)
        http = _HttpConnection(*first_hop, timeout=timeout)
        if uses_tls or (forward_proxy and forward_proxy.scheme == "https"):
            proxy_config = ProxyConfig(tls_context(), False, None, None)
            http = _HttpsConnection(
                *first_hop, timeout=timeout, ssl_context=tls_context(), proxy_config=proxy_config
            )
        if proxy and proxy.is_socks:
            http.opener = lambda: proxy.open_socks(host, port, timeout)
        elif proxy and uses_tls:
            http.set_tunnel(host.encode("idna").decode(), port, proxy.headers, proxy.scheme)
        try:
            with _unwrap_errors():
                http.connect()
        except BaseException:
            http.close()
            raise
        return cls(http, forward_proxy)

    @classmethod
    def from_socket(cls, url: SplitResult, stream: socket.socket, forward_proxy: Proxy | None) -> Connection:
        """Wrap a connected socket. For an https URL, the socket must already use TLS."""
        http = _HttpConnection(url.hostname or "", url.port or DEFAULT_PORTS[url.scheme])
        http.sock = stream
        return cls(http, forward_proxy)

    @property
    def is_open(self) -> bool:
        """Whether the connection can send another request."""
        return self._http.is_connected

    def close(self) -> None:
        """Close the connection."""
        self._http.close()

    @contextmanager
    def exchange(
        self, method: str, url: SplitResult, headers: Mapping[str, str], body: bytes | None, timeout: float
    ) -> Iterator[BaseHTTPResponse]:
        """Send a request, and yield the response with its body unread."""
        target = (url.path or "/") + (f"?{url.query}" if url.query else "")
        if self._forward_proxy:
            target = f"http://{url.netloc}{target}"
            headers = {**headers, **self._forward_proxy.headers}
        self._http.timeout = timeout
        with _unwrap_errors():
            # A host may reject a request before reading all of it. Its response is still readable.
            with suppress(BrokenPipeError, ConnectionResetError, ssl.SSLEOFError):
                self._http.request(method, target, body, headers, preload_content=False, decode_content=False)
            with self._http.getresponse() as response:
                yield response


@contextmanager
def _unwrap_errors() -> Iterator[None]:
    """Replace an urllib3 error with the OSError that it wraps, or else with an HTTPException."""
    try:
        yield
    except HTTPError as error:
        cause = error.__cause__
        raise (cause if isinstance(cause, OSError) else HTTPException(type(error).__name__)) from None
