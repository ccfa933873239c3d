"""The contract of every Bao: in memory, over HTTP to the development server, and with a real server."""

from __future__ import annotations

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
#: Far above what it takes, and far below every limit that would end a read by itself.
AT_ONCE = 15.0
TRADED = [AuthMethod.JWT, AuthMethod.KUBERNETES, AuthMethod.APPROLE, AuthMethod.USERPASS]


def read(bao: Bao) -> Contents:
    """One whole snapshot, proven only after all of its chunks were there."""
    leader = bao.find_leader()
    chunks = list(bao.snapshot(leader))
    assert {type(chunk) for chunk in chunks} == {bytes}
    assert max(len(chunk) for chunk in chunks) <= MIB
    reader = ArchiveReader()
    for chunk in chunks:
        reader.feed(chunk)
    return reader.finish()


class BaoContract:
    """The suite; each kind of cluster joins with a class and a fixture."""

    def test_finds_the_leader(self, cluster: Cluster) -> None:
        """The leader is one of the configured addresses, and reports its version."""
        leader = cluster.open().find_leader()
        assert leader.address in cluster.addresses
        assert leader.version
        assert leader.cluster_id

    def test_finds_the_next_leader(self, cluster: Cluster) -> None:
        """After an election another address leads, and the login of before serves there, too."""
        bao = cluster.open()
        before = bao.find_leader()
        bao.login(before)
        cluster.step_down()
        assert bao.find_leader().address != before.address
        assert read(bao).inventory.entries > 0

    def test_tells_its_time(self, cluster: Cluster) -> None:
        """The leader reports its time, in UTC, without a login."""
        bao = cluster.open()
        server_time = bao.server_time(bao.find_leader())
        assert server_time is not None
        assert abs(datetime.now(UTC) - server_time) < timedelta(seconds=30)

    def test_no_leader_when_sealed(self, cluster: Cluster) -> None:
        """If all nodes are sealed, the error names each address and the reason."""
        bao = cluster.open()
        cluster.seal()
        with pytest.raises(LeaderError) as caught:
            bao.find_leader()
        for address in cluster.addresses:
            assert f"{address}: sealed" in caught.value.why

    def test_no_leader_when_stopped(self, cluster: Cluster) -> None:
        """If no node answers, the error names each address and the reason."""
        bao = cluster.open()
        cluster.stop()
        with pytest.raises(LeaderError) as caught:
            bao.find_leader()
        for address in cluster.addresses:
            assert f"{address}: connection refused" in caught.value.why

    # LDAP needs a directory. Its requests are those of userpass at another path: tests/adapters/openbao.
    # Certificates need a listener that asks for them: tests/servers/policies/test_server.py.
    @pytest.mark.parametrize("method", [AuthMethod.TOKEN, *TRADED])
    def test_login(self, cluster: Cluster, method: AuthMethod) -> None:
        """Every login method leads to a complete snapshot."""
        bao = cluster.open(method)
        bao.login(bao.find_leader())
        contents = read(bao)
        assert contents.size > 0
        assert contents.meta.index > 0

    @pytest.mark.parametrize("method", TRADED)
    def test_login_refused(self, cluster: Cluster, method: AuthMethod) -> None:
        """Wrong credentials are a LoginError that does not repeat them."""
        bao = cluster.open(method, Rights.WRONG)
        with pytest.raises(LoginError) as caught:
            bao.login(bao.find_leader())
        assert caught.value.why.startswith("the server returned 4")
        assert "wrong" not in caught.value.message

    def test_denied(self, cluster: Cluster) -> None:
        """A token without the right gets SnapshotDeniedError, which shows the policy that is needed."""
        bao = cluster.open(AuthMethod.TOKEN, Rights.WEAK)
        leader = bao.find_leader()
        bao.login(leader)
        with pytest.raises(SnapshotDeniedError, match="403") as caught:
            bao.snapshot(leader)
        assert 'path "sys/storage/raft/snapshot"' in caught.value.message

    def test_no_login(self, cluster: Cluster) -> None:
        """A snapshot without a login is a defect of the caller."""
        bao = cluster.open()
        with pytest.raises(InternalError):
            bao.snapshot(bao.find_leader())

    def test_revoke(self, cluster: Cluster) -> None:
        """A revoked token is no longer valid; revoking it twice is not an error."""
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

    def test_a_former_leader(self, cluster: Cluster) -> None:
        """A former leader gives no snapshot, although OpenBao's standbys would send their own."""
        bao = cluster.open()
        leader = bao.find_leader()
        bao.login(leader)
        cluster.step_down()
        with pytest.raises(LeaderLostError):
            bao.snapshot(leader)

    def test_a_snapshot_is_not_behind_the_leader(self, cluster: Cluster) -> None:
        """Its check names an index that the leader has applied, and the leader's address is one node."""
        bao = cluster.open()
        leader = bao.find_leader()
        bao.login(leader)
        applied = max(node.applied_index for node in bao.nodes())
        stream = bao.snapshot(leader)
        assert list(stream)
        assert stream.leader_check.index >= applied > 0
        assert stream.dropped == 0
        assert bao.route(leader).describe() == "one node"

    def test_a_stall(self, cluster: Cluster) -> None:
        """A stream that sends no data for the stall limit ends with SnapshotStalledError."""
        bao = cluster.open_stalling(0.3)
        leader = bao.find_leader()
        bao.login(leader)
        with pytest.raises(SnapshotStalledError, match="no data for 0\\.3 s"):
            list(bao.snapshot(leader))

    def test_close_from_another_thread(self, cluster: Cluster) -> None:
        """Closing a stream ends a running read at once, with SnapshotCutOffError."""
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

    def test_close_before_reading(self, cluster: Cluster) -> None:
        """A stream may be closed before it is read, and then yields nothing."""
        bao = cluster.open()
        leader = bao.find_leader()
        bao.login(leader)
        stream = bao.snapshot(leader)
        stream.close()
        with pytest.raises(SnapshotCutOffError):
            list(stream)

    def test_what_is_said_of_a_login(self, cluster: Cluster) -> None:
        """The server knows the login, for any number of uses, until it is revoked."""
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

    def test_a_token_that_the_server_does_not_know(self, cluster: Cluster) -> None:
        """The server reports an unknown token, which differs from a refusal."""
        bao = cluster.open(AuthMethod.TOKEN, Rights.WRONG)
        leader = bao.find_leader()
        bao.login(leader)
        assert bao.look_up_token(leader) == TokenInfo(valid=False)
        assert bao.members(leader) is None

    def test_a_token_that_may_not_look_at_itself(self, cluster: Cluster) -> None:
        """Then it is unknown whether the server knows the token."""
        bao = cluster.open(AuthMethod.TOKEN, Rights.BARE)
        leader = bao.find_leader()
        bao.login(leader)
        assert bao.look_up_token(leader) == TokenInfo()
        assert bao.members(leader) is None

    def test_a_marker_is_there_whatever_happens_to_the_login(self, cluster: Cluster) -> None:
        """It is written by a batch token as well, and found without any login."""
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

    def test_who_may_not_write_a_marker(self, cluster: Cluster) -> None:
        """Without the right to write it, there is no marker."""
        bao = cluster.open(AuthMethod.TOKEN, Rights.BARE)
        leader = bao.find_leader()
        bao.login(leader)
        assert bao.write_marker(leader, 7200) == 0
        with pytest.raises(InternalError):
            bao.has_marker(leader)

    def test_who_cannot_say_what_it_knows(self, cluster: Cluster) -> None:
        """A stopped server reports nothing about a login: LeaderLostError."""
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

    def test_a_failed_login_leaves_the_earlier_one(self, cluster: Cluster) -> None:
        """The earlier login may be the only evidence of what the server did."""
        bao = cluster.open()
        leader = bao.find_leader()
        bao.login(leader)
        cluster.open(rights=Rights.WRONG)  # the credentials are others now
        with pytest.raises(LoginError):
            bao.login(leader)
        assert bao.look_up_token(leader).valid is True

    def test_a_configured_token_stays(self, cluster: Cluster) -> None:
        """A token that was configured is not ours to revoke: it opens the next login as well."""
        bao = cluster.open(AuthMethod.TOKEN)
        leader = bao.find_leader()
        bao.login(leader)
        before = cluster.tokens()
        bao.revoke(leader)
        assert cluster.tokens() == before
        bao.login(leader)
        assert read(bao).size > 0


class TestInMemory(BaoContract):
    """The shipped cluster in memory."""

    @pytest.fixture
    def cluster(self) -> Cluster:
        """Two nodes."""
        return InMemory()


class TestInDevelopment(BaoContract):
    """Development servers, through HttpBao."""

    @pytest.fixture
    def cluster(self, tmp_path: Path, authority: Authority) -> Iterator[Cluster]:
        """Three nodes."""
        cluster = InDevelopment(tmp_path, authority)
        yield cluster
        cluster.end()


class TestOnSockets(BaoContract):
    """Development servers behind Unix sockets, through HttpBao."""

    @pytest.fixture
    def cluster(self, tmp_path: Path, sockets: Path) -> Iterator[Cluster]:
        """Three nodes."""
        cluster = OnSockets(tmp_path, sockets)
        yield cluster
        cluster.end()


@pytest.mark.servers
class TestInOpenBao(BaoContract):
    """A real Vault or OpenBao, through HttpBao."""

    @pytest.fixture
    def cluster(self, tmp_path: Path, openbao_cluster: RaftCluster) -> Iterator[Cluster]:
        """Three nodes."""
        cluster = InOpenBao(tmp_path, openbao_cluster)
        yield cluster
        cluster.end()
