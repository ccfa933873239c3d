"""A TCP proxy that slows, stalls, cuts and counts bytes without interpreting them, so TLS works too."""

import contextlib
import itertools
import socket
import struct
import threading
import time
from collections.abc import Callable
from dataclasses import dataclass
from enum import StrEnum
from pathlib import Path
from urllib.parse import urlsplit

from tests.harness.errors import HarnessError
from tests.harness.ports import free_ports
from tests.harness.process import PatientEvent
from tests.harness.running import Running

#: A small buffer makes a server notice quickly that nobody is reading. Otherwise megabytes of a stream would
#: sit in the kernel's buffers, unaffected by whatever happens to the server.
BUFFER = 64 << 10
#: How often a waiting thread checks whether its connection has closed, in seconds.
POLL_INTERVAL = 0.1


class Way(StrEnum):
    """The direction of a transfer: DOWN from the server to the client, or UP to the server."""

    DOWN = "down"
    UP = "up"


class ByteFaultKind(StrEnum):
    """What happens to a connection when it reaches a fault's byte offset."""

    CLOSE = "close"  # closed cleanly in both directions
    RESET = "reset"  # aborted: the other side sees "connection reset by peer"
    STALL = "stall"  # open, but silent until `release`
    DISCARD = "discard"  # the sender's bytes are accepted and discarded, while the receiver keeps waiting


@dataclass(frozen=True)
class ByteFault:
    """A fault that takes effect once a connection has sent `at` bytes in one direction and has more."""

    kind: ByteFaultKind
    at: int
    way: Way = Way.DOWN
    #: How many connections get the fault: the first ones to reach the offset.
    times: int = 1


def _place(url: str) -> tuple[str, int]:
    parts = urlsplit(url)
    if parts.hostname is None or parts.port is None:
        raise HarnessError(f"{url} has no host or no port")
    return parts.hostname, parts.port


