"""The HTTP or HTTPS server of one development node, which listens on loopback.

`serve_development` runs a single node until it is stopped, and prints how to log in.
"""

import contextlib
import socket
import ssl
import tempfile
import threading
import time
from collections.abc import Callable, Iterator
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from types import TracebackType
from typing import IO, Self, cast

import msgspec

from bao_backup.adapters.devserver.handlers import handle_request
from bao_backup.adapters.devserver.http import Request, Response
from bao_backup.adapters.devserver.state import SNAPSHOT_PATH, DevelopmentCluster, DevelopmentNode

LOOPBACK = "127.0.0.1"
#: As large as the chunks of a real server.
_CHUNK_BYTES = 32 << 10
_MAX_BUFFERED_BYTES = 1 << 20


class DevelopmentServer:
    """Serves one node of `cluster`. It can be stopped, and started again on the same port.

    Args:
        cluster: the state, shared with the servers of the other nodes.
        number: which of the cluster's nodes this is.
        port: 0 for a free one.
        certificate: PEM file with the certificate (chain); None for plain HTTP.
        key: PEM file with its key.
    """

    def __init__(
        self,
        cluster: DevelopmentCluster,
        number: int = 0,
        *,
        port: int = 0,
        certificate: Path | None = None,
        key: Path | None = None,
    ) -> None:
        self.cluster = cluster
        self.node = cluster.nodes[number]
        #: The speed of snapshots, in bytes per second; 0: no limit.
        self.rate = 0
        self._port = port
        self._tls_context = None
        if certificate is not None:
            self._tls_context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            self._tls_context.load_cert_chain(certificate, key)
        self._listener: _Listener | None = None

    @property
    def address(self) -> str:
        """The server's URL."""
        return f"{'https' if self._tls_context else 'http'}://{LOOPBACK}:{self._port}"

    def start(self) -> None:
        """Start listening, and join the cluster."""
        self._listener = _Listener(self.cluster, self.node, self._port, self._tls_context, self)
        self._port = self._listener.server_address[1]
        self.cluster.start(self.node, self.address)
        threading.Thread(target=self._listener.serve_forever, args=(0.05,), daemon=True).start()

    def stop(self) -> None:
        """Leave the cluster and close all connections, as if the process had ended."""
        listener, self._listener = self._listener, None
        if listener is not None:
            self.cluster.stop(self.node)
            listener.shutdown()
            listener.server_close()
            listener.close_connections()

    def __enter__(self) -> Self:
        self.start()
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self.stop()


class _Listener(ThreadingHTTPServer):
    daemon_threads = True
    request_queue_size = 64

    def __init__(
        self,
        cluster: DevelopmentCluster,
        node: DevelopmentNode,
        port: int,
        context: ssl.SSLContext | None,
        server: DevelopmentServer,
    ) -> None:
        super().__init__((LOOPBACK, port), _Handler)
        self.cluster = cluster
        self.node = node
        self.context = context
        self.server = server
        self._connections: set[socket.socket] = set()
        self._lock = threading.Lock()

    # `request` is always a socket, since this is not a datagram server.
    def finish_request(self, request: object, client_address: object) -> None:
        """Serve a connection in its own thread, since a TLS handshake may be slow."""
        connection = cast("socket.socket", request)
        with self._lock:
            self._connections.add(connection)
        try:
            if self.context is None:
                _Handler(connection, client_address, self)
                return
            with self.context.wrap_socket(connection.dup(), server_side=True) as secured:
                _Handler(secured, client_address, self)
        finally:
            with self._lock:
                self._connections.discard(connection)

    def handle_error(self, request: object, client_address: object) -> None:
        """Ignore clients that disconnect or reject the certificate."""

    def close_connections(self) -> None:
        """Close the open connections."""
        with self._lock:
            for connection in self._connections:
                with contextlib.suppress(OSError):
                    connection.shutdown(socket.SHUT_RDWR)


