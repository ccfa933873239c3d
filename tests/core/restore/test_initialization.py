"""A restore into new servers refuses initialised ones, with a hint that fits their state."""

import pytest

from bao_backup.core.errors.restore import AlreadyInitializedError
from bao_backup.core.restore.initialization import check_none_initialized
from bao_backup.core.server.node_status import NodeStatus
from bao_backup.core.server.nodes import NodeState
from bao_backup.core.snapshot.contents import Seal

SHAMIR = Seal(type="shamir", shares=3, threshold=2)
TRANSIT = Seal(type="transit", shares=1, threshold=1)


@pytest.mark.parametrize(
    ("other", "advice"), [(NodeState.NOT_INITIALISED, "unseal it"), (NodeState.ACTIVE, "without --init")]
)
def test_init_refuses_a_sealed_server_and_advises_unsealing_unless_one_is_active(other, advice):
    """Without unseal keys, `restore --init` leaves the first server sealed, so users rerun it with keys."""
    nodes = [
        NodeStatus(address="https://a:8200", state=NodeState.SEALED, initialized=True),
        NodeStatus(address="https://b:8200", state=other, initialized=other is NodeState.ACTIVE),
    ]
    with pytest.raises(AlreadyInitializedError) as refused:
        check_none_initialized(nodes, SHAMIR, "")
    assert advice in refused.value.hint


@pytest.mark.parametrize(
    ("seal", "cluster_id", "expected_text", "forbidden_text"),
    [
        (SHAMIR, "old", "; unseal https://b:8200; join https://c:8200 to it", "empty their data"),
        (TRANSIT, "old", "restart every unsealed server once, and https://a:8200 last", "unseal https"),
        (SHAMIR, "another", "initialize block", "already leads"),
        (SHAMIR, "", "check the addresses", "already leads"),
    ],
)
def test_init_on_the_backups_running_cluster_advises_completing_not_emptying_it(
    seal, cluster_id, expected_text, forbidden_text
):
    """Users repeat an interrupted `restore --init`, or run it for one replaced node.

    A cluster with another id, or a backup without one, does not get this advice.
    """
    nodes = [
        NodeStatus(address="https://a:8200", state=NodeState.ACTIVE, initialized=True, cluster_id="old"),
        NodeStatus(address="https://b:8200", state=NodeState.SEALED, initialized=True),
        NodeStatus(address="https://c:8200", state=NodeState.NOT_INITIALISED, initialized=False),
    ]
    with pytest.raises(AlreadyInitializedError) as refused:
        check_none_initialized(nodes, seal, cluster_id)
    assert (expected_text in refused.value.hint, forbidden_text in refused.value.hint) == (True, False)


@pytest.mark.parametrize("state", [NodeState.ACTIVE, NodeState.STANDBY, NodeState.SEALED])
@pytest.mark.parametrize("seal", [SHAMIR, TRANSIT])
def test_init_on_another_cluster_advises_checking_addresses_not_emptying_it(state, seal):
    """`restore --init` refuses the server, which may be a production one whose data is not in the backup."""
    node = NodeStatus(address="https://a:8200", state=state, initialized=True, cluster_id="production")
    with pytest.raises(AlreadyInitializedError) as refused:
        check_none_initialized([node], seal, "staging")
    assert "check the addresses" in refused.value.hint
    assert "empty their" not in refused.value.hint
