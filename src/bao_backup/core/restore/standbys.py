"""The standbys that need a restart after a restore, and the commands for it.

From 2.5 on, an OpenBao standby answers reads itself. A snapshot replaces its storage, but not the policies,
mounts and identities in its memory (docs/decisions/0031-standbys-after-a-restore.md).
"""

from __future__ import annotations

import re
import shlex
from collections.abc import Container, Iterable, Mapping, Sequence
from urllib.parse import urlsplit

from bao_backup.core.errors.base import one_line
from bao_backup.core.products import OPENBAO
from bao_backup.core.server.nodes import Leader, Node, NodeState, StaleStandbys, Standby
from bao_backup.core.snapshot.contents import Server
from bao_backup.core.snapshot.inventory import version_order

_FIRST_VERSION = (2, 5)
#: A pod of a StatefulSet, as the Helm chart and the OpenBao operator name it in the Raft configuration.
_POD_NAME = re.compile(r"[a-z0-9][a-z0-9-]*-\d+")
_POD = re.compile(rf"({_POD_NAME.pattern})\.(?:[a-z0-9-]+-internal|[a-z0-9-]+\.[a-z0-9-]+\.svc(?:\..*)?)")
_SERVICE = re.compile(r"\.([a-z0-9-]+)\.svc\b")
_STALE = "answer with the policies, mounts and identities from before the restore"
#: For whoever cannot count the nodes.
IF_ANY = (
    f"if this is OpenBao 2.5 or later and has standbys, restart them afterwards: until then they {_STALE}"
)


def standbys_serve_reads(leader: Leader) -> bool:
    """Whether the standbys of this product and version answer reads themselves, unless told not to."""
    return leader.product == OPENBAO and version_order(leader.version.removeprefix("v"))[:2] >= _FIRST_VERSION


def namespace_of_servers(addresses: Sequence[str], of_job: str) -> str:
    """The Kubernetes namespace that an address names, else that of the restore's Job, if there is one."""
    service = _SERVICE.search(" ".join(addresses))
    return service[1] if service else of_job


def headline(stale: StaleStandbys) -> str:
    """The first thing to know after the restore."""
    return f"restart the standbys {stale.names}: the data is restored, but until then they {_STALE}"


def forecast(stale: StaleStandbys) -> str:
    """What to know before the restore."""
    then = f"must then be unsealed with {stale.unseal_with}" if stale.unseal_with else "unseal themselves"
    return f"afterwards the standbys {stale.names} need a restart, and {then}; until then they {_STALE}"


def restart_steps(stale: StaleStandbys) -> tuple[str, ...]:
    """The order, and the commands for each node."""
    keys = f"; repeat unseal for each key, with {stale.unseal_with}" if stale.unseal_with else ""
    order = (
        "do not restore again, and leave the leader running; to keep the quorum, restart one standby at a"
        f" time in this order, and go on 15 s after it is unsealed again{keys}"
    )
    if sum(node.voter for node in stale.nodes) == 1 and stale.more == 0:
        order += "; a cluster of only two voters pauses meanwhile"
    return (order, *(one_line(_restart_of(node, stale)) for node in stale.nodes))


def _restart_of(node: Standby, stale: StaleStandbys) -> str:
    # A node that was away loads its old data first, and gets the snapshot afterwards.
    first = "" if node.available else "bring it back, let it catch up with the leader, then "
    host = _host(node.raft_address or node.address)
    pod = _POD.fullmatch(host)
    # Pods may also be known by their IP addresses, with their names as node ids.
    name = pod[1] if pod else node.name if stale.namespace and _POD_NAME.fullmatch(node.name) else ""
    if name:
        service = _SERVICE.search(f"{host} {node.address}")
        namespace = service[1] if service else stale.namespace
        kubectl = shlex.join(["kubectl", *(["-n", namespace] if namespace else [])])
        restart, unseal = f"{kubectl} delete pod {name}", f"{kubectl} exec -ti {name} -- bao operator unseal"
        wait = f"{kubectl} wait --for=condition=Ready --timeout=5m pod/{name}"
    else:
        where = f" -address={shlex.quote(node.address)}" if node.address else ""
        first += f"on {host} "
        restart, unseal, wait = (
            "systemctl restart openbao",
            f"bao operator unseal{where}",
            f"bao status{where}",
        )
    commands = (restart, unseal, wait) if stale.unseal_with else (restart, wait)
    return f"{node.name}: {first}run " + ", then ".join(f"`{each}`" for each in commands)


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
        if member.address == _authority(leader):
            continue
        host, own = _host(member.address), advertised.get(member.address, "")
        alone = sum(_host(other.address) == host for other in members) == 1
        same = [
            node
            for node in spare
            if (own and _authority(node.address) == _authority(own))
            or (alone and (host == node.ip or f"{_host(node.address)}.".startswith(f"{host}.")))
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


def _authority(address: str) -> str:
    return address.rpartition("://")[2].partition("/")[0]


def _host(address: str) -> str:
    try:
        return urlsplit(f"//{_authority(address)}").hostname or address
    except ValueError:
        return address
