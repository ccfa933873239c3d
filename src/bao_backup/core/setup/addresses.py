"""Chooses the server addresses of a new document."""

from collections.abc import Mapping, Sequence
from typing import Any

from bao_backup.core.server.connection import parse_address


def advertised_addresses(ha_status: Mapping[str, Any]) -> tuple[str, ...]:
    """Return the `api_addr` of each node in the data of `sys/ha-status`. Nodes may share one."""
    return tuple(sorted(str(node.get("api_address")) for node in ha_status.get("nodes") or ()))


def missing_from(known: Sequence[str], addresses: Sequence[str]) -> tuple[str, ...]:
    """Return the `addresses` that are not among the `known` ones, whatever their spelling."""

    def place(address: str) -> tuple[object, ...]:
        endpoint = parse_address(address)
        return endpoint.host_and_port, endpoint.prefix, endpoint.socket

    places = set(map(place, known))
    return tuple(address for address in addresses if place(address) not in places)


def choose_addresses(given: Sequence[str], confirmed: Sequence[str], node_count: int) -> tuple[str, ...]:
    """Return the nodes' own addresses if every node has one that works, or else the given ones too.

    `confirmed` has the distinct advertised addresses that answered as this cluster. A single node keeps the
    given address, since a second name for it adds nothing. `node_count` omits nodes that have been down for
    some seconds, so more given addresses than that all stay.
    """
    if node_count <= 1:
        return tuple(given)
    if len(confirmed) == node_count and len(given) <= node_count:
        return tuple(confirmed)
    return (*given, *missing_from(given, confirmed))


def lacking_standbys(given: Sequence[str], ha_status: Mapping[str, Any]) -> tuple[str, ...]:
    """Return the standbys that addresses lack which reach the leader. Enough addresses may be other names."""
    nodes = ha_status.get("nodes") or ()
    if len(given) >= len(nodes):
        return ()
    standbys = {str(node.get("api_address")) for node in nodes if not node.get("active_node")}
    return tuple(sorted(standbys - set(given)))
