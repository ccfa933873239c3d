"""A snapshot may be sent only over a route that is certain to reach the leader."""

import pytest

from bao_backup.core.restore.preconditions import always_reaches_leader
from bao_backup.core.server.nodes import Node, NodeState
from bao_backup.core.server.routes import Balancing, Route

ACTIVE, STANDBY = (
    Node(address="https://bao", state=state) for state in (NodeState.ACTIVE, NodeState.STANDBY)
)
ONE, THREE = ("a",), ("a", "b", "c")
ROWS = {
    "one node": (Route(), [ACTIVE], THREE, True),
    "TCP passthrough": (Route(balancing=Balancing.PER_CONNECTION), [ACTIVE], THREE, True),
    "for each request": (Route(balancing=Balancing.PER_REQUEST), [ACTIVE], ONE, False),
    "that, as api_addr": (Route(balancing=Balancing.PER_REQUEST, advertised=True), [ACTIVE], THREE, False),
    "a proxy before the only node": (Route(proxy="nginx"), [ACTIVE], ONE, True),
    "a proxy before three": (Route(proxy="nginx"), [ACTIVE], THREE, False),
    "a proxy before an unknown number": (Route(proxy="nginx"), [ACTIVE], None, False),
    "a proxy for each node": (Route(proxy="nginx"), [ACTIVE, STANDBY, STANDBY], THREE, True),
    "a proxy as the leader's api_addr": (Route(proxy="nginx", advertised=True), [ACTIVE], THREE, True),
}


@pytest.mark.parametrize(("route", "nodes", "members", "certain"), ROWS.values(), ids=ROWS)
def test_a_route_always_reaches_the_leader_unless_it_may_balance_to_a_standby(
    route, nodes, members, certain
) -> None:
    """A restore may send its snapshot only over a route that is certain to reach the leader.

    Per-request balancing is unsafe, and so is one proxy for several nodes that is not the api_addr.
    """
    assert always_reaches_leader(route, nodes, members) == certain
