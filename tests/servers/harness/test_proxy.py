"""Tests of each fault of the harness's TCP proxy."""

import hashlib
import socket
import threading
import time
from collections.abc import Iterator
from contextlib import suppress

import pytest
from tests.harness.ports import free_ports
from tests.harness.process import PatientEvent, wait_until
from tests.harness.proxies.tcp_proxy import ByteFault, ByteFaultKind, TcpProxy, Way

CONTENT = hashlib.shake_256(b"content").digest(4 << 20)


class Source:
    """A server that sends CONTENT to each client, and then reads until the client closes."""

    def __init__(self) -> None:
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.url = f"tcp://127.0.0.1:{self.listener.getsockname()[1]}"
        self.received = 0
        self.broken = PatientEvent()
        threading.Thread(target=self._serve, daemon=True).start()

    def _serve(self) -> None:
        while True:
            try:
                client, _ = self.listener.accept()
            except OSError:
                return
            threading.Thread(target=self._send, args=[client], daemon=True).start()

    def _send(self, client: socket.socket) -> None:
        with client:
            try:
                client.sendall(CONTENT)
                client.shutdown(socket.SHUT_WR)
                while piece := client.recv(1 << 16):
                    self.received += len(piece)
            except OSError:
                self.broken.set()


@pytest.fixture
def source() -> Iterator[Source]:
    """A server that sends CONTENT."""
    source = Source()
    yield source
    with suppress(OSError):  # Linux needs this to interrupt `accept`, and macOS refuses it
        source.listener.shutdown(socket.SHUT_RDWR)
    source.listener.close()


@pytest.fixture
def proxy(source: Source) -> Iterator[TcpProxy]:
    """A proxy in front of `source`."""
    with TcpProxy(source.url) as proxy:
        yield proxy


def connect(proxy: TcpProxy, timeout: float = 60) -> socket.socket:
    """Open a client connection to the proxy."""
    return socket.create_connection(("127.0.0.1", proxy.port), timeout)


def assert_silent(client: socket.socket) -> None:
    """Assert that neither data nor EOF arrives for a moment, and then restore the socket's timeout."""
    timeout = client.gettimeout()
    client.settimeout(0.3)
    with pytest.raises(TimeoutError):
        client.recv(1)
    client.settimeout(timeout)


def read_all(proxy: TcpProxy) -> bytes:
    """Connect to the proxy, and return all data up to EOF."""
    with connect(proxy) as client:
        return read(client)


def read(client: socket.socket, size: int | None = None) -> bytes:
    """Read `size` bytes from a connection, or everything up to EOF."""
    received = bytearray()
    while size is None or len(received) < size:
        piece = client.recv(1 << 16 if size is None else size - len(received))
        if not piece:
            break
        received += piece
    return bytes(received)


def test_a_connection_is_reset_when_no_server_is_behind_the_proxy() -> None:
    """On a busy machine, the reset may arrive before the connection is established."""
    url = f"tcp://127.0.0.1:{free_ports(1)[0]}"
    with TcpProxy(url) as proxy, pytest.raises(ConnectionResetError), connect(proxy) as client:
        client.recv(1)


def test_without_faults_the_tcp_proxy_passes_and_counts_all_bytes_both_ways(
    proxy: TcpProxy, source: Source
) -> None:
    with connect(proxy) as client:
        assert read(client) == CONTENT
        client.sendall(b"x" * 100_000)
    wait_until("the bytes to arrive", lambda: source.received, equals=100_000, seconds=5)
    # The proxy counts bytes after forwarding them, so the count lags behind their arrival.
    wait_until("all to be counted", lambda: proxy.passed[Way.UP] >= 100_000, seconds=5)
    assert proxy.passed == {Way.DOWN: len(CONTENT), Way.UP: 100_000}
    assert proxy.connections == 1


def test_a_close_fault_ends_one_connection_cleanly_at_the_exact_byte(proxy: TcpProxy) -> None:
    """The harness's TCP proxy injects the fault. The next connection receives all data."""
    proxy.set(ByteFault(ByteFaultKind.CLOSE, at=100_001))
    assert read_all(proxy) == CONTENT[:100_001]
    assert proxy.reached.is_set()
    assert read_all(proxy) == CONTENT


