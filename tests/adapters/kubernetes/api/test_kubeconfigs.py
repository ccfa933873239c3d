"""Loading kubeconfigs: with several files, the client selects the cluster that kubectl would use."""

import asyncio
import json
import os
import subprocess

import pytest
import yaml
from aiohttp import web
from aiohttp.test_utils import TestServer as Server
from tests.harness import build
from tests.harness.certificates import Authority
from tests.harness.http_server import HttpServer, json_response

from bao_backup.adapters.kubernetes.api.connection import IN_POD_VARIABLE, connect, open_client
from bao_backup.core.errors.configuration import ConfigurationError

SERVER = "https://127.0.0.1:1"


@pytest.fixture(autouse=True)
def _outside_a_pod(monkeypatch):
    monkeypatch.delenv(IN_POD_VARIABLE, raising=False)


def config(*words):
    """Run `kubectl config`, which contacts no server, and return its output."""
    command = [build.binary("kubectl"), "config", *words]
    return subprocess.run(command, capture_output=True, text=True, check=True).stdout


@pytest.fixture(scope="module")
def files(tmp_path_factory):
    """Return a folder of kubeconfigs that kubectl wrote, one per cluster.

    `unchosen` has no current context.
    """
    folder = tmp_path_factory.mktemp("kubeconfigs")
    for port, name in enumerate(("test", "production", "unchosen"), 1):
        into = f"--kubeconfig={folder / name}"
        config(into, "set-cluster", name, f"--server=https://127.0.0.1:{port}")
        config(into, "set-credentials", name, "--token=none")
        config(into, "set-context", name, f"--cluster={name}", f"--user={name}")
        if name != "unchosen":
            config(into, "use-context", name)
    (folder / "empty").touch()
    (folder / "choice").write_text("current-context: unchosen\n")
    return folder


@pytest.mark.servers
@pytest.mark.parametrize(
    ("names", "context"),
    [
        ("test production", ""),
        ("production test", ""),
        ("test unchosen", ""),
        ("unchosen production test", ""),
        ("missing empty test empty production", ""),
        ("choice test unchosen", ""),
        ("test production", "production"),
    ],
)
def test_several_files_in_kubeconfig_select_the_same_cluster_as_kubectl(files, monkeypatch, names, context):
    monkeypatch.setenv("KUBECONFIG", os.pathsep.join(str(files / name) for name in names.split()))
    theirs = config("view", "--minify", f"--context={context}", "-o=jsonpath={.clusters[0].cluster.server}")
    assert asyncio.run(connect(context=context)).host == theirs


@pytest.mark.parametrize(
    ("variable", "words"),
    [
        ("", "kubeconfig ~/.kube/config: the file does not exist"),
        ("/no/one:/no/two", "kubeconfig /no/one:/no/two: the file does not exist"),
        ("/no/one:empty", "kubeconfig /no/one:empty: the kubeconfig is empty"),
    ],
)
def test_a_missing_or_empty_kubeconfig_raises_an_error_and_logs_nothing(
    tmp_path, monkeypatch, caplog, variable, words
):
    """The library's own warning would add a second line to the error."""
    (tmp_path / "empty").touch()
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("HOME", str(tmp_path))
    monkeypatch.setenv("KUBECONFIG", variable)
    with pytest.raises(ConfigurationError, match=words):
        asyncio.run(connect())
    assert caplog.messages == []


def document(user):
    """Return a kubeconfig with one cluster and this user."""
    parts = {"cluster": {"server": SERVER}, "user": user, "context": {"cluster": "a", "user": "a"}}
    return json.dumps({"current-context": "a"} | {f"{k}s": [{"name": "a", k: v}] for k, v in parts.items()})


def test_a_kubeconfig_can_be_read_from_a_pipe(monkeypatch):
    """Users pass a pipe with `KUBECONFIG=<(sops -d FILE)`."""
    reading, writing = os.pipe()
    with open(reading, "rb"):
        with open(writing, "w", encoding="utf-8") as pipe:
            pipe.write(document({"token": "none"}))
        monkeypatch.setenv("KUBECONFIG", f"/dev/fd/{reading}")
        assert asyncio.run(connect()).host == SERVER


def test_a_kubeconfig_with_1500_clusters_is_loaded(tmp_path):
    """With its certificates, each cluster takes several kilobytes."""
    content = json.loads(document({"token": "none"}))
    other = {"server": SERVER, "certificate-authority-data": "A" * 6000}
    content["clusters"] += [{"name": str(number), "cluster": other} for number in range(1500)]
    (tmp_path / "config").write_text(json.dumps(content))
    assert asyncio.run(connect(str(tmp_path / "config"))).host == SERVER


