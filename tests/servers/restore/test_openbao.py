"""What a real cluster of three nodes does with a submitted snapshot, and what its nodes report.

The facts behind docs/decisions/0011-how-a-restore-ends.md.
"""

from __future__ import annotations

import time
from collections.abc import Iterator
from http.client import HTTPException
from pathlib import Path

import pytest
from tests.harness.certificates import Authority
from tests.harness.client import connect
from tests.harness.openbao.cluster import RaftCluster
from tests.harness.openbao.logins import create_token
from tests.harness.process import wait_until

from bao_backup.adapters.openbao import HttpBao
from bao_backup.core.documents.auth import Auth, ServerAccess
from bao_backup.core.documents.connection import ConnectionSpec
from bao_backup.core.errors.restore import RestoreCutOffError
from bao_backup.core.errors.server import LeaderError, LeaderLostError
from bao_backup.core.server.auth_methods import AuthMethod
from bao_backup.core.server.nodes import Leader, NodeState

pytestmark = pytest.mark.servers

PATH = "sys/storage/raft/snapshot"
PIECE = 64 << 10


class Site:
    """Three nodes to restore into, one of other keys, and a client for the three."""

    def __init__(self, folder: Path, target: RaftCluster, source: RaftCluster) -> None:
        self.target, self.source = target, source
        self._token = folder / "token"
        assert target.ca_file is not None
        auth = Auth(method=AuthMethod.TOKEN, file=str(self._token))
        settings = ServerAccess(
            connection=ConnectionSpec(addresses=tuple(target.addresses), ca_file=str(target.ca_file)),
            auth=auth,
        )
        self.bao = HttpBao(settings)

    def log_in(self) -> Leader:
        """With a token that no earlier snapshot contains."""
        self._token.write_text(create_token(self.target, ["root"]), encoding="utf-8")
        leader = self.bao.find_leader()
        self.bao.login(leader)
        return leader

    def snapshot(self) -> bytes:
        """What is there now."""
        return b"".join(self.bao.snapshot(self.log_in()))

    def write(self, value: str) -> None:
        """Have this value."""
        self.target.write_secret("value", {"value": value})

    def read(self) -> str:
        """The stored value, as soon as a leader returns it."""
        found: dict[str, str] = {}

        def answers() -> bool:
            found.update(self.target.read_secret("value") or {})
            return "value" in found

        wait_until("a leader that answers", answers, seconds=60)
        return found["value"]

    def knows_login(self) -> bool:
        """The leader's answer, as soon as there is one."""
        end = time.monotonic() + 60
        while True:
            try:
                return self.bao.look_up_token(self.bao.find_leader()).valid is not False
            except (LeaderError, LeaderLostError):
                assert time.monotonic() < end
                time.sleep(0.1)


@pytest.fixture(scope="module")
def clusters(
    servers_folder: Path, server_binary: Path, authority: Authority
) -> Iterator[tuple[RaftCluster, RaftCluster]]:
    """The three, and the one with other keys; 4 MiB are in each, which do not compress."""
    folder = servers_folder / f"{server_binary.name}-restores"
    with (
        RaftCluster(folder / "target", server_binary, count=3, authority=authority) as target,
        RaftCluster(folder / "source", server_binary, authority=authority) as source,
    ):
        target.fill(4 << 20)
        yield target, source


@pytest.fixture
def site(tmp_path: Path, clusters: tuple[RaftCluster, RaftCluster]) -> Site:
    """All nodes serve."""
    target, source = clusters
    target.settle()
    return Site(tmp_path, target, source)


def pieces(archive: bytes) -> Iterator[bytes]:
    """In chunks."""
    for start in range(0, len(archive), PIECE):
        yield archive[start : start + PIECE]


