"""Choosing and using a proxy, with the conventions of the other programs that read the proxy variables."""

import pytest
from tests.harness.certificates import Authority
from tests.harness.http_server import HttpResponse, HttpServer
from tests.harness.proxies.forward_proxy import ForwardProxy

from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.net.client import Client, NoResponseError
from bao_backup.net.proxy import parse_proxy, proxy_for

PROXY = "http://proxy.example:3128"
NAMES = ("http_proxy", "https_proxy", "all_proxy", "no_proxy")


@pytest.fixture(autouse=True)
def no_proxies(monkeypatch: pytest.MonkeyPatch) -> None:
    """Remove this machine's proxy variables from the environment."""
    for name in NAMES:
        monkeypatch.delenv(name, raising=False)
        monkeypatch.delenv(name.upper(), raising=False)


@pytest.mark.parametrize(
    ("excluded", "url", "direct"),
    [
        ("", "https://s3.example", False),
        ("*", "https://s3.example", True),
        ("s3.example", "https://s3.example", True),
        ("example", "https://s3.example", True),
        (".example", "https://s3.example", True),
        ("*.example", "https://s3.example", True),
        ("*.example", "https://s3.example.", True),
        ("ample", "https://s3.example", False),
        ("S3.Example", "https://s3.example:9000", True),
        ("s3.example:9000", "https://s3.example:9000", True),
        ("s3.example:9000", "https://s3.example", False),
        ("s3.example:443", "https://s3.example", True),
        ("10.0.0.5", "http://10.0.0.5:9000", True),
        ("10.0.0.5:9000", "http://10.0.0.5:9000", True),
        ("10.0.0.0/8", "http://10.0.0.5:9000", True),
        ("10.0.0.0/8", "http://11.0.0.5:9000", False),
        ("10.0.0.0/8", "https://s3.example", False),
        ("[fd00::1]:9000", "http://[fd00::1]:9000", True),
        ("fd00::1", "http://[fd00::1]:9000", True),
        ("fd00::/8", "http://[fd00::1]:9000", True),
        ("other, s3.example", "https://s3.example", True),
        ("other s3.example", "https://s3.example", True),
    ],
)
@pytest.mark.parametrize("of_the_target", [False, True])
def test_each_form_of_no_proxy_bypasses_the_proxy_only_for_matching_hosts(
    monkeypatch: pytest.MonkeyPatch, excluded: str, url: str, direct: bool, of_the_target: bool
) -> None:
    """NO_PROXY applies both to the environment's proxy and to one that the target configures."""
    monkeypatch.setenv("NO_PROXY", excluded)
    if not of_the_target:
        monkeypatch.setenv("HTTPS_PROXY", PROXY)
        monkeypatch.setenv("HTTP_PROXY", PROXY)
    proxy = proxy_for(url, PROXY if of_the_target else "")
    assert (proxy and proxy.url) == (None if direct else PROXY)


@pytest.mark.parametrize(
    ("url", "proxy", "direct"),
    [
        ("http://127.0.0.1:9000", PROXY, True),
        ("http://localhost:9000/hook", PROXY, True),
        ("http://[::1]:9000", "https://proxy.example", True),
        ("http://127.0.0.1:9000", "socks5://proxy.example", True),
        ("http://127.0.0.1:9000", "http://localhost:3128", False),
        ("https://127.0.0.1:9000", PROXY, False),
        ("http://127.0.0.1.example", PROXY, False),
    ],
)
@pytest.mark.parametrize("of_the_target", [False, True])
def test_plain_http_to_loopback_bypasses_a_remote_proxy(monkeypatch, url, proxy, direct, of_the_target):
    monkeypatch.setenv("ALL_PROXY", "" if of_the_target else proxy)
    assert (proxy_for(url, proxy if of_the_target else "") is None) == direct


