"""Serves one connection of the HTTP proxy: reads each call, forwards it, and injects any fault."""

import contextlib
import json
import select
import socket
import threading
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from http.client import HTTPConnection, HTTPException, HTTPResponse
from http.server import BaseHTTPRequestHandler
from socketserver import BaseServer
from typing import Any, Protocol

from tests.harness.process import PatientEvent
from tests.harness.proxies.calls import IN_BODY, Call, CallFault, CallFaultKind, classify

PIECE = 64 << 10
#: Headers that belong to a connection rather than to a message.
#: https://www.rfc-editor.org/rfc/rfc9110#section-7.6.1
OF_CONNECTION = frozenset(
    {"connection", "keep-alive", "transfer-encoding", "te", "trailer", "upgrade", "expect"}
)
_AFTERWARDS = (CallFaultKind.LOSE, CallFaultKind.HANG_UP, CallFaultKind.FAIL_LATE, CallFaultKind.WATCH)


@dataclass
class Seen:
    """A received call. `status` is that of the response to the client, or None if none was sent."""

    call: Call
    method: str
    target: str
    status: int | None = None


class Round:
    """The faults that were set together, and the number of calls that each has matched."""

    #: Whether a connection to the server is reused for several calls. Reuse can fail, because MinIO resets
    #: the connection after a failed precondition.
    reuses = True

    def __init__(self, faults: tuple[CallFault, ...] = ()) -> None:
        self._counts = dict.fromkeys(faults, 0)
        self._lock = threading.Lock()
        self.released = threading.Event()
        self.reached = PatientEvent()
        #: The full length of the last response body into which a fault was injected.
        self.length = 0

    def take(self, call: Call, path: str) -> CallFault | None:
        """Count this call, and return the first fault that applies to it."""
        with self._lock:
            chosen = None
            for fault in self._counts:
                if fault.call in (None, call) and path.partition("?")[0].endswith(fault.suffix):
                    self._counts[fault] += 1
                    if chosen is None and fault.applies_to(self._counts[fault]):
                        chosen = fault
            return chosen


class ConnectionEnd(Exception):  # noqa: N818 - not an error
    """Raised to close the client's connection, either with a reset or cleanly."""

    def __init__(self, *, reset: bool) -> None:
        super().__init__()
        self.reset = reset


class Proxy(Protocol):
    """The interface that a `Relay` needs from its proxy."""

    round: Round
    seen: list[Seen]

    def connect(self) -> HTTPConnection:
        """Return a new connection to the server."""
        ...

    def refuse(self, call: Call, path: str, headers: Mapping[str, str], /) -> CallFault | None:
        """Return the response to send instead of forwarding the call, or None to forward it."""
        ...


