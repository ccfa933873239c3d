"""Commands that connect to a server work in a shell that is set up for `bao`."""

import json
import os
import shutil
import subprocess
import sys
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

import pytest
from tests.harness import forks
from tests.harness.openbao.cluster import SERVER_NAME, RaftCluster
from tests.harness.openbao.logins import allow_snapshots, enable_approle
from tests.harness.proxies.tcp_proxy import TcpProxy

from bao_backup.api import Server, open_catalogue
from bao_backup.core.errors.server import ServerUntrustedError, SnapshotDeniedError

pytestmark = pytest.mark.servers


@dataclass
class Shell:
    """A working folder and environment. The target is its folder `backups`; the unseal key is in `keys`."""

    folder: Path
    variables: dict[str, str]

    def run(self, line: str, code: int = 0) -> subprocess.CompletedProcess[str]:
        """Run a command with the unseal key on standard input, and assert its exit code."""
        command = [
            sys.executable,
            "-m",
            "bao_backup",
            *line.replace("$T", f"file://{self.folder}/backups").split(),
        ]
        variables = {"HOME": str(self.folder), "PATH": os.environ["PATH"], **self.variables}
        keys = (self.folder / "keys").read_text()
        done = forks.run(command, cwd=self.folder, env=variables, typed=keys)
        assert done.returncode == code, done.stdout + done.stderr
        return done


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory, server_binary: Path) -> Iterator[RaftCluster]:
    """A single node that requires a client certificate, and generates root tokens without a login."""
    folder = tmp_path_factory.mktemp("shell")
    with RaftCluster(folder, server_binary, without_token=True, demands_certificates=True) as cluster:
        yield cluster


@pytest.fixture
def shell(cluster: RaftCluster, tmp_path: Path) -> Iterator[Shell]:
    """A shell that needs each of its variables to reach the server.

    The address is in no certificate, and the folder of CAs has a relative path.
    """
    assert cluster.authority is not None
    for folder in ("backups", "cas"):
        (tmp_path / folder).mkdir()
    shutil.copy(cluster.authority.ca_file, tmp_path / "cas")
    (tmp_path / "keys").write_text(cluster.unseal_key)
    (tmp_path / ".vault-token").write_text(cluster.root_token)
    client = cluster.authority.issue("person", ())
    with TcpProxy(cluster.leader().url, host="127.0.0.77") as proxy:
        variables = {"VAULT_ADDR": proxy.url, "VAULT_CAPATH": "cas", "BAO_TLS_SERVER_NAME": SERVER_NAME}
        certificate = {"BAO_CLIENT_CERT": str(client.certificate), "BAO_CLIENT_KEY": str(client.key)}
        yield Shell(tmp_path, variables | certificate)


def test_secrets_restore_and_full_restore_use_the_shells_bao_variables(
    shell: Shell, cluster: RaftCluster
) -> None:
    """Each brings an overwritten secret back, after `check` and `backup` ran in the same shell."""
    cluster.write_secret("app", {"password": "right"})
    shell.run("check --target $T")
    shell.run("backup --target $T")
    for restore in ("secrets restore latest secret/app --unseal-keys keys", "restore --latest"):
        cluster.write_secret("app", {"password": "wrong"})
        assert shell.variables["VAULT_ADDR"] in shell.run(f"{restore} --target $T --yes").stderr
        assert cluster.read_secret("app") == {"password": "right"}


