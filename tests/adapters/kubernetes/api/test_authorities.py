"""The client accepts the CAs that kubectl accepts, and only for their own servers."""

import asyncio
import json
import ssl
import subprocess
from base64 import b64encode

import pytest
import yaml
from kubernetes_asyncio.config import incluster_config
from tests.harness import build
from tests.harness.certificates import Authority, Quirk
from tests.harness.http_server import HttpServer, json_response
from tests.harness.kubernetes import kubeconfig

from bao_backup.adapters.kubernetes.api.client import CLUSTERS, KubernetesApi
from bao_backup.adapters.kubernetes.api.connection import IN_POD_VARIABLE, connect, open_client
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.errors.kubernetes import KubernetesUnreachableError

OBJECT = {"metadata": {"name": "bao"}}


@pytest.fixture(params=Quirk)
def unusual(request, tmp_path):
    return Authority(tmp_path / "unusual", quirk=request.param)


@pytest.fixture
def other(tmp_path):
    """A CA with the same name as `unusual`, as two clusters of one distribution have."""
    return Authority(tmp_path / "other")


@pytest.fixture
def api_server(unusual):
    with HttpServer(lambda _: json_response(200, OBJECT), context=unusual.server_context("api")) as server:
        yield server


@pytest.fixture(params=["kubeconfig", "pod"])
def trust(request, api_server, tmp_path, monkeypatch):
    """Return a function that configures the client for `api_server`, with the given CA."""
    monkeypatch.setenv("KUBECONFIG", str(tmp_path / "config"))

    def in_kubeconfig(authority):
        kubeconfig.write(tmp_path / "config", api_server.url, authority.ca_file, "token")

    def in_pod(authority):
        (tmp_path / "token").write_text("token")
        monkeypatch.setattr(incluster_config, "SERVICE_TOKEN_FILENAME", str(tmp_path / "token"))
        monkeypatch.setattr(incluster_config, "SERVICE_CERT_FILENAME", str(authority.ca_file))
        monkeypatch.setenv(IN_POD_VARIABLE, "127.0.0.1")
        monkeypatch.setenv("KUBERNETES_SERVICE_PORT", str(api_server.port))

    return in_pod if request.param == "pod" else in_kubeconfig


def get_object(path=""):
    async def get():
        async with open_client(await connect(str(path))) as client:
            return await KubernetesApi(client).get(CLUSTERS, "default", "bao")

    return asyncio.run(get())


@pytest.mark.servers
def test_kubectl_accepts_the_unusual_cas(api_server, unusual, tmp_path):
    path = kubeconfig.write(tmp_path / "config", api_server.url, unusual.ca_file, "token")
    command = [build.binary("kubectl"), f"--kubeconfig={path}", "get", "--raw=/bao"]
    assert json.loads(subprocess.run(command, capture_output=True, check=True).stdout) == OBJECT


def test_an_api_server_with_an_unusual_ca_is_accepted(trust, unusual):
    trust(unusual)
    assert get_object() == OBJECT


def test_an_api_server_of_another_ca_is_refused_even_if_the_system_trusts_it(
    trust, api_server, unusual, other, monkeypatch
):
    monkeypatch.setenv("SSL_CERT_FILE", str(unusual.ca_file))
    trust(other)
    with pytest.raises(KubernetesUnreachableError, match="certificate verify failed"):
        get_object()
    assert api_server.requests == []


def test_an_api_server_with_another_host_name_is_refused(unusual, tmp_path):
    context = unusual.server_context("api", ("api.example",))
    with HttpServer(lambda _: json_response(200, OBJECT), context=context) as server:
        path = kubeconfig.write(tmp_path / "config", server.url, unusual.ca_file, "token")
        with pytest.raises(KubernetesUnreachableError, match="mismatch"):
            get_object(path)


def test_insecure_skip_tls_verify_accepts_any_api_server(api_server, other, tmp_path):
    path = kubeconfig.write(tmp_path / "config", api_server.url, other.ca_file, "token")
    content = json.loads(path.read_text())
    content["clusters"][0]["cluster"] = {"server": api_server.url, "insecure-skip-tls-verify": True}
    path.write_text(json.dumps(content))
    assert get_object(path) == OBJECT


def test_an_unusual_ca_is_still_accepted_after_the_client_certificate_is_renewed(unusual, other, tmp_path):
    """A new certificate needs a new TLS context."""
    context = unusual.server_context("api")
    context.load_verify_locations(other.ca_file)
    context.verify_mode = ssl.CERT_REQUIRED
    path = tmp_path / "config"

    def answer(_):
        if len(server.requests) > 1:
            return json_response(200, OBJECT)
        kubeconfig.write(path, server.url, unusual.ca_file, other.issue("renewed"))
        return json_response(401, {})

    with HttpServer(answer, context=context) as server:
        kubeconfig.write(path, server.url, unusual.ca_file, other.issue("first"))
        assert get_object(path) == OBJECT
        assert server.connections == 2


# --- the OpenID provider of a kubeconfig ---------------------------------------------------------


@pytest.fixture
def provider(unusual):
    def answer(_):
        tokens = {"id_token": "a.b.c", "refresh_token": "next"}
        return json_response(200, tokens | {"token_endpoint": f"{server.url}/token"})

    with HttpServer(answer, context=unusual.server_context("provider")) as server:
        yield server


def write_openid_kubeconfig(path, provider, ca_file, given_as, monkeypatch):
    """Write a kubeconfig whose token must be refreshed at `provider`, which `ca_file` verifies."""
    settings = {"client-id": "a", "client-secret": "b", "refresh-token": "first"}
    settings["idp-issuer-url"] = provider.url
    if given_as == "file":
        settings["idp-certificate-authority"] = str(ca_file)
    elif given_as == "data":
        settings["idp-certificate-authority-data"] = b64encode(ca_file.read_bytes()).decode()
    else:
        monkeypatch.setenv("SSL_CERT_FILE", str(ca_file))
    content = json.loads(kubeconfig.write(path, "https://127.0.0.1:1", ca_file, "").read_text())
    content["users"][0]["user"] = {"auth-provider": {"name": "oidc", "config": settings}}
    path.write_text(json.dumps(content))


@pytest.mark.parametrize("given_as", ["file", "data", "system"])
def test_a_token_is_refreshed_at_an_openid_provider_with_an_unusual_ca(
    provider, unusual, given_as, tmp_path, monkeypatch
):
    path = tmp_path / "config"
    write_openid_kubeconfig(path, provider, unusual.ca_file, given_as, monkeypatch)
    assert asyncio.run(connect(str(path))).api_key == {"BearerToken": "Bearer a.b.c"}
    (user,) = yaml.safe_load(path.read_text())["users"]
    assert user["user"]["auth-provider"]["config"]["refresh-token"] == "next"


@pytest.mark.parametrize("given_as", ["file", "data", "system"])
def test_the_refresh_token_is_not_sent_to_an_openid_provider_of_another_ca(
    provider, other, given_as, tmp_path, monkeypatch
):
    path = tmp_path / "config"
    write_openid_kubeconfig(path, provider, other.ca_file, given_as, monkeypatch)
    with pytest.raises(ConfigurationError, match=r"idp-certificate-authority.*certificate verify failed"):
        asyncio.run(connect(str(path)))
    assert provider.requests == []
