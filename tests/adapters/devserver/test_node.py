"""The development server beyond single calls: snapshots, restores, restarts and leadership."""

import gzip
import threading
import time
from collections.abc import Iterator
from pathlib import Path
from urllib.request import urlopen

import pytest
from tests.adapters.openbao.clients import settings_for
from tests.harness import client
from tests.harness.ports import free_ports

from bao_backup.adapters.devserver import DevelopmentCluster, DevelopmentServer, serve_development
from bao_backup.adapters.openbao import HttpBao
from bao_backup.core.errors.server import LeaderError, SnapshotCutOffError
from bao_backup.core.server.auth_methods import AuthMethod
from bao_backup.core.server.nodes import Leader
from bao_backup.core.snapshot.contents import Contents
from bao_backup.core.snapshot.reader import ArchiveReader
from bao_backup.ports import SnapshotStream

MIB = 1 << 20


@pytest.fixture
def cluster() -> DevelopmentCluster:
    """A cluster of one node that holds one secret."""
    cluster = DevelopmentCluster()
    cluster.write("app/1", {"password": "before"})
    return cluster


@pytest.fixture
def server(cluster: DevelopmentCluster) -> Iterator[DevelopmentServer]:
    """A running server of that cluster."""
    with DevelopmentServer(cluster, port=free_ports(1)[0]) as server:
        yield server


def begin(server: DevelopmentServer, folder: Path) -> SnapshotStream:
    """Start a snapshot with the root token, and return its stream."""
    (folder / "token").write_text(server.cluster.root_token, encoding="utf-8")
    bao = HttpBao(settings_for(server.address, folder=folder, method=AuthMethod.TOKEN))
    leader = bao.find_leader()
    bao.login(leader)
    return bao.snapshot(leader)


def prove(archive: bytes) -> Contents:
    """Verify an archive, and return its contents."""
    reader = ArchiveReader()
    reader.feed(archive)
    return reader.finish()


def restore(server: DevelopmentServer, archive: bytes, path: str = "snapshot") -> int:
    """Upload an archive for a restore, and return the HTTP status."""
    url = f"{server.address}/v1/sys/storage/raft/{path}"
    headers = {"X-Vault-Token": server.cluster.root_token}
    return client.request("POST", url, body=archive, headers=headers).status


def test_a_dev_server_snapshot_is_valid_and_has_the_metadata_of_a_real_one(
    server: DevelopmentServer, tmp_path: Path
) -> None:
    """The test checks its storage areas, seal, barrier term, server version, Raft index and members."""
    archive = b"".join(begin(server, tmp_path))
    contents = prove(archive)
    areas = {area.name.partition("/")[0] for area in contents.inventory.areas}
    assert {"core", "logical", "sys"} <= areas
    assert contents.inventory.seal is not None
    assert contents.inventory.seal.threshold == 1
    assert contents.inventory.barrier_term == 1
    assert contents.inventory.server_version == "2.4.4"
    assert contents.meta.index == server.cluster.index
    assert [each.id for each in contents.meta.servers] == ["node0"]


def test_a_dev_server_snapshot_has_a_secrets_path_but_not_its_value_in_plain_text(
    server: DevelopmentServer, tmp_path: Path
) -> None:
    server.cluster.write("app/2", {"password": "a-secret-value"})
    unpacked = gzip.decompress(b"".join(begin(server, tmp_path)))
    assert b"app/2" in unpacked
    assert b"a-secret-value" not in unpacked


@pytest.mark.parametrize("padding", [0, 1, 64 << 10, 3 * MIB + 1])
def test_a_dev_server_snapshot_grows_by_the_configured_incompressible_padding(
    padding: int, tmp_path: Path
) -> None:
    with DevelopmentServer(DevelopmentCluster(padding=padding)) as server:
        archive = b"".join(begin(server, tmp_path))
    contents = prove(archive)
    assert padding <= contents.inventory.size < padding * 1.01 + 10_000
    assert contents.size > padding


def test_a_restore_reverts_the_dev_servers_secrets_to_those_in_the_snapshot(
    server: DevelopmentServer, tmp_path: Path
) -> None:
    archive = b"".join(begin(server, tmp_path))
    server.cluster.write("app/1", {"password": "after"})
    server.cluster.write("app/2", {"password": "later"})
    assert restore(server, archive) == 204
    assert {path: secret.data for path, secret in server.cluster.secrets.items()} == {
        "app/1": {"password": "before"}
    }


def test_the_dev_server_refuses_another_clusters_snapshot_with_400_and_keeps_its_secret(
    server: DevelopmentServer, tmp_path: Path
) -> None:
    with DevelopmentServer(DevelopmentCluster()) as other:
        archive = b"".join(begin(other, tmp_path))
    assert restore(server, archive) == 400
    assert server.cluster.secrets["app/1"].data == {"password": "before"}


def test_a_stopped_dev_server_restarts_on_the_same_port_with_its_data(
    server: DevelopmentServer, tmp_path: Path
) -> None:
    address = server.address
    assert b"".join(begin(server, tmp_path))
    server.stop()
    with pytest.raises(LeaderError, match="connection refused"):
        begin(server, tmp_path)
    server.start()
    assert server.address == address
    assert b"".join(begin(server, tmp_path))
    assert "app/1" in server.cluster.secrets