def test_a_reset_fault_breaks_the_connection_for_client_and_server(proxy: TcpProxy, source: Source) -> None:
    """The harness's TCP proxy injects the fault."""
    proxy.set(ByteFault(ByteFaultKind.RESET, at=100_001))
    with pytest.raises(ConnectionResetError):
        read_all(proxy)
    assert source.broken.wait(5)


def test_an_upstream_close_fault_cuts_the_clients_data_at_the_exact_byte(
    proxy: TcpProxy, source: Source
) -> None:
    """The harness's TCP proxy injects the fault, so the server receives 5,000 of 6,000 bytes."""
    proxy.set(ByteFault(ByteFaultKind.CLOSE, at=5_000, way=Way.UP))
    with connect(proxy) as client:
        assert read(client) == CONTENT
        client.sendall(b"x" * 6_000)
        assert proxy.reached.wait(5)
    wait_until("the bytes before it to arrive", lambda: source.received, equals=5_000, seconds=5)


def test_a_stall_fault_stops_at_the_exact_byte_and_continues_after_release(proxy: TcpProxy) -> None:
    """The harness's TCP proxy injects the fault into the data from the server."""
    proxy.set(ByteFault(ByteFaultKind.STALL, at=70_000))
    with connect(proxy) as client:
        assert read(client, 70_000) == CONTENT[:70_000]
        assert_silent(client)
        assert proxy.reached.is_set()
        proxy.release()
        assert read(client) == CONTENT[70_000:]


def test_a_stalled_connection_is_reset_when_the_proxy_stops(proxy: TcpProxy, source: Source) -> None:
    proxy.set(ByteFault(ByteFaultKind.STALL, at=70_000))
    with connect(proxy) as client:
        assert proxy.reached.wait(5)
        proxy.go_away()
        with pytest.raises(ConnectionResetError):
            read(client)
    assert source.broken.wait(5)


def test_a_discard_fault_drains_the_server_but_sends_the_client_no_more(proxy: TcpProxy) -> None:
    """The client of the harness's TCP proxy receives neither the remaining bytes nor EOF."""
    proxy.set(ByteFault(ByteFaultKind.DISCARD, at=50_000))
    assert not proxy.reached.is_set()
    with connect(proxy) as client:
        assert read(client, 50_000) == CONTENT[:50_000]
        wait_until("the server's last byte", lambda: proxy.passed[Way.DOWN], equals=len(CONTENT), seconds=30)
        assert_silent(client)
    assert proxy.reached.is_set()


def test_a_throttled_tcp_proxy_delivers_all_bytes_no_faster_than_its_rate(proxy: TcpProxy) -> None:
    proxy.throttle(len(CONTENT) * 2)
    started = time.monotonic()
    assert read_all(proxy) == CONTENT
    assert time.monotonic() - started > 0.45


def test_a_throttled_proxy_applies_backpressure_instead_of_buffering(proxy: TcpProxy) -> None:
    proxy.throttle(100_000)
    with connect(proxy) as client:
        read(client, 50_000)
        assert proxy.passed[Way.DOWN] < 200_000


def test_a_paused_proxy_forwards_nothing_until_it_is_resumed(proxy: TcpProxy) -> None:
    proxy.pause()
    with connect(proxy) as client:
        assert_silent(client)
        proxy.resume()
        assert read(client) == CONTENT


def test_a_stopped_proxy_resets_and_refuses_connections_then_reopens_its_port(proxy: TcpProxy) -> None:
    proxy.throttle(100_000)
    port = proxy.port
    with connect(proxy) as client:
        read(client, 1_000)
        proxy.go_away()
        with pytest.raises(ConnectionResetError):
            read(client)
    with pytest.raises(ConnectionRefusedError):
        connect(proxy)
    proxy.throttle(None)
    proxy.come_back()
    assert proxy.port == port
    assert read_all(proxy) == CONTENT
