"""The refusals before a restore into new servers."""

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
def test_a_sealed_server_is_to_be_unsealed_unless_its_cluster_lives(other, advice):
    """A run without keys leaves the first server sealed, and people then run it again with them."""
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
def test_the_cluster_of_the_backup_is_to_be_completed_and_never_emptied(
    seal, cluster_id, expected_text, forbidden_text
):
    """People repeat an interrupted command, or run it for one replaced node."""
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
def test_a_server_at_a_wrong_address_is_never_to_be_emptied(state, seal):
    """It may be production, and the backup does not have its data."""
    node = NodeStatus(address="https://a:8200", state=state, initialized=True, cluster_id="production")
    with pytest.raises(AlreadyInitializedError) as refused:
        check_none_initialized([node], seal, "staging")
    assert "check the addresses" in refused.value.hint
    assert "empty their" not in refused.value.hint