def test_a_rate_set_on_a_running_dev_server_throttles_the_snapshot(tmp_path: Path) -> None:
    with DevelopmentServer(DevelopmentCluster(padding=2 * MIB, level=0)) as server:
        server.rate = 4 * MIB
        begun = time.monotonic()
        b"".join(begin(server, tmp_path))
        assert time.monotonic() - begun > 0.45


@pytest.mark.parametrize("way", ["stop", "seal"])
def test_stopping_or_sealing_the_dev_server_cuts_off_a_running_snapshot(way: str, tmp_path: Path) -> None:
    with DevelopmentServer(DevelopmentCluster(padding=8 * MIB)) as server:
        server.rate = 2 * MIB
        stream = iter(begin(server, tmp_path))
        next(stream)
        if way == "stop":
            server.stop()
        else:
            server.cluster.seal(server.node)
        with pytest.raises(SnapshotCutOffError):
            list(stream)


def test_two_of_three_dev_servers_elect_a_leader_but_one_alone_does_not(tmp_path: Path) -> None:
    cluster = DevelopmentCluster(3)
    servers = [DevelopmentServer(cluster, number, port=port) for number, port in enumerate(free_ports(3))]
    for server in servers:
        server.start()
    try:
        addresses = [server.address for server in servers]
        bao = HttpBao(settings_for(*addresses, folder=tmp_path))
        assert bao.find_leader().address == addresses[0]
        servers[0].stop()
        assert bao.find_leader().address == addresses[1]
        servers[1].stop()
        with pytest.raises(LeaderError, match="standby"):
            bao.find_leader()
        servers[0].start()
        assert bao.find_leader().address in (addresses[0], addresses[2])
    finally:
        for server in servers:
            server.stop()


def test_serve_development_prints_a_working_address_and_login_and_can_be_stopped(tmp_path: Path) -> None:
    lines: list[str] = []
    printed, stop = threading.Event(), threading.Event()

    def say(line: str) -> None:
        lines.append(line)
        if "curl" in line:
            printed.set()

    thread = threading.Thread(target=serve_development, kwargs={"print_line": say, "stop": stop, "port": 0})
    thread.start()
    try:
        assert printed.wait(60)
        address = lines[0].split()[3].removesuffix(":")
        user, password = next(line for line in lines if "userpass" in line).split()[1::2]
        (tmp_path / "username").write_text(user, encoding="utf-8")
        (tmp_path / "password").write_text(password, encoding="utf-8")
        bao = HttpBao(settings_for(address, folder=tmp_path, method=AuthMethod.USERPASS))
        bao.login(Leader(address=address))
        assert prove(b"".join(bao.snapshot(Leader(address=address)))).size > 0
    finally:
        stop.set()
        thread.join(60)
    assert not thread.is_alive()
    assert address.startswith("http://127.0.0.1:")


def test_a_restore_revives_a_revoked_token_and_drops_newer_tokens_and_policies(
    server: DevelopmentServer, tmp_path: Path
) -> None:
    """The development server restores a snapshot taken before these changes."""
    older = server.cluster.grant(("default",))
    archive = b"".join(begin(server, tmp_path))
    younger = server.cluster.grant(("default",))
    server.cluster.revoke(older)
    server.cluster.policies["later"] = {}
    index = server.cluster.index
    assert restore(server, archive) == 204
    assert older in server.cluster.tokens
    assert younger not in server.cluster.tokens
    assert "later" not in server.cluster.policies
    assert server.cluster.index > index


def test_a_forced_restore_of_another_clusters_snapshot_seals_the_dev_server(
    server: DevelopmentServer, tmp_path: Path
) -> None:
    """Only the other cluster's key unseals the server, which then has that cluster's identity and data."""
    cluster = server.cluster
    other = DevelopmentCluster()
    other.write("app/9", {"password": "theirs"})
    with DevelopmentServer(other) as source:
        archive = b"".join(begin(source, tmp_path))
    assert restore(server, archive, path="snapshot-force") == 204
    assert [node.sealed for node in cluster.nodes] == [True]
    for wrong in (cluster.unseal_key, "not base64!", ""):
        assert not cluster.unseal(server.node, wrong)
    assert cluster.unseal(server.node, other.unseal_key)
    assert (cluster.id, cluster.name) == (other.id, other.name)
    assert cluster.root_token == other.root_token
    assert cluster.secrets["app/9"].data == {"password": "theirs"}
    assert prove(b"".join(begin(server, tmp_path))).inventory.entries > 0


def test_a_slow_restore_returns_204_early_and_blocks_requests_until_it_is_applied(
    server: DevelopmentServer, tmp_path: Path
) -> None:
    """The development server takes 2 s to apply the snapshot, and a health request waits until then."""
    cluster = server.cluster
    archive = b"".join(begin(server, tmp_path))
    cluster.write("app/1", {"password": "after"})
    cluster.apply_seconds = 2.0
    assert restore(server, archive) == 204
    assert not cluster.settled.is_set()
    assert cluster.secrets["app/1"].data == {"password": "after"}
    with urlopen(f"{server.address}/v1/sys/health", timeout=60) as answer:
        assert answer.status == 200
    assert cluster.settled.is_set()
    assert cluster.secrets["app/1"].data == {"password": "before"}
