"""The in-memory cluster: injected faults take effect exactly where they are placed."""

import threading
from hashlib import sha256

import pytest
from tests.fakes.server import BaoFault, MemoryBao, MemoryCluster
from tests.harness.process import wait_until

from bao_backup.core.errors.restore import (
    RestoreCutOffError,
    RestoreDeniedError,
    RestoreRefusedError,
    RestoreUnknownError,
)
from bao_backup.core.errors.server import (
    LeaderError,
    LeaderLostError,
    LoginError,
    SnapshotCutOffError,
    SnapshotError,
    SnapshotStalledError,
)
from bao_backup.core.server.auth_methods import TokenInfo
from bao_backup.core.server.nodes import Leader, NodeState
from bao_backup.core.snapshot.writer import build_archive

ONE, TWO = "https://bao-0.test:8200", "https://bao-1.test:8200"
BODY = bytes(range(256)) * 10


def cluster() -> MemoryCluster:
    """Return a cluster of two nodes whose archive arrives in uneven parts."""
    return MemoryCluster(lambda: [BODY[:100], b"", BODY[100:]], (ONE, TWO))


def test_without_faults_the_snapshot_is_complete_and_calls_are_recorded_in_order() -> None:
    """This tests the in-memory fake of a cluster, from the leader search to the token's revocation."""
    bao = MemoryBao(cluster())
    leader = bao.find_leader()
    bao.login(leader)
    assert b"".join(bao.snapshot(leader)) == BODY
    bao.revoke(leader)
    assert bao.calls == [("find_leader", ""), ("login", ONE), ("snapshot", ONE), ("revoke", ONE)]
    assert bao.cluster.tokens == {}


def test_a_fault_at_call_2_for_2_times_fails_the_second_and_third_call_only() -> None:
    """The fault is injected into the leader search of the fake cluster."""
    fault = BaoFault(method="find_leader", call=2, times=2, error=LeaderError("find", "an election"))
    bao = MemoryBao(cluster(), [fault])
    assert bao.find_leader().address == ONE
    for _ in range(2):
        with pytest.raises(LeaderError, match="an election"):
            bao.find_leader()
    assert bao.find_leader().address == ONE


@pytest.mark.parametrize("after", [0, 1, 99, 100, 101, len(BODY)])
def test_a_faulty_snapshot_fails_after_exactly_n_bytes_and_the_next_is_complete(after: int) -> None:
    """The fake cluster has a fault injected after n bytes of its first snapshot."""
    error = SnapshotCutOffError("read", "the connection ended")
    bao = MemoryBao(cluster(), [BaoFault(method="snapshot", after=after, error=error)])
    leader = bao.find_leader()
    bao.login(leader)
    got: list[bytes] = []
    with pytest.raises(SnapshotCutOffError) as caught:
        got.extend(bao.snapshot(leader))
    assert caught.value is error
    assert b"".join(got) == BODY[:after]
    assert b"".join(bao.snapshot(leader)) == BODY


def test_an_election_cuts_off_the_snapshot_and_only_the_new_leader_serves_another() -> None:
    """The election is a fault injected into the fake cluster."""
    bao = MemoryBao(cluster(), [BaoFault(method="snapshot", after=500, elects=TWO)])
    leader = bao.find_leader()
    bao.login(leader)
    with pytest.raises(SnapshotError, match="after 500 bytes"):
        list(bao.snapshot(leader))
    with pytest.raises(LeaderLostError):
        bao.snapshot(leader)
    after = bao.find_leader()
    assert after.address == TWO
    assert b"".join(bao.snapshot(after)) == BODY


def test_losing_the_leader_at_login_fails_the_login_and_the_next_leader_search() -> None:
    """A fault injected into the fake cluster leaves it without a leader."""
    bao = MemoryBao(cluster(), [BaoFault(method="login", elects="")])
    leader = bao.find_leader()
    with pytest.raises(LeaderLostError):
        bao.login(leader)
    with pytest.raises(LeaderError, match="standby"):
        bao.find_leader()


def test_a_login_whose_response_is_lost_fails_but_still_creates_a_token() -> None:
    """The lost response is a fault injected into the fake cluster."""
    fault = BaoFault(method="login", lost_answer=True, error=LoginError("log in", "no answer"))
    bao = MemoryBao(cluster(), [fault])
    with pytest.raises(LoginError):
        bao.login(bao.find_leader())
    assert len(bao.cluster.tokens) == 1


def test_a_stalled_snapshot_raises_snapshot_stalled_after_the_stall_timeout() -> None:
    """The stall is a fault injected into the fake cluster."""
    bao = MemoryBao(cluster(), [BaoFault(method="snapshot", after=5, stall=True)], stall_seconds=0.05)
    leader = bao.find_leader()
    bao.login(leader)
    with pytest.raises(SnapshotStalledError, match=r"0\.05 s, after 5 bytes"):
        list(bao.snapshot(leader))
    assert bao.streams[0].stalled.is_set()


