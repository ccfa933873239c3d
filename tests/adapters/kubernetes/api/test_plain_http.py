"""A kubeconfig's credentials never cross a network in plain HTTP."""

import asyncio
import json
from base64 import urlsafe_b64encode

import pytest
from tests.adapters.kubernetes.api.test_login_program import credential, program
from tests.harness.http_server import HttpServer, json_response

from bao_backup.adapters.kubernetes.api.client import EXPIRED_HINT, PLAIN_HTTP_HINT, PODS, KubernetesApi
from bao_backup.adapters.kubernetes.api.connection import connect, open_client
from bao_backup.core.errors.kubernetes import KubernetesDeniedError

REMOTE = "http://api.invalid:8080"
ID_TOKEN = "a." + urlsafe_b64encode(b'{"exp": 99999999999}').decode().rstrip("=") + ".c"
USERS = {
    "token": {"token": "secret"},
    "token file": {"tokenFile": "token"},
    "password": {"username": "admin", "password": "secret"},
    "exec plugin": {"exec": program(f"touch ran; echo '{credential({'token': 'secret'})}'")},
    "oidc": {"auth-provider": {"name": "oidc", "config": {"id-token": ID_TOKEN}}},
    "gcp": {"auth-provider": {"name": "gcp", "config": {"access-token": "secret"}}},
}


@pytest.fixture
def ask(tmp_path, monkeypatch):
    """A function that asks a server which answers 401, and returns the error and the requests' headers.

    The server is also the kubeconfig's proxy, so it gets the requests for any URL.
    """
    monkeypatch.chdir(tmp_path)
    (tmp_path / "token").write_text("secret")

    async def get(before):
        async with open_client(await connect("config")) as client:
            before()
            await KubernetesApi(client).get(PODS, "default", "a")

    def run(url, user, *, then=None):
        with HttpServer(lambda _: json_response(401, {})) as server:

            def write(user):
                cluster = {"server": url, "proxy-url": server.url}
                parts = {"cluster": cluster, "user": user, "context": {"cluster": "a", "user": "a"}}
                entries = {f"{kind}s": [{"name": "a", kind: entry}] for kind, entry in parts.items()}
                (tmp_path / "config").write_text(json.dumps({"current-context": "a"} | entries))

            write(user)
            with pytest.raises(KubernetesDeniedError) as denied:
                asyncio.run(get(lambda: write(then or user)))
        return denied.value, [request.headers for request in server.requests]

    return run


@pytest.mark.parametrize("user", USERS.values(), ids=USERS)
def test_a_remote_server_gets_no_credentials_even_after_a_401(ask, tmp_path, user):
    error, (headers,) = ask(REMOTE, user, then={"token": "renewed"})
    assert ("authorization" in headers, error.hint) == (False, PLAIN_HTTP_HINT)
    assert not (tmp_path / "ran").exists()


@pytest.mark.parametrize("user", USERS.values(), ids=USERS)
def test_a_server_on_loopback_gets_the_credentials(ask, user):
    error, (headers,) = ask("http://127.0.0.1:1", user)
    assert ("authorization" in headers, error.hint) == (True, EXPIRED_HINT)


@pytest.mark.parametrize(
    ("url", "is_sent"),
    [
        ("http://localhost:1", True),
        ("http://[::1]:1", True),
        ("HTTP://api.invalid", False),
        ("http://127.0.0.1.invalid/", False),
    ],
)
def test_only_a_loopback_host_gets_the_token(ask, url, is_sent):
    _, (headers,) = ask(url, USERS["token"])
    assert ("authorization" in headers) == is_sent


@pytest.mark.parametrize(
    ("url", "proxy", "has_token"),
    [
        ("http://127.0.0.1:1", "http://proxy.invalid:3128", False),
        ("http://127.0.0.1:1", "http://127.0.0.1:2", True),
        ("https://127.0.0.1:1", "http://proxy.invalid:3128", True),
    ],
)
def test_plain_http_to_loopback_through_a_remote_proxy_has_no_token(tmp_path, url, proxy, has_token):
    parts = {
        "cluster": {"server": url, "proxy-url": proxy},
        "user": USERS["token"],
        "context": {"cluster": "a", "user": "a"},
    }
    entries = {f"{kind}s": [{"name": "a", kind: entry}] for kind, entry in parts.items()}
    (tmp_path / "config").write_text(json.dumps({"current-context": "a"} | entries))
    configuration = asyncio.run(connect(str(tmp_path / "config")))
    assert (configuration.proxy, bool(configuration.api_key)) == (proxy, has_token)


def test_impersonation_still_applies_without_credentials(ask):
    """Behind `kubectl proxy`, a request without it would have the proxy's own permissions."""
    _, (headers,) = ask(REMOTE, {"token": "secret", "as": "viewer", "as-groups": ["readers"]})
    assert (headers["impersonate-user"], headers["impersonate-group"]) == ("viewer", "readers")
    assert "authorization" not in headers
