"""A manager's HTTP server: `/healthz`, `/readyz`, `/metrics` and the status page.

Anyone on the network may connect, so the number of connections, the request size and the time are limited.
"""

import re
import socket
import threading
import time
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager, suppress
from http import HTTPStatus
from socketserver import BaseRequestHandler, TCPServer, ThreadingMixIn
from typing import NamedTuple

from bao_backup.core.errors.base import BaoBackupError
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.health.fleet import Fleet
from bao_backup.core.plain_http import is_remote_plain_http
from bao_backup.managers.metrics import ClusterMetrics, render_metrics

#: The timeout for reading a request, and for sending its response, in seconds.
REQUEST_TIMEOUT = 10.0
#: The limit on concurrent connections. Further ones are closed immediately, and clients retry.
MAX_CONNECTIONS = 32
#: The size limit of a request with its headers, in bytes.
MAX_REQUEST_BYTES = 16 * 1024
TEXT_CONTENT_TYPE = "text/plain; charset=utf-8"
METRICS_CONTENT_TYPE = "text/plain; version=0.0.4; charset=utf-8"
_HOST_HEADER_PATTERN = re.compile(r"^host:[ \t]*(\S*)", re.IGNORECASE | re.MULTILINE)


class Response(NamedTuple):
    """The status and the body of a response."""

    status: HTTPStatus
    body: bytes
    content_type: str = TEXT_CONTENT_TYPE
    #: Additional header lines.
    headers: tuple[str, ...] = ()


class Request(NamedTuple):
    """The relevant parts of an HTTP request. All are empty for an invalid one."""

    method: str = ""
    path: str = ""
    query: str = ""
    host: str = ""


Handler = Callable[[Request], Response]


def is_loopback(address: str) -> bool:
    """Whether HOST or HOST:PORT is a loopback address."""
    try:
        return not is_remote_plain_http(f"http://{address}")
    except ValueError:
        return False


@contextmanager
def serve_http(
    address: str,
    *,
    alive: Callable[[], bool],
    ready: Callable[[], bool],
    read_metrics: Callable[[], Iterable[ClusterMetrics]],
    fleet: Callable[[], Fleet] | None = None,
    page: Handler | None = None,
    deadline: float = REQUEST_TIMEOUT,
) -> Iterator[str]:
    """Serve HTTP in a thread for the duration of the block, and yield the bound address.

    Args:
        address: such as "127.0.0.1:9090". An IPv6 host goes in brackets, and port 0 selects a free port.
        alive: whether the manager is responsive, for `/healthz`.
        ready: whether it can start runs, for `/readyz` and a metric.
        read_metrics: returns the values for `/metrics`. Called from another thread.
        fleet: returns the findings for `/metrics`. Called from another thread.
        page: the handler of the status page. None disables it.
        deadline: how long a client may take to send its request, and to read the response, in seconds.

    Raises ConfigurationError if the address is invalid or in use.
    """
    host, _, port = address.rpartition(":")
    try:
        server_class = _Server6 if host.startswith("[") else _Server
        server = server_class(
            (host.strip("[]"), int(port)), _build_router(alive, ready, read_metrics, fleet, page), deadline
        )
    except (OSError, ValueError, OverflowError) as error:
        why = error.strerror if isinstance(error, OSError) and error.strerror else "expected HOST:PORT"
        raise ConfigurationError(
            f"listen on {address}", why, hint="choose another address with --listen"
        ) from error
    thread = threading.Thread(target=server.serve_forever, name="web", daemon=True)
    thread.start()
    try:
        bound_host, bound_port = server.server_address[:2]
        yield f"[{bound_host!s}]:{bound_port}" if server_class is _Server6 else f"{bound_host!s}:{bound_port}"
    finally:
        server.shutdown()
        server.server_close()