# --- restores ----------------------------------------------------------------------------------

ARCHIVE = b"".join(build_archive([(b"logical/1/%d" % each, bytes(40)) for each in range(50)]))
SUM = sha256(ARCHIVE).hexdigest()


def restoring(*faults: BaoFault, stall_seconds: float = 60.0) -> tuple[MemoryBao, Leader]:
    """Return a logged-in client that may restore, and its leader."""
    bao = MemoryBao(cluster(), faults, stall_seconds=stall_seconds)
    leader = bao.find_leader()
    bao.login(leader)
    return bao, leader


def send(bao: MemoryBao, leader: Leader, *, force: bool = False) -> None:
    """Restore ARCHIVE, in small chunks."""
    pieces = (ARCHIVE[start : start + 100] for start in range(0, len(ARCHIVE), 100))
    bao.restore(leader, pieces, len(ARCHIVE), force=force)


@pytest.mark.parametrize("looks", [0, 1, 3])
def test_an_accepted_restore_is_applied_after_the_configured_number_of_polls(looks: int) -> None:
    """Until then the fake cluster's leader is unreachable.

    Afterwards, the archive is the cluster's new state.
    """
    bao, leader = restoring()
    bao.cluster.looks_until_applied = looks
    bao.cluster.forgets_tokens = True
    send(bao, leader)
    states = []
    while bao.cluster.applying:
        states.append(bao.nodes()[0].state)
    assert states == [NodeState.UNREACHABLE] * (looks - 1) + [NodeState.ACTIVE] * (looks > 0)
    assert bao.cluster.applied == [SUM]
    assert bao.cluster.submissions == 1
    assert bao.look_up_token(leader) == TokenInfo(valid=False)
    bao.login(leader)
    assert b"".join(bao.snapshot(leader)) == ARCHIVE


def test_while_applying_a_restore_the_leader_is_unreachable_or_shows_old_data() -> None:
    """The fake cluster's `while_applying` setting selects between the two."""
    bao, leader = restoring()
    bao.cluster.looks_until_applied = 9
    send(bao, leader)
    for query in (bao.find_leader, lambda: bao.look_up_token(leader), lambda: bao.seal(leader)):
        with pytest.raises((LeaderError, LeaderLostError)):
            query()
    bao.cluster.while_applying = NodeState.ACTIVE
    assert bao.look_up_token(leader).valid is True
    assert bao.nodes()[0].applied_index == 100
    assert bao.cluster.applied == []


def test_the_fake_cluster_needs_force_for_a_snapshot_with_other_keys_and_then_seals() -> None:
    bao, leader = restoring()
    bao.cluster.keys_differ = True
    with pytest.raises(RestoreRefusedError):
        send(bao, leader)
    send(bao, leader, force=True)
    bao.nodes()
    assert {node.state for node in bao.nodes()} == {NodeState.SEALED}
    assert bao.cluster.applied == [SUM]
    assert bao.seal(leader).threshold == 1


@pytest.mark.parametrize("applies", [True, False])
def test_a_lost_restore_response_leaves_the_outcome_unknown_whether_applied_or_not(*, applies: bool) -> None:
    """The lost response is a fault injected into the fake cluster."""
    bao, leader = restoring(BaoFault(method="restore", lost_answer=True))
    bao.cluster.applies = applies
    with pytest.raises(RestoreUnknownError):
        send(bao, leader)
    for _ in range(3):
        bao.nodes()
    assert bao.cluster.applied == ([SUM] if applies else [])


@pytest.mark.parametrize("after", [0, 1, 100, len(ARCHIVE) - 1])
def test_an_election_in_mid_upload_cuts_off_the_restore_and_a_retry_is_accepted(after: int) -> None:
    """The election is a fault injected into the fake cluster."""
    bao, leader = restoring(BaoFault(method="restore", after=after, elects=TWO))
    with pytest.raises(RestoreCutOffError, match=f"after {after} bytes"):
        send(bao, leader)
    assert bao.cluster.leads(TWO)
    send(bao, bao.find_leader())
    assert bao.cluster.submissions == 2


def test_a_restore_fault_after_the_last_byte_is_an_unknown_outcome_and_applies_nothing() -> None:
    """The fault is injected into the fake cluster."""
    bao, leader = restoring(BaoFault(method="restore", after=len(ARCHIVE)))
    with pytest.raises(RestoreUnknownError):
        send(bao, leader)
    assert not bao.cluster.applying
    assert bao.cluster.submissions == 1


