"""Finds the standbys that a restore leaves stale, and later checks whether each still is."""

from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import closing, suppress
from functools import cache
from typing import NamedTuple

from bao_backup.core.errors.server import LeaderError, LeaderLostError, SnapshotError
from bao_backup.core.restore.standby_check import (
    Freshness,
    NodeCheck,
    RestoreChanges,
    paths_to_compare,
    responses_match,
)
from bao_backup.core.restore.standbys import (
    find_standbys,
    leader_as_member,
    sort_for_restart,
    standby_from_node,
    standbys_needing_restart,
)
from bao_backup.core.server.nodes import Leader, Node, NodeState, Standby
from bao_backup.core.server.routes import Balancing
from bao_backup.core.snapshot.contents import Server
from bao_backup.core.snapshot.reader import peek_meta
from bao_backup.flows.cancellation import Cancellation
from bao_backup.ports import Bao

#: Needs no login. A standby that serves reads responds itself, and any other redirects the request.
_READ_PROBE_PATH = "sys/internal/ui/mounts"
_REDIRECT = 307
#: Each path costs one request to each node, and a line in the audit log.
MAX_COMPARED_PATHS = 5000
#: A write is expected to reach a standby within this time.
_REPLICATION_LAG_SECONDS = 2.0
#: How many requests to send to detect a load balancer that also routes to the leader.
_BALANCER_PROBES = 12
_BALANCER_MESSAGE = "the leader responds there, too: name each node with --to"
_NO_RESPONSE_ERRORS = (LeaderError, LeaderLostError)


class Membership(NamedTuple):
    """The Raft members of a cluster. Empty if the token may not read them."""

    members: tuple[Server, ...]
    #: Raft address -> API address.
    advertised: Mapping[str, str]

    @property
    def voters(self) -> int | None:
        """The number of voting members, or None if the members are unknown."""
        return sum(member.suffrage == "Voter" for member in self.members) or None


def read_membership(bao: Bao, leader: Leader, cancellation: Cancellation) -> Membership:
    """Fetch the Raft members and their API addresses from the leader. Raises LeaderLostError."""
    config = bao.read_without_forwarding(leader, "sys/storage/raft/configuration").data.get("config")
    members = tuple(
        Server(
            id=str(server.get("node_id", "")),
            address=str(server.get("address", "")),
            suffrage="Voter" if server.get("voter") else "Nonvoter",
        )
        for server in _json_objects(config.get("servers") if isinstance(config, Mapping) else None)
    )
    if not members:  # a token that may only read snapshots finds them in a snapshot's metadata
        with suppress(SnapshotError):
            with cancellation.close_on_cancel(bao.interrupt):
                stream = bao.snapshot(leader)
            with closing(stream), cancellation.close_on_cancel(stream.close):
                _, meta = peek_meta(iter(stream))
            members = meta.servers if meta else ()
    advertised: dict[str, str] = {}
    if len(members) > 1:
        for node in _json_objects(bao.read_without_forwarding(leader, "sys/ha-status").data.get("nodes")):
            raft_address = str(node.get("cluster_address")).rpartition("://")[2]
            advertised[raft_address] = str(node.get("api_address") or "")
    return Membership(members, advertised)


def find_stale_standbys(
    bao: Bao, leader: Leader, nodes: tuple[Node, ...], membership: Membership
) -> tuple[Standby, ...]:
    """Return the standbys that need a restart after a restore. Sends no token, and never fails."""
    standbys, unmatched = _match_members(bao, leader, nodes, membership)
    forwarding = {(node.address, node.ip) for node in nodes if _forwards_reads(bao, standby_from_node(node))}
    return standbys_needing_restart(standbys, unmatched, forwarding)


def find_standbys_and_leader(
    bao: Bao, leader: Leader, nodes: tuple[Node, ...], membership: Membership
) -> tuple[tuple[Standby, ...], Standby]:
    """Return all standbys in restart order, and the leader. Sends no token, and never fails."""
    standbys, _ = _match_members(bao, leader, nodes, membership)
    leader_node = leader_as_member(
        membership.members, leader, read_leader_raft_address(bao, leader), membership.advertised
    )
    return sort_for_restart(standbys), leader_node


def _match_members(
    bao: Bao, leader: Leader, nodes: tuple[Node, ...], membership: Membership
) -> tuple[tuple[Standby, ...], tuple[Node, ...]]:
    """Return the cluster's standbys, and the non-leader `nodes` that match no Raft member."""
    if not membership.members:
        return tuple(standby_from_node(node) for node in nodes if node.state is not NodeState.ACTIVE), ()
    if len(membership.members) == 1:
        return (), ()
    return find_standbys(
        membership.members, nodes, read_leader_raft_address(bao, leader), membership.advertised
    )