def _build_router(
    alive: Callable[[], bool],
    ready: Callable[[], bool],
    read_metrics: Callable[[], Iterable[ClusterMetrics]],
    fleet: Callable[[], Fleet] | None,
    status_page: Handler | None,
) -> Handler:
    def route(request: Request) -> Response:
        match request.path:
            case "/" | "/cluster" if status_page is not None:
                return status_page(request)
            case "/healthz":
                return _probe_response(
                    passed=alive(), success="ok", failure="the manager's loop is not running"
                )
            case "/readyz":
                failure = "the manager is starting or stopping, or cannot write its state"
                return _probe_response(passed=ready(), success="ready", failure=failure)
            case "/metrics":
                try:
                    body = render_metrics(read_metrics, ready=ready(), fleet=fleet() if fleet else None)
                    return Response(HTTPStatus.OK, body, METRICS_CONTENT_TYPE)
                except BaoBackupError as error:
                    return Response(HTTPStatus.INTERNAL_SERVER_ERROR, f"{error.message}\n".encode())
        page_hint = b"the status page is at /" if status_page else b"--page adds the status page"
        return Response(HTTPStatus.NOT_FOUND, b"there are /healthz, /readyz and /metrics; %b\n" % page_hint)

    return route


def _probe_response(*, passed: bool, success: str, failure: str) -> Response:
    if passed:
        return Response(HTTPStatus.OK, f"{success}\n".encode())
    return Response(HTTPStatus.SERVICE_UNAVAILABLE, f"{failure}\n".encode())


class _Server(ThreadingMixIn, TCPServer):
    allow_reuse_address = True
    daemon_threads = True
    request_queue_size = 128

    def __init__(self, address: tuple[str, int], handler: Handler, deadline: float) -> None:
        self.handler = handler
        self.deadline = deadline
        self._free_connections = threading.BoundedSemaphore(MAX_CONNECTIONS)
        super().__init__(address, _ConnectionHandler)

    def process_request(self, request: socket.socket | tuple[bytes, socket.socket], client: object) -> None:
        if not self._free_connections.acquire(blocking=False):
            self.shutdown_request(request)
            return
        try:
            super().process_request(request, client)
        except BaseException:
            self._free_connections.release()
            raise

    def process_request_thread(
        self, request: socket.socket | tuple[bytes, socket.socket], client: object
    ) -> None:
        try:
            super().process_request_thread(request, client)
        finally:
            self._free_connections.release()

    def handle_error(self, request: object, client: object) -> None:
        """Log nothing: clients that disconnect early, or send invalid data, must not fill the log."""


class _Server6(_Server):
    address_family = socket.AF_INET6


class _ConnectionHandler(BaseRequestHandler):
    server: _Server
    request: socket.socket

    def handle(self) -> None:
        """Read one request and send the response. HTTP/1.0 closes the connection afterwards."""
        request = _read_request(self.request, time.monotonic() + self.server.deadline)
        if request.method in {"GET", "HEAD"}:
            response = self.server.handler(request)
        else:
            response = Response(HTTPStatus.BAD_REQUEST, b"expected a GET request of HTTP/1\n")
        head = (
            f"HTTP/1.0 {response.status.value} {response.status.phrase}\r\n"
            f"Content-Type: {response.content_type}\r\n"
            f"Content-Length: {len(response.body)}\r\nConnection: close\r\n"
        )
        head += "".join(f"{line}\r\n" for line in (*response.headers, ""))
        self.request.settimeout(self.server.deadline)  # limits the whole call of `sendall`
        with suppress(OSError):
            self.request.sendall(head.encode() + (b"" if request.method == "HEAD" else response.body))


def _read_request(connection: socket.socket, deadline: float) -> Request:
    """Read a request. Returns an empty `Request` if it is invalid or too long.

    Raises TimeoutError at the deadline, however slowly the client sends.
    """
    received = b""
    while b"\r\n\r\n" not in received and b"\n\n" not in received:
        remaining = deadline - time.monotonic()
        if remaining <= 0:
            raise TimeoutError
        connection.settimeout(remaining)
        chunk = connection.recv(4096)
        received += chunk
        if not chunk or len(received) > MAX_REQUEST_BYTES:
            return Request()
    request_line = received.partition(b"\n")[0].decode("latin-1").split()
    if len(request_line) != 3 or not request_line[2].startswith("HTTP/1."):
        return Request()
    method, target, _ = request_line
    path, _, query = target.partition("?")
    host = _HOST_HEADER_PATTERN.search(received.decode("latin-1"))
    return Request(method, path, query, host[1] if host else "")
