"""A standby counts as fresh only with evidence. If any evidence is missing, it is "not checked"."""

import pytest
from tests.core.restore.samples import A, B, C, sample

from bao_backup.adapters.system import SystemClock
from bao_backup.core.errors.server import LeaderLostError
from bao_backup.core.restore.standby_check import RestoreChanges
from bao_backup.core.server.nodes import Leader, NodeResponse
from bao_backup.core.server.routes import Balancing, Route
from bao_backup.flows.cancellation import Cancellation
from bao_backup.flows.restore.standbys import check_nodes, read_membership

NOTHING = RestoreChanges(frozenset(), frozenset())
MOUNTS = "sys/mounts"
INDEX = "raft_applied_index"


class TwoStandbys:
    """A leader and two standbys that give equal responses, except for those in `special`.

    `special` maps (address, path) to a response, or to None if the node does not respond.
    """

    def __init__(self, special, balancing=Balancing.NONE):
        self.special, self.balancing = special, balancing

    def nodes(self):
        """Return the three nodes, of which A is the leader."""
        return sample("ass").nodes

    def route(self, _leader):
        """Return the route to the leader's address, with the configured load balancing."""
        return Route(balancing=self.balancing)

    def read_without_forwarding(self, node, path, *, login=True):
        """Return the node's response for `path`. The members' Raft addresses match no given address."""
        servers = [{"node_id": name, "address": f"host:{name}", "voter": True} for name in "123"]
        usual = {
            "sys/storage/raft/configuration": {"config": {"servers": servers}},
            "sys/leader": {
                "is_self": node.address == A,
                "leader_cluster_address": "https://host:1",
                INDEX: 9,
            },
        }
        assert login or path in ("sys/leader", "sys/internal/ui/mounts")
        answer = self.special.get((node.address, path), NodeResponse(200, usual.get(path, {})))
        if answer is None:
            raise LeaderLostError(f"read {path}", "connection refused")
        return answer


def states(bao, undone=NOTHING):
    """Check the nodes, and return a map from each node's name to its verdict."""
    leader, cancellation = Leader(address=A), Cancellation(SystemClock())
    found = check_nodes(bao, leader, read_membership(bao, leader, cancellation), lambda: undone, cancellation)
    return {each.node.name: each.state for each in found}


@pytest.mark.parametrize(
    ("special", "of_b", "of_c"),
    [
        ({}, "fresh", "fresh"),
        ({(B, MOUNTS): NodeResponse(307, {})}, "fresh", "fresh"),
        ({(B, MOUNTS): NodeResponse(500, {})}, "not checked", "fresh"),
        ({(B, "sys/leader"): NodeResponse(200, {})}, "not checked", "fresh"),
        ({(B, "sys/leader"): NodeResponse(200, {INDEX: 10})}, "fresh", "fresh"),
        ({(B, MOUNTS): None}, "not checked", "fresh"),
        ({(each, MOUNTS): NodeResponse(403, {}) for each in (A, B, C)}, "not checked", "not checked"),
    ],
)
def test_a_standby_with_a_missing_or_failed_response_is_reported_as_not_checked(special, of_b, of_c):
    """After a restore, a standby is "fresh" only if its responses show that it serves the restored data.

    Equal 403 responses from all nodes are no such evidence. A redirect or a higher Raft index counts as
    fresh.
    """
    assert states(TwoStandbys(special)) == {A: "fresh", B: of_b, C: of_c}


def test_a_standby_whose_raft_index_stays_behind_the_leaders_is_stale():
    """After a restore it is stale even if it redirects requests, or responds like the leader."""
    special = {(each, "sys/leader"): NodeResponse(200, {INDEX: 8}) for each in (B, C)}
    special[B, "sys/internal/ui/mounts"] = NodeResponse(307, {})
    assert states(TwoStandbys(special)) == {A: "fresh", B: "stale", C: "stale"}


def test_standbys_are_reported_as_not_checked_if_the_pre_restore_data_is_unknown():
    """A standby could still have cached a policy that the restore removed."""
    assert states(TwoStandbys({}), None) == {A: "fresh", B: "not checked", C: "not checked"}


def test_standbys_are_reported_as_not_checked_if_they_or_the_leader_are_load_balanced():
    """In the check after a restore, a load balancer could let another node respond for the intended one."""
    assert states(TwoStandbys({}, Balancing.PER_CONNECTION)) == {"2": "not checked", "3": "not checked"}
    found = states(TwoStandbys({(B, "sys/leader"): NodeResponse(200, {"is_self": True})}))
    assert [found[each] for each in (B, "2", "3")] == ["not checked"] * 3
