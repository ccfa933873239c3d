"""How a real three-node cluster treats a submitted snapshot, and what its nodes report.

These are the facts behind docs/decisions/0011-how-a-restore-ends.md.
"""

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
    """A three-node cluster to restore into, a client for it, and a second cluster with other keys."""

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
        """Log in with a new token, which no earlier snapshot contains, and return the leader."""
        self._token.write_text(create_token(self.target, ["root"]), encoding="utf-8")
        leader = self.bao.find_leader()
        self.bao.login(leader)
        return leader

    def snapshot(self) -> bytes:
        """Return a snapshot of the current data."""
        return b"".join(self.bao.snapshot(self.log_in()))

    def write(self, value: str) -> None:
        """Store this value in the test's secret."""
        self.target.write_secret("value", {"value": value})

    def read(self) -> str:
        """Return the stored value, as soon as a leader serves it."""
        found: dict[str, str] = {}

        def answers() -> bool:
            found.update(self.target.read_secret("value") or {})
            return "value" in found

        wait_until("a leader that answers", answers, seconds=60)
        return found["value"]

    def knows_login(self) -> bool:
        """Whether the client's token is still valid. Waits for a leader to respond."""
        end = time.monotonic() + 60
        while True:
            try:
                return self.bao.look_up_token(self.bao.find_leader()).valid is not False
            except LeaderError, LeaderLostError:
                assert time.monotonic() < end
                time.sleep(0.1)


@pytest.fixture(scope="module")
def clusters(
    servers_folder: Path, server_binary: Path, authority: Authority
) -> Iterator[tuple[RaftCluster, RaftCluster]]:
    """The three-node cluster, filled with 4 MiB of incompressible data, and the cluster with other keys."""
    folder = servers_folder / f"{server_binary.name}-restores"
    with (
        RaftCluster(folder / "target", server_binary, count=3, authority=authority) as target,
        RaftCluster(folder / "source", server_binary, authority=authority) as source,
    ):
        target.fill(4 << 20)
        yield target, source


@pytest.fixture
def site(tmp_path: Path, clusters: tuple[RaftCluster, RaftCluster]) -> Site:
    """A site whose nodes are all healthy."""
    target, source = clusters
    target.settle()
    return Site(tmp_path, target, source)


def pieces(archive: bytes) -> Iterator[bytes]:
    """Yield the archive in chunks."""
    for start in range(0, len(archive), PIECE):
        yield archive[start : start + PIECE]


def test_a_restore_reaches_all_three_nodes_keeps_the_leader_and_erases_the_login(site: Site) -> None:
    """The client's token was created after the snapshot, so the restored data does not contain it."""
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


def test_a_snapshot_is_not_applied_if_the_leader_dies_halfway_through_the_upload(site: Site) -> None:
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


def test_a_restore_addressed_to_a_standby_is_refused_and_changes_no_data(site: Site) -> None:
    """The client refuses before it sends, since some server versions would accept and seal themselves."""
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


def test_a_server_applies_a_snapshot_that_lacks_its_last_eight_bytes(site: Site) -> None:
    """This happens because a server does not read past the archive's last member.

    That is why a restore holds back the end of the upload until it knows the snapshot is intact.
    """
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


def test_forcing_a_snapshot_with_other_keys_seals_all_nodes_until_its_key_is_given(site: Site) -> None:
    """The snapshot's own cluster is stopped first.

    Otherwise a standby would contact it, and be rejected as not a member.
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
