"""Finds the nodes that need a restart after a restore, and formats the instructions.

From 2.5 on, an OpenBao standby serves reads itself. A snapshot replaces its storage, but not the policies,
mounts and identities in its memory. After another cluster's snapshot, every running node of both products
may also keep its Raft TLS key (docs/decisions/0031-standbys-after-a-restore.md).
"""

from collections.abc import Container, Iterable, Mapping, Sequence

from bao_backup.core.errors.base import one_line
from bao_backup.core.products import OPENBAO, VAULT
from bao_backup.core.restore.node_commands import (
    cli_name,
    find_pod,
    find_service_namespace,
    format_step_with_commands,
    host_and_port,
    parse_host,
    restart_pod_commands,
    restart_service_commands,
)
from bao_backup.core.server.nodes import Leader, Node, NodeState, StaleStandbys, Standby, describe_address
from bao_backup.core.snapshot.contents import Server
from bao_backup.core.snapshot.inventory import version_sort_key

_MIN_STANDBY_READS_VERSION = (2, 5)
_USE_STALE_DATA = "use the policies, mounts and identities from before the restore"
_OLD_TLS_KEY = (
    "when a backup from other servers is restored, the running nodes may keep their former Raft TLS key,"
    " which cuts them off from every node that starts later"
)
_ALL_CAUGHT_UP = "every node is unsealed and has caught up with the leader"
#: Precedes every rolling restart. A node may be down or behind unnoticed, and stopping another one could then
#: cost the quorum.
WAIT_FOR_NODES_PREFIX = f"wait until {_ALL_CAUGHT_UP}, then "
#: Hints for when the number of nodes is unknown.
RESTART_ANY_STANDBYS_HINT = (
    "if this is OpenBao 2.5 or later and has standbys, restart them afterwards:"
    f" {WAIT_FOR_NODES_PREFIX}restart one at a time; until their restart they {_USE_STALE_DATA}"
)
RESTART_ALL_NODES_HINT = (
    f"if the cluster has several nodes, afterwards {WAIT_FOR_NODES_PREFIX}restart every node, one at a time"
    f" and the leader last: {_OLD_TLS_KEY}"
)
#: The hint for a single-node cluster.
RESTART_BEFORE_JOIN_HINT = f"restart the server once before another node joins it: {_OLD_TLS_KEY}"


def standbys_serve_reads(leader: Leader) -> bool:
    """Whether standbys of the leader's product and version serve reads themselves by default."""
    return (
        leader.product == OPENBAO
        and version_sort_key(leader.version.removeprefix("v"))[:2] >= _MIN_STANDBY_READS_VERSION
    )


def infer_server_namespace(addresses: Sequence[str], job_namespace: str) -> str:
    """Return the Kubernetes namespace named in `addresses`, falling back to that of the restore's Job."""
    return find_service_namespace(" ".join(addresses)) or job_namespace


def lagging_warning(node: Standby, product: str) -> str:
    """Return the warning about a standby whose Raft index stands still behind the leader's."""
    return (
        f"{describe_address(node.address, node.ip)} is behind the leader, and may still be receiving the"
        " backup: restart no node until it has caught up (compare the Raft Applied Index in"
        f" `{cli_name(product)} status`); if it does not catch up, check its log and its free disk space"
    )


def steps_for_lagging_nodes(lagging: Iterable[Standby], stale: StaleStandbys) -> tuple[str, ...]:
    """Return what to do about nodes that a later check finds behind the leader, likeliest cause first.

    The steps have no commands to paste: with a full disk, a restart of every node would cost the quorum.
    """
    last_resort = (
        'only if the leader logs "remote error: tls" for that node, restart and unseal all nodes one at a'
        f" time, first {stale.names} and then the leader, and do not stop halfway: {_OLD_TLS_KEY}"
    )
    warnings = (lagging_warning(node, stale.product) for node in lagging)
    return (*warnings, "when every node has caught up, run this check again", one_line(last_resort))