def test_a_leader_lost_before_the_first_byte_receives_no_restore() -> None:
    """A fault injected into the fake cluster elects another leader as the restore begins."""
    bao, leader = restoring(BaoFault(method="restore", elects=TWO))
    with pytest.raises(LeaderLostError):
        send(bao, leader)
    assert bao.cluster.submissions == 0


@pytest.mark.parametrize(
    ("after", "expected"), [(10, RestoreCutOffError), (len(ARCHIVE), RestoreUnknownError)]
)
def test_a_stalled_restore_fails_on_timeout_or_interrupt_as_cut_off_or_unknown(
    after: int, expected: type[Exception]
) -> None:
    """The fake cluster reports a stall before the last byte as cut off, and one after it as unknown."""
    fault = BaoFault(method="restore", after=after, stall=True)
    bao, leader = restoring(fault, stall_seconds=0.05)
    with pytest.raises(expected, match="no data for 0\\.05 s"):
        send(bao, leader)
    bao, leader = restoring(fault)

    def interrupt_when_it_stalls() -> None:
        wait_until("the call", lambda: bool(bao.restores), seconds=10)
        assert bao.restores[-1].stalled.wait(10)
        bao.interrupt()

    thread = threading.Thread(target=interrupt_when_it_stalls)
    thread.start()
    with pytest.raises(expected, match="bao-backup closed"):
        send(bao, leader)
    thread.join()


def test_capabilities_are_per_path_so_a_forced_restore_can_be_denied() -> None:
    """This tests the fake cluster. A login that may not query its capabilities gets None."""
    bao, leader = restoring()
    bao.cluster.capabilities = {"sys/storage/raft/snapshot": frozenset({"update"})}
    paths = ["sys/storage/raft/snapshot", "sys/storage/raft/snapshot-force"]
    assert bao.capabilities(leader, paths) == {paths[0]: frozenset({"update"}), paths[1]: frozenset({"deny"})}
    with pytest.raises(RestoreDeniedError) as caught:
        send(bao, leader, force=True)
    assert "--force" in caught.value.hint
    bao.cluster.capabilities = None
    assert bao.capabilities(leader, paths) is None


def test_the_fake_cluster_refuses_to_restore_a_truncated_archive() -> None:
    """The fake validates an archive as a real server does."""
    bao, leader = restoring()
    with pytest.raises(RestoreRefusedError, match="failed to read"):
        bao.restore(leader, iter([ARCHIVE[:-9]]), len(ARCHIVE) - 9, force=True)
    assert not bao.cluster.applying


def test_token_lookup_and_members_follow_the_clusters_token_settings() -> None:
    """In the fake cluster, a lookup reports the token's validity and remaining uses.

    Without `allows_lookup`, it reports nothing, and `members` returns None.
    """
    bao, leader = restoring()
    assert bao.look_up_token(leader) == TokenInfo(valid=True)
    assert bao.members(leader) == (ONE, TWO)
    bao.cluster.token_uses = 6
    assert bao.look_up_token(leader) == TokenInfo(valid=True, uses_left=6)
    bao.cluster.allows_lookup = False
    assert bao.look_up_token(leader) == TokenInfo()
    assert bao.members(leader) is None
    bao.cluster.tokens.clear()
    assert bao.look_up_token(leader) == TokenInfo(valid=False)


def test_a_dropped_restore_is_not_applied_and_a_new_leader_takes_over() -> None:
    """The fake cluster simulates a leader that dies after it has accepted the snapshot."""
    bao, leader = restoring()
    bao.cluster.looks_until_applied = 3
    before = bao.nodes()[0].leadership
    send(bao, leader)
    seen: list[int] = []
    bao.cluster.on_look = seen.append
    bao.nodes()
    bao.cluster.drop()
    bao.cluster.elect(TWO)
    for _ in range(5):
        nodes = bao.nodes()
    assert [node.state for node in nodes] == [NodeState.STANDBY, NodeState.ACTIVE]
    assert nodes[1].leadership not in ("", before)
    assert {node.leader_address for node in nodes} == {TWO}
    assert (bao.cluster.applied, bao.cluster.applying) == ([], False)
    assert seen == [1, 2, 3, 4, 5, 6]


@pytest.mark.parametrize("accepts", [True, False, None])
def test_login_after_a_restore_fails_only_if_the_restored_data_rejects_it(accepts: bool | None) -> None:
    """With `restored_accepts_login` set to None, the fake cluster accepts what it accepted before."""
    bao, leader = restoring()
    bao.cluster.restored_accepts_login = accepts
    send(bao, leader)
    while bao.cluster.applying:
        bao.nodes()
    if accepts is False:
        with pytest.raises(LoginError):
            bao.login(leader)
    else:
        bao.login(leader)
