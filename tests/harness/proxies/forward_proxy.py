"""A forward proxy like those of sites without direct internet access: HTTP by full URL, TLS by CONNECT.

Whichever host a client requests, the proxy connects to the one server that it was created for.
"""

import contextlib
import select
import socket
import ssl
import threading
from http.client import HTTPConnection
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import urlsplit

from tests.harness.running import Running

#: A request body larger than this is assumed to be part of a backup.
LARGE = 100_000
_CONNECTION_HEADERS = {"connection", "transfer-encoding", "keep-alive", "proxy-connection", "content-length"}


class ForwardProxy(Running):
    """A forward proxy that listens on loopback."""

    def __init__(self, server: str, context: ssl.SSLContext | None = None) -> None:  # noqa: C901
        """`server` is the URL of the real destination.

        With `context`, clients connect to the proxy by TLS.
        """
        parts = urlsplit(server)
        self._server_address = (parts.hostname or "", parts.port or 80)
        #: Whether the proxy flips one bit of each large request body. CONNECT tunnels are not affected.
        self.spoils = False
        #: The method and the "host:port" of each request received.
        self.destinations: list[tuple[str, str]] = []
        site = self

        class Handler(BaseHTTPRequestHandler):
            protocol_version = "HTTP/1.1"

            def do_GET(self) -> None:
                self._forward()

            def do_PUT(self) -> None:
                self._forward()

            def do_POST(self) -> None:
                self._forward()

            def do_HEAD(self) -> None:
                self._forward()

            def do_DELETE(self) -> None:
                self._forward()

            def do_CONNECT(self) -> None:
                site.destinations.append(("CONNECT", self.path))
                with socket.create_connection(site._server_address) as beyond:
                    self.send_response(200)
                    self.end_headers()
                    _relay(self.connection, beyond)
                self.close_connection = True

            def _forward(self) -> None:
                parts = urlsplit(self.path)
                site.destinations.append((self.command, parts.netloc))
                body = self.rfile.read(int(self.headers.get("Content-Length", "0")))
                if site.spoils and len(body) > LARGE:
                    body = body[:LARGE] + bytes([body[LARGE] ^ 1]) + body[LARGE + 1 :]
                connection = HTTPConnection(*site._server_address, timeout=60)
                headers = {k: v for k, v in self.headers.items() if k.lower() not in _CONNECTION_HEADERS}
                path = parts._replace(scheme="", netloc="").geturl()
                connection.request(self.command, path, body=body or None, headers=headers)
                answer = connection.getresponse()
                content = answer.read()
                connection.close()
                self.send_response(answer.status)
                for name, value in answer.getheaders():
                    if name.lower() not in _CONNECTION_HEADERS:
                        self.send_header(name, value)
                length = answer.getheader("Content-Length") if self.command == "HEAD" else None
                self.send_header("Content-Length", length or str(len(content)))
                self.end_headers()
                self.wfile.write(content)

            def log_message(self, *_words: object) -> None:
                """Write nothing to standard error."""

        self._http = ThreadingHTTPServer(("127.0.0.1", 0), Handler)
        self._http.daemon_threads = True
        if context is not None:
            self._http.socket = context.wrap_socket(self._http.socket, server_side=True)
        self.url = f"{'https' if context else 'http'}://127.0.0.1:{self._http.server_port}"
        self._thread = threading.Thread(target=self._http.serve_forever, args=[0.05], daemon=True)

    def start(self) -> None:
        """Accept connections."""
        self._thread.start()

    def stop(self) -> None:
        """Stop listening."""
        self._http.shutdown()
        self._http.server_close()
        self._thread.join()


def _relay(one: socket.socket, other: socket.socket) -> None:
    """Copy bytes in both directions until one side closes, or both are idle for 60 s."""
    with contextlib.suppress(OSError):
        while True:
            ready, _, _ = select.select([one, other], [], [], 60)
            for each in ready:
                data = each.recv(65536)
                if not data:
                    return
                (other if each is one else one).sendall(data)
            if not ready:
                return
