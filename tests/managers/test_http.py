"""The manager's HTTP server under malformed, oversized and idle requests."""

import socket
import threading
from collections.abc import Iterator
from contextlib import ExitStack, suppress

import pytest
from tests.harness.client import TIMEOUT
from tests.harness.process import wait_until

from bao_backup.managers.http import MAX_CONNECTIONS, MAX_REQUEST_BYTES, serve_http


@pytest.fixture
def address(request: pytest.FixtureRequest) -> Iterator[tuple[str, int]]:
    """The address of a ready manager's HTTP server. An indirect parameter sets its request deadline."""
    ready = {"alive": lambda: True, "ready": lambda: True}
    deadline = getattr(request, "param", 2 * TIMEOUT)
    with serve_http("127.0.0.1:0", **ready, read_metrics=list, deadline=deadline) as found:
        host, _, port = found.rpartition(":")
        yield host, int(port)


def send_request(
    address: tuple[str, int], request: bytes = b"GET /healthz HTTP/1.1\r\nHost: a\r\n\r\n"
) -> bytes:
    """Send raw bytes to the server, and return the whole response."""
    with socket.create_connection(address, timeout=TIMEOUT) as connection:
        connection.sendall(request)
        found = b""
        while chunk := connection.recv(4096):
            found += chunk
    return found


@pytest.mark.parametrize(
    ("request_", "status"),
    [
        (b"GET /healthz HTTP/1.1\r\n\r\n", b"200 OK"),
        (b"HEAD /readyz HTTP/1.0\r\n\r\n", b"200 OK"),
        (b"GET /nothing HTTP/1.1\n\n", b"404 Not Found"),
        (b"POST /healthz HTTP/1.1\r\n\r\n", b"400 Bad Request"),
        (b"\x16\x03\x01\x02\x00\r\n\r\n", b"400 Bad Request"),
        (b"GET /\xff HTTP/9\r\n\r\n", b"400 Bad Request"),
    ],
)
def test_the_manager_answers_known_paths_200_unknown_ones_404_and_bad_requests_400(
    address: tuple[str, int], request_: bytes, status: bytes
) -> None:
    """A POST, a TLS handshake and an unknown protocol are invalid. Only the response to HEAD has no body."""
    head, _, body = send_request(address, request_).partition(b"\r\n\r\n")
    assert head.startswith(b"HTTP/1.0 " + status)
    assert (body == b"") == request_.startswith(b"HEAD")


def test_a_request_over_the_size_limit_gets_400_before_it_is_complete(address: tuple[str, int]) -> None:
    """The limit keeps a client from filling the manager's memory."""
    with socket.create_connection(address, timeout=TIMEOUT) as connection:
        connection.sendall(b"GET /healthz HTTP/1.1\r\nA: " + b"a" * MAX_REQUEST_BYTES)
        assert connection.recv(12) == b"HTTP/1.0 400"


@pytest.mark.parametrize("address", [1.0], indirect=True)
def test_idle_connections_over_the_limit_block_other_clients_only_briefly(
    address: tuple[str, int], capfd: pytest.CaptureFixture[str]
) -> None:
    """With four times as many connections as the limit, the manager's HTTP server still answers.

    It then has at most twice as many threads as the limit, and writes nothing to stderr.
    """
    threads_before = threading.active_count()

    def is_answered() -> bool:
        with suppress(ConnectionError):
            return send_request(address).startswith(b"HTTP/1.0 200")
        return False

    with ExitStack() as waiting:
        for _ in range(MAX_CONNECTIONS * 4):
            waiting.enter_context(socket.create_connection(address, timeout=TIMEOUT))
        wait_until("an answer", is_answered, seconds=20)
        # A thread frees its connection slot just before it exits, so allow for some overlap.
        assert threading.active_count() - threads_before <= MAX_CONNECTIONS * 2
    assert capfd.readouterr().err == ""
