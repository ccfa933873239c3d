"""The errors and hints for refusals by real servers: tokens, logins, addresses and storage types."""

import json
import re
import time
from collections.abc import Callable, Iterator
from datetime import datetime
from pathlib import Path
from typing import Any

import pytest
from tests.harness.certificates import Authority
from tests.harness.errors import HarnessError
from tests.harness.fixtures import every_server
from tests.harness.openbao.cluster import RaftCluster
from tests.harness.openbao.logins import allow_snapshots, create_token, enable_approle, enable_userpass
from tests.harness.openbao.server_program import OPENBAO, program
from tests.harness.ports import free_ports
from tests.harness.process import ServerProcess

from bao_backup.adapters.openbao import HttpBao
from bao_backup.core.documents.auth import Auth, ServerAccess
from bao_backup.core.documents.connection import ConnectionSpec
from bao_backup.core.errors.base import BaoBackupError
from bao_backup.core.errors.server import (
    LeaderError,
    LoginError,
    NoSnapshotsError,
    ServerAddressError,
    ServerUntrustedError,
    SnapshotDeniedError,
    UnknownTokenError,
)
from bao_backup.core.server.auth_methods import AuthMethod
from bao_backup.core.snapshot.reader import ArchiveReader

pytestmark = pytest.mark.servers


class Client:
    """Opens bao-backup's client for a cluster, with credentials in files."""

    def __init__(self, cluster: RaftCluster, folder: Path) -> None:
        self.cluster = cluster
        self.folder = folder
        self.addresses = tuple(cluster.addresses)
        self.ca_file = str(cluster.ca_file or "")

    def open(self, method: AuthMethod = AuthMethod.TOKEN, **files: str) -> HttpBao:
        """Write these credentials to files, and return a client that uses them."""
        for name, content in files.items():
            (self.folder / name).write_text(content, encoding="utf-8")
        auth = Auth(method=method, file=str(self.folder / ("token" if method is AuthMethod.TOKEN else "")))
        return HttpBao(
            ServerAccess(connection=ConnectionSpec(addresses=self.addresses, ca_file=self.ca_file), auth=auth)
        )

    def read(self, bao: HttpBao) -> int:
        """Log in, read a whole snapshot, and return its size."""
        leader = bao.find_leader()
        bao.login(leader)
        reader = ArchiveReader()
        for chunk in bao.snapshot(leader):
            reader.feed(chunk)
        return reader.finish().size

    def refusal(self, bao: HttpBao) -> BaoBackupError:
        """Request a snapshot that must be refused, and return the error."""
        with pytest.raises(BaoBackupError) as caught:
            self.read(bao)
        return caught.value


@pytest.fixture
def client(openbao: RaftCluster, tmp_path: Path) -> Client:
    """A `Client` for the single-node cluster."""
    return Client(openbao, tmp_path)


def make(cluster: RaftCluster, **parameters: Any) -> str:
    """Create a token that may read snapshots."""
    return create_token(cluster, [allow_snapshots(cluster)], **parameters)


def expired(cluster: RaftCluster) -> str:
    """Return a token whose TTL has expired."""
    token = make(cluster, ttl="1s")
    time.sleep(1.5)
    return token


def revoked(cluster: RaftCluster) -> str:
    """Return a token that has been revoked."""
    token = make(cluster)
    cluster.call_api("POST", "auth/token/revoke", {"token": token})
    return token


def used_up(cluster: RaftCluster) -> str:
    """Return a single-use token that has already been used."""
    token_request = {"policies": [allow_snapshots(cluster)], "num_uses": 1}
    token: str = cluster.call_api("PUT", "auth/token/create", token_request)["auth"]["client_token"]
    cluster.leader().request("GET", "auth/token/lookup-self", token=token)
    return token


def of_another_address(cluster: RaftCluster) -> str:
    """Return a token that is bound to another client address."""
    policies = [allow_snapshots(cluster)]
    cluster.call_api(
        "POST", "auth/token/roles/far", {"bound_cidrs": ["10.9.9.9/32"], "allowed_policies": policies}
    )
    answer = cluster.call_api("POST", "auth/token/create/far", {"policies": policies})
    token: str = answer["auth"]["client_token"]
    return token


@every_server
@pytest.mark.parametrize("token", [expired, revoked, used_up, of_another_address, lambda _: "s.mistyped"])
def test_an_invalid_token_is_reported_as_unknown_and_not_as_a_missing_policy(
    client: Client, token: Callable[[RaftCluster], str]
) -> None:
    """The token is expired, revoked, used up, bound to another address, or mistyped."""
    error = client.refusal(client.open(token=token(client.cluster)))
    assert type(error) is UnknownTokenError, error
    assert error.exit_code == 2
    assert "policy" not in error.message


