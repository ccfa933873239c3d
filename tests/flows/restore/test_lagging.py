"""A finished restore names the standbys that lack the backup, but does not fail because of them."""

import pytest
from tests.fakes.server import MemoryBao
from tests.flows.restore.site import RestoreSite
from tests.flows.site import NODES

from bao_backup.core.errors.base import InterruptedRunError
from bao_backup.core.errors.server import LeaderLostError, ServerUntrustedError
from bao_backup.core.run.outcome import NOT_CHECKED_PREFIX
from bao_backup.core.server.nodes import NodeResponse, NodeState

TIMEOUT = LeaderLostError("ask it", "timed out")


class WithIndexes(MemoryBao):
    """A client whose nodes each report the given Raft index, or raise the error given in its place."""

    def __init__(self, cluster, indexes):
        super().__init__(cluster)
        self._indexes = dict(zip(NODES, indexes, strict=True))

    def read_without_forwarding(self, node, path, *, login=True):
        assert (path, login) == ("sys/leader", False)
        if isinstance(index := self._indexes[node.address], Exception):
            raise index
        return NodeResponse(200, {"raft_applied_index": index})


@pytest.mark.parametrize(
    ("indexes", "unknown", "behind"),
    [
        ((9, 9, 10), [], []),
        ((9, TIMEOUT, 7), [1], [2]),
        ((TIMEOUT, 9, 7), [1, 2], []),
        ((9, ServerUntrustedError("ask it", "another certificate"), 9), [1], []),
        ((9, 9, InterruptedRunError("wait", "SIGTERM")), [2], []),
    ],
)
def test_an_unreadable_raft_index_warns_without_hiding_another_lagging_standby(indexes, unknown, behind):
    """The restore succeeds in every case. Without the leader's index, no standby can be checked."""
    site = RestoreSite()
    warnings = site.run(bao=WithIndexes(site.cluster, indexes)).warnings
    expected = [f"{NOT_CHECKED_PREFIX}whether {NODES[number]}" for number in unknown]
    expected += [f"{NODES[number]} is behind" for number in behind]
    assert all(warning.startswith(start) for warning, start in zip(warnings, expected, strict=True))
    site.check(data="old", submissions=1, safety=True)


def test_with_a_node_down_the_next_steps_say_to_wait_before_restarting_nodes():
    """A forced restore of another cluster's backup requires a restart of the nodes.

    The node that is down is not reported as behind, but restarting another one would still lose the quorum.
    """
    site = RestoreSite()
    site.cluster.cluster_id = "another"
    site.cluster.states[NODES[2]] = NodeState.UNREACHABLE
    restored = site.run(force=True)
    assert restored.next_steps[0].startswith("wait until every node")
    assert not any("behind" in warning for warning in restored.warnings)
