"""The `Bao` contract for backups, tested in memory, on the development server and on a real server."""

import threading
import time
from collections.abc import Iterator
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest
from tests.contracts.openbao.clusters import Cluster, InDevelopment, InMemory, InOpenBao, OnSockets, Rights
from tests.harness.certificates import Authority
from tests.harness.openbao.cluster import RaftCluster

from bao_backup.core.errors.base import InternalError
from bao_backup.core.errors.server import (
    LeaderError,
    LeaderLostError,
    LoginError,
    SnapshotCutOffError,
    SnapshotDeniedError,
    SnapshotStalledError,
)
from bao_backup.core.server.auth_methods import AuthMethod, TokenInfo
from bao_backup.core.snapshot.contents import Contents
from bao_backup.core.snapshot.reader import ArchiveReader
from bao_backup.ports import Bao

MIB = 1 << 20
#: Seconds. Far longer than closing a stream takes, and far shorter than any timeout that would end the read.
AT_ONCE = 15.0
TRADED = [AuthMethod.JWT, AuthMethod.KUBERNETES, AuthMethod.APPROLE, AuthMethod.USERPASS]


def read(bao: Bao) -> Contents:
    """Download a snapshot from the leader, and verify it only after all chunks have arrived."""
    leader = bao.find_leader()
    chunks = list(bao.snapshot(leader))
    assert {type(chunk) for chunk in chunks} == {bytes}
    assert max(len(chunk) for chunk in chunks) <= MIB
    reader = ArchiveReader()
    for chunk in chunks:
        reader.feed(chunk)
    return reader.finish()