@every_server
def test_a_token_without_snapshot_permission_is_denied_with_the_policy_as_hint(client: Client) -> None:
    error = client.refusal(client.open(token=create_token(client.cluster, ["default"])))
    assert type(error) is SnapshotDeniedError
    assert 'path "sys/storage/raft/snapshot"' in error.hint


@every_server
@pytest.mark.parametrize(
    "parameters", [{"num_uses": 1}, {"type": "batch"}, {"period": "1h"}, {"explicit_max_ttl": "1h"}]
)
def test_single_use_batch_periodic_and_max_ttl_tokens_can_read_a_snapshot(
    client: Client, parameters: dict[str, Any]
) -> None:
    token_request = {"policies": [allow_snapshots(client.cluster)], "ttl": "1h"} | parameters
    token = client.cluster.call_api("PUT", "auth/token/create", token_request)["auth"]["client_token"]
    assert client.read(client.open(token=token)) > 1000


def test_the_client_renews_a_periodic_token_when_it_reads_a_snapshot_and_logs_out(client: Client) -> None:
    """This keeps the token from expiring as long as backups are made."""
    token = make(client.cluster, period="1h")

    def end() -> datetime:
        answer = client.cluster.leader().request("GET", "auth/token/lookup-self", token=token)
        return datetime.fromisoformat(answer.json()["data"]["expire_time"])

    before = end()
    bao = client.open(token=token)
    assert client.read(bao) > 1000
    bao.revoke(bao.find_leader())
    assert before < end()


def test_a_child_namespaces_token_is_denied_with_a_hint_at_the_root_namespace(client: Client) -> None:
    """The token cannot take a snapshot, although its policy allows reading every path with `sudo`."""
    cluster = client.cluster
    leader = cluster.leader()
    if leader.request("GET", "sys/namespaces/child", token=cluster.root_token).status != 200:
        cluster.call_api("PUT", "sys/namespaces/child", {})
    cluster.call_api(
        "PUT", "child/sys/policies/acl/all", {"policy": 'path "*" { capabilities = ["read", "sudo"] }'}
    )
    token = cluster.call_api("PUT", "child/auth/token/create", {"policies": ["all"]})["auth"]["client_token"]
    error = client.refusal(client.open(token=token))
    assert type(error) is SnapshotDeniedError
    assert "root namespace" in error.hint


def test_a_used_up_secret_id_and_a_wrapped_one_fail_with_their_own_hints(client: Client) -> None:
    """An AppRole login is tried with a used single-use id, and with a value that looks like a wrapping token.

    A wrapped id is recognised by its form, since the server refuses used-up, expired and mistyped ids alike.
    """
    cluster = client.cluster
    role = enable_approle(cluster, [allow_snapshots(cluster)], role="ids")
    cluster.call_api("POST", "auth/approle/role/ids", {"secret_id_num_uses": 1})
    once = cluster.call_api("PUT", "auth/approle/role/ids/secret-id")["data"]["secret_id"]
    bao = client.open(AuthMethod.APPROLE, role_id=role.role_id, secret_id=once)
    assert client.read(bao) > 1000
    error = client.refusal(bao)
    assert isinstance(error, LoginError)
    assert "create a new secret id" in error.hint
    assert once not in error.message
    wrapped = client.open(AuthMethod.APPROLE, role_id=role.role_id, secret_id="s.CAESIHwrappedwrapped")
    assert "bao unwrap" in client.refusal(wrapped).hint


def test_a_locked_out_approle_gets_a_hint_whose_command_unlocks_it(client: Client) -> None:
    """After six logins with a wrong secret id, the right one is refused too, so a new one would not help."""
    cluster = client.cluster
    role = enable_approle(cluster, [allow_snapshots(cluster)], role="locked")
    for _ in range(6):
        client.refusal(client.open(AuthMethod.APPROLE, role_id=role.role_id, secret_id="wrong"))
    bao = client.open(AuthMethod.APPROLE, role_id=role.role_id, secret_id=role.secret_id)
    error = client.refusal(bao)
    assert isinstance(error, LoginError)
    path = re.search(r"bao write -namespace=/ -f (\S+)", error.hint)[1]
    accessor = cluster.call_api("GET", "sys/auth")["data"]["approle/"]["accessor"]
    listed = json.dumps(cluster.call_api("GET", "sys/locked-users"))
    assert accessor in listed
    assert role.role_id in listed
    cluster.command("write", "-f", path.replace("MOUNT_ACCESSOR", accessor).replace("ROLE_ID", role.role_id))
    assert client.read(bao) > 1000


