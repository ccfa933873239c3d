"""`/healthz`, `/readyz`, `/metrics` and the status page of a manager.

Anybody on the network may connect, so connections are limited: in number, size of the request, and time.
"""

from __future__ import annotations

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
from bao_backup.core.plain_http import is_exposed
from bao_backup.managers.metrics import ClusterFigures, exposition

#: The time limit of a request, and of its answer, in seconds.
DEADLINE = 10.0
#: The limit on simultaneous connections. Further ones are closed at once: clients try again.
CONNECTIONS = 32
#: The size limit of a request with its headers, in bytes.
LONGEST_REQUEST = 16 * 1024
TEXT = "text/plain; charset=utf-8"
METRICS = "text/plain; version=0.0.4; charset=utf-8"
_HOST = re.compile(r"^host:[ \t]*(\S*)", re.IGNORECASE | re.MULTILINE)


class Answer(NamedTuple):
    """The status and the body of a response."""

    status: HTTPStatus
    body: bytes
    kind: str = TEXT
    #: Further lines of the header.
    headers: tuple[str, ...] = ()


class Request(NamedTuple):
    """What matters of a request. All is empty for an invalid one."""

    method: str = ""
    path: str = ""
    query: str = ""
    host: str = ""


Pages = Callable[[Request], Answer]


def is_loopback(address: str) -> bool:
    """Whether HOST or HOST:PORT names this machine alone."""
    try:
        return not is_exposed(f"http://{address}")
    except ValueError:
        return False


@contextmanager
def serving_web(
    address: str,
    *,
    alive: Callable[[], bool],
    ready: Callable[[], bool],
    figures: Callable[[], Iterable[ClusterFigures]],
    fleet: Callable[[], Fleet] | None = None,
    page: Pages | None = None,
    deadline: float = DEADLINE,
) -> Iterator[str]:
    """Answer on `address` ("127.0.0.1:9090"; port 0 for a free one) while inside; yields the real address.

    Args:
        address: host and port; a host of IPv6 in brackets.
        alive: whether the manager works, for `/healthz`.
        ready: whether it can start runs, for `/readyz` and a metric.
        figures: what `/metrics` reports; called in another thread.
        fleet: the findings, likewise.
        page: answers for the status page. None: it is off.
        deadline: how long a client may take to send its request, and to read the answer, in seconds.

    Raises ConfigurationError when the address is not one, or is in use.
    """
    host, _, port = address.rpartition(":")
    try:
        kind = _Server6 if host.startswith("[") else _Server
        server = kind((host.strip("[]"), int(port)), _pages(alive, ready, figures, fleet, page), deadline)
    except (OSError, ValueError, OverflowError) as error:
        why = error.strerror if isinstance(error, OSError) and error.strerror else "expected HOST:PORT"
        raise ConfigurationError(
            f"listen on {address}", why, hint="choose another address with --listen"
        ) from error
    thread = threading.Thread(target=server.serve_forever, name="web", daemon=True)
    thread.start()
    try:
        bound, number = server.server_address[:2]
        yield f"[{bound!s}]:{number}" if kind is _Server6 else f"{bound!s}:{number}"
    finally:
        server.shutdown()
        server.server_close()


def _pages(
    alive: Callable[[], bool],
    ready: Callable[[], bool],
    figures: Callable[[], Iterable[ClusterFigures]],
    fleet: Callable[[], Fleet] | None,
    status_page: Pages | None,
) -> Pages:
    def page(request: Request) -> Answer:
        match request.path:
            case "/" | "/cluster" if status_page is not None:
                return status_page(request)
            case "/healthz":
                return _probe("ok" if alive() else "", "the manager's loop is not running")
            case "/readyz":
                no = "the manager is starting or stopping, or cannot write its state"
                return _probe("ready" if ready() else "", no)
            case "/metrics":
                try:
                    body = exposition(figures, ready=ready(), fleet=fleet() if fleet else None)
                    return Answer(HTTPStatus.OK, body, METRICS)
                except BaoBackupError as error:
                    return Answer(HTTPStatus.INTERNAL_SERVER_ERROR, f"{error.message}\n".encode())
        more = b"the status page is at /" if status_page else b"--page adds the status page"
        return Answer(HTTPStatus.NOT_FOUND, b"there are /healthz, /readyz and /metrics; %b\n" % more)

    return page


def _probe(yes: str, no: str) -> Answer:
    return Answer(HTTPStatus.OK if yes else HTTPStatus.SERVICE_UNAVAILABLE, f"{yes or no}\n".encode())


class _Server(ThreadingMixIn, TCPServer):
    allow_reuse_address = True
    daemon_threads = True
    request_queue_size = 128

    def __init__(self, address: tuple[str, int], page: Pages, deadline: float) -> None:
        self.page = page
        self.deadline = deadline
        self._free = threading.BoundedSemaphore(CONNECTIONS)
        super().__init__(address, _Connection)

    def process_request(self, request: socket.socket | tuple[bytes, socket.socket], client: object) -> None:
        if not self._free.acquire(blocking=False):
            self.shutdown_request(request)
            return
        try:
            super().process_request(request, client)
        except BaseException:
            self._free.release()
            raise

    def process_request_thread(
        self, request: socket.socket | tuple[bytes, socket.socket], client: object
    ) -> None:
        try:
            super().process_request_thread(request, client)
        finally:
            self._free.release()

    def handle_error(self, request: object, client: object) -> None:
        """Log nothing: clients that disconnect early, or send invalid data, must not fill the log."""


class _Server6(_Server):
    address_family = socket.AF_INET6


class _Connection(BaseRequestHandler):
    server: _Server
    request: socket.socket

    def handle(self) -> None:
        """Read one request and answer it. HTTP/1.0 closes the connection afterwards."""
        request = _read_request(self.request, time.monotonic() + self.server.deadline)
        if request.method in {"GET", "HEAD"}:
            answer = self.server.page(request)
        else:
            answer = Answer(HTTPStatus.BAD_REQUEST, b"expected a GET request of HTTP/1\n")
        head = (
            f"HTTP/1.0 {answer.status.value} {answer.status.phrase}\r\nContent-Type: {answer.kind}\r\n"
            f"Content-Length: {len(answer.body)}\r\nConnection: close\r\n"
        )
        head += "".join(f"{line}\r\n" for line in (*answer.headers, ""))
        self.request.settimeout(self.server.deadline)  # limits the whole call of `sendall`
        with suppress(OSError):
            self.request.sendall(head.encode() + (b"" if request.method == "HEAD" else answer.body))


def _read_request(connection: socket.socket, deadline: float) -> Request:
    """Read a request; an empty one if it is invalid or too long.

    Raises TimeoutError at the deadline, however slowly the client sends.
    """
    received = b""
    while b"\r\n\r\n" not in received and b"\n\n" not in received:
        left = deadline - time.monotonic()
        if left <= 0:
            raise TimeoutError
        connection.settimeout(left)
        chunk = connection.recv(4096)
        received += chunk
        if not chunk or len(received) > LONGEST_REQUEST:
            return Request()
    words = received.partition(b"\n")[0].decode("latin-1").split()
    if len(words) != 3 or not words[2].startswith("HTTP/1."):
        return Request()
    path, _, query = words[1].partition("?")
    host = _HOST.search(received.decode("latin-1"))
    return Request(words[0], path, query, host[1] if host else "")
