"""Connecting through proxies, with the variables that the `bao` and `vault` clients use."""

import os
import socket
import threading
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import pytest
from msgspec.structs import replace
from tests.adapters.openbao.clients import settings_for
from tests.adapters.scripted import HEALTHY, ScriptedServer, reply
from tests.harness.certificates import Authority
from tests.harness.http_server import HttpResponse, HttpServer
from tests.harness.proxies.forward_proxy import ForwardProxy

from bao_backup.adapters.openbao import HttpBao
from bao_backup.adapters.openbao.connection import ServerAddress, ServerConnection, tls_context
from bao_backup.adapters.openbao.proxy import proxy_for
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.errors.server import LeaderError
from bao_backup.core.server.connection import parse_address
from bao_backup.net.client import Client

ACTIVE = {"/below/v1/sys/health": reply(200, HEALTHY)}


@pytest.fixture(autouse=True)
def _without_proxies(monkeypatch: pytest.MonkeyPatch) -> None:
    for name in list(os.environ):
        if "_PROXY" in name.upper():
            monkeypatch.delenv(name)


@pytest.mark.parametrize(
    ("variables", "address", "from_shell", "chosen"),
    [
        ("HTTPS_PROXY", "https://bao", True, "HTTPS_PROXY"),
        ("https_proxy", "https://bao", True, "https_proxy"),
        ("HTTPS_PROXY HTTP_PROXY", "http://bao", True, "HTTP_PROXY"),
        ("HTTPS_PROXY", "https://bao", False, None),  # in a document's runs, it applies only to the store
        ("HTTPS_PROXY", "https://127.0.0.1", True, None),
        ("HTTPS_PROXY NO_PROXY", "https://bao", True, None),
        ("ALL_PROXY", "https://bao", True, None),
        ("VAULT_HTTP_PROXY HTTPS_PROXY NO_PROXY", "https://bao", False, "VAULT_HTTP_PROXY"),
        ("BAO_HTTP_PROXY VAULT_PROXY_ADDR", "https://127.0.0.1", True, "VAULT_PROXY_ADDR"),
        ("BAO_PROXY_ADDR VAULT_PROXY_ADDR", "https://bao", True, "BAO_PROXY_ADDR"),
        ("BAO_PROXY_ADDR", "unix:///run/bao", True, None),
    ],
)
def test_the_proxy_variable_is_chosen_with_the_precedence_of_the_bao_client(
    variables, address, from_shell, chosen, monkeypatch, tmp_path
) -> None:
    """General variables such as HTTPS_PROXY apply only to settings that come from the shell."""
    for name in variables.split():
        monkeypatch.setenv(name, "bao" if name == "NO_PROXY" else "proxy:3128")
    proxy = proxy_for(parse_address(address), replace(settings_for(folder=tmp_path), from_shell=from_shell))
    assert (proxy and proxy.source) == chosen


@pytest.mark.parametrize(
    "url", ["ftp://a:secret@proxy", "http://a:secret@proxy:port", "http://a:secret@proxy"]
)
def test_an_invalid_or_insecure_proxy_url_is_refused_without_showing_its_password(
    url: str, monkeypatch, tmp_path
) -> None:
    """The last URL is valid, but the token would travel to another machine in plain HTTP."""
    monkeypatch.setenv("BAO_PROXY_ADDR", url)
    settings = settings_for("http://127.0.0.1:1", folder=tmp_path)
    settings = replace(settings, connection=replace(settings.connection, allow_insecure=False))
    with pytest.raises(ConfigurationError, match="BAO_PROXY_ADDR") as caught:
        HttpBao(settings).find_leader()
    assert "secret" not in caught.value.message


@pytest.mark.parametrize(("scheme", "method"), [("http", "GET"), ("https", "CONNECT")])
@pytest.mark.parametrize("tls", [False, True])
def test_the_leader_is_found_through_an_http_or_https_proxy(
    scheme: str, method: str, tls: bool, monkeypatch, tmp_path: Path
) -> None:
    """Only the proxy can resolve the server's name, and the certificate that is checked is the server's."""
    authority = Authority(tmp_path / "ca")
    context = authority.server_context("bao", ("bao.test",)) if scheme == "https" else None
    of_proxy = authority.server_context("proxy") if tls else None
    with ScriptedServer(ACTIVE, context) as server, ForwardProxy(server.url, of_proxy) as proxy:
        monkeypatch.setenv("VAULT_PROXY_ADDR", proxy.url)
        address = f"{scheme}://bao.test:8200/below"
        settings = settings_for(address, folder=tmp_path, ca_file=str(authority.ca_file))
        assert HttpBao(settings).find_leader().address == address
    assert proxy.destinations == [(method, "bao.test:8200")]


def test_8_mib_pass_intact_both_ways_through_an_https_proxy_to_an_https_server(monkeypatch, tmp_path):
    authority, data = Authority(tmp_path / "ca"), os.urandom(8 << 20)
    with (
        HttpServer(
            lambda request: HttpResponse(200, request.body), context=authority.server_context("bao")
        ) as server,
        ForwardProxy(server.url, authority.server_context("proxy")) as proxy,
    ):
        monkeypatch.setenv("BAO_PROXY_ADDR", proxy.url)
        settings = settings_for(server.url, folder=tmp_path, ca_file=str(authority.ca_file))
        settings = replace(settings, connect_seconds=60)
        with closing(
            ServerConnection(ServerAddress(parse_address(server.url)), settings, tls_context(settings))
        ) as link:
            link.connect()
            link.request("POST", "/", data)
            assert link.getresponse().read() == data
    assert len(proxy.destinations) == 1


