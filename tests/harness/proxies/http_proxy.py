"""An HTTP proxy that classifies calls, injects the configured faults, and forwards all other calls.

In front of an https server, it terminates TLS with a certificate from the private CA, and opens a new TLS
connection to the server. A fault can therefore occur anywhere in a body, or between the server's action and
its response.
"""

import contextlib
import socket
import ssl
import struct
import sys
import threading
from collections.abc import Mapping
from http.client import HTTPConnection
from http.server import ThreadingHTTPServer
from socketserver import BaseRequestHandler
from typing import Any

from tests.harness.certificates import Authority
from tests.harness.client import TIMEOUT, connect
from tests.harness.errors import HarnessError
from tests.harness.proxies.calls import Call, CallFault
from tests.harness.proxies.relay import ConnectionEnd, Relay, Round, Seen
from tests.harness.running import Running


class FaultyProxy(Running):
    """A proxy on loopback in front of one server. Faults can be set while it runs."""

    def __init__(self, target: str, authority: Authority | None = None) -> None:
        """`target` is the server's URL. If it is https, both sides use TLS, and `authority` is required."""
        self.target = target
        secure = target.startswith("https:")
        if secure and authority is None:
            raise HarnessError(f"{target} needs an authority for the proxy's certificate")
        self._client_context = authority.client_context() if authority else None
        self.round = Round()
        #: All calls, in order of arrival.
        self.seen: list[Seen] = []
        #: Exceptions raised in the proxy itself. `stop` re-raises the first.
        self.defects: list[BaseException] = []
        self._server = ProxyServer(self, authority.server_context("proxy") if secure and authority else None)
        self.port = self._server.server_port
        self.url = f"{'https' if secure else 'http'}://127.0.0.1:{self.port}"
        self._thread = threading.Thread(target=self._server.serve_forever, args=[0.05], daemon=True)
        self._thread.start()

    @property
    def reached(self) -> threading.Event:
        """An event that is set when the first fault takes effect. Tests wait for it before they continue."""
        return self.round.reached

    def set(self, *faults: CallFault) -> None:
        """Replace all faults with these, and release the held and stalled calls."""
        self.release()
        self.round = Round(faults)

    def release(self) -> None:
        """Let held and stalled calls continue."""
        self.round.released.set()

    def count(self, call: Call) -> int:
        """Return the number of calls of this kind received so far."""
        return sum(seen.call is call for seen in list(self.seen))

    def stop(self) -> None:
        """Close all connections, and re-raise the first exception from the proxy itself."""
        self.release()
        self._server.end()
        self._thread.join()
        if self.defects:
            raise self.defects[0]

    def connect(self) -> HTTPConnection:
        """Return a new connection to the server."""
        return connect(self.target, self._client_context, timeout=300)

    def refuse(self, _call: Call, _path: str, _headers: Mapping[str, str]) -> CallFault | None:
        """Return None, which forwards the call.

        Subclasses return a fault to respond in the server's place.
        """
        return None


class ProxyServer(ThreadingHTTPServer):
    """Accepts connections, and serves each in its own thread."""

    daemon_threads = False
    request_queue_size = 64

    def __init__(self, proxy: FaultyProxy, context: ssl.SSLContext | None) -> None:
        self.proxy = proxy
        self._context = context
        self._open: set[socket.socket] = set()
        self._ending = False
        super().__init__(("127.0.0.1", 0), BaseRequestHandler)

    def finish_request(self, request: Any, client_address: Any) -> None:
        """Serve one connection. The TLS handshake happens here, so that a slow one blocks no other."""
        sock: socket.socket = request
        reset = False
        try:
            if self._context:
                sock.settimeout(TIMEOUT)
                sock = self._context.wrap_socket(sock, server_side=True)
                sock.settimeout(None)
            self._open.add(sock)
            if not self._ending:
                Relay(self.proxy, sock, client_address, self)
        except ConnectionEnd as end:
            reset = end.reset
        except OSError:
            reset = True  # the client disconnected, or does not trust the certificate
        finally:
            self._open.discard(sock)
            end_connection(sock, reset=reset)

    def handle_error(self, request: Any, client_address: Any) -> None:  # noqa: ARG002 - as in the base
        """Record the current exception as a bug in the proxy. Client errors are caught before this."""
        error = sys.exc_info()[1]
        if error is not None:
            self.proxy.defects.append(error)

    def end(self) -> None:
        """Close all connections, and wait for their threads."""
        self._ending = True
        self.shutdown()
        for sock in list(self._open):
            with contextlib.suppress(OSError):
                sock.shutdown(socket.SHUT_RDWR)
        self.server_close()


def end_connection(sock: socket.socket, *, reset: bool) -> None:
    """Close a connection with a reset, or else cleanly, which for TLS starts with a close_notify alert."""
    with contextlib.suppress(OSError, ValueError):
        if reset:
            sock.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
        else:
            sock.settimeout(1)
            if isinstance(sock, ssl.SSLSocket):
                sock.unwrap()
            sock.shutdown(socket.SHUT_WR)
    sock.close()
