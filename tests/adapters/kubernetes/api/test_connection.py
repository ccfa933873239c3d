"""How the API server is found, and which parts of a user's environment are used."""

import asyncio
import json
from base64 import urlsafe_b64encode
from pathlib import Path

import pytest
from aiohttp import web
from kubernetes_asyncio.client import Configuration
from tests.adapters.kubernetes.api.in_memory import served

from bao_backup.adapters.kubernetes.api.client import CLUSTERS, KubernetesApi
from bao_backup.adapters.kubernetes.api.connection import _select_proxy, api_audiences, connect, open_client
from bao_backup.core.errors.configuration import ConfigurationError

#: Environment variables, the API server's URL, and the expected proxy.
PROXIES: list[tuple[dict[str, str], str, str | None]] = [
    ({}, "https://api.example:6443", None),
    ({"HTTPS_PROXY": "http://proxy.example:3128"}, "https://api.example:6443", "http://proxy.example:3128"),
    ({"https_proxy": "http://proxy.example:3128"}, "https://api.example", "http://proxy.example:3128"),
    ({"HTTPS_PROXY": "http://proxy.example:3128"}, "http://api.example:8080", None),
    ({"HTTPS_PROXY": "http://proxy.example:3128", "NO_PROXY": "api.example"}, "https://api.example:1", None),
    ({"HTTPS_PROXY": "http://proxy.example:3128", "NO_PROXY": "*"}, "https://10.96.0.1:443", None),
    ({"HTTPS_PROXY": "http://proxy.example:3128"}, "", None),
    ({"HTTPS_PROXY": "http://proxy.example:3128", "NO_PROXY": "10.0.0.0/8"}, "https://10.96.0.1:443", None),
    ({"HTTPS_PROXY": "proxy.example:3128"}, "https://api.example", "http://proxy.example:3128"),
    ({"ALL_PROXY": "socks5://proxy.example"}, "https://api.example", None),
    ({"HTTP_PROXY": "proxy.example:3128"}, "http://api.example", "http://proxy.example:3128"),
    ({"HTTP_PROXY": "proxy.example:3128"}, "http://localhost:8001", None),
]


@pytest.fixture(autouse=True)
def _no_proxies(monkeypatch: pytest.MonkeyPatch) -> None:
    for name in ("HTTP_PROXY", "HTTPS_PROXY", "NO_PROXY", "ALL_PROXY"):
        monkeypatch.delenv(name, raising=False)
        monkeypatch.delenv(name.lower(), raising=False)


@pytest.mark.parametrize(("variables", "url", "proxy"), PROXIES)
def test_an_https_api_server_is_reached_through_https_proxy_unless_no_proxy_excludes_it(
    variables: dict[str, str], url: str, proxy: str | None, monkeypatch: pytest.MonkeyPatch
) -> None:
    """HTTPS_PROXY does not apply to an `http://` URL, and ALL_PROXY is ignored."""
    for name, value in variables.items():
        monkeypatch.setenv(name, value)
    assert _select_proxy(url, None) == proxy


@pytest.mark.parametrize("url", ["socks5://me:secret@proxy", "http://me:secret@proxy:port"])
def test_an_unusable_proxy_url_is_refused_without_showing_its_password(url):
    with pytest.raises(ConfigurationError, match="from the kubeconfig") as raised:
        _select_proxy("https://api.example", url)
    assert "secret" not in raised.value.message


@pytest.mark.parametrize(
    ("named", "used"),
    [("http://named.example:1", "http://named.example:1"), ("", "http://proxy.example:3128")],
)
def test_the_proxy_in_the_kubeconfig_takes_precedence_over_the_environment(
    named: str, used: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """If the kubeconfig names no proxy, HTTPS_PROXY is used."""
    monkeypatch.setenv("HTTPS_PROXY", "http://proxy.example:3128")
    cluster = {"server": "https://api.example:6443"} | ({"proxy-url": named} if named else {})
    kubeconfig = tmp_path / "kubeconfig"
    kubeconfig.write_text(
        json.dumps(
            {
                "clusters": [{"name": "c", "cluster": cluster}],
                "users": [{"name": "u", "user": {"token": "t"}}],
                "contexts": [{"name": "x", "context": {"cluster": "c", "user": "u"}}],
                "current-context": "x",
            }
        )
    )
    assert asyncio.run(connect(str(kubeconfig))).proxy == used


def test_a_netrc_password_does_not_replace_the_kubernetes_bearer_token(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    netrc = tmp_path / "netrc"
    netrc.write_text("default login somebody password secret\n")
    netrc.chmod(0o600)
    monkeypatch.setenv("NETRC", str(netrc))
    seen = []

    async def answer(request: web.BaseRequest) -> web.StreamResponse:
        seen.append(request.headers["Authorization"])
        return web.json_response({"metadata": {}})

    async def send_request() -> None:
        async with served(answer) as url:
            configuration = Configuration(host=url)
            configuration.api_key["BearerToken"] = "Bearer token-of-the-manager"
            async with open_client(configuration) as client:
                await KubernetesApi(client).get(CLUSTERS, "team-a", "bao")

    asyncio.run(send_request())
    assert seen == ["Bearer token-of-the-manager"]


@pytest.mark.parametrize(
    ("claims", "expected"),
    [
        ({"aud": ["https://kubernetes.default.svc", "k3s"]}, ("https://kubernetes.default.svc", "k3s")),
        ({"aud": "api"}, ("api",)),
    ],
)
def test_the_api_servers_audiences_are_read_from_the_pods_own_token(
    claims: dict[str, object], expected: tuple[str, ...], tmp_path: Path
) -> None:
    """A Job's token must not have one of these audiences, or the API server would accept it."""
    payload = urlsafe_b64encode(json.dumps(claims).encode()).decode().rstrip("=")
    (tmp_path / "token").write_text(f"e30.{payload}.c2ln")
    assert api_audiences(tmp_path) == expected


@pytest.mark.parametrize("token", [None, "", "opaque", "a.b.c", "e30.W10.x"])
def test_a_missing_or_malformed_pod_token_gives_no_audiences(token: str | None, tmp_path: Path) -> None:
    """Outside a pod, for example, there is no such token."""
    if token is not None:
        (tmp_path / "token").write_text(token)
    assert not any(api_audiences(tmp_path))