def test_a_locked_out_user_with_the_right_password_gets_a_lockout_hint(client: Client) -> None:
    """After repeated wrong passwords, the server refuses the right one too.

    A hint about the role or the audience, as for other logins, would mislead.
    """
    enable_userpass(client.cluster, [allow_snapshots(client.cluster)], name="locked", password="right")
    for _ in range(6):
        error = client.refusal(client.open(AuthMethod.USERPASS, username="locked", password="wrong"))
    error = client.refusal(client.open(AuthMethod.USERPASS, username="locked", password="right"))
    assert isinstance(error, LoginError)
    assert "locked the user out" in error.hint


def test_with_only_standby_addresses_the_error_says_to_add_the_leaders_address(
    openbao_cluster: RaftCluster, tmp_path: Path
) -> None:
    """The standbys report the leader's address."""
    client = Client(openbao_cluster, tmp_path)
    client.addresses = tuple(node.url for node in openbao_cluster.standbys())
    with pytest.raises(ServerAddressError) as caught:
        client.open(token="s.any").find_leader()
    assert f"add the leader's address, {openbao_cluster.leader().url}," in caught.value.hint


def test_a_wrong_url_scheme_or_a_missing_ca_raises_an_error_naming_the_mistake(
    openbao: RaftCluster, client: Client, tmp_path: Path
) -> None:
    """The client looks for the leader with HTTP and HTTPS swapped, and without the server's private CA."""
    client.addresses = (openbao.addresses[0].replace("https", "http"),)
    with pytest.raises(ServerAddressError, match="begin the address with https://"):
        client.open(token="s.any").find_leader()
    with RaftCluster(tmp_path / "plain", program(OPENBAO), tls=False) as plain:
        client.addresses = (plain.addresses[0].replace("http", "https"),)
        with pytest.raises(ServerAddressError, match="begin the address with http://") as caught:
            client.open(token="s.any").find_leader()
        assert f'spec.connection with {{addresses: ["{plain.addresses[0]}"]}};' in caught.value.hint
    client.addresses, client.ca_file = tuple(openbao.addresses), ""
    with pytest.raises(ServerUntrustedError, match="private CA"):
        client.open(token="s.any").find_leader()


@pytest.fixture
def in_memory(tmp_path: Path, authority: Authority) -> Iterator[str]:
    """Start an uninitialised OpenBao with in-memory storage instead of Raft, and yield its URL."""
    del authority
    [port] = free_ports(1)
    (tmp_path / "server.hcl").write_text(
        f'storage "inmem" {{}}\nlistener "tcp" {{\naddress = "127.0.0.1:{port}"\ntls_disable = true\n}}\n'
        f'api_addr = "http://127.0.0.1:{port}"\n',
        encoding="utf-8",
    )
    command = [str(program(OPENBAO).binary), "server", "-config", str(tmp_path / "server.hcl")]
    process = ServerProcess("without raft", command, log=tmp_path / "log", variables={"HOME": str(tmp_path)})
    process.start()
    try:
        yield f"http://127.0.0.1:{port}"
    finally:
        process.stop(grace=3)


def test_a_server_without_raft_storage_gives_a_permanent_no_snapshots_error(
    in_memory: str, tmp_path: Path
) -> None:
    """The server stores its data in memory, and both a snapshot and a restore fail.

    The hint mentions `pg_dump`, since PostgreSQL storage has no snapshots either.
    """
    from tests.harness.client import request  # noqa: PLC0415

    def put(path: str, body: bytes) -> Any:
        return request("PUT", f"{in_memory}/v1/{path}", body=body).json()

    deadline = time.monotonic() + 120
    while True:
        try:
            keys = put("sys/init", b'{"secret_shares":1,"secret_threshold":1}')
            break
        except HarnessError:
            assert time.monotonic() < deadline
            time.sleep(0.1)
    put("sys/unseal", b'{"key":"%s"}' % keys["keys_base64"][0].encode())
    (tmp_path / "token").write_text(keys["root_token"], encoding="utf-8")
    auth = Auth(method=AuthMethod.TOKEN, file=str(tmp_path / "token"))
    bao = HttpBao(ServerAccess(connection=ConnectionSpec(addresses=(in_memory,)), auth=auth))
    while True:
        try:
            leader = bao.find_leader()
            break
        except LeaderError:
            assert time.monotonic() < deadline
            time.sleep(0.1)
    bao.login(leader)
    with pytest.raises(NoSnapshotsError) as caught:
        bao.snapshot(leader)
    assert not caught.value.transient
    assert "pg_dump" in caught.value.hint
    with pytest.raises(NoSnapshotsError):
        bao.restore(leader, iter([b"x" * 100]), 100, force=False)
