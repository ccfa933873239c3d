"""Turns a server's responses into check lines: login, capabilities, seal and nodes."""

from collections import Counter
from collections.abc import Sequence
from datetime import timedelta

from bao_backup.core.check.report import CheckLine, not_permitted_line, passed_line, warning_line
from bao_backup.core.errors.base import BaoBackupError
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.formatting import format_count, humanize_duration
from bao_backup.core.restore.node_commands import parse_host
from bao_backup.core.restore.preconditions import SNAPSHOT_PATH, Capabilities, always_reaches_leader
from bao_backup.core.schedule.credential_expiry import Lifetimes
from bao_backup.core.server.auth_methods import AuthMethod, TokenInfo
from bao_backup.core.server.connection import parse_address
from bao_backup.core.server.freshness import LeaderCheck
from bao_backup.core.server.nodes import Leader, Node, NodeState
from bao_backup.core.server.routes import Balancing, Route
from bao_backup.core.snapshot.contents import Seal

#: The hint for tokens that expire.
_LOGIN_EXPIRY_HINT = "use a periodic token, or an auth method that logs in on each run (AppRole, JWT)"
#: A follower is reported if it lags by more Raft entries than this. Autopilot has the same limit.
MAX_RAFT_LAG = 1000
#: Consul's name for the leader, such as active.vault.service.consul, resolves to that node's own IP address.
_CONSUL_LEADER_PREFIX = "active."
#: In any other state, an address may be that of a node that has left the cluster.
_MEMBER_STATES = (NodeState.ACTIVE, NodeState.STANDBY, NodeState.SEALED)


def evaluate_token(facts: TokenInfo, lifetimes: Lifetimes) -> CheckLine:
    """Report how long a configured token will keep working. `lifetimes` has the outcome of its renewal."""
    if lifetimes.warnings:
        return warning_line("login", *lifetimes.warnings[0])
    if not facts.valid:
        return passed_line("login", "a token is configured; the next line shows whether it is valid")
    if facts.uses_left is not None:
        message = f"the token has {format_count(facts.uses_left, 'use')} left"
        return warning_line("login", message, f"each backup takes several uses; {_LOGIN_EXPIRY_HINT}")
    if facts.seconds_left is None:
        return passed_line("login", "the token does not expire")
    for expiry in lifetimes.expiries:
        if expiry.renewed is not None:
            ttl = humanize_duration(expiry.time - expiry.renewed)
            return passed_line(
                "login", f"the token is periodic, and each run renews it; without a run it expires in {ttl}"
            )
    time_left = humanize_duration(timedelta(seconds=facts.seconds_left))
    return passed_line(
        "login",
        f"the token expires in {time_left}",
        f"after that, every backup will fail: {_LOGIN_EXPIRY_HINT}",
    )


def accepted_login_line(method: AuthMethod | None, address: str) -> CheckLine:
    """Return the line for an accepted login. Servers do not report how many uses a secret id has left."""
    message = f"{address} accepted the login"
    if method is AuthMethod.APPROLE:
        message += "; if the secret ID has limited uses, this check consumed one, as each run does"
    return passed_line("login", message)


def evaluate_capabilities(capabilities: Capabilities, leader_check: LeaderCheck) -> CheckLine:
    """Report whether a login that can read snapshots has more capabilities than it needs.

    Args:
        capabilities: the login's capabilities by path. None if it may not query them.
        leader_check: the leadership check of the test snapshot. Its warnings become remedies.
    """
    granted = (capabilities or {}).get(SNAPSHOT_PATH, frozenset({"read"}))
    if granted <= {"read"}:
        return passed_line(
            "snapshot",
            f"the login can read {SNAPSHOT_PATH}, and the server sends a snapshot",
            "; ".join(leader_check.warnings),
        )
    excess = ", ".join(sorted(granted - {"read"}))
    message = f"the login can read {SNAPSHOT_PATH}, but has more permissions than a backup needs: {excess}"
    remedy = "use a dedicated login for backups; bao-backup policy prints least-privilege permissions"
    return passed_line("snapshot", message, "; ".join((*leader_check.warnings, remedy)))


def evaluate_seal(seal: Seal, keys: tuple[str, ...], *, is_complete: bool) -> CheckLine:
    """Report which seal and key will be needed to open the backups.

    Args:
        seal: the server's seal configuration.
        keys: the names of the seal's keys, as the snapshot has them.
        is_complete: whether the snapshot was read to its end, where the server uses the seal.
    """
    message = f"{seal.describe(keys)} will open the backups"
    if not seal.automatic or is_complete:
        return passed_line("seal", message)
    remedy = (
        "the server uses the seal's key only at the end of a snapshot, and this snapshot is too large for "
        "the check to read completely: confirm that the first backup succeeds"
    )
    return passed_line("seal", message, remedy)