class BaoContract:
    """The contract's tests. Each kind of cluster has a subclass that provides the `cluster` fixture."""

    def test_find_leader_returns_a_configured_address_with_version_and_cluster_id(
        self, cluster: Cluster
    ) -> None:
        leader = cluster.open().find_leader()
        assert leader.address in cluster.addresses
        assert leader.version
        assert leader.cluster_id

    def test_after_an_election_the_new_leader_is_found_and_accepts_the_earlier_login(
        self, cluster: Cluster
    ) -> None:
        bao = cluster.open()
        before = bao.find_leader()
        bao.login(before)
        cluster.step_down()
        assert bao.find_leader().address != before.address
        assert read(bao).inventory.entries > 0

    def test_server_time_returns_the_leaders_current_time_without_a_login(self, cluster: Cluster) -> None:
        bao = cluster.open()
        server_time = bao.server_time(bao.find_leader())
        assert server_time is not None
        assert abs(datetime.now(UTC) - server_time) < timedelta(seconds=30)

    def test_find_leader_on_a_sealed_cluster_fails_and_lists_each_address_as_sealed(
        self, cluster: Cluster
    ) -> None:
        bao = cluster.open()
        cluster.seal()
        with pytest.raises(LeaderError) as caught:
            bao.find_leader()
        for address in cluster.addresses:
            assert f"{address}: sealed" in caught.value.why

    def test_find_leader_on_a_stopped_cluster_lists_connection_refused_for_each_address(
        self, cluster: Cluster
    ) -> None:
        bao = cluster.open()
        cluster.stop()
        with pytest.raises(LeaderError) as caught:
            bao.find_leader()
        for address in cluster.addresses:
            assert f"{address}: connection refused" in caught.value.why

    # LDAP would need a directory server. Its requests are those of userpass at another path, and are tested
    # in tests/adapters/openbao. Certificate logins need a listener that requests client certificates, and are
    # tested in tests/servers/policies/test_server.py.
    @pytest.mark.parametrize("method", [AuthMethod.TOKEN, *TRADED])
    def test_a_token_jwt_kubernetes_approle_or_userpass_login_can_take_a_full_snapshot(
        self, cluster: Cluster, method: AuthMethod
    ) -> None:
        bao = cluster.open(method)
        bao.login(bao.find_leader())
        contents = read(bao)
        assert contents.size > 0
        assert contents.meta.index > 0

    @pytest.mark.parametrize("method", TRADED)
    def test_a_login_with_wrong_credentials_raises_login_error_with_the_4xx_status(
        self, cluster: Cluster, method: AuthMethod
    ) -> None:
        """The message does not repeat a rejected password or secret ID."""
        bao = cluster.open(method, Rights.WRONG)
        with pytest.raises(LoginError) as caught:
            bao.login(bao.find_leader())
        assert caught.value.why.startswith("the server returned 4")
        assert "wrong" not in caught.value.message

    def test_a_snapshot_without_permission_is_denied_and_the_error_shows_the_policy(
        self, cluster: Cluster
    ) -> None:
        bao = cluster.open(AuthMethod.TOKEN, Rights.WEAK)
        leader = bao.find_leader()
        bao.login(leader)
        with pytest.raises(SnapshotDeniedError, match="403") as caught:
            bao.snapshot(leader)
        assert 'path "sys/storage/raft/snapshot"' in caught.value.message

    def test_a_snapshot_without_a_login_raises_internal_error(self, cluster: Cluster) -> None:
        bao = cluster.open()
        with pytest.raises(InternalError):
            bao.snapshot(bao.find_leader())

    def test_revoke_deletes_the_login_token_on_the_server_and_is_idempotent(self, cluster: Cluster) -> None:
        bao = cluster.open()
        leader = bao.find_leader()
        before = cluster.tokens()
        bao.login(leader)
        assert cluster.tokens() == before + 1
        bao.revoke(leader)
        assert cluster.tokens() == before
        bao.revoke(leader)
        with pytest.raises(InternalError):
            bao.snapshot(leader)

    def test_a_snapshot_from_a_former_leader_raises_leader_lost(self, cluster: Cluster) -> None:
        """An OpenBao standby would otherwise send a snapshot of its own data."""
        bao = cluster.open()
        leader = bao.find_leader()
        bao.login(leader)
        cluster.step_down()
        with pytest.raises(LeaderLostError):
            bao.snapshot(leader)

    def test_a_snapshot_stream_reports_the_leaders_raft_index_that_it_was_checked_against(
        self, cluster: Cluster
    ) -> None:
        """The index is at least the highest that any node had applied before the request.

        It serves to recognize a standby's older snapshot. Here no snapshot is dropped, and the leader's
        address is detected as a single node.
        """
        bao = cluster.open()
        leader = bao.find_leader()
        bao.login(leader)
        applied = max(node.applied_index for node in bao.nodes())
        stream = bao.snapshot(leader)
        assert list(stream)
        assert stream.leader_check.index >= applied > 0
        assert stream.dropped == 0
        assert bao.route(leader).describe() == "one node"

    def test_a_snapshot_stream_that_stalls_past_the_limit_raises_snapshot_stalled(
        self, cluster: Cluster
    ) -> None:
        bao = cluster.open_stalling(0.3)
        leader = bao.find_leader()
        bao.login(leader)
        with pytest.raises(SnapshotStalledError, match="no data for 0\\.3 s"):
            list(bao.snapshot(leader))

    def test_closing_a_stream_from_another_thread_aborts_a_blocked_read_promptly(
        self, cluster: Cluster
    ) -> None:
        bao = cluster.open_stalling(60)
        leader = bao.find_leader()
        bao.login(leader)
        stream = bao.snapshot(leader)
        caught: list[BaseException] = []

        def drain() -> None:
            try:
                list(stream)
            except SnapshotCutOffError as error:
                caught.append(error)

        reader = threading.Thread(target=drain, daemon=True)
        reader.start()
        cluster.wait_until_stalled(stream)
        begun = time.monotonic()
        stream.close()
        reader.join(AT_ONCE)
        assert time.monotonic() - begun < AT_ONCE
        assert len(caught) == 1
        assert "bao-backup closed" in str(caught[0])
        stream.close()

    def test_reading_a_snapshot_stream_that_was_already_closed_raises_cut_off(self, cluster: Cluster) -> None:
        bao = cluster.open()
        leader = bao.find_leader()
        bao.login(leader)
        stream = bao.snapshot(leader)
        stream.close()
        with pytest.raises(SnapshotCutOffError):
            list(stream)

    def test_token_lookup_after_login_reports_a_valid_token_with_unlimited_uses(
        self, cluster: Cluster
    ) -> None:
        """A lookup before the login or after the revocation raises InternalError."""
        bao = cluster.open()
        leader = bao.find_leader()
        with pytest.raises(InternalError):
            bao.look_up_token(leader)
        bao.login(leader)
        facts = bao.look_up_token(leader)
        assert (facts.valid, facts.uses_left) == (True, None)
        bao.revoke(leader)
        with pytest.raises(InternalError):
            bao.look_up_token(leader)

    def test_token_lookup_reports_a_token_unknown_to_the_server_as_invalid(self, cluster: Cluster) -> None:
        """This differs from a denied lookup, which leaves the validity unknown."""
        bao = cluster.open(AuthMethod.TOKEN, Rights.WRONG)
        leader = bao.find_leader()
        bao.login(leader)
        assert bao.look_up_token(leader) == TokenInfo(valid=False)
        assert bao.members(leader) is None

    def test_token_validity_is_unknown_if_the_token_may_not_look_itself_up(self, cluster: Cluster) -> None:
        bao = cluster.open(AuthMethod.TOKEN, Rights.BARE)
        leader = bao.find_leader()
        bao.login(leader)
        assert bao.look_up_token(leader) == TokenInfo()
        assert bao.members(leader) is None

    def test_a_marker_survives_token_revocation_and_a_leader_change(self, cluster: Cluster) -> None:
        """A marker is written into the server's data so that a restore can be detected by its absence.

        A batch token can write one too, and checking for it needs no login.
        """
        for bao in (cluster.open(), cluster.open_batch()):
            if bao is None:
                continue
            leader = bao.find_leader()
            with pytest.raises(InternalError):
                bao.write_marker(leader, 7200)
            bao.login(leader)
            with pytest.raises(InternalError):
                bao.has_marker(leader)
            assert 0 < bao.write_marker(leader, 7200) <= 7200
            bao.revoke(leader)
            assert bao.has_marker(leader) is True
            cluster.step_down()
            assert bao.has_marker(bao.find_leader()) is True

    def test_write_marker_without_permission_returns_0_and_records_no_marker(self, cluster: Cluster) -> None:
        """The result is the marker's lifetime in seconds.

        A marker is an entry in the server's data whose loss reveals a restore.
        """
        bao = cluster.open(AuthMethod.TOKEN, Rights.BARE)
        leader = bao.find_leader()
        bao.login(leader)
        assert bao.write_marker(leader, 7200) == 0
        with pytest.raises(InternalError):
            bao.has_marker(leader)

    def test_token_lookup_members_and_write_marker_raise_leader_lost_on_a_stopped_server(
        self, cluster: Cluster
    ) -> None:
        bao = cluster.open()
        leader = bao.find_leader()
        bao.login(leader)
        cluster.stop()
        with pytest.raises(LeaderLostError):
            bao.look_up_token(leader)
        with pytest.raises(LeaderLostError):
            bao.members(leader)
        with pytest.raises(LeaderLostError):
            bao.write_marker(leader, 7200)

    def test_a_failed_login_keeps_the_token_of_the_earlier_login(self, cluster: Cluster) -> None:
        """A restore needs a token to check its outcome, and the server may refuse new logins by then."""
        bao = cluster.open()
        leader = bao.find_leader()
        bao.login(leader)
        cluster.open(rights=Rights.WRONG)  # replaces the credentials with wrong ones
        with pytest.raises(LoginError):
            bao.login(leader)
        assert bao.look_up_token(leader).valid is True

    def test_revoke_leaves_a_configured_token_valid_for_the_next_login(self, cluster: Cluster) -> None:
        """bao-backup did not create a configured token, so it must not revoke it."""
        bao = cluster.open(AuthMethod.TOKEN)
        leader = bao.find_leader()
        bao.login(leader)
        before = cluster.tokens()
        bao.revoke(leader)
        assert cluster.tokens() == before
        bao.login(leader)
        assert read(bao).size > 0


