"""A stub HTTP server on loopback whose responses a test defines."""

import contextlib
import json
import socket
import ssl
import threading
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from socketserver import TCPServer
from typing import Any
from urllib.parse import parse_qs, unquote, urlsplit

from tests.harness.running import Running


@dataclass(frozen=True)
class HttpRequest:
    """A received request."""

    method: str
    #: The path, including the query string.
    target: str
    #: Keyed by lower-case name.
    headers: Mapping[str, str] = field(repr=False)
    body: bytes = field(repr=False, default=b"")

    @property
    def path(self) -> str:
        """The percent-decoded path, without the query string."""
        return unquote(urlsplit(self.target).path)

    @property
    def text(self) -> str:
        """The body as text."""
        return self.body.decode()

    @property
    def query(self) -> dict[str, str]:
        """The query parameters, each with its first value."""
        found = parse_qs(urlsplit(self.target).query, keep_blank_values=True)
        return {name: values[0] for name, values in found.items()}


@dataclass(frozen=True)
class HttpResponse:
    """A response to send. A HEAD request gets the body's Content-Length, unless `headers` overrides it."""

    status: int = 200
    body: str | bytes = field(repr=False, default=b"")
    headers: Mapping[str, str] = field(default_factory=dict)


def json_response(status: int, content: object, headers: Mapping[str, str] | None = None) -> HttpResponse:
    """Return a response with `content` as its JSON body."""
    return HttpResponse(status, json.dumps(content), {"Content-Type": "application/json", **(headers or {})})


#: Return this to close the connection without a response.
HANG_UP = HttpResponse(0)


class HttpServer(Running):
    """Serves requests concurrently by calling `answer`. It listens as soon as it is created.

    If `answer` raises an exception, the connection is closed, and `stop` re-raises the exception.
    """

    def __init__(
        self,
        answer: Callable[[HttpRequest], HttpResponse],
        *,
        context: ssl.SSLContext | None = None,
        host: str = "127.0.0.1",
    ) -> None:
        """With a `context`, the server uses TLS."""
        self.requests: list[HttpRequest] = []
        self._answer = answer
        self._exceptions: list[BaseException] = []
        self._listener = _Listener((host, 0), _handler(self._respond))
        if context is not None:
            self._listener.socket = context.wrap_socket(self._listener.socket, server_side=True)
        self.port = self._listener.server_port
        self.url = f"{'https' if context else 'http'}://{host}:{self.port}"
        self._thread = threading.Thread(target=self._listener.serve_forever, args=[0.01], daemon=True)
        self._thread.start()

    @property
    def connections(self) -> int:
        """The number of connections accepted so far."""
        return self._listener.accepted

    def hang_up(self) -> None:
        """Close the connections that clients keep open, as a server does after an idle timeout."""
        self._listener.hang_up()

    def stop(self) -> None:
        """Close all connections, and re-raise the first exception that `answer` raised."""
        self._listener.shutdown()
        self._listener.hang_up()
        self._listener.server_close()
        self._thread.join()
        if self._exceptions:
            raise self._exceptions[0]

    def _respond(self, request: HttpRequest) -> HttpResponse:
        self.requests.append(request)
        try:
            return self._answer(request)
        except BaseException as error:  # noqa: BLE001 - `stop` re-raises it
            self._exceptions.append(error)
            return HANG_UP


class _Listener(ThreadingHTTPServer):
    #: Makes `server_close` wait for the threads, so that none outlives the test.
    daemon_threads = False
    request_queue_size = 64

    def __init__(self, address: tuple[str, int], handler: type[BaseHTTPRequestHandler]) -> None:
        self._open: set[socket.socket] = set()
        self.accepted = 0
        super().__init__(address, handler)

    def server_bind(self) -> None:
        """Bind without HTTPServer's reverse look-up of the address, which may go to a name server."""
        TCPServer.server_bind(self)
        self.server_name, self.server_port = self.server_address[:2]

    def process_request(self, request: Any, client_address: Any) -> None:
        self._open.add(request)
        self.accepted += 1
        super().process_request(request, client_address)

    def shutdown_request(self, request: Any) -> None:
        self._open.discard(request)
        super().shutdown_request(request)

    def hang_up(self) -> None:
        """Close the connections that clients keep open."""
        for connection in list(self._open):
            with contextlib.suppress(OSError):
                connection.shutdown(socket.SHUT_RDWR)

    def handle_error(self, request: Any, client_address: Any) -> None:
        """Ignore the error: a client that disconnects is not a failure."""


def _handler(respond: Callable[[HttpRequest], HttpResponse]) -> type[BaseHTTPRequestHandler]:
    class Handler(BaseHTTPRequestHandler):
        protocol_version = "HTTP/1.1"

        def handle_one_request(self) -> None:
            """Handle one request with any HTTP method."""
            self.raw_requestline = self.rfile.readline(65537)
            if not self.raw_requestline or not self.parse_request():
                self.close_connection = True
                return
            headers = {name.lower(): value for name, value in self.headers.items()}
            body = self.rfile.read(int(headers.get("content-length", "0")))
            response = respond(HttpRequest(self.command, self.path, headers, body))
            if response is HANG_UP:
                self.close_connection = True
                return
            content = response.body.encode() if isinstance(response.body, str) else response.body
            self.send_response_only(response.status, "Said")
            for name, value in {"Content-Length": str(len(content)), **response.headers}.items():
                self.send_header(name, value)
            self.end_headers()
            if self.command != "HEAD":
                self.wfile.write(content)

    return Handler
