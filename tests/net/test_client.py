"""bao-backup's own HTTP client: timeouts, size limits, and incomplete responses."""

import socket
import ssl
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from http.client import HTTPException
from pathlib import Path

import pytest
from tests.adapters.scripted import DRIPPING
from tests.harness.certificates import Authority
from tests.harness.http_server import HttpResponse, HttpServer

from bao_backup.net.client import MAX_RESPONSE_BYTES, Client, NoResponseError
from bao_backup.net.timed_response import TimedResponse

Act = Callable[[socket.socket], None]


@contextmanager
def serving(act: Act, context: ssl.SSLContext | None = None) -> Iterator[str]:
    """Yield the URL of a server that reads one request, and then calls `act` with the connection."""
    with socket.create_server(("127.0.0.1", 0)) as listening:

        def serve() -> None:
            with suppress(OSError):
                accepted, _ = listening.accept()
                with accepted, context.wrap_socket(accepted, server_side=True) if context else accepted as to:
                    to.recv(65536)
                    act(to)

        threading.Thread(target=serve, daemon=True).start()
        scheme = "https" if context else "http"
        yield f"{scheme}://127.0.0.1:{listening.getsockname()[1]}/"


def get_body(url: str, timeout: float = 60, context: ssl.SSLContext | None = None, **options: float) -> bytes:
    """Send a GET request, and return the response's body."""
    return Client(lambda: context, proxy=None, **options).request("GET", url, timeout=timeout).body


def saying(text: bytes, *more: bytes, between: float = 0) -> Act:
    """Return an action that sends `text`, and then each of `more` after a pause of `between` seconds."""

    def act(to: socket.socket) -> None:
        to.sendall(text)
        for each in more:
            time.sleep(between)
            to.sendall(each)

    return act


@pytest.mark.parametrize(
    "answer",
    [
        b"HTTP/1.1 200 OK\r\nContent-Length: 4\r\n\r\nbody",
        b"HTTP/1.1 404 No\r\nContent-Length: 4\r\n\r\nbody",
        b"HTTP/1.1 200 OK\r\n\r\nbody",
        b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nbo\r\n2\r\ndy\r\n0\r\n\r\n",
    ],
)
@pytest.mark.parametrize("tls", [False, True])
def test_a_complete_response_is_read_in_each_framing_whatever_its_status(
    tmp_path: Path, answer: bytes, tls: bool
) -> None:
    """The HTTP client reads a body delimited by Content-Length, by chunks, or by the connection's end."""
    authority = Authority(tmp_path)
    with serving(saying(answer), authority.server_context("server") if tls else None) as url:
        assert get_body(url, context=authority.client_context() if tls else None) == b"body"


def test_a_response_ends_at_its_content_length_although_the_connection_stays_open() -> None:
    def act(to: socket.socket) -> None:
        to.sendall(b"HTTP/1.1 200 OK\r\nContent-Length: 4\r\n\r\nbo")
        time.sleep(0.1)
        to.sendall(b"dy")
        to.settimeout(120)
        to.recv(1)

    with serving(act) as url:
        begun = time.monotonic()
        assert get_body(url, timeout=120) == b"body"
        assert time.monotonic() - begun < 60


@pytest.mark.parametrize(
    "answer",
    [
        b"HTTP/1.1 200 OK\r\nContent-Length: 40\r\n\r\n{}",
        b"HTTP/1.1 403 No\r\nContent-Length: 40\r\n\r\n{}",
        b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n40\r\n{}",
        b"",
    ],
)
def test_a_truncated_response_is_an_error_that_marks_the_request_as_sent(answer: bytes) -> None:
    """The HTTP client must tell its caller that the request may have taken effect."""
    with serving(saying(answer)) as url, pytest.raises(NoResponseError) as raised:
        get_body(url)
    assert isinstance(raised.value.cause, HTTPException)
    assert raised.value.sent


@pytest.mark.parametrize("part", DRIPPING)
def test_the_timeout_also_applies_to_a_response_that_trickles_in_byte_by_byte(part: str) -> None:
    drops = saying(*DRIPPING[part], between=0.1)
    with serving(drops) as url:
        begun = time.monotonic()
        with pytest.raises(NoResponseError, match="timed out"):
            get_body(url, timeout=0.5)
        assert time.monotonic() - begun < 10


def test_the_http_client_refuses_a_response_above_its_size_limit() -> None:
    endless = saying(b"HTTP/1.1 200 OK\r\n\r\n", *[b"x" * (1 << 20)] * 20)
    with (
        serving(endless) as url,
        pytest.raises(NoResponseError, match=f"limit of {MAX_RESPONSE_BYTES} bytes"),
    ):
        get_body(url)


def test_the_connect_timeout_limits_the_handshake_but_not_the_response(tmp_path: Path) -> None:
    context = Authority(tmp_path).client_context()
    with socket.create_server(("127.0.0.1", 0)) as listening:  # the kernel connects; nothing accepts
        url = f"https://127.0.0.1:{listening.getsockname()[1]}/"
        begun = time.monotonic()
        with pytest.raises(NoResponseError, match="timed out") as raised:
            get_body(url, 60, context, connect_timeout=0.3)
        assert not raised.value.sent
        assert time.monotonic() - begun < 30

    def late(to: socket.socket) -> None:
        time.sleep(1)
        to.sendall(b"HTTP/1.1 200 OK\r\nContent-Length: 4\r\n\r\nbody")

    with serving(late) as url:
        assert get_body(url, 60, connect_timeout=0.3) == b"body"


def test_the_url_is_sent_unnormalised_and_a_redirect_is_returned_not_followed():
    """The HTTP client must leave the URL as it is, since a request's signature covers it."""
    target = "/a/../b%2f%7e?z=%2b&a"
    with HttpServer(lambda _: HttpResponse(307, headers={"Location": "/elsewhere"})) as server:
        assert Client().request("PUT", server.url + target, body=b"body", timeout=60).status == 307
    assert [(each.target, each.body) for each in server.requests] == [(target, b"body")]


@pytest.mark.parametrize(("path", "headers"), [("/a secret", {}), ("/", {"Token": "secret\nmore"})])
def test_the_error_for_an_invalid_path_or_header_does_not_quote_it(path, headers):
    """Python's own error would quote it, and it may contain a secret.

    The HTTP client must not pass that on.
    """
    with HttpServer(lambda _: HttpResponse()) as server, pytest.raises(NoResponseError) as raised:
        Client().request("GET", server.url + path, headers, timeout=60)
    assert "secret" not in f"{raised.value} {raised.value.__cause__} {raised.value.__context__}"


def test_a_negative_chunk_size_raises_instead_of_bypassing_the_read_limit():
    """The test uses `TimedResponse`, since responses from OpenBao and Vault are also read through it."""
    ours, theirs = socket.socketpair()
    with ours, theirs, TimedResponse(ours) as response:
        theirs.sendall(b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n-1\r\n" + b"x" * 1000)
        ours.settimeout(5)
        response.begin()
        with pytest.raises(HTTPException):
            response.read(10)
