"""A network link on loopback that delays each request, and may limit the rate of each connection.

It forwards TLS without decrypting it, and the bytes stay in the kernel, so it takes little CPU time from the
contenders.
"""

import fcntl
import os
import socket
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import replace
from math import inf
from socketserver import BaseRequestHandler, ThreadingTCPServer
from threading import Thread
from typing import Any

from bench.places import Bucket
from bench.plan import KIB

#: The seconds by which each request to a distant store is delayed.
LATENCY = 0.05
#: The most bytes that are forwarded at once.
PIECE = 256 * KIB
#: How many seconds a transfer may catch up on. Without that, each late wake-up would lower the rate.
SLACK = 0.02


@contextmanager
def behind_link(bucket: Bucket, rate: float = inf) -> Iterator[Bucket]:
    """Yield the bucket as reached over a link, with `rate` bytes per second for each connection."""
    with link(bucket.minio.port, rate) as port:
        yield replace(bucket, url=f"https://127.0.0.1:{port}")


@contextmanager
def link(port: int, rate: float) -> Iterator[int]:
    """Yield a port that leads to `port`. Leaving the context waits until the clients have disconnected."""
    with _Listener(port, rate) as listener:
        Thread(target=listener.serve_forever, args=[0.05]).start()
        try:
            yield listener.server_address[1]
        finally:
            listener.shutdown()


class _Listener(ThreadingTCPServer):
    """Accepts connections, and forwards each in threads of its own."""

    request_queue_size = 128

    def __init__(self, port: int, rate: float) -> None:
        self._port, self._rate = port, rate
        super().__init__(("127.0.0.1", 0), BaseRequestHandler)

    def finish_request(self, request: Any, client_address: Any) -> None:  # noqa: ARG002 - as in the base
        with socket.create_connection(("127.0.0.1", self._port)) as server:
            _Connection(request, server, self._rate).forward()


class _Connection:
    """A client and a server that take turns to send, as in HTTP/1.1.

    Each turn of the client is delayed, so a TLS handshake costs a round trip too.
    """

    def __init__(self, client: socket.socket, server: socket.socket, rate: float) -> None:
        self._client, self._server, self._rate = client, server, rate
        self._sender: socket.socket | None = None

    def forward(self) -> None:
        """Forward both directions until one side disconnects."""
        requests = Thread(target=self._pump, args=(self._client, self._server, LATENCY))
        requests.start()
        self._pump(self._server, self._client, 0)
        requests.join()

    def _pump(self, source: socket.socket, sink: socket.socket, delay: float) -> None:
        with suppress(OSError), _pipe() as (outlet, inlet):
            sink.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            due = 0.0
            while count := os.splice(source.fileno(), inlet, PIECE):
                now = time.monotonic()
                begins = max(due, now - SLACK) if self._sender is source else now + delay
                self._sender, due = source, begins + count / self._rate
                time.sleep(max(due - now, 0))
                while count:
                    count -= os.splice(outlet, sink.fileno(), count)
        with suppress(OSError):
            sink.shutdown(socket.SHUT_RDWR)  # also ends the other direction, which reads from `sink`


@contextmanager
def _pipe() -> Iterator[tuple[int, int]]:
    outlet, inlet = os.pipe()
    try:
        with suppress(PermissionError):  # a user with many pipes keeps the default size
            fcntl.fcntl(inlet, fcntl.F_SETPIPE_SZ, PIECE)
        yield outlet, inlet
    finally:
        os.close(outlet)
        os.close(inlet)