class TcpProxy(Running):
    """Listens on a loopback port, and forwards each connection to one server.

    All settings may change while connections are open. The event `reached` is set when a fault first takes
    effect. Tests wait for it before they continue.
    """

    def __init__(
        self, target: str, *others: str, host: str = "127.0.0.1", port: int = 0, path: Path | None = None
    ) -> None:
        """`target` is the server's URL. `url` is the same URL with the proxy's host and port.

        With `others`, the proxy is a load balancer that assigns connections to the servers in turn. Linux
        accepts all of 127.0.0.0/8 as `host`, so several proxies can listen on the same port. With `path`, the
        proxy listens on that Unix socket instead.
        """
        self._targets = itertools.cycle([_place(each) for each in (target, *others)])
        self._scheme = urlsplit(target).scheme
        self._lock = threading.Lock()
        self._listener: socket.socket | None = None
        self._pairs: set[_Pair] = set()
        self._threads: list[threading.Thread] = []
        self._faults: dict[ByteFault, int] = {}
        self._released = threading.Event()
        self._flowing = threading.Event()
        self._flowing.set()
        self._rates: dict[Way, float] = {}
        self.reached = PatientEvent()
        #: The number of connections so far.
        self.connections = 0
        #: The number of bytes forwarded or discarded in each direction.
        self.passed = dict.fromkeys(Way, 0)
        self.host = host
        self.port = port if port or path else free_ports(1)[0]
        self.path = path
        self.come_back()

    @property
    def url(self) -> str:
        """The URL to give to clients."""
        return f"unix://{self.path}" if self.path else f"{self._scheme}://{self.host}:{self.port}"

    # --- injecting faults ----------------------------------------------------------------------

    def set(self, *faults: ByteFault) -> None:
        """Replace all faults with these, and release the stalled connections."""
        with self._lock:
            self._released.set()
            self._faults = {fault: fault.times for fault in faults}
            self._released = threading.Event()
            self.reached = PatientEvent()

    def release(self) -> None:
        """Let stalled connections continue."""
        self._released.set()

    def clear(self) -> None:
        """Remove all faults and rate limits, and let stalled and paused connections continue."""
        self.set()
        self._rates.clear()
        self.resume()

    def throttle(self, bytes_per_second: float | None, way: Way = Way.DOWN) -> None:
        """Limit the rate of each connection. None removes the limit."""
        if bytes_per_second is None:
            self._rates.pop(way, None)
        else:
            self._rates[way] = bytes_per_second

    def pause(self) -> None:
        """Forward nothing on any connection until `resume`."""
        self._flowing.clear()

    def resume(self) -> None:
        """Resume forwarding after `pause`."""
        self._flowing.set()

    def go_away(self) -> None:
        """Simulate a crashed server: refuse new connections, and reset the open ones."""
        with self._lock:
            listener, self._listener = self._listener, None
        if listener:
            # shutdown wakes the thread that waits in accept; close alone does not.
            with contextlib.suppress(OSError):
                listener.shutdown(socket.SHUT_RDWR)
            listener.close()
        self.reset_all()

    def reset_all(self) -> None:
        """Reset the connections that are open now."""
        with self._lock:
            pairs = list(self._pairs)
        for pair in pairs:
            pair.end(reset=True)

    def come_back(self) -> None:
        """Listen again, on the same port or path."""
        if self.path:
            self.path.unlink(missing_ok=True)
            listener = socket.socket(socket.AF_UNIX)
            listener.bind(str(self.path))
        else:
            listener = socket.socket()
            listener.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            listener.bind((self.host, self.port))
        listener.listen(64)
        self._listener = listener
        self._run(self._accept, listener)

    def stop(self) -> None:
        """Close all connections, and wait for their threads."""
        self.go_away()
        self.clear()
        for thread in self._threads:
            thread.join(10)

    # --- forwarding ----------------------------------------------------------------------------

    def _run(self, work: Callable[[socket.socket], None], argument: socket.socket) -> None:
        thread = threading.Thread(target=work, args=[argument], daemon=True)
        self._threads = [each for each in self._threads if each.is_alive()]
        thread.start()
        self._threads.append(thread)

    def _accept(self, listener: socket.socket) -> None:
        while True:
            try:
                client, _ = listener.accept()
            except OSError:
                return
            self._run(self._connect, client)

    def _connect(self, client: socket.socket) -> None:
        server = socket.socket()
        server.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, BUFFER)
        pair = _Pair(client, server)
        try:
            server.connect(next(self._targets))
            client.settimeout(POLL_INTERVAL)
            server.settimeout(POLL_INTERVAL)
        except OSError:
            pair.end(reset=True)
            pair.close()
            return
        with self._lock:
            self._pairs.add(pair)
            self.connections += 1
            if self._listener is None:  # `go_away` was called in the meantime
                pair.end(reset=True)
        up = threading.Thread(target=self._pump, args=(pair, Way.UP), daemon=True)
        up.start()
        self._pump(pair, Way.DOWN)
        up.join()
        with self._lock:
            self._pairs.discard(pair)
        pair.close()

    def _pump(self, pair: _Pair, way: Way) -> None:
        source, sink = (pair.server, pair.client) if way is Way.DOWN else (pair.client, pair.server)
        passed = 0
        try:
            while piece := pair.receive(source):
                passed = self._pass(pair, sink, way, passed, piece)
            if not pair.ended.is_set() and way not in pair.discarded:
                sink.shutdown(socket.SHUT_WR)
        except OSError:
            # Pass a reset from one side on to the other.
            pair.end(reset=True)

    def _pass(self, pair: _Pair, sink: socket.socket, way: Way, passed: int, piece: bytes) -> int:
        view = memoryview(piece)
        while view:
            while not self._flowing.wait(POLL_INTERVAL):
                pair.check()
            fault = self._due(way, passed)
            if fault and not self._cause(pair, fault):
                raise ConnectionAbortedError
            count = self._room(way, passed, len(view))
            if way not in pair.discarded:
                pair.send(sink, view[:count])
            view = view[count:]
            passed += count
            with self._lock:
                self.passed[way] += count
        return passed

    def _room(self, way: Way, passed: int, there: int) -> int:
        """Return how many bytes to send now, at most up to the next fault. Sleeps to enforce a rate limit."""
        with self._lock:
            stops = [fault.at - passed for fault in self._faults if fault.way is way and fault.at > passed]
        count = min([there, *stops])
        rate = self._rates.get(way)
        if rate:
            count = max(1, min(count, int(rate / 20)))
            time.sleep(count / rate)
        return count

    def _due(self, way: Way, passed: int) -> ByteFault | None:
        """Return the fault, if any, for a connection that has transferred `passed` bytes and has more."""
        with self._lock:
            for fault, left in self._faults.items():
                if fault.way is way and fault.at == passed and left > 0:
                    self._faults[fault] = left - 1
                    return fault
        return None

    def _cause(self, pair: _Pair, fault: ByteFault) -> bool:
        """Apply the fault; return whether the connection continues."""
        released = self._released
        self.reached.set()
        match fault.kind:
            case ByteFaultKind.DISCARD:
                pair.discarded.add(fault.way)
                return True
            case ByteFaultKind.STALL:
                while not released.wait(POLL_INTERVAL):
                    pair.check()
                return True
            case _:
                pair.end(reset=fault.kind is ByteFaultKind.RESET)
                return False


class _Pair:
    """A client's connection and the corresponding connection to the server."""

    def __init__(self, client: socket.socket, server: socket.socket) -> None:
        self.client = client
        self.server = server
        self.ended = threading.Event()
        self.discarded: set[Way] = set()

    def check(self) -> None:
        """Raise OSError if the pair has been shut down."""
        if self.ended.is_set():
            raise ConnectionAbortedError

    def receive(self, source: socket.socket) -> bytes:
        """Return the next bytes from `source`, or b"" at the end of the stream."""
        while True:
            self.check()
            try:
                return source.recv(BUFFER)
            except TimeoutError:
                continue

    def send(self, sink: socket.socket, view: memoryview) -> None:
        """Send all these bytes, however slowly the receiver reads."""
        while view:
            self.check()
            with contextlib.suppress(TimeoutError):
                view = view[sink.send(view) :]

    def end(self, *, reset: bool) -> None:
        """Shut down both connections. Any thread may call this.

        For a reset, the sending side stays open until `close` sends the reset, because shutting it down first
        would close the connection cleanly.
        """
        if self.ended.is_set():
            return
        if reset:  # do this first: once `ended` is set, another thread may close the sockets
            for each in (self.client, self.server):
                with contextlib.suppress(OSError):
                    each.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
        self.ended.set()
        for each in (self.client, self.server):
            with contextlib.suppress(OSError):
                each.shutdown(socket.SHUT_RD if reset else socket.SHUT_RDWR)

    def close(self) -> None:
        """Release the sockets. Call this only when no thread uses them any more."""
        self.client.close()
        self.server.close()