def restart_headline(stale: StaleStandbys) -> str:
    """Summarise, after the restore, which nodes to restart, when and why."""
    restart = f"{WAIT_FOR_NODES_PREFIX}restart"
    if stale.leader:
        nodes = _describe_restart_order(stale, stale.leader)
        return f"{restart} {nodes}: the data is restored, but {_full_restart_reason(stale)}"
    return (
        f"{restart} the standbys {stale.names}: the data is restored, but until then they {_USE_STALE_DATA}"
    )


def restart_warning(stale: StaleStandbys) -> str:
    """Return the warning, shown before the restore, that nodes will need a restart."""
    unseal = f"must then be unsealed with {stale.unseal_with}" if stale.unseal_with else "unseal themselves"
    if stale.leader:
        nodes = _describe_restart_order(stale, stale.leader)
        return (
            f"afterwards restart {nodes}, but only once {_ALL_CAUGHT_UP}; they {unseal};"
            f" {_full_restart_reason(stale)}"
        )
    return (
        f"afterwards the standbys {stale.names} need a restart, and {unseal}; "
        f"until then they {_USE_STALE_DATA}"
    )


def _describe_restart_order(stale: StaleStandbys, leader: Standby) -> str:
    return f"every node, first the standbys {stale.names} and then the leader {leader.describe()}"


def _full_restart_reason(stale: StaleStandbys) -> str:
    return (
        _OLD_TLS_KEY if stale.product == VAULT else f"{_OLD_TLS_KEY}, and the standbys may {_USE_STALE_DATA}"
    )


def restart_steps(stale: StaleStandbys) -> tuple[str, ...]:
    """Return the restart instructions: an introduction, then one step with commands for each node."""
    if stale.leader:
        introduction = (
            "do not restore again; restart one node at a time in this order, and do not stop halfway: the"
            " restarted nodes find no leader until they are the majority, and then elect one"
        )
    else:
        introduction = (
            "do not restore again, and leave the leader running; to keep the quorum, restart one standby at a"
            " time in this order"
        )
    if stale.unseal_with:
        introduction += f"; unseal each with {stale.unseal_with}"
    if stale.voters == 2 and any(node.voter for node in stale.nodes):
        introduction += "; a cluster of only two voters pauses meanwhile"
    if stale.tls.ca_file:
        variable = f"{cli_name(stale.product).upper()}_CACERT"
        introduction += f"; on a node without this CA file, first set {variable} to its own"
    steps = [_restart_step(node, stale) for node in stale.nodes]
    if stale.leader:
        if stale.more != 0:
            steps.append("restart each further standby in the same way")
        steps.append(_restart_step(stale.leader, stale))
    return (introduction, *steps)


def format_restart_instructions(stale: StaleStandbys) -> str:
    """Join the headline and all restart steps into one multi-line message, for a status condition."""
    return "\n".join((one_line(restart_headline(stale)), *restart_steps(stale)))


def _restart_step(node: Standby, stale: StaleStandbys) -> str:
    """Format the step that restarts one node, with commands for its pod or its machine."""
    # A node that was down loads its old data first, and receives the snapshot afterwards.
    preamble = "" if node.available else "bring it back, let it catch up with the leader, then "
    address = node.raft_address or node.address
    needs_keys = bool(stale.unseal_with)
    if pod := find_pod(address, node_id=node.name, namespace=stale.namespace):
        pod = pod._replace(namespace=find_service_namespace(f"{address} {node.address}") or pod.namespace)
        commands = restart_pod_commands(pod, stale.product, needs_keys=needs_keys)
    else:
        preamble += f"on {parse_host(address) or 'its machine'} "
        commands = restart_service_commands(node.address, stale.product, stale.tls, needs_keys=needs_keys)
    return format_step_with_commands(f"{node.name}: {preamble}run", commands)


