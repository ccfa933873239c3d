"""Finds the standbys that a restore leaves stale, and later asks each node whether it still is."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from contextlib import closing, suppress
from functools import cache
from typing import NamedTuple

from bao_backup.core.errors.server import LeaderError, LeaderLostError, SnapshotError
from bao_backup.core.restore.standby_check import (
    Freshness,
    NodeCheck,
    Undone,
    paths_to_compare,
    same_answer,
)
from bao_backup.core.restore.standbys import (
    find_standbys,
    in_restart_order,
    leading_member,
    needing_restart,
    standby_at,
)
from bao_backup.core.server.nodes import Leader, Node, NodeState, Standby
from bao_backup.core.server.routes import Balancing
from bao_backup.core.snapshot.contents import Server
from bao_backup.core.snapshot.reader import read_beginning
from bao_backup.flows.cancellation import Cancellation
from bao_backup.ports import Bao

#: Needs no login. A standby that serves reads answers it, and any other redirects it.
_ANY_READ = "sys/internal/ui/mounts"
_REDIRECT = 307
#: Each path costs one request to each node, and a line in the audit log.
MOST_PATHS = 5000
#: A write reaches a standby within so many seconds.
_REPLICATION = 2.0
#: The number of requests in which a load balancer would show the leader.
_SAMPLES = 12
_BALANCER = "the leader responds there, too: name each node with --to"
_UNANSWERED = (LeaderError, LeaderLostError)


class Membership(NamedTuple):
    """The Raft members of a cluster. Empty if the login may not learn them."""

    members: tuple[Server, ...]
    #: Raft address -> API address.
    advertised: Mapping[str, str]


def read_membership(bao: Bao, leader: Leader, cancellation: Cancellation) -> Membership:
    """Ask the leader for the members. Raises LeaderLostError."""
    config = bao.read_own(leader, "sys/storage/raft/configuration").data.get("config")
    members = tuple(
        Server(
            id=str(each.get("node_id", "")),
            address=str(each.get("address", "")),
            suffrage="Voter" if each.get("voter") else "Nonvoter",
        )
        for each in _objects(config.get("servers") if isinstance(config, Mapping) else None)
    )
    if not members:  # a login that may only read snapshots finds them at the head of one
        with suppress(SnapshotError):
            with cancellation.closing(bao.interrupt):
                stream = bao.snapshot(leader)
            with closing(stream), cancellation.closing(stream.close):
                _, meta = read_beginning(iter(stream))
            members = meta.servers if meta else ()
    listed = _objects(bao.read_own(leader, "sys/ha-status").data.get("nodes")) if members[1:] else []
    advertised = {
        str(each.get("cluster_address")).rpartition("://")[2]: str(each.get("api_address") or "")
        for each in listed
    }
    return Membership(members, advertised)


def find_stale(bao: Bao, leader: Leader, nodes: tuple[Node, ...], known: Membership) -> tuple[Standby, ...]:
    """The standbys that need a restart after a restore. Sends no token, and never fails."""
    standbys, spare = _match(bao, leader, nodes, known)
    forwarding = {(node.address, node.ip) for node in nodes if _forwards(bao, standby_at(node))}
    return needing_restart(standbys, spare, forwarding)


def find_every_node(
    bao: Bao, leader: Leader, nodes: tuple[Node, ...], known: Membership
) -> tuple[tuple[Standby, ...], Standby]:
    """All standbys in the order of their restart, and the leader. Sends no token, and never fails."""
    standbys, _ = _match(bao, leader, nodes, known)
    last = leading_member(known.members, leader, _raft_address(bao, leader), known.advertised)
    return in_restart_order(standbys), last


def _match(
    bao: Bao, leader: Leader, nodes: tuple[Node, ...], known: Membership
) -> tuple[tuple[Standby, ...], tuple[Node, ...]]:
    if not known.members:
        return tuple(standby_at(node) for node in nodes if node.state is not NodeState.ACTIVE), ()
    if len(known.members) == 1:
        return (), ()
    return find_standbys(known.members, nodes, _raft_address(bao, leader), known.advertised)


def _raft_address(bao: Bao, leader: Leader) -> str:
    """Empty if the leader does not answer. Then it is listed among the standbys, too."""
    with suppress(*_UNANSWERED):
        return str(bao.read_own(leader, "sys/leader", login=False).data.get("leader_cluster_address", ""))
    return ""


def _forwards(bao: Bao, node: Standby) -> bool:
    """Whether the node is known to answer no read itself: `disable_standby_reads`."""
    with suppress(*_UNANSWERED):
        return node.available and bao.read_own(_at(node), _ANY_READ, login=False).status == _REDIRECT
    return False


def find_behind(bao: Bao, leader: Leader, cancellation: Cancellation) -> tuple[NodeCheck, ...]:
    """The standbys at the given addresses that do not receive the leader's writes. Sends no token.

    This is all that can be wrong with a standby that serves no reads.
    """
    standbys = [standby_at(node) for node in bao.nodes() if node.state is NodeState.STANDBY]
    checks = (_check_replication(bao, leader, standby, cancellation) for standby in standbys)
    return tuple(check for check in checks if check is not None and check.behind)


def _check_replication(
    bao: Bao, leader: Leader, node: Standby, cancellation: Cancellation
) -> NodeCheck | None:
    """The verdict on a node that is behind the leader, or may be. None if it keeps up."""

    def applied_index(at: Leader) -> int:
        index = bao.read_own(at, "sys/leader", login=False).data.get("raft_applied_index")
        return index if isinstance(index, int) else 0

    wanted, own = applied_index(leader), applied_index(_at(node))
    if not wanted or not own:
        return NodeCheck(node=node, state=Freshness.NOT_CHECKED, why="its Raft index cannot be compared")
    if own >= wanted:
        return None
    cancellation.wait(_REPLICATION)
    later = applied_index(_at(node))
    if later >= wanted:
        return None
    why = f"it is behind the leader, at Raft index {later} of {wanted}"
    if later != own:
        return NodeCheck(node=node, state=Freshness.NOT_CHECKED, why=f"{why}, and is catching up")
    return NodeCheck(node=node, state=Freshness.STALE, why=f"{why}, and is not catching up", behind=True)


def check_nodes(
    bao: Bao, leader: Leader, undone: Callable[[], Undone | None], cancellation: Cancellation
) -> tuple[NodeCheck, ...]:
    """The verdict on each node, the leader first. Empty for a single node. Needs the login.

    Only the given addresses are asked. `undone` gives None if the data from before the restore is unknown.
    Raises LeaderLostError.
    """
    # Through a load balancer, a stale standby could answer for the leader.
    active = [node.leader for node in bao.nodes() if node.leader]
    own = [each for each in active if bao.route(each).balancing is Balancing.NONE]
    leader, nodes = own[0] if own else leader, bao.nodes()
    known = read_membership(bao, leader, cancellation)
    standbys, spare = _match(bao, leader, nodes, known)
    if not standbys:
        return ()
    if not own:
        why = "no given address leads only to the leader: name each node with --to"
        return tuple(NodeCheck(node=each, state=Freshness.NOT_CHECKED, why=why) for each in standbys)
    given = {(node.address, node.ip) for node in nodes}
    asked = [each for each in standbys if (each.address, each.ip) in given]
    others = [each for each in standbys if each not in asked]
    comparison = _Comparison(bao, leader, undone(), cancellation)
    checks = [comparison.check(each) for each in (*asked, *map(standby_at, spare))]
    if len(others) > sum(each.why != _BALANCER for each in checks[len(asked) :]):
        why = "none of the given addresses is known to be this node's: name each node with --to"
        checks += [NodeCheck(node=each, state=Freshness.NOT_CHECKED, why=why) for each in others]
    if not bao.read_own(leader, "sys/leader", login=False).data.get("is_self"):
        raise LeaderLostError(f"compare the standbys with {leader.address}", "it is no longer the leader")
    first = Standby(name=leader.address, address=leader.address, ip=leader.ip)
    return (NodeCheck(node=first, state=Freshness.FRESH, why="the leader"), *checks)


class _Comparison:
    """Compares standbys with the leader, which is asked once for each path."""

    def __init__(self, bao: Bao, leader: Leader, undone: Undone | None, cancellation: Cancellation) -> None:
        self._bao, self._leader, self._undone, self._cancellation = bao, leader, undone, cancellation
        self._ask_leader = cache(lambda path: bao.read_own(leader, path))

    def check(self, node: Standby) -> NodeCheck:
        try:
            if found := self._check_connection(node):
                return found
            state, why = self._judge(node)
        except _UNANSWERED as error:
            state, why = Freshness.NOT_CHECKED, error.summary
        return NodeCheck(node=node, state=state, why=why)

    def _check_connection(self, node: Standby) -> NodeCheck | None:
        """The verdict on a node that cannot be asked alone, or that does not follow the leader."""
        if not node.available:
            why = "it is sealed, or does not respond as a standby"
            return NodeCheck(node=node, state=Freshness.NOT_CHECKED, why=why)
        for _ in range(_SAMPLES):
            if self._bao.read_own(_at(node), "sys/leader", login=False).data.get("is_self"):
                return NodeCheck(node=node, state=Freshness.NOT_CHECKED, why=_BALANCER)
        return _check_replication(self._bao, self._leader, node, self._cancellation)

    def _judge(self, node: Standby) -> tuple[Freshness, str]:
        if _forwards(self._bao, node):
            return Freshness.FRESH, "it forwards every request to the leader"
        gaps: list[str] = []
        for path in self._paths(gaps):
            own = self._bao.read_own(_at(node), path)
            if own.status == _REDIRECT or same_answer(own, self._ask_leader(path)):
                continue
            if own.status not in (200, 403, 404):
                gaps.append(f"it returned {own.status} for {path}")
            elif self._still_differs(node, path, gaps):
                return Freshness.STALE, f"its own response for {path} differs from the leader's"
        if gaps:
            more = f" (and {len(gaps) - 1} more)" if gaps[1:] else ""
            return Freshness.NOT_CHECKED, f"no difference was found, but {gaps[0]}{more}"
        what = "policies, mounts, identities, namespaces, quotas and audit devices"
        return Freshness.FRESH, f"its own {what} equal the leader's"

    def _paths(self, gaps: list[str]) -> Iterator[str]:
        """The paths that the leader answers. Adds what stays uncompared to `gaps`."""
        uncompared: list[str] = []
        undone = self._undone or Undone(frozenset(), frozenset())
        for count, path in enumerate(paths_to_compare(self._ask_leader, undone, uncompared)):
            self._cancellation.raise_if_cancelled()
            if count == MOST_PATHS:
                gaps.append(f"only the first {MOST_PATHS} items were compared")
                break
            status = self._ask_leader(path).status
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
        if self._undone is None:
            gaps.append("without the safety backup (--former) it is unknown what the restore removed")

    def _still_differs(self, node: Standby, path: str, gaps: list[str]) -> bool:
        """Whether the difference outlasts replication, while the leader's answer stays the same."""
        before = self._bao.read_own(self._leader, path)
        self._cancellation.wait(_REPLICATION)
        own = self._bao.read_own(_at(node), path)
        if same_answer(own, before):
            return False
        if own.status in (200, 403, 404) and same_answer(before, self._bao.read_own(self._leader, path)):
            return True
        gaps.append(f"{path} changed during the check")
        return False


def _at(node: Standby) -> Leader:
    return Leader(address=node.address, ip=node.ip, standby=True)


def _objects(value: object) -> list[Mapping[str, object]]:
    return [each for each in value if isinstance(each, Mapping)] if isinstance(value, list) else []