def evaluate_nodes(
    nodes: Sequence[Node],
    members: Sequence[str] | None,
    leader: Leader,
    route: Route,
    voters: Sequence[str] = (),
) -> CheckLine:
    """Report the health of the nodes. Backups only need the leader, so a broken follower is not a failure.

    Args:
        nodes: the status of each configured address.
        members: the members of the Raft cluster. None if the login may not list them.
        leader: the active node.
        route: how the leader's address reaches it, such as through a load balancer.
        voters: the Raft addresses of the members that can become the leader, from a snapshot.
    """
    newest_index = max((node.applied_index for node in nodes), default=0)
    remedies = [remedy for node in nodes if (remedy := _node_remedy(node, newest_index))]
    message = f"{format_count(len(nodes), 'node')} queried, the leader is {leader.address}"
    message = f"{message}; that address is {route.describe()}"
    if not always_reaches_leader(route, nodes, members):
        remedy = "backups work through this address, but a restore needs the leader's own address"
        if route.leader_address:
            remedy += f", {route.leader_address}"
        if members is None and route.balancing is Balancing.NONE:
            remedy += " (unless the cluster has only one node)"
        remedies.append(remedy)
    # A node that was removed from the cluster may still run, and follow a leader of the past.
    leaders = {"", *(node.leader_address for node in nodes if node.state is NodeState.ACTIVE)}
    following = [node for node in nodes if leaders == {""} or node.leader_address in leaders]
    member_count = _count_nodes([node for node in following if node.state in _MEMBER_STATES])
    if member_count >= len(voters) or route.balancing is not Balancing.NONE:
        return passed_line("nodes", message, "; ".join(remedies))
    message += f"; the cluster has {len(voters)} voters"
    if member_count < _count_nodes(nodes):
        remedies.append(
            "if a node was replaced, list its successor's address, or backups will stop when that one leads; "
            "if it is in maintenance, check again afterwards"
        )
        return warning_line(
            "nodes", f"{message}, but these addresses reach {member_count}", "; ".join(remedies)
        )
    if _is_own_address(leader, route, voters):
        remedies.append("list the address of every node, or backups will stop when the leader changes")
        return warning_line("nodes", message, "; ".join(remedies))
    message += ", so backups rely on that address following the leader, which was not tested"
    return passed_line("nodes", message, "; ".join(remedies))


def _count_nodes(nodes: Sequence[Node]) -> int:
    """Count the nodes, each of which may have been queried over both IPv4 and IPv6."""
    return max(Counter(":" in node.ip for node in nodes).values(), default=0)


def _is_own_address(leader: Leader, route: Route, voters: Sequence[str]) -> bool:
    """Whether the leader's address is known to stay with that node, unlike a Service or a virtual IP."""
    endpoint = parse_address(leader.address)
    if endpoint.socket:
        return True
    try:
        advertised = parse_address(leader.address if route.advertised else route.leader_address)
    except ConfigurationError:
        return False  # a proxy hides what the leader advertises
    if endpoint.port != advertised.port or endpoint.host.startswith(_CONSUL_LEADER_PREFIX):
        return False
    own_hosts = {"127.0.0.1", "::1", *map(parse_host, voters)}
    # That the leader advertises this very address proves nothing: all nodes may advertise one virtual IP.
    if not route.advertised:
        own_hosts.add(advertised.host)
    return not own_hosts.isdisjoint((endpoint.host, leader.ip))


def _node_remedy(node: Node, newest_index: int) -> str:
    """Return the remedy for an unhealthy node, or "" for a healthy one.

    `newest_index` is the highest Raft index that any node has applied.
    """
    name = f"{node.address} ({node.ip})" if node.ip and node.ip not in node.address else node.address
    match node.state:
        case NodeState.ACTIVE | NodeState.STANDBY:
            lag = newest_index - node.applied_index if node.applied_index else 0
            return f"{name} is {lag} entries behind: check its disk and network" if lag > MAX_RAFT_LAG else ""
        case NodeState.SEALED:
            return f"{name} is sealed: unseal it"
        case NodeState.NOT_INITIALISED:
            return f"{name} has not joined the cluster"
        case _:
            return f"{name}: {node.description}"


def unrevoked_token_line(error: BaoBackupError) -> CheckLine:
    """Return the line for a token that could not be revoked. This does not fail backups."""
    remedy = 'the policy needs: path "auth/token/revoke-self" { capabilities = ["update"] }'
    return not_permitted_line("revoke", f"the login token was not revoked: {error.why}", remedy)