class Relay(BaseHTTPRequestHandler):
    """Serves one connection until it closes. Raises ConnectionEnd if a fault closes it."""

    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True  # otherwise each body is sent 40 ms after its headers

    def __init__(self, proxy: Proxy, sock: socket.socket, address: Any, server: BaseServer) -> None:
        self._proxy = proxy
        self._upstream: HTTPConnection | None = None
        super().__init__(sock, address, server)

    def finish(self) -> None:
        """Close the connection to the server along with the client's."""
        if self._upstream:
            self._upstream.close()
        with contextlib.suppress(OSError):
            super().finish()

    def relay(self) -> None:
        """Forward one call to the server, and its response to the client."""
        turn = self._proxy.round
        seen = Seen(classify(self.command, self.path), self.command, self.path)
        self._proxy.seen.append(seen)
        fault = turn.take(seen.call, self.path)
        if fault and fault.kind is CallFaultKind.DROP:
            self._read_body(fault.at)
            turn.reached.set()
            raise ConnectionEnd(reset=True)
        body = self._read_body()
        if fault and self._inject_request_fault(fault, turn, seen):
            return
        if refusal := self._proxy.refuse(seen.call, self.path, dict(self.headers.items())):
            self._answer_error(refusal, seen)
            return
        try:
            response = self._forward(body)
        except (OSError, HTTPException) as error:
            raise ConnectionEnd(reset=True) from error
        if fault and fault.kind in _AFTERWARDS:
            turn.reached.set()
            if fault.kind is CallFaultKind.FAIL_LATE:
                response.read()
                self._answer_error(fault, seen)
                return
            if fault.kind is not CallFaultKind.WATCH:
                raise ConnectionEnd(reset=fault.kind is CallFaultKind.LOSE)
        seen.status = response.status
        self._answer(response, fault if fault and fault.kind in IN_BODY else None, turn)

    do_GET = do_HEAD = do_PUT = do_POST = do_DELETE = relay  # noqa: N815 - the base class's names

    def log_message(self, *_: object) -> None:
        """Do nothing: `seen` is the log."""

    # --- the request ---------------------------------------------------------------------------

    def _read_body(self, fraction: float = 1.0) -> bytes:
        length = self.headers.get("Content-Length")
        if length is not None:
            return self.rfile.read(int(int(length) * fraction))
        if self.headers.get("Transfer-Encoding", "").lower() != "chunked":
            return b""
        body = bytearray()
        while size := int(self.rfile.readline().split(b";")[0], 16):
            body += self.rfile.read(size)
            self.rfile.readline()
        while self.rfile.readline().strip():
            pass
        return bytes(body)

    def _inject_request_fault(self, fault: CallFault, turn: Round, seen: Seen) -> bool:
        """Inject a fault that precedes forwarding. Returns whether the proxy has already responded."""
        match fault.kind:
            case CallFaultKind.ANSWER:
                turn.reached.set()
                self._answer_error(fault, seen)
                return True
            case CallFaultKind.HOLD:
                turn.reached.set()
                self._wait(turn.released, None)
            case CallFaultKind.DELAY:
                turn.reached.set()
                self._wait(turn.released, fault.seconds)
        return False

    def _answer_error(self, fault: CallFault, seen: Seen) -> None:
        seen.status = fault.status
        if fault.body:
            kind, body = "application/json", fault.body
        elif self.path.startswith("/v1/"):
            kind, body = "application/json", json.dumps({"errors": [fault.code]}).encode()
        else:
            text = f"<Code>{fault.code}</Code><Message>{fault.message}</Message>"
            kind, body = "application/xml", f"<Error>{text}</Error>".encode()
        self.send_response_only(fault.status)
        self.send_header("Content-Type", kind)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        if self.command != "HEAD":
            self.wfile.write(body)

    def _forward(self, body: bytes) -> HTTPResponse:
        if self._upstream is None:
            self._upstream = self._proxy.connect()
        upstream = self._upstream
        if not self._proxy.round.reuses:
            upstream.close()  # the next request reconnects
        upstream.putrequest(self.command, self.path, skip_host=True, skip_accept_encoding=True)
        for name, value in self.headers.items():
            # Keep the client's Host header, because it is part of an S3 request's signature.
            if name.lower() not in OF_CONNECTION | {"content-length"}:
                upstream.putheader(name, value)
        if body or self.command in ("PUT", "POST"):
            upstream.putheader("Content-Length", str(len(body)))
        upstream.endheaders(body)
        return upstream.getresponse()

    # --- the response --------------------------------------------------------------------------

    def _answer(self, response: HTTPResponse, fault: CallFault | None, turn: Round) -> None:
        self.send_response_only(response.status, response.reason)
        bodiless = self.command == "HEAD" or response.status in (204, 304)
        length = response.getheader("Content-Length")
        whole = response.read() if fault and not bodiless else b""
        if fault and fault.kind is CallFaultKind.END_EARLY and length is not None:
            length = str(int(len(whole) * fault.at))
        for name, value in response.getheaders():
            if name.lower() not in OF_CONNECTION | {"content-length"}:
                self.send_header(name, value)
        if length is not None:
            self.send_header("Content-Length", length)
        elif not bodiless:
            self.send_header("Transfer-Encoding", "chunked")
        self.end_headers()
        if bodiless:
            response.read()
            return
        pieces = self._spoil(whole, fault, turn) if fault else self._pieces(response)
        for piece in pieces:
            self.wfile.write(piece if length is not None else b"%x\r\n%b\r\n" % (len(piece), piece))
        if length is None:
            self.wfile.write(b"0\r\n\r\n")

    def _pieces(self, response: HTTPResponse) -> Iterator[bytes]:
        """Yield the body in pieces. If the server cuts it short, close the client's connection too."""
        expected = response.length
        passed = 0
        try:
            while piece := response.read1(PIECE):
                passed += len(piece)
                yield piece
        except HTTPException as error:
            raise ConnectionEnd(reset=False) from error
        if expected is not None and passed < expected:
            raise ConnectionEnd(reset=False)
        response.close()  # read1 leaves it open, which would block the connection's next call

    def _spoil(self, body: bytes, fault: CallFault, turn: Round) -> Iterator[bytes]:
        """Yield the body in pieces, with the fault injected."""
        turn.length = len(body)
        place = int(len(body) * fault.at)
        if fault.kind is CallFaultKind.FLIP:
            place = min(place, len(body) - 1)
            body = body[:place] + bytes([body[place] ^ 1]) + body[place + 1 :]
        yield from _cut(body[:place])
        turn.reached.set()
        match fault.kind:
            case CallFaultKind.RESET:
                raise ConnectionEnd(reset=True)
            case CallFaultKind.CLOSE:
                raise ConnectionEnd(reset=False)
            case CallFaultKind.END_EARLY:
                return
            case CallFaultKind.STALL:
                self._wait(turn.released, None)
        yield from _cut(body[place:])

    def _wait(self, released: threading.Event, seconds: float | None) -> None:
        """Wait until the call is released, `seconds` have passed, or the client disconnects."""
        rounds = 0
        while not released.wait(0.05) and (seconds is None or rounds * 0.05 < seconds):
            rounds += 1
            # A client sends nothing while it awaits a response, so a readable socket means that it is
            # disconnecting.
            if select.select([self.connection], [], [], 0)[0]:
                raise ConnectionEnd(reset=True)


def _cut(body: bytes) -> Iterator[bytes]:
    return (body[start : start + PIECE] for start in range(0, len(body), PIECE))
