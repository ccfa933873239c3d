"""Libraries that open their own connections, inside `enforce_network_rules`."""

import gzip
import socket
import threading
from contextlib import contextmanager, suppress

import apprise
import pytest
import requests
from tests.harness.certificates import Authority, Quirk
from tests.harness.http_server import HttpResponse, HttpServer
from tests.harness.receivers import Mailbox

from bao_backup.net.library_guard import MAX_LIBRARY_RESPONSE_BYTES, enforce_network_rules

#: More than the response limit and the socket buffers together.
ENDLESS = 64 << 20


@contextmanager
def flooding(start, line):
    """Start a server that repeats a line. Yield its port, and a list that receives the bytes-sent count."""
    sent = []

    def serve():
        count = 0
        with suppress(OSError), listener.accept()[0] as client:
            client.sendall(start)
            while count < ENDLESS:
                count += client.send(line * 1000)
        sent.append(count)

    with socket.create_server(("127.0.0.1", 0)) as listener:
        listener.settimeout(60)
        thread = threading.Thread(target=serve, daemon=True)
        thread.start()
        yield listener.getsockname()[1], sent
        thread.join(60)


@pytest.mark.parametrize(
    ("url", "start", "line"),
    [
        ("json://127.0.0.1:{}", b"HTTP/1.1 200 OK\r\n\r\n", b"x" * 100),
        ("json://127.0.0.1:{}", b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n-1\r\n", b"x" * 100),
        ("mailto://127.0.0.1:{}?from=a@example.com&to=b@example.com", b"", b"220-" * 25 + b"\r\n"),
    ],
    ids=["http", "a negative chunk", "mail"],
)
def test_a_notification_fails_early_if_the_http_or_smtp_reply_is_endless(url, start, line):
    with flooding(start, line) as (port, sent), enforce_network_rules(60):
        assert not apprise.Apprise.instantiate(url.format(port)).notify("text")
    assert 0 < sent[0] < ENDLESS


def test_a_guarded_library_neither_requests_nor_decompresses_gzip():
    """Inside `enforce_network_rules`, `requests` returns a gzip body still compressed.

    A small compressed response could otherwise expand beyond the size limit.
    """
    packed = gzip.compress(bytes(4 * MAX_LIBRARY_RESPONSE_BYTES))
    with HttpServer(lambda _: HttpResponse(200, packed, {"Content-Encoding": "gzip"})) as server:
        with enforce_network_rules(60) as outcomes:
            assert requests.get(server.url, timeout=60).content == packed
        assert len(requests.get(server.url, timeout=60).content) == 4 * MAX_LIBRARY_RESPONSE_BYTES
    assert [each.status for each in outcomes] == [200]
    assert server.requests[0].headers["accept-encoding"] == "identity"


@pytest.mark.parametrize("variable", ["SSL_CERT_FILE", "REQUESTS_CA_BUNDLE", "OTHER"])
def test_a_guarded_library_trusts_ssl_cert_file_and_requests_ca_bundle(variable, monkeypatch, tmp_path):
    """Inside `enforce_network_rules`, Apprise trusts a CA file that either variable names.

    The first variable is bao-backup's, and the second the library's. `verify=no` in a URL still works.
    """
    authority = Authority(tmp_path)
    monkeypatch.setenv(variable, str(authority.ca_file))
    with (
        HttpServer(lambda _: HttpResponse(), context=authority.server_context("chat")) as server,
        enforce_network_rules(60),
    ):
        url = f"jsons://127.0.0.1:{server.port}"
        assert apprise.Apprise.instantiate(url).notify("text") is (variable != "OTHER")
        assert apprise.Apprise.instantiate(f"{url}?verify=no").notify("text")


@pytest.mark.parametrize("mode", ["starttls", "ssl"])
@pytest.mark.parametrize("quirk", Quirk)
def test_a_mail_server_with_an_unusual_ca_is_accepted_only_with_that_ca(quirk, mode, monkeypatch, tmp_path):
    """Outside `enforce_network_rules`, Python's own defaults still apply, which trust an intermediate CA."""
    authority = Authority(tmp_path, quirk=quirk)

    def send():
        url = f"mailtos://127.0.0.1:{mailbox.port}?mode={mode}&from=a@example.com&to=b@example.com"
        return apprise.Apprise.instantiate(url).notify("text")

    with Mailbox(context=authority.server_context("mail"), implicit_tls=mode == "ssl") as mailbox:
        monkeypatch.setenv("SSL_CERT_FILE", str(Authority(tmp_path / "other").ca_file))
        with enforce_network_rules(60):
            assert not send()
        monkeypatch.setenv("SSL_CERT_FILE", str(authority.ca_file))
        with enforce_network_rules(60):
            assert send()
        assert len(mailbox.accepted) == 1
        assert bool(send()) == (quirk is Quirk.INTERMEDIATE)
