"""The refusals before a restore into new servers."""

import pytest

from bao_backup.core.errors.restore import AlreadyInitializedError
from bao_backup.core.restore.initialization import refuse_initialized
from bao_backup.core.server.node_status import NodeStatus
from bao_backup.core.server.nodes import NodeState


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
        refuse_initialized(nodes)
    assert advice in refused.value.hint