def read_leader_raft_address(bao: Bao, leader: Leader) -> str:
    """Return the leader's Raft address, or "" if it does not respond.

    Without this address, the leader is listed among the standbys too.
    """
    with suppress(*_NO_RESPONSE_ERRORS):
        response = bao.read_without_forwarding(leader, "sys/leader", login=False)
        return str(response.data.get("leader_cluster_address", ""))
    return ""


def _forwards_reads(bao: Bao, node: Standby) -> bool:
    """Whether the node is known to forward all reads to the leader (`disable_standby_reads`)."""
    if not node.available:
        return False
    with suppress(*_NO_RESPONSE_ERRORS):
        response = bao.read_without_forwarding(_as_endpoint(node), _READ_PROBE_PATH, login=False)
        return response.status == _REDIRECT
    return False


def find_lagging_standbys(
    bao: Bao, leader: Leader, nodes: Iterable[Node], cancellation: Cancellation
) -> tuple[NodeCheck, ...]:
    """Return the standbys among `nodes` that do not receive the leader's writes. Sends no token.

    This is all that can be wrong with a standby that serves no reads.
    """
    standbys = [standby_from_node(node) for node in nodes if node.state is NodeState.STANDBY]
    checks = (_check_replication(bao, leader, standby, cancellation) for standby in standbys)
    return tuple(check for check in checks if check is not None and check.behind)


def _check_replication(
    bao: Bao, leader: Leader, node: Standby, cancellation: Cancellation
) -> NodeCheck | None:
    """Compare the node's Raft index with the leader's. Returns None if it keeps up, or else a verdict."""

    def applied_index(endpoint: Leader) -> int:
        response = bao.read_without_forwarding(endpoint, "sys/leader", login=False)
        index = response.data.get("raft_applied_index")
        return index if isinstance(index, int) else 0

    leader_index = applied_index(leader)
    first_index = applied_index(_as_endpoint(node))
    if not leader_index or not first_index:
        return NodeCheck(node=node, state=Freshness.NOT_CHECKED, why="its Raft index cannot be compared")
    if first_index >= leader_index:
        return None
    cancellation.wait(_REPLICATION_LAG_SECONDS)
    second_index = applied_index(_as_endpoint(node))
    if second_index >= leader_index:
        return None
    why = f"it is behind the leader, at Raft index {second_index} of {leader_index}"
    if second_index != first_index:
        return NodeCheck(node=node, state=Freshness.NOT_CHECKED, why=f"{why}, and is catching up")
    return NodeCheck(node=node, state=Freshness.STALE, why=f"{why}, and its index stands still", behind=True)


def find_direct_leader(bao: Bao) -> Leader | None:
    """Return the leader at an address that leads to no other node, or None. Raises LeaderLostError."""
    active = [node.leader for node in bao.nodes() if node.leader]
    return next((leader for leader in active if bao.route(leader).balancing is Balancing.NONE), None)


def check_nodes(
    bao: Bao,
    leader: Leader,
    membership: Membership,
    get_changes: Callable[[], RestoreChanges | None],
    cancellation: Cancellation,
) -> tuple[NodeCheck, ...]:
    """Check whether each node serves fresh data, and return the verdicts, the leader's first.

    Returns () for a single node. Needs the login, and queries only the configured addresses. `get_changes`
    returns None if the data from before the restore is unknown. Raises LeaderLostError.
    """
    # Through a load balancer, a stale standby could respond in place of the leader.
    direct = find_direct_leader(bao)
    leader = direct or leader
    nodes = bao.nodes()
    standbys, unmatched = _match_members(bao, leader, nodes, membership)
    if not standbys:
        return ()
    if not direct:
        why = "no given address leads only to the leader: name each node with --to"
        return tuple(NodeCheck(node=standby, state=Freshness.NOT_CHECKED, why=why) for standby in standbys)
    configured = {(node.address, node.ip) for node in nodes}
    addressed = [standby for standby in standbys if (standby.address, standby.ip) in configured]
    unaddressed = [standby for standby in standbys if standby not in addressed]
    checker = _StandbyChecker(bao, leader, get_changes(), cancellation)
    checks = [checker.check(standby) for standby in addressed]
    unmatched_checks = [checker.check(standby_from_node(node)) for node in unmatched]
    checks += unmatched_checks
    # Each unmatched address that is not a load balancer accounts for one standby without an address.
    if len(unaddressed) > sum(check.why != _BALANCER_MESSAGE for check in unmatched_checks):
        why = "none of the given addresses is known to be this node's: name each node with --to"
        checks += [NodeCheck(node=standby, state=Freshness.NOT_CHECKED, why=why) for standby in unaddressed]
    if not bao.read_without_forwarding(leader, "sys/leader", login=False).data.get("is_self"):
        raise LeaderLostError(f"compare the standbys with {leader.address}", "it is no longer the leader")
    leader_node = Standby(name=leader.address, address=leader.address, ip=leader.ip)
    return (NodeCheck(node=leader_node, state=Freshness.FRESH, why="the leader"), *checks)