def find_standbys(
    members: Sequence[Server], nodes: Sequence[Node], leader_address: str, advertised: Mapping[str, str]
) -> tuple[tuple[Standby, ...], tuple[Node, ...]]:
    """Match the Raft members that do not lead with the nodes at the given addresses.

    Args:
        members: the members of the Raft configuration. Empty if they are unknown.
        nodes: the health of the given addresses.
        leader_address: the leader's Raft address. If empty, the leader may be among the returned standbys.
        advertised: Raft address -> API address of the nodes that the leader hears from. Empty if unknown.

    Returns the standbys, and the nodes that match none of them.
    """
    unmatched = [node for node in nodes if node.state is not NodeState.ACTIVE]
    standbys = []
    for member in members:
        if member.address == host_and_port(leader_address):
            continue
        host = parse_host(member.address)
        api_address = advertised.get(member.address, "")
        host_is_unique = sum(parse_host(other.address) == host for other in members) == 1
        matches = [
            node
            for node in unmatched
            if (api_address and host_and_port(node.address) == host_and_port(api_address))
            or (host_is_unique and _is_on_host(node, host))
        ]
        unmatched = [node for node in unmatched if node not in matches]
        if matches:
            address = matches[0].address
            ip = matches[0].ip
            available = any(node.state is NodeState.STANDBY for node in matches)
        else:
            address = api_address
            ip = ""
            # The member is presumed to be up, unless the leader is known not to hear from it.
            available = bool(api_address) or not advertised
        standbys.append(
            Standby(
                name=member.id or member.address,
                address=address,
                ip=ip,
                raft_address=member.address,
                voter=member.suffrage == "Voter",
                available=available,
            )
        )
    return tuple(standbys), tuple(unmatched)


def _is_on_host(node: Node, host: str) -> bool:
    """Whether `host` is the node's IP address, its host name, or the leading labels of that name."""
    return host == node.ip or f"{parse_host(node.address)}.".startswith(f"{host}.")


def leader_as_member(
    members: Sequence[Server], leader: Leader, raft_address: str, advertised: Mapping[str, str]
) -> Standby:
    """Describe the leader as a `Standby`, so that it can be restarted like the other members.

    `raft_address` is the leader's. `advertised` maps Raft addresses to API addresses.
    """
    raft_address = host_and_port(raft_address)
    address = advertised.get(raft_address, "") if leader.standby else leader.address
    name = next((member.id for member in members if member.address == raft_address), "")
    return Standby(name=name or address or "the leader", address=address, raft_address=raft_address)


def standby_from_node(node: Node) -> Standby:
    """Build a `Standby` for a node that is known only by its configured address."""
    return Standby(
        name=node.address, address=node.address, ip=node.ip, available=node.state is NodeState.STANDBY
    )


def standbys_needing_restart(
    standbys: Sequence[Standby], unmatched: Sequence[Node], forwarding: Container[tuple[str, str]]
) -> tuple[Standby, ...]:
    """Return the standbys that may serve reads themselves, in restart order.

    Args:
        standbys: the Raft members other than the leader, from `find_standbys`.
        unmatched: the nodes that match none of these members, from `find_standbys`.
        forwarding: the (address, IP address) of each node that was observed to forward all reads.
    """
    remaining = [standby for standby in standbys if (standby.address, standby.ip) not in forwarding]
    if len(unmatched) >= len(remaining) and all((node.address, node.ip) in forwarding for node in unmatched):
        # A standby without an IP address was not matched to a node, so it must be one of the `unmatched`
        # nodes. Those all forward reads, so it needs no restart.
        remaining = [standby for standby in remaining if standby.ip]
    return sort_for_restart(remaining)


def lagging_first(standbys: Iterable[Standby], lagging: Iterable[Standby]) -> tuple[Standby, ...]:
    """Move the `lagging` standbys to the front: the quorum needs them while another node restarts."""
    endpoints = {(node.address, node.ip) for node in lagging}
    return tuple(sorted(standbys, key=lambda standby: (standby.address, standby.ip) not in endpoints))


def sort_for_restart(standbys: Iterable[Standby]) -> tuple[Standby, ...]:
    """Sort standbys into restart order: unavailable nodes, then non-voters, then voters.

    Unavailable nodes come first because the quorum needs them while another node restarts.
    """
    return tuple(sorted(standbys, key=lambda standby: (standby.available, standby.voter, standby.name)))