def test_three_nodes(site: Site) -> None:
    """All have the restored data; the leader stays, and no longer knows the login."""
    site.write("old")
    archive = site.snapshot()
    site.write("new")
    leader = site.log_in()
    before = {node.address: node.applied_index for node in site.bao.nodes()}
    begun = time.monotonic()
    site.bao.restore(leader, pieces(archive), len(archive), force=False)
    assert not site.knows_login()
    assert site.bao.find_leader().address == leader.address
    assert site.read() == "old"
    wait_until(
        "all nodes to apply it",
        lambda: all(node.applied_index >= before[node.address] + 2 for node in site.bao.nodes()),
        seconds=30,
    )
    assert time.monotonic() - begun > 4, "it waits 5 s for its followers: less would need another limit"


def test_the_leader_dies_in_mid_body(site: Site) -> None:
    """An incomplete snapshot is not applied, neither by this leader nor by the next."""
    site.write("old")
    archive = site.snapshot()
    site.write("new")
    leader = site.log_in()
    node = site.target.leader()

    def source() -> Iterator[bytes]:
        yield archive[: len(archive) // 2]
        site.target.kill(node)
        yield archive[len(archive) // 2 :]

    with pytest.raises((RestoreCutOffError, LeaderLostError)):
        site.bao.restore(leader, source(), len(archive), force=False)
    assert site.knows_login()
    assert site.read() == "new"


def test_a_standby_restores_nothing(site: Site) -> None:
    """It is refused before anything is sent: some versions would take the snapshot, and seal themselves."""
    site.write("old")
    archive = site.snapshot()
    site.write("new")
    site.log_in()
    standby = site.target.standbys()[0]
    with pytest.raises(LeaderLostError, match="only standbys respond at that address"):
        site.bao.restore(Leader(address=standby.url), pieces(archive), len(archive), force=False)
    assert site.knows_login()
    assert site.read() == "new"
    assert standby.health() != 503


def test_a_snapshot_without_its_last_bytes_is_applied(site: Site) -> None:
    """This is why the end is held back: a server does not read what follows the last member."""
    site.write("old")
    archive = site.snapshot()
    site.write("new")
    site.log_in()
    node = site.target.leader()
    connection = connect(node.url, node.context)
    connection.putrequest("POST", f"/v1/{PATH}")
    connection.putheader("X-Vault-Token", site.target.root_token)
    connection.putheader("Content-Length", str(len(archive)))
    connection.endheaders()
    connection.send(archive[:-8])
    connection.sock.settimeout(1)
    with pytest.raises((OSError, HTTPException)):
        connection.getresponse()
    connection.close()
    wait_until("the old value", site.read, equals="old", seconds=60)
    assert not site.knows_login()


def test_other_keys_seal_three_nodes(site: Site) -> None:
    """With force it is accepted, and all nodes seal; the snapshot's key unseals them.

    The cluster of the snapshot must be stopped by then: a standby would contact it, and get the answer that
    it is not a member.
    """
    site.write("mine")
    site.source.write_secret("value", {"value": "theirs"})
    source = site.source.leader()
    connection = connect(source.url, source.context)
    connection.request("GET", f"/v1/{PATH}", headers={"X-Vault-Token": site.source.root_token})
    archive = connection.getresponse().read()
    connection.close()
    site.source.stop()
    leader = site.log_in()
    site.bao.restore(leader, pieces(archive), len(archive), force=True)
    wait_until(
        "all nodes to seal",
        lambda: {node.state for node in site.bao.nodes()},
        equals={NodeState.SEALED},
        seconds=60,
    )
    assert site.bao.seal(leader).threshold == 1
    refused = site.target.nodes[0].request("PUT", "sys/unseal", {"key": site.target.unseal_key})
    assert refused.status == 400
    site.target.unseal_key, site.target.root_token = site.source.unseal_key, site.source.root_token
    site.target.heal()
    assert site.read() == "theirs"
    found = site.bao.find_leader()
    assert found.cluster_id not in ("", leader.cluster_id)
    site.log_in()
    assert len([node for node in site.bao.nodes() if node.state is NodeState.STANDBY]) == 2
