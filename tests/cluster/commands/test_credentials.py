"""Our client authenticates to a real API server as the same user as kubectl.

This holds for each kind of credentials, and after they are rotated.
"""

import asyncio
import json

import pytest

from bao_backup.adapters.kubernetes.api import transport
from bao_backup.adapters.kubernetes.api.client import JOBS, KubernetesApi
from bao_backup.adapters.kubernetes.api.connection import connect, open_client
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.errors.kubernetes import KubernetesDeniedError

pytestmark = pytest.mark.servers

VERSION = "client.authentication.k8s.io/v1"
PROGRAM = {"exec": {"apiVersion": VERSION, "command": "./login", "interactiveMode": "Never"}}
CERTIFICATE = {"client-certificate": "tls.crt", "client-key": "tls.key"}


class Kubeconfig:
    """A kubeconfig, and the files that it names."""

    def __init__(self, plane, folder):
        self.plane, self.folder, self.config = plane, folder, folder / "config"
        (folder / "login").write_text(f"#!/bin/sh\ncat {folder}/answer\n")
        (folder / "login").chmod(0o700)

    def token(self, name):
        """Create a ServiceAccount and return its token. For an empty name, return an invalid token."""
        return (
            self.plane.token(self.plane.create_service_account(name).rpartition(":")[2]) if name else "gone"
        )

    def write(self, form, name, **more):
        """Write this user's credentials in the given form.

        With an empty name, the API server refuses them.
        """
        pair = self.plane.authority.issue(
            name or "gone", (), group="system:masters", days=1 if name else -0.001
        )
        crt, key, token = pair.certificate.read_text(), pair.key.read_text(), self.token(name)
        status = (
            {"token": token}
            if form != "program's certificate"
            else {"clientCertificateData": crt, "clientKeyData": key}
        )
        answer = json.dumps({"apiVersion": VERSION, "kind": "ExecCredential", "status": status})
        for file, text in {"token": f"{token}\n", "tls.crt": crt, "tls.key": key, "answer": answer}.items():
            (self.folder / file).write_text(text)
        user = {"token": {"token": token}, "tokenFile": {"tokenFile": "token"}, "certificate": CERTIFICATE}
        cluster = {"server": self.plane.url, "certificate-authority": str(self.plane.ca_file)}
        parts = {
            "cluster": cluster,
            "user": user.get(form, PROGRAM) | more,
            "context": {"cluster": "a", "user": "a"},
        }
        lists = {f"{kind}s": [{"name": "a", kind: part}] for kind, part in parts.items()}
        self.config.write_text(json.dumps({"current-context": "a"} | lists))

    def by_kubectl(self):
        """Return the user as which kubectl authenticates."""
        output = self.plane.kubectl("auth", "whoami", "-o=json", kubeconfig=self.config)
        return json.loads(output)["status"]["userInfo"]

    def run(self, work):
        """Call `work` with our client."""

        async def whole():
            async with open_client(await connect(str(self.config))) as client:
                return await work(KubernetesApi(client))

        return asyncio.run(whole())


async def who(api):
    """Return the user as which our client authenticates."""
    review = await api.create(("authentication.k8s.io/v1", "selfsubjectreviews"), "", {})
    return review["status"]["userInfo"]


@pytest.fixture
def credentials(plane, tmp_path, monkeypatch):
    """A kubeconfig whose credentials the client may reload without the usual pause."""
    monkeypatch.setattr(transport, "MIN_RENEWAL_INTERVAL_SECONDS", 0)
    return Kubeconfig(plane, tmp_path)


@pytest.mark.parametrize("form", ["token", "tokenFile", "certificate", "program", "program's certificate"])
def test_after_a_401_the_client_reloads_rotated_credentials_and_succeeds(credentials, form):
    """The Kubernetes client then authenticates as the same user as kubectl."""

    async def work(api):
        with pytest.raises(KubernetesDeniedError, match="Unauthorized"):
            await anext(api.watch(JOBS, "default", ""))
        credentials.write(form, "rotated")
        assert await who(api) == credentials.by_kubectl()

    credentials.write(form, "")
    credentials.run(work)


def test_the_token_file_is_reloaded_periodically_without_waiting_for_a_401(credentials, monkeypatch):
    """The Kubernetes client's reload interval is set to 0. While the file is missing, it keeps its token."""

    async def work(api):
        monkeypatch.setattr(transport, "RELOAD_INTERVAL_SECONDS", 0)
        (credentials.folder / "token").unlink()
        assert (await who(api))["username"].endswith(":first")
        credentials.write("tokenFile", "second")
        assert (await who(api))["username"].endswith(":second")

    credentials.write("tokenFile", "first")
    credentials.run(work)


@pytest.mark.parametrize(
    ("form", "more"),
    [
        ("certificate", {"as": "reader"}),
        (
            "certificate",
            {"as": "a", "as-uid": "7", "as-groups": ["b", "c"], "as-user-extra": {"d.example/e": ["f", "g"]}},
        ),
        ("certificate", PROGRAM),
        ("tokenFile", {"token": "gone"}),
    ],
    ids=["as", "all of as", "certificate and program", "token and file"],
)
def test_with_impersonation_or_several_credentials_the_user_is_the_same_as_kubectls(credentials, form, more):
    credentials.write(form, "somebody", **more)
    assert credentials.run(who) == credentials.by_kubectl()


def test_impersonating_groups_without_a_user_is_a_configuration_error(credentials):
    """The kubeconfig has `as-groups` but no `as`.

    Ignoring the groups would give the client more permissions than intended.
    """
    credentials.write("certificate", "somebody", **{"as-groups": ["readers"]})
    with pytest.raises(ConfigurationError, match="require a user"):
        credentials.run(who)