class _StandbyChecker:
    """Compares standbys with the leader, whose response for each path is cached."""

    def __init__(
        self, bao: Bao, leader: Leader, changes: RestoreChanges | None, cancellation: Cancellation
    ) -> None:
        self._bao = bao
        self._leader = leader
        self._changes = changes
        self._cancellation = cancellation
        self._read_leader = cache(lambda path: bao.read_without_forwarding(leader, path))

    def check(self, node: Standby) -> NodeCheck:
        try:
            if verdict := self._check_connection(node):
                return verdict
            state, why = self._compare_responses(node)
        except _NO_RESPONSE_ERRORS as error:
            return NodeCheck(node=node, state=Freshness.NOT_CHECKED, why=error.summary)
        return NodeCheck(node=node, state=state, why=why)

    def _check_connection(self, node: Standby) -> NodeCheck | None:
        """Return a verdict if the node is unavailable, behind a load balancer, or lagging. Otherwise None."""
        if not node.available:
            why = "it is sealed, or does not respond as a standby"
            return NodeCheck(node=node, state=Freshness.NOT_CHECKED, why=why)
        for _ in range(_BALANCER_PROBES):
            response = self._bao.read_without_forwarding(_as_endpoint(node), "sys/leader", login=False)
            if response.data.get("is_self"):
                return NodeCheck(node=node, state=Freshness.NOT_CHECKED, why=_BALANCER_MESSAGE)
        return _check_replication(self._bao, self._leader, node, self._cancellation)

    def _compare_responses(self, node: Standby) -> tuple[Freshness, str]:
        """Compare the node's responses with the leader's, and return its freshness with the reason."""
        if _forwards_reads(self._bao, node):
            return Freshness.FRESH, "it forwards every request to the leader"
        gaps: list[str] = []
        for path in self._comparable_paths(gaps):
            response = self._bao.read_without_forwarding(_as_endpoint(node), path)
            if response.status == _REDIRECT or responses_match(response, self._read_leader(path)):
                continue
            if response.status not in (200, 403, 404):
                gaps.append(f"it returned {response.status} for {path}")
            elif self._still_differs(node, path, gaps):
                return Freshness.STALE, f"its own response for {path} differs from the leader's"
        if gaps:
            more = f" (and {len(gaps) - 1} more)" if len(gaps) > 1 else ""
            return Freshness.NOT_CHECKED, f"no difference was found, but {gaps[0]}{more}"
        compared = "policies, mounts, identities, namespaces, quotas and audit devices"
        return Freshness.FRESH, f"its own {compared} equal the leader's"

    def _comparable_paths(self, gaps: list[str]) -> Iterator[str]:
        """Yield the API paths to compare, omitting those that cannot be read on the leader.

        For everything that the comparison does not cover, a message is appended to `gaps`.
        """
        uncompared: list[str] = []
        changes = self._changes or RestoreChanges(frozenset(), frozenset())
        for count, path in enumerate(paths_to_compare(self._read_leader, changes, uncompared)):
            self._cancellation.raise_if_cancelled()
            if count == MAX_COMPARED_PATHS:
                gaps.append(f"only the first {MAX_COMPARED_PATHS} items were compared")
                break
            status = self._read_leader(path).status
            if status in (200, 404):
                yield path
            else:
                why = (
                    "the token lacks permission to read"
                    if status == 403
                    else f"the leader returned {status} for"
                )
                gaps.append(f"{why} {path}")
        gaps += (f"the restore changed {path}, whose cache cannot be read" for path in uncompared)
        if self._changes is None:
            gaps.append("without the safety backup (--former) it is unknown what the restore removed")

    def _still_differs(self, node: Standby, path: str, gaps: list[str]) -> bool:
        """Whether the standby's response for `path` still differs from the leader's after a short wait.

        The wait lets a recent write reach the standby. If the leader's response changes meanwhile, or the
        standby returns an unexpected status, the check is inconclusive: it appends a message to `gaps`, and
        returns False.
        """
        expected = self._bao.read_without_forwarding(self._leader, path)
        self._cancellation.wait(_REPLICATION_LAG_SECONDS)
        response = self._bao.read_without_forwarding(_as_endpoint(node), path)
        if responses_match(response, expected):
            return False
        if response.status in (200, 403, 404) and responses_match(
            expected, self._bao.read_without_forwarding(self._leader, path)
        ):
            return True
        gaps.append(f"{path} changed during the check")
        return False


def _as_endpoint(node: Standby) -> Leader:
    """Wrap a standby's address in a `Leader`, which is how the client addresses any node."""
    return Leader(address=node.address, ip=node.ip, standby=True)


def _json_objects(value: object) -> list[Mapping[str, object]]:
    """Return the objects in a JSON array, or [] if `value` is not an array."""
    return [item for item in value if isinstance(item, Mapping)] if isinstance(value, list) else []
