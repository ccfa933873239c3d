"""A server for testing clients: it sends exactly the bytes that a test specifies."""

import contextlib
import socket
import ssl
import struct
import threading
import time
from collections.abc import Callable, Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from enum import StrEnum

from tests.harness.process import wait_until
from tests.harness.running import Running

HEALTHY = b'{"initialized":true,"sealed":false,"standby":false,"version":"2.4.4"}'
GZIP_HEAD = b"HTTP/1.1 200 OK\r\nContent-Type: application/gzip\r\n"
CHUNKED = GZIP_HEAD + b"Transfer-Encoding: chunked\r\n\r\n"
#: Responses that arrive in tiny pieces, keyed by the part that never completes. Each piece resets the
#: socket's timeout.
DRIPPING = {
    "header": (GZIP_HEAD + b"Server: ", *[b"x"] * 150),
    "body": (GZIP_HEAD + b"Content-Length: 1000\r\n\r\n", *[b"x"] * 150),
    "chunk size": (CHUNKED, *[b"0"] * 150),
}


class End(StrEnum):
    """What happens to the connection after the last byte."""

    CLOSE = "close"
    RESET = "reset"
    HOLD = "hold"  # open and silent, until the server stops


@dataclass(frozen=True)
class Script:
    """The bytes to send, with a pause after each piece."""

    pieces: tuple[bytes, ...]
    end: End = End.CLOSE
    pause: float = 0.0
    #: How many bytes of the request's body to read before responding. None means the whole body.
    reads: int | None = None


@dataclass(frozen=True)
class Seen:
    """A request that the server received."""

    method: str
    path: str
    headers: dict[str, str]
    body: bytes = field(repr=False, default=b"")


def reply(status: int, body: bytes = b"", *headers: str) -> Script:
    """Return the script of a complete response with a Content-Length."""
    length = f"Content-Length: {len(body)}"
    lines = [f"HTTP/1.1 {status} Status", length, "Connection: close", *headers, "", ""]
    return Script(("\r\n".join(lines).encode() + body,))


class ScriptedServer(Running):
    """Listens on loopback; answers each path with its script, and all others with an empty 404."""

    def __init__(
        self,
        scripts: Mapping[str, Script],
        context: ssl.SSLContext | None = None,
        *,
        host: str = "127.0.0.1",
        port: int = 0,
    ) -> None:
        self.scripts = dict(scripts)
        self.seen: list[Seen] = []
        self._context = context
        self._ended = threading.Event()
        self._listener = socket.create_server((host, port))
        self.port: int = self._listener.getsockname()[1]
        self._threads = [threading.Thread(target=self._accept, daemon=True)]
        self._open: list[socket.socket] = []

    @property
    def url(self) -> str:
        """The server's base URL."""
        return f"{'https' if self._context else 'http'}://127.0.0.1:{self.port}"

    @property
    def posted(self) -> list[Seen]:
        """The received requests whose method is not GET."""
        return [each for each in self.seen if each.method != "GET"]

    @property
    def calls(self) -> list[Seen]:
        """The received requests, without the health and leader probes."""
        return [each for each in self.seen if each.path not in ("/v1/sys/health", "/v1/sys/leader")]

    @contextlib.contextmanager
    def when_called(self, act: Callable[[], None]) -> Iterator[None]:
        """Run `act` in another thread as soon as the first of `calls` arrives."""

        def wait_and_act() -> None:
            wait_until("a call", lambda: bool(self.calls), seconds=15)
            act()

        with ThreadPoolExecutor(1) as pool:
            done = pool.submit(wait_and_act)
            yield
            done.result()

    def _accept(self) -> None:
        with contextlib.suppress(OSError):
            while True:
                connection, _ = self._listener.accept()
                self._open.append(connection)
                thread = threading.Thread(target=self._serve, args=(connection,), daemon=True)
                self._threads.append(thread)
                thread.start()

    def _serve(self, connection: socket.socket) -> None:
        with contextlib.suppress(OSError), contextlib.ExitStack() as stack:
            stack.callback(connection.close)
            secured = connection
            if self._context is not None:
                secured = stack.enter_context(self._context.wrap_socket(connection, server_side=True))
            with secured.makefile("rb") as lines:
                request_line = lines.readline().split()
                if len(request_line) != 3 or not request_line[2].startswith(b"HTTP/"):
                    return  # not HTTP: a certificate probe, or a TLS handshake on a plain port
                method, path = request_line[0].decode(), request_line[1].decode()
                headers = {}
                while (line := lines.readline().strip()) and b":" in line:
                    name, _, value = line.decode().partition(":")
                    headers[name.lower()] = value.strip()
                script = self.scripts.get(path, reply(404))
                size = int(headers.get("content-length", "0"))
                body = lines.read(size if script.reads is None else min(size, script.reads))
            self.seen.append(Seen(method, path, headers, body))
            self._play(secured, script)

    def _play(self, connection: socket.socket, script: Script) -> None:
        for piece in script.pieces:
            connection.sendall(piece)
            time.sleep(script.pause)
        if script.end is End.HOLD:
            self._ended.wait()
        if script.end is End.RESET:
            connection.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))

    def start(self) -> None:
        """Accept connections."""
        self._threads[0].start()

    def stop(self) -> None:
        """Stop listening."""
        self._ended.set()
        for each in (self._listener, *self._open):
            with contextlib.suppress(OSError):
                each.shutdown(socket.SHUT_RDWR)
        self._listener.close()
        for thread in list(self._threads):
            thread.join(5)