class TestInMemory(BaoContract):
    """Runs the contract on the in-memory fake."""

    @pytest.fixture
    def cluster(self) -> Cluster:
        """Return a fake cluster of two nodes."""
        return InMemory()


class TestInDevelopment(BaoContract):
    """Runs the contract on development servers, through HttpBao."""

    @pytest.fixture
    def cluster(self, tmp_path: Path, authority: Authority) -> Iterator[Cluster]:
        """Yield a cluster of three development servers."""
        cluster = InDevelopment(tmp_path, authority)
        yield cluster
        cluster.end()


class TestOnSockets(BaoContract):
    """Runs the contract on development servers behind Unix sockets, through HttpBao."""

    @pytest.fixture
    def cluster(self, tmp_path: Path, sockets: Path) -> Iterator[Cluster]:
        """Yield a cluster of three development servers behind Unix sockets."""
        cluster = OnSockets(tmp_path, sockets)
        yield cluster
        cluster.end()


@pytest.mark.servers
class TestInOpenBao(BaoContract):
    """Runs the contract on a real Vault or OpenBao, through HttpBao."""

    @pytest.fixture
    def cluster(self, tmp_path: Path, openbao_cluster: RaftCluster) -> Iterator[Cluster]:
        """Yield a real cluster of three nodes."""
        cluster = InOpenBao(tmp_path, openbao_cluster)
        yield cluster
        cluster.end()