def test_in_a_pod_the_kubeconfig_takes_precedence_over_in_cluster_settings(tmp_path, monkeypatch):
    """A pipeline that runs in one Kubernetes cluster must act on the one that its kubeconfig names."""
    monkeypatch.setenv(IN_POD_VARIABLE, "127.0.0.1")
    monkeypatch.setenv("KUBERNETES_SERVICE_PORT", "2")
    monkeypatch.setenv("KUBECONFIG", str(tmp_path / "config"))
    (tmp_path / "config").write_text(document({"token": "none"}))
    assert asyncio.run(connect()).host == SERVER


def test_the_error_for_a_missing_login_program_names_the_program(tmp_path):
    """The login program is a kubeconfig's `exec` plugin."""
    plugin = {"apiVersion": "client.authentication.k8s.io/v1", "command": "no-such-plugin"}
    (tmp_path / "config").write_text(document({"exec": plugin}))
    with pytest.raises(ConfigurationError, match="no-such-plugin: no such file"):
        asyncio.run(connect(str(tmp_path / "config")))


def test_a_renewed_openid_token_is_used_and_the_new_refresh_token_is_saved(tmp_path):
    """The kubeconfig is updated, because the issuer may accept each refresh token only once."""

    async def issuer(request):
        tokens = {"id_token": "a.b.c", "refresh_token": "next"}
        return web.json_response(tokens | {"token_endpoint": f"http://{request.host}/token"})

    async def renewed():
        app = web.Application()
        app.router.add_route("*", "/{any:.*}", issuer)
        async with Server(app) as server:
            settings = {"client-id": "a", "client-secret": "b", "refresh-token": "first"}
            settings["idp-issuer-url"] = f"http://127.0.0.1:{server.port}"
            (tmp_path / "config").write_text(
                document({"auth-provider": {"name": "oidc", "config": settings}})
            )
            return await connect(str(tmp_path / "config"))

    assert asyncio.run(renewed()).api_key == {"BearerToken": "Bearer a.b.c"}
    (user,) = yaml.safe_load((tmp_path / "config").read_text())["users"]
    assert user["user"]["auth-provider"]["config"]["refresh-token"] == "next"


def refresh_as_public_client(path, token_response):
    """Load a kubeconfig without a client secret, whose issuer gives this response to the refresh."""

    def answer(request):
        if request.path == "/token":
            return token_response
        return json_response(200, {"token_endpoint": f"{issuer.url}/token"})

    with HttpServer(answer) as issuer:
        settings = {"client-id": "a", "refresh-token": "s3cr3t", "idp-issuer-url": issuer.url}
        path.write_text(document({"auth-provider": {"name": "oidc", "config": settings}}))
        return asyncio.run(connect(str(path)))


def test_the_refresh_token_is_kept_if_the_issuer_returns_no_new_one(tmp_path):
    login = refresh_as_public_client(tmp_path / "config", json_response(200, {"id_token": "a.b.c"}))
    assert login.api_key == {"BearerToken": "Bearer a.b.c"}
    (user,) = yaml.safe_load((tmp_path / "config").read_text())["users"]
    assert user["user"]["auth-provider"]["config"]["refresh-token"] == "s3cr3t"


def test_the_error_for_a_rejected_refresh_token_says_to_log_in_again_and_hides_the_token(tmp_path):
    rejection = json_response(400, {"error": "invalid_grant", "error_description": "s3cr3t has expired"})
    with pytest.raises(ConfigurationError, match="log in again") as raised:
        refresh_as_public_client(tmp_path / "config", rejection)
    assert "s3cr3t" not in raised.value.message


def test_a_ca_file_in_utf16_is_a_configuration_error(tmp_path):
    (tmp_path / "ca").write_text(Authority(tmp_path / "authority").ca_file.read_text(), "utf-16")
    content = {
        "current-context": "a",
        "contexts": [{"name": "a", "context": {"cluster": "a", "user": "a"}}],
        "clusters": [{"name": "a", "cluster": {"server": SERVER, "certificate-authority": "ca"}}],
        "users": [{"name": "a", "user": {"token": "none"}}],
    }
    (tmp_path / "config").write_text(json.dumps(content))

    async def open_configured_client():
        open_client(await connect(str(tmp_path / "config")))

    with pytest.raises(ConfigurationError, match="ASCII"):
        asyncio.run(open_configured_client())
