"""The `Bao` contract for restores, tested in memory, on the development server and on a real server."""

from collections.abc import Callable, Iterator
from pathlib import Path

import pytest
from tests.contracts.openbao.clusters import Cluster, InDevelopment, InMemory, InOpenBao, OnSockets, Rights
from tests.harness.certificates import Authority
from tests.harness.openbao.cluster import RaftCluster
from tests.harness.process import wait_until

from bao_backup.core.errors.base import InternalError
from bao_backup.core.errors.restore import RestoreCutOffError, RestoreDeniedError, RestoreRefusedError
from bao_backup.core.errors.server import LeaderLostError
from bao_backup.core.server.auth_methods import AuthMethod
from bao_backup.core.server.nodes import Leader, Node, NodeState
from bao_backup.core.snapshot.contents import Seal
from bao_backup.ports import Bao

PATHS = ["sys/storage/raft/snapshot", "sys/storage/raft/snapshot-force"]
#: The size of the chunks that a store yields.
CHUNK = 1 << 20


class SourceError(Exception):
    """The error that a test's snapshot source raises."""


def open_and_log_in(cluster: Cluster, rights: Rights = Rights.RESTORE) -> tuple[Bao, Leader]:
    """Return a logged-in `Bao` and the cluster's leader."""
    bao = cluster.open(rights=rights)
    leader = bao.find_leader()
    bao.login(leader)
    return bao, leader


def chunks(archive: bytes, *, then: Exception | None = None) -> Iterator[bytes]:
    """Yield the archive in chunks, and then raise `then` if it is given.

    The last chunk is small, because a server may accept the archive without it.
    """
    for start in range(0, len(archive) - 8, CHUNK):
        yield archive[start : min(start + CHUNK, len(archive) - 8)]
    yield archive[-8:]
    if then is not None:
        raise then


def restore(bao: Bao, leader: Leader, archive: bytes, *, force: bool = False) -> None:
    """Restore the whole archive."""
    bao.restore(leader, chunks(archive), len(archive), force=force)


def look(bao: Bao, what: str, wanted: Callable[[tuple[Node, ...]], bool]) -> None:
    """Poll the nodes until `wanted` returns true for them."""
    wait_until(what, lambda: wanted(bao.nodes()), seconds=60, every=0.05)


def leads(nodes: tuple[Node, ...]) -> bool:
    """Return whether any node is active."""
    return any(node.state is NodeState.ACTIVE for node in nodes)


def unchanged(bao: Bao, leader: Leader, cluster: Cluster, value: str) -> None:
    """Assert that no restore was applied: the leader and the value are the same, and the token is valid."""
    for _ in range(5):
        nodes = bao.nodes()
        assert [node.address for node in nodes if node.state is NodeState.ACTIVE] == [leader.address]
    assert cluster.read() == value
    assert bao.look_up_token(leader).valid is True