def test_bao_namespace_selects_the_secret_to_get_or_restore_and_backup_succeeds(
    shell: Shell, cluster: RaftCluster
) -> None:
    """For `secrets get`, `--namespace /` overrides the variable."""
    cluster.call_api("PUT", "sys/namespaces/team")
    cluster.call_api("PUT", "team/sys/mounts/secret", {"type": "kv"})
    cluster.call_api("PUT", "team/secret/app", {"of": "team"})
    cluster.write_secret("app", {"of": "root"})
    shell.variables["BAO_NAMESPACE"] = "team"
    shell.run("backup --target $T")
    secret = "latest secret/app --target $T --unseal-keys keys -q"
    assert shell.run(f"secrets get {secret} --field of").stdout.strip() == "team"
    assert shell.run(f"secrets get {secret} --field of --namespace /").stdout.strip() == "root"
    cluster.call_api("DELETE", "team/secret/app")
    restored = shell.run(f"secrets restore {secret} --yes")
    assert "your shell selects the namespace team/" in restored.stderr
    assert restored.stdout == "team/secret/app is restored\n"
    assert cluster.call_api("GET", "team/secret/app")["data"] == {"of": "team"}


def test_root_token_generates_a_root_token_from_the_unseal_key_without_a_login(
    shell: Shell, cluster: RaftCluster
) -> None:
    (shell.folder / ".vault-token").unlink()
    token = json.loads(shell.run("root-token --output json").stdout)["token"]
    assert cluster.call_api("GET", "auth/token/lookup-self", token=token)["data"]["policies"] == ["root"]


@pytest.mark.parametrize("line", ["root-token", "secrets restore a.snap secret/app --unseal-keys keys --yes"])
def test_root_token_and_secrets_restore_ignore_bao_skip_verify_and_refuse(shell: Shell, line: str) -> None:
    """These commands send unseal keys or secrets, so they refuse a server whose certificate is untrusted."""
    shell.variables |= {"VAULT_CAPATH": "", "BAO_SKIP_VERIFY": "true"}
    assert "the server's certificate is not trusted" in shell.run(line, ServerUntrustedError.exit_code).stderr


def test_init_writes_a_document_that_backs_up_without_the_shells_variables(shell: Shell) -> None:
    """With that document, `secrets restore` refuses BAO_NAMESPACE if BAO_ADDR is not one of its servers."""
    assert "the token does not expire" in shell.run("init --target $T").stderr
    Shell(shell.folder, {}).run("backup --config clusters.yaml")
    shell.variables |= {"BAO_NAMESPACE": "team", "BAO_ADDR": "https://127.0.0.1:1"}
    refused = shell.run(
        "secrets restore --config clusters.yaml latest secret/app --unseal-keys keys --yes", 1
    )
    assert "BAO_ADDR is not a server of the document; give --namespace PATH" in refused.stderr


@pytest.mark.parametrize("allowed", [True, False])
def test_init_warns_if_an_approle_lacks_the_snapshot_policy_and_leaves_no_token(
    shell: Shell, cluster: RaftCluster, allowed: bool
) -> None:
    role = enable_approle(cluster, [allow_snapshots(cluster) if allowed else "default"])
    secret = shell.folder / "secrets" / "openbao-approle"
    secret.mkdir(parents=True)
    (secret / "role_id").write_text(role.role_id)
    (secret / "secret_id").write_text(role.secret_id)
    tokens = cluster.call_api("LIST", "auth/token/accessors")["data"]["keys"]
    assert ("it needs the policy" in shell.run("init --target $T --login approle").stderr) != allowed
    assert set(cluster.call_api("LIST", "auth/token/accessors")["data"]["keys"]) <= set(tokens)
    shell.run("backup --config clusters.yaml", 0 if allowed else SnapshotDeniedError.exit_code)


def test_the_api_backs_up_with_the_shells_settings_as_arguments_and_verify_passes(
    shell: Shell, cluster: RaftCluster
) -> None:
    """The address, token file, CA, server name and client certificate are passed to the Python API."""
    given = shell.variables
    certificate = Path(given["BAO_CLIENT_CERT"]), Path(given["BAO_CLIENT_KEY"])
    server = Server(
        (given["VAULT_ADDR"],), shell.folder / ".vault-token", cluster.ca_file, SERVER_NAME, certificate
    )
    made = open_catalogue(f"file://{shell.folder}/backups", "default/openbao").back_up(server)
    shell.run(f"verify --target $T {made.key}")