class _Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True
    timeout = 60
    server: _Listener

    def do_GET(self) -> None:
        self._serve()

    do_PUT = do_POST = do_GET  # noqa: N815 - http.server's naming

    def log_message(self, format: str, *arguments: object) -> None:  # noqa: A002 - the base class' name
        """Log nothing: paths may contain the names of secrets."""

    def _serve(self) -> None:
        with tempfile.SpooledTemporaryFile(_MAX_BUFFERED_BYTES) as content:
            self._read_body(content)
            path = self.path.partition("?")[0].removeprefix("/v1/")
            token = self.headers.get("X-Vault-Token", "")
            wrap_ttl = self.headers.get("X-Vault-Wrap-TTL", "")
            request = Request(self.command, path, token, content, wrap_ttl)
            term = self.server.cluster.term
            response = handle_request(self.server.cluster, self.server.node, request)
            if response.stream is None:
                self._send(response)
            else:
                self._stream(response.stream, term)

    def _read_body(self, content: IO[bytes]) -> None:
        if self.headers.get("Transfer-Encoding", "").lower() == "chunked":
            while size := int(self.rfile.readline(), 16):
                content.write(self.rfile.read(size))
                self.rfile.readline()
            self.rfile.readline()
        else:
            remaining = int(self.headers.get("Content-Length") or 0)
            while remaining and (part := self.rfile.read(min(remaining, _MAX_BUFFERED_BYTES))):
                content.write(part)
                remaining -= len(part)
        content.seek(0)

    def send_response(self, code: int, message: str | None = None) -> None:
        """Start a response without a `Server` header, like OpenBao: that header would indicate a proxy."""
        self.send_response_only(code, message)
        self.send_header("Date", self.date_time_string())

    def _send(self, response: Response) -> None:
        body = msgspec.json.encode(response.body) + b"\n" if response.body is not None else b""
        self.send_response(response.status)
        self.send_header("Cache-Control", "no-store")
        self.send_header("Content-Type", "application/json")
        if response.location:
            self.send_header("Location", response.location)
        if response.status != 204:
            self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def _stream(self, archive: Iterator[bytes], term: int) -> None:
        """Send an archive at the server's rate limit. Abort if the node stops leading in Raft term `term`."""
        self.send_response(200)
        for name, value in (
            ("Cache-Control", "no-store"),
            ("Content-Disposition", "attachment"),
            ("Content-Type", "application/gzip"),
            ("Transfer-Encoding", "chunked"),
        ):
            self.send_header(name, value)
        self.end_headers()
        self.close_connection = True
        started = time.monotonic()
        sent = 0
        for piece in _split_chunks(archive):
            if not self.server.cluster.leads(self.server.node, term):
                return
            self.wfile.write(b"%x\r\n%b\r\n" % (len(piece), piece))
            sent += len(piece)
            self._limit_rate(started, sent, term)
        self.wfile.write(b"0\r\n\r\n")

    def _limit_rate(self, started: float, sent: int, term: int) -> None:
        """Sleep until the average speed of a transfer is within the server's rate limit.

        `sent` is the number of bytes sent since the monotonic time `started`. Returns early if the limit is
        lifted, or if the node is no longer the leader of Raft term `term`.
        """
        owner = self.server.server
        while owner.rate and self.server.cluster.leads(self.server.node, term):
            delay = started + sent / owner.rate - time.monotonic()
            if delay <= 0:
                return
            time.sleep(min(delay, 0.02))


def _split_chunks(archive: Iterator[bytes]) -> Iterator[bytes]:
    for part in archive:
        for start in range(0, len(part), _CHUNK_BYTES):
            yield part[start : start + _CHUNK_BYTES]


def serve_development(
    *,
    print_line: Callable[[str], None],
    stop: threading.Event,
    port: int = 8200,
    padding: int = 0,
    rate: int = 0,
    certificate: Path | None = None,
    key: Path | None = None,
) -> None:
    """Serve one node on loopback until `stop` is set.

    Args:
        print_line: prints a line.
        stop: stops the server.
        port: 0 for a free one.
        padding: how many bytes of filler records to add to each snapshot.
        rate: the speed of snapshots, in bytes per second; 0: no limit.
        certificate: PEM file with the TLS certificate; None for plain HTTP.
        key: PEM file with the certificate's private key.
    """
    cluster = DevelopmentCluster(padding=padding)
    server = DevelopmentServer(cluster, port=port, certificate=certificate, key=key)
    server.rate = rate
    with server:
        for line in login_instructions(server):
            print_line(line)
        stop.wait()


def login_instructions(server: DevelopmentServer) -> list[str]:
    """Return lines that show the server's address and credentials, which last until it stops."""
    cluster = server.cluster
    user, password = next(iter(cluster.logins.users.items()))
    role_id, secret_id = next(iter(cluster.logins.app_roles.items()))
    return [
        (
            f"development server at {server.address}: not OpenBao, but a subset of its API for trying "
            "bao-backup offline"
        ),
        "  it stores nothing on disk; do not put real secrets in it",
        f"  root token   {cluster.root_token}",
        f"  unseal key   {cluster.unseal_key}",
        f"  userpass     {user} / {password}",
        f"  to restore   restore / {cluster.logins.users['restore']} (userpass)",
        f"  approle      role_id {role_id}, secret_id {secret_id}",
        f"  a snapshot   curl -H 'X-Vault-Token: ...' {server.address}/v1/{SNAPSHOT_PATH} -o dev.snap",
    ]