class RestoreContract:
    """The contract's tests. Each kind of cluster has a subclass that provides the `cluster` fixture."""

    def test_a_restore_brings_back_the_old_value_and_drops_the_later_token_and_marker(
        self, cluster: Cluster
    ) -> None:
        """The marker is an entry that is written before a restore, so that its loss reveals the restore.

        The Raft index advances, and a new login can take snapshots again.
        """
        cluster.write("old")
        bao, leader = open_and_log_in(cluster)
        archive = b"".join(bao.snapshot(leader))
        cluster.write("new")
        bao, leader = open_and_log_in(cluster)
        assert bao.look_up_token(leader).valid is True
        assert bao.write_marker(leader, 7200) > 0
        assert bao.has_marker(leader) is True
        before = max(node.applied_index for node in bao.nodes())
        restore(bao, leader, archive)
        look(bao, "the old value", lambda nodes: leads(nodes) and cluster.read() == "old")
        leader = bao.find_leader()
        assert bao.look_up_token(leader).valid is False
        assert bao.has_marker(leader) is False
        assert max(node.applied_index for node in bao.nodes()) >= before + 2
        bao, leader = open_and_log_in(cluster)
        assert bao.look_up_token(leader).valid is True
        assert b"".join(bao.snapshot(leader))

    def test_a_snapshot_with_other_unseal_keys_is_refused_unless_forced_and_then_seals(
        self, cluster: Cluster
    ) -> None:
        """The refusal quotes the server's message.

        After the forced restore, all nodes are sealed and still report their seal. Unsealed with the other
        cluster's key, they have that cluster's value.
        """
        cluster.write("mine")
        archive = cluster.foreign("theirs")
        bao, leader = open_and_log_in(cluster)
        with pytest.raises(RestoreRefusedError, match="different set of unseal keys"):
            restore(bao, leader, archive)
        unchanged(bao, leader, cluster, "mine")
        restore(bao, leader, archive, force=True)
        look(bao, "all to seal", lambda nodes: {node.state for node in nodes} == {NodeState.SEALED})
        assert bao.seal(leader) == Seal(type="shamir", shares=1, threshold=1)
        with pytest.raises(LeaderLostError):
            bao.look_up_token(leader)
        cluster.unseal_foreign()
        assert cluster.read() == "theirs"
        found = bao.find_leader()
        assert found.cluster_id
        assert found.cluster_id != leader.cluster_id

    @pytest.mark.parametrize("force", [False, True])
    def test_restoring_a_corrupt_snapshot_is_refused_with_or_without_force(
        self, cluster: Cluster, *, force: bool
    ) -> None:
        """Afterwards, the cluster has the same leader and still serves its current data."""
        cluster.write("old")
        bao, leader = open_and_log_in(cluster)
        archive = bytearray(b"".join(bao.snapshot(leader)))
        archive[len(archive) // 2] ^= 0xFF
        cluster.write("new")
        with pytest.raises(RestoreRefusedError):
            restore(bao, leader, bytes(archive), force=force)
        unchanged(bao, leader, cluster, "new")

    @pytest.mark.parametrize("part", [0.5, 1.0])
    @pytest.mark.parametrize("force", [False, True])
    def test_an_error_in_the_snapshot_source_is_raised_and_nothing_is_restored(
        self, cluster: Cluster, *, force: bool, part: float
    ) -> None:
        """This holds even if the source fails after it has yielded the whole snapshot."""
        cluster.write("old")
        bao, leader = open_and_log_in(cluster)
        archive = b"".join(bao.snapshot(leader))
        cluster.write("new")
        bad = SourceError()
        source = chunks(archive[: int(len(archive) * part)], then=bad)
        with pytest.raises(SourceError) as caught:
            bao.restore(leader, source, len(archive), force=force)
        assert caught.value is bad
        unchanged(bao, leader, cluster, "new")

    @pytest.mark.parametrize("off", [-1, 1])
    def test_a_restore_one_byte_off_its_declared_size_raises_cut_off_and_is_not_applied(
        self, cluster: Cluster, off: int
    ) -> None:
        cluster.write("old")
        bao, leader = open_and_log_in(cluster)
        archive = b"".join(bao.snapshot(leader))
        cluster.write("new")
        with pytest.raises(RestoreCutOffError):
            bao.restore(leader, chunks(archive), len(archive) - off, force=False)
        unchanged(bao, leader, cluster, "new")

    @pytest.mark.parametrize("force", [False, True])
    def test_a_restore_with_a_backup_only_login_is_denied_with_a_hint_at_another_login(
        self, cluster: Cluster, *, force: bool
    ) -> None:
        cluster.write("old")
        bao, leader = open_and_log_in(cluster, Rights.GOOD)
        archive = b"".join(bao.snapshot(leader))
        cluster.write("new")
        with pytest.raises(RestoreDeniedError, match="403") as caught:
            restore(bao, leader, archive, force=force)
        assert ("--token-file" in caught.value.hint, "--force" in caught.value.hint) == (True, force)
        unchanged(bao, leader, cluster, "new")

    def test_capabilities_reports_the_permissions_of_the_login_on_each_restore_path(
        self, cluster: Cluster
    ) -> None:
        """This lets a restore detect a denial in advance."""
        bao, leader = open_and_log_in(cluster)
        given = bao.capabilities(leader, PATHS)
        assert given is not None
        assert "update" in given[PATHS[0]]
        assert "update" in given[PATHS[1]]
        bao, leader = open_and_log_in(cluster, Rights.GOOD)
        assert bao.capabilities(leader, PATHS) == {
            PATHS[0]: frozenset({"read"}),
            PATHS[1]: frozenset({"deny"}),
        }

    def test_members_lists_every_raft_node_for_a_login_with_restore_permissions(
        self, cluster: Cluster
    ) -> None:
        bao, leader = open_and_log_in(cluster)
        members = bao.members(leader)
        assert members is not None
        assert len(set(members)) == len(cluster.addresses)
        assert all(members)

    def test_read_without_forwarding_returns_a_denial_as_a_status_instead_of_raising(
        self, cluster: Cluster
    ) -> None:
        """The status is 403 or 404 and the data is empty, both with and without the login's token."""
        bao, leader = open_and_log_in(cluster)
        for login in (True, False):
            answer = bao.read_without_forwarding(leader, "sys/policies/acl/default", login=login)
            assert answer.status in (403, 404)
            assert answer.data == {}

    def test_capabilities_returns_none_if_the_token_may_not_look_them_up(self, cluster: Cluster) -> None:
        bao = cluster.open(AuthMethod.TOKEN, Rights.BARE)
        leader = bao.find_leader()
        bao.login(leader)
        assert bao.capabilities(leader, PATHS) is None

    def test_a_restore_on_a_leader_that_was_sealed_meanwhile_raises_leader_lost(
        self, cluster: Cluster
    ) -> None:
        """The sealed server still reports its seal."""
        bao, leader = open_and_log_in(cluster)
        archive = b"".join(bao.snapshot(leader))
        assert leads(bao.nodes())
        cluster.seal()
        with pytest.raises(LeaderLostError):
            restore(bao, leader, archive)
        with pytest.raises(LeaderLostError):
            bao.capabilities(leader, PATHS)
        assert bao.seal(leader).threshold == 1
        assert {node.state for node in bao.nodes()} == {NodeState.SEALED}

    def test_a_restore_on_a_stopped_cluster_raises_leader_lost_and_nodes_are_unreachable(
        self, cluster: Cluster
    ) -> None:
        bao, leader = open_and_log_in(cluster)
        archive = b"".join(bao.snapshot(leader))
        cluster.stop()
        with pytest.raises(LeaderLostError, match="connection refused"):
            restore(bao, leader, archive)
        with pytest.raises(LeaderLostError):
            bao.seal(leader)
        assert {node.state for node in bao.nodes()} == {NodeState.UNREACHABLE}
        assert [node.address for node in bao.nodes()] == list(cluster.addresses)

    def test_a_restore_without_a_login_raises_internal_error(self, cluster: Cluster) -> None:
        bao = cluster.open()
        with pytest.raises(InternalError):
            restore(bao, bao.find_leader(), b"x")

    def test_nodes_reports_the_leader_as_active_and_the_other_addresses_as_standby(
        self, cluster: Cluster
    ) -> None:
        bao = cluster.open()
        leader = bao.find_leader()
        nodes = bao.nodes()
        assert [node.address for node in nodes] == list(cluster.addresses)
        assert [node.leader for node in nodes if node.state is NodeState.ACTIVE] == [leader]
        others = {node.state for node in nodes if node.address != leader.address}
        assert others <= {NodeState.STANDBY}
        assert all(node.applied_index > 0 for node in nodes)


class TestInMemory(RestoreContract):
    """Runs the contract on the in-memory fake."""

    @pytest.fixture
    def cluster(self) -> Cluster:
        """Return a fake cluster of two nodes."""
        return InMemory()


class TestInDevelopment(RestoreContract):
    """Runs the contract on development servers, through HttpBao."""

    @pytest.fixture
    def cluster(self, tmp_path: Path, authority: Authority) -> Iterator[Cluster]:
        """Yield a cluster of three development servers."""
        cluster = InDevelopment(tmp_path, authority)
        yield cluster
        cluster.end()


class TestOnSockets(RestoreContract):
    """Runs the contract on development servers behind Unix sockets, through HttpBao."""

    @pytest.fixture
    def cluster(self, tmp_path: Path, sockets: Path) -> Iterator[Cluster]:
        """Yield a cluster of three development servers behind Unix sockets."""
        cluster = OnSockets(tmp_path, sockets)
        yield cluster
        cluster.end()


@pytest.fixture(scope="module")
def clusters(
    servers_folder: Path, server_binary: Path, authority: Authority
) -> Iterator[tuple[RaftCluster, RaftCluster]]:
    """Yield two single-node clusters with different unseal keys.

    A test may give the first the second's keys.
    """
    folder = servers_folder / f"{server_binary.name}-restore"
    with (
        RaftCluster(folder / "target", server_binary, authority=authority) as target,
        RaftCluster(folder / "source", server_binary, authority=authority) as source,
    ):
        target.fill(2 << 20)
        yield target, source


@pytest.mark.servers
class TestInOpenBao(RestoreContract):
    """Runs the contract on a real Vault or OpenBao, through HttpBao."""

    @pytest.fixture
    def cluster(self, tmp_path: Path, clusters: tuple[RaftCluster, RaftCluster]) -> Iterator[Cluster]:
        """Yield a real, unsealed cluster of one node."""
        target, source = clusters
        target.heal()
        cluster = InOpenBao(tmp_path, target, source)
        yield cluster
        cluster.end()
