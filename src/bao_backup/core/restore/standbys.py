"""The nodes that need a restart after a restore, and the advice for it.

From 2.5 on, an OpenBao standby answers reads itself. A snapshot replaces its storage, but not the policies,
mounts and identities in its memory. After another cluster's snapshot, every running node of both products
may also keep its Raft TLS key (docs/decisions/0031-standbys-after-a-restore.md).
"""

from __future__ import annotations

from collections.abc import Container, Iterable, Mapping, Sequence

from bao_backup.core.errors.base import one_line
from bao_backup.core.products import OPENBAO, VAULT
from bao_backup.core.restore.node_commands import (
    authority_of,
    find_pod,
    host_of,
    namespace_in,
    restart_pod,
    restart_service,
    with_commands,
)
from bao_backup.core.server.nodes import Leader, Node, NodeState, StaleStandbys, Standby
from bao_backup.core.snapshot.contents import Server
from bao_backup.core.snapshot.inventory import version_order

_FIRST_VERSION = (2, 5)
_STALE = "use the policies, mounts and identities from before the restore"
_OLD_KEY = (
    "after another cluster's backup the running nodes may keep their former Raft TLS key, which cuts them off"
    " from every node that starts later"
)
#: For whoever cannot count the nodes.
IF_ANY = (
    f"if this is OpenBao 2.5 or later and has standbys, restart them afterwards: until then they {_STALE}"
)
IF_SEVERAL = (
    "if the cluster has several nodes, restart every node afterwards, one at a time and the leader last:"
    f" {_OLD_KEY}"
)
#: For a cluster of one node.
BEFORE_OTHERS_JOIN = f"restart the server once before another node joins it: {_OLD_KEY}"


def standbys_serve_reads(leader: Leader) -> bool:
    """Whether the standbys of this product and version answer reads themselves, unless told not to."""
    return leader.product == OPENBAO and version_order(leader.version.removeprefix("v"))[:2] >= _FIRST_VERSION


def namespace_of_servers(addresses: Sequence[str], of_job: str) -> str:
    """The Kubernetes namespace that an address names, else that of the restore's Job, if there is one."""
    return namespace_in(" ".join(addresses)) or of_job


def headline(stale: StaleStandbys) -> str:
    """The first thing to know after the restore."""
    if stale.leader:
        return f"restart {_every_node(stale, stale.leader)}: the data is restored, but {_why_all(stale)}"
    return f"restart the standbys {stale.names}: the data is restored, but until then they {_STALE}"


def forecast(stale: StaleStandbys) -> str:
    """What to know before the restore."""
    then = f"must then be unsealed with {stale.unseal_with}" if stale.unseal_with else "unseal themselves"
    if stale.leader:
        return f"afterwards restart {_every_node(stale, stale.leader)}; they {then}; {_why_all(stale)}"
    return f"afterwards the standbys {stale.names} need a restart, and {then}; until then they {_STALE}"


def _every_node(stale: StaleStandbys, leader: Standby) -> str:
    return f"every node, first the standbys {stale.names} and then the leader {leader.describe()}"


def _why_all(stale: StaleStandbys) -> str:
    return _OLD_KEY if stale.product == VAULT else f"{_OLD_KEY}, and the standbys may {_STALE}"


def restart_steps(stale: StaleStandbys) -> tuple[str, ...]:
    """The order, and then a step for each node, with a line for each of its commands."""
    if stale.leader:
        order = (
            "do not restore again; restart one node at a time in this order, and do not stop halfway: the"
            " restarted nodes find no leader until they are the majority, and then elect one"
        )
    else:
        order = (
            "do not restore again, and leave the leader running; to keep the quorum, restart one standby at a"
            " time in this order"
        )
    if stale.unseal_with:
        order += f"; unseal each with {stale.unseal_with}"
    if sum(node.voter for node in stale.nodes) == 1 and stale.more == 0:
        order += "; a cluster of only two voters pauses meanwhile"
    steps = [_restart_of(node, stale) for node in stale.nodes]
    if stale.leader:
        steps += [] if stale.more == 0 else ["restart each further standby in the same way"]
        steps.append(_restart_of(stale.leader, stale))
    return (order, *steps)