def test_a_proxy_with_an_untrusted_certificate_gets_no_request_despite_skip_verify(monkeypatch, tmp_path):
    """The request would carry the proxy's password.

    `skip_verify` applies only to the server's certificate.
    """
    with HttpServer(
        lambda _: HttpResponse(), context=Authority(tmp_path / "ca").server_context("proxy")
    ) as proxy:
        monkeypatch.setenv("BAO_PROXY_ADDR", proxy.url.replace("//", "//me:secret@"))
        with pytest.raises(LeaderError, match="from BAO_PROXY_ADDR has an untrusted certificate"):
            HttpBao(
                replace(settings_for("https://bao.test", folder=tmp_path), skip_verify=True)
            ).find_leader()
    assert not proxy.requests


def test_a_proxys_407_is_reported_with_its_variable_but_not_its_password(monkeypatch, tmp_path: Path) -> None:
    """The proxy does receive the credentials from its URL, percent-decoded."""
    with HttpServer(lambda _: HttpResponse(407)) as proxy:
        monkeypatch.setenv("BAO_HTTP_PROXY", proxy.url.replace("//", "//me:se%40cret@"))
        with pytest.raises(LeaderError, match="from BAO_HTTP_PROXY returned 407") as caught:
            HttpBao(settings_for("https://bao.test", folder=tmp_path)).find_leader()
    assert proxy.requests[0].headers["proxy-authorization"] == "Basic bWU6c2VAY3JldA=="
    assert "cret" not in caught.value.message


def test_an_unreachable_proxy_in_http_proxy_falls_back_to_a_direct_connection(
    monkeypatch, tmp_path: Path
) -> None:
    """A general variable such as HTTP_PROXY may be meant only for the store.

    The address is 0.0.0.0 because Linux routes it to this machine, while the proxy rules do not exempt it as
    they do loopback.
    """
    monkeypatch.setenv("HTTP_PROXY", "http://127.0.0.1:1")
    with ScriptedServer(ACTIVE) as server:
        settings = replace(
            settings_for(f"http://0.0.0.0:{server.port}/below", folder=tmp_path), from_shell=True
        )
        assert proxy_for(settings.connection.endpoints[0], settings) is not None
        assert HttpBao(settings).find_leader()


@pytest.fixture
def socks() -> Iterator[tuple[int, list[bytes]]]:
    """A SOCKS5 proxy that answers one request like an active node. Yields its port and received data."""
    received = []
    answers = (b"\x05\x02", b"\x01\x00", b"\x05\x00\x00\x01" + bytes(6), reply(200, HEALTHY).pieces[0])

    def serve(listener: socket.socket) -> None:
        with listener.accept()[0] as client:
            for answer in answers:
                received.append(client.recv(4096))
                client.sendall(answer)

    with socket.create_server(("127.0.0.1", 0)) as listener:
        threading.Thread(target=serve, args=[listener], daemon=True).start()
        yield listener.getsockname()[1], received


def test_the_leader_is_found_through_a_socks5_proxy_with_a_password(
    socks, monkeypatch, tmp_path: Path
) -> None:
    """The expected messages are those of RFC 1928 and RFC 1929."""
    port, received = socks
    monkeypatch.setenv("BAO_PROXY_ADDR", f"socks5://me:{'word' * 50}@127.0.0.1:{port}")
    assert HttpBao(settings_for("http://bao.test:8200", folder=tmp_path)).find_leader()
    assert received[:3] == [
        b"\x05\x02\x00\x02",
        b"\x01\x02me\xc8" + b"word" * 50,
        b"\x05\x01\x00\x03\x08bao.test\x20\x08",
    ]
    assert received[3].startswith(b"GET /v1/sys/health ")


def test_the_general_http_client_sends_a_request_through_a_socks5_proxy(socks):
    """This matters because notification receivers can be configured with such a proxy."""
    port, received = socks
    answer = Client(proxy=f"socks5://me:word@127.0.0.1:{port}").request(
        "GET", "http://hook.test/a", timeout=60
    )
    assert (answer.status, b"hook.test" in received[2], received[3][:7]) == (200, True, b"GET /a ")


def test_a_socks_proxy_that_answers_in_http_is_reported_without_its_password(monkeypatch, tmp_path):
    def serve():
        with listener.accept()[0] as client:
            client.recv(4096)
            client.sendall(b"HTTP/1.1 400 Bad Request\r\n\r\n")

    with socket.create_server(("127.0.0.1", 0)) as listener:
        threading.Thread(target=serve, daemon=True).start()
        monkeypatch.setenv("BAO_PROXY_ADDR", f"socks5://me:secret@127.0.0.1:{listener.getsockname()[1]}")
        with pytest.raises(LeaderError, match=r"from BAO_PROXY_ADDR refused .*SOCKS5") as caught:
            HttpBao(settings_for("http://bao.test:8200", folder=tmp_path)).find_leader()
    assert "secret" not in caught.value.message
