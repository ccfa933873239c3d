"""Finds the address to which a snapshot may be sent: one that leads to the leader and to no other node."""

from __future__ import annotations

from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.errors.server import LeaderLostError
from bao_backup.core.restore.receiver import reaches_leader, uncertain_node_error
from bao_backup.core.server.nodes import Leader
from bao_backup.ports import Bao


def find_receiver(bao: Bao, leader: Leader, *, follow: bool) -> Leader:
    """The leader at such an address, which later calls prefer. Needs the login, and changes nothing.

    Args:
        bao: the cluster.
        leader: at the address at which it was found.
        follow: whether the address that the leader advertises may be used, although it is not configured.

    Raises UncertainNodeError if there is none, LeaderLostError or LeaderError.
    """
    route = bao.route(leader)
    if route.direct:
        return leader
    members = bao.members(leader)
    if found := _among_addresses(bao, leader, members):
        return found
    if not follow or not route.leader_address:
        raise uncertain_node_error(leader, route)
    try:
        bao.prefer(route.leader_address)
    except ConfigurationError as error:
        raise uncertain_node_error(leader, route, followed=error.summary) from error
    if found := _among_addresses(bao, leader, members):
        return found
    own = bao.nodes()[0]
    said = "it may reach other nodes than this cluster's leader" if own.leader else own.description
    raise uncertain_node_error(leader, route, followed=f"{own.address}: {said}")


def _among_addresses(bao: Bao, leader: Leader, members: tuple[str, ...] | None) -> Leader | None:
    nodes = bao.nodes()
    active = [node.leader for node in nodes if node.leader and node.leader.cluster_id == leader.cluster_id]
    if not active:
        raise LeaderLostError(f"check {leader.address}", "it is no longer the leader")
    for candidate in active:
        if reaches_leader(bao.route(candidate), nodes, members):
            bao.prefer(candidate.address)
            return candidate
    return None