def restart_advice(stale: StaleStandbys) -> str:
    """All of the advice in one text of several lines, for a condition."""
    return "\n".join((one_line(headline(stale)), *restart_steps(stale)))


def _restart_of(node: Standby, stale: StaleStandbys) -> str:
    # A node that was away loads its old data first, and gets the snapshot afterwards.
    first = "" if node.available else "bring it back, let it catch up with the leader, then "
    address, needs_keys = node.raft_address or node.address, bool(stale.unseal_with)
    if pod := find_pod(address, node_id=node.name, namespace=stale.namespace):
        pod = pod._replace(namespace=namespace_in(f"{address} {node.address}") or pod.namespace)
        commands = restart_pod(pod, stale.product, needs_keys=needs_keys)
    else:
        first += f"on {host_of(address) or 'its machine'} "
        commands = restart_service(node.address, stale.product, needs_keys=needs_keys)
    return with_commands(f"{node.name}: {first}run", commands)


def find_standbys(
    members: Sequence[Server], nodes: Sequence[Node], leader: str, advertised: Mapping[str, str]
) -> tuple[tuple[Standby, ...], tuple[Node, ...]]:
    """Match the Raft members that do not lead with the nodes at the given addresses.

    Args:
        members: of the Raft configuration. Empty if they are unknown.
        nodes: the answers of the given addresses.
        leader: the leader's Raft address. Empty if it is unknown: then it may be among the standbys.
        advertised: Raft address -> API address of the nodes that the leader hears from. Empty if unknown.

    Returns the standbys, and the nodes that match none of them.
    """
    spare = [node for node in nodes if node.state is not NodeState.ACTIVE]
    found = []
    for member in members:
        if member.address == authority_of(leader):
            continue
        host, own = host_of(member.address), advertised.get(member.address, "")
        alone = sum(host_of(other.address) == host for other in members) == 1
        same = [
            node
            for node in spare
            if (own and authority_of(node.address) == authority_of(own))
            or (alone and (host == node.ip or f"{host_of(node.address)}.".startswith(f"{host}.")))
        ]
        spare = [node for node in spare if node not in same]
        heard = bool(own) or not advertised
        found.append(
            Standby(
                name=member.id or member.address,
                address=same[0].address if same else own,
                ip=same[0].ip if same else "",
                raft_address=member.address,
                voter=member.suffrage == "Voter",
                available=any(node.state is NodeState.STANDBY for node in same) if same else heard,
            )
        )
    return tuple(found), tuple(spare)


def leading_member(
    members: Sequence[Server], leader: Leader, raft_address: str, advertised: Mapping[str, str]
) -> Standby:
    """The leader as a member. `raft_address` and `advertised` are as for `find_standbys`."""
    raft_address = authority_of(raft_address)
    address = advertised.get(raft_address, "") if leader.standby else leader.address
    name = next((member.id for member in members if member.address == raft_address), "")
    return Standby(name=name or address or "the leader", address=address, raft_address=raft_address)


def standby_at(node: Node) -> Standby:
    """A standby of which only a given address is known."""
    return Standby(
        name=node.address, address=node.address, ip=node.ip, available=node.state is NodeState.STANDBY
    )


def needing_restart(
    standbys: Sequence[Standby], spare: Sequence[Node], forwarding: Container[tuple[str, str]]
) -> tuple[Standby, ...]:
    """The standbys that answer reads themselves, or may.

    Args:
        standbys: as `find_standbys` returns them.
        spare: as `find_standbys` returns them.
        forwarding: address and IP address of the nodes that were seen to answer no read themselves.
    """
    left = [each for each in standbys if (each.address, each.ip) not in forwarding]
    if len(spare) >= len(left) and all((node.address, node.ip) in forwarding for node in spare):
        left = [each for each in left if each.ip]  # the others are the spare nodes, in some order
    return in_restart_order(left)


def in_restart_order(standbys: Iterable[Standby]) -> tuple[Standby, ...]:
    """Absent nodes first, since the quorum needs them while another restarts. Then those without a vote."""
    return tuple(sorted(standbys, key=lambda each: (each.available, each.voter, each.name)))
