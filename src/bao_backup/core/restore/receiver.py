"""Decides whether a snapshot that is sent to an address is certain to reach the leader.

An OpenBao standby accepts a snapshot, fails to apply it, and seals itself.
"""

from __future__ import annotations

from collections.abc import Sequence

from bao_backup.core.errors.restore import UncertainNodeError
from bao_backup.core.server.nodes import Leader, Node, NodeState
from bao_backup.core.server.routes import Balancing, Route


def reaches_leader(route: Route, nodes: Sequence[Node], members: Sequence[str] | None) -> bool:
    """Whether every request to an address, at which the leader has answered, can be kept with the leader.

    Args:
        route: what the address is.
        nodes: the answers of all configured addresses.
        members: of the Raft cluster. None if the login may not ask for them.
    """
    if route.balancing is Balancing.PER_REQUEST:
        return False
    if not route.proxy or route.advertised:
        return True
    # An HTTP proxy may choose by method or path, or fall back to another node. That does no harm if there is
    # no other node, and is not its job if each other node has an address of its own.
    others = sum(node.state is not NodeState.ACTIVE for node in nodes)
    return members is not None and others >= len(members) - 1


def uncertain_node_error(leader: Leader, route: Route, *, followed: str = "") -> UncertainNodeError:
    """The refusal of a restore. `followed`: why the leader's own address did not help."""
    why = f"it is {route.describe()}, so the snapshot could reach a standby, which would seal itself"
    doing = f"restore through {leader.address}"
    if followed:
        return UncertainNodeError(
            doing, f"{why}; the leader's advertised address does not work either ({followed})"
        )
    if not route.leader_address:
        return UncertainNodeError(doing, why)
    hint = (
        f"nothing was changed; the leader's own address is {route.leader_address}: allow it with "
        "--follow-leader, or name it with --to or in spec.connection.addresses"
    )
    return UncertainNodeError(doing, why, hint=hint)