def test_a_url_uses_its_schemes_proxy_variable_and_falls_back_to_all_proxy(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """A proxy URL without a scheme means http."""
    monkeypatch.setenv("HTTPS_PROXY", "secure.example:1")
    monkeypatch.setenv("ALL_PROXY", PROXY)
    assert proxy_for("https://s3.example").url == "http://secure.example:1"
    assert proxy_for("http://s3.example").url == PROXY
    assert proxy_for("http://s3.example", all_proxy=False) is None


@pytest.mark.parametrize(
    ("url", "shown"),
    [
        ("http://user:secret@proxy.example:3128", "proxy.example:3128"),
        ("user:secret@proxy", "proxy:80"),
        ("https://user:secret@[::1]", "[::1]:443"),
        ("socks5h://user:secret@proxy", "proxy:1080"),
    ],
)
def test_a_proxy_is_shown_as_host_and_port_without_its_password(url, shown):
    """The default port is that of the proxy's scheme."""
    proxy = parse_proxy("HTTPS_PROXY", url)
    assert (str(proxy), "secret" in repr(proxy)) == (shown, False)


@pytest.mark.parametrize(
    "url",
    [
        "ftp://a:secret@proxy",
        "http://a:secret/x@proxy",
        "http://secret:1#2@proxy",
        "http://[secret",
        "http://",
    ],
)
def test_an_invalid_proxy_url_is_refused_naming_the_variable_but_no_credentials(url, monkeypatch):
    monkeypatch.setenv("HTTPS_PROXY", url)
    with pytest.raises(ConfigurationError, match="HTTPS_PROXY") as raised:
        proxy_for("https://s3.example")
    assert "secret" not in f"{raised.value.message} {raised.value.__context__}"


@pytest.mark.parametrize("scheme", ["http", "https"])
@pytest.mark.parametrize("proxy_has_tls", [False, True])
def test_requests_reach_the_host_through_an_http_or_https_proxy(scheme, proxy_has_tls, tmp_path):
    """Only the proxy can resolve the host's name.

    Through a tunnel, the host never sees the proxy's password.
    """
    authority = Authority(tmp_path)
    of_host = authority.server_context("host", ("host.test",)) if scheme == "https" else None
    of_proxy = authority.server_context("proxy") if proxy_has_tls else None
    with (
        HttpServer(lambda _: HttpResponse(200, "x" * 100_000), context=of_host) as host,
        ForwardProxy(host.url, of_proxy) as proxy,
    ):
        client = Client(
            authority.client_context, proxy=proxy.url.replace("//", "//me:secret@"), keep_alive=60
        )
        answers = [client.request("GET", f"{scheme}://host.test:1/a", timeout=60) for _ in range(2)]
        client.close()
    assert [len(each.body) for each in answers] == [100_000] * 2
    assert proxy.destinations == ([("CONNECT", "host.test:1")] if of_host else [("GET", "host.test:1")] * 2)
    assert host.requests[0].headers["host"] == "host.test:1"
    assert not of_host or "proxy-authorization" not in host.requests[0].headers


@pytest.mark.parametrize("scheme", ["http", "https"])
def test_a_proxy_with_an_untrusted_certificate_gets_no_request_or_password(scheme, tmp_path):
    with HttpServer(lambda _: HttpResponse(), context=Authority(tmp_path).server_context("proxy")) as proxy:
        client = Client(proxy=proxy.url.replace("//", "//me:secret@"))
        with pytest.raises(
            NoResponseError, match=f"failed verification, through the proxy 127.0.0.1:{proxy.port}"
        ):
            client.request("GET", f"{scheme}://host.test/", timeout=60)
    assert not proxy.requests


def test_a_refused_tunnel_fails_with_the_proxys_status_and_counts_as_not_sent():
    with (
        HttpServer(lambda _: HttpResponse(407)) as proxy,
        pytest.raises(NoResponseError, match="407") as raised,
    ):
        Client(proxy=proxy.url).request("GET", "https://host.test/", timeout=60)
    assert not raised.value.sent


def test_a_percent_encoded_international_host_is_sent_to_the_proxy_as_punycode():
    """A webhook's URL contains such a host percent-encoded."""
    with HttpServer(lambda _: HttpResponse(407)) as proxy, pytest.raises(NoResponseError):
        Client(proxy=proxy.url).request("GET", "https://b%C3%BCcher.test/", timeout=60)
    assert proxy.requests[0].target == "xn--bcher-kva.test:443"
