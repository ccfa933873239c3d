"""The nodes of a cluster, their states and their leader, and the likely cause when none of them leads."""

from collections.abc import Iterable, Mapping, Sequence
from enum import StrEnum
from typing import NamedTuple

from bao_backup.core import shell
from bao_backup.core.server.client_tls import ClientTls
from bao_backup.core.values import Value

_RECOVER_QUORUM = (
    "start and unseal the other nodes; if they are gone for good, pin the last backup, and recover a"
    ' surviving node with a raft/peers.json file (see "Most servers are gone" in the manual)'
)
_REACH_LEADER = "add its address if it is missing, and check that server and the network path to it"
_SEE_LOG = "its log says why, such as a failing audit device or plugin"
LOST_QUORUM_HINT = f"the cluster seems to have lost its quorum: {_RECOVER_QUORUM}"
CANNOT_START_HINT = f"a server wins elections, but seems unable to finish starting: {_SEE_LOG}"
UNKNOWN_CAUSE_HINT = (
    f"either a server cannot finish starting: {_SEE_LOG}; "
    f"or the cluster has lost its quorum: {_RECOVER_QUORUM}"
)
_AUTO_UNSEAL = "with auto-unseal, the server's log says why it stays sealed"
UNSEAL_HINT = f"unseal it with bao operator unseal; {_AUTO_UNSEAL}"
UNSEAL_NODES_HINT = f"unseal the sealed nodes with bao operator unseal; {_AUTO_UNSEAL}"
INITIALIZE_HINT = "check the address; new servers need bao operator init, or a restore with --init"
#: The hints for states that only the user can resolve.
USER_ACTION_HINTS = frozenset({UNSEAL_HINT, UNSEAL_NODES_HINT, INITIALIZE_HINT})


class StandbyHint(Value, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """What to do if every given address is a standby's: the text around the leader's address.

    It depends on where the addresses were given.
    """

    before: str
    after: str

    def format(self, leader_address: str) -> str:
        """Return the hint. The address is quoted, since it comes from a server and may be in a command."""
        return f"{self.before}{shell.quote(leader_address)}{self.after}"


DOCUMENT_STANDBY_HINT = StandbyHint(
    before="add the leader's address, ",
    after=f", to spec.connection.addresses; if that server is down, {LOST_QUORUM_HINT}",
)


class Leader(Value, frozen=True, kw_only=True):
    """The active node, from its `sys/health`."""

    #: One of the configured addresses.
    address: str
    #: The IP address that responded.
    ip: str = ""
    version: str = ""
    #: "OpenBao" or "Vault". Empty if it is unknown.
    product: str = ""
    cluster_id: str = ""
    cluster_name: str = ""
    #: Whether this is a standby that forwards requests, because the leader's address is not configured.
    standby: bool = False


class NodeState(StrEnum):
    """The state that a node reports."""

    ACTIVE = "active"
    STANDBY = "standby"
    SEALED = "sealed"
    NOT_INITIALISED = "not initialised"
    #: Any other response, which `Node.description` explains.
    OTHER = "other"
    UNREACHABLE = "unreachable"


class Node(Value, frozen=True, kw_only=True):
    """One node of a cluster, with its present state."""

    #: One of the configured addresses, and the IP address that was queried.
    address: str
    ip: str = ""
    state: NodeState
    #: The state as text for display.
    description: str = ""
    #: The active node; None for the others.
    leader: Leader | None = None
    #: The Raft index that it has applied. 0 if it is unknown.
    applied_index: int = 0
    #: Identifies the leader and its term, for comparisons. Empty if unknown.
    leadership: str = ""
    #: The leader's address as this node knows it. It may not be configured.
    leader_address: str = ""


class Standby(Value, frozen=True, kw_only=True, omit_defaults=False):
    """A member of the cluster, as far as it is known."""

    #: Its Raft node id, or else its address.
    name: str
    #: Its API address, and the IP address that was queried. Empty if they are unknown.
    address: str = ""
    ip: str = ""
    raft_address: str = ""
    voter: bool = True
    #: False if it did not respond as a standby, or the leader has no contact with it.
    available: bool = True

    def describe(self) -> str:
        """Format the node's name, with its address and whether it is a non-voter."""
        address = self.address or self.raft_address
        details = []
        if address not in ("", self.name):
            details.append(address)
        if not self.voter:
            details.append("non-voter")
        return f"{self.name} ({', '.join(details)})" if details else self.name


class StaleStandbys(Value, frozen=True, kw_only=True, omit_defaults=False):
    """The standbys that need a restart after a restore, in an order that keeps the quorum."""

    nodes: tuple[Standby, ...]
    #: How many further standbys were omitted to save space. None if the token may not list the members.
    more: int | None = 0
    #: A description of the keys that unseal a node after its restart. Empty: it unseals itself.
    unseal_with: str = ""
    #: The Kubernetes namespace of the servers. Empty if they are not known to run there.
    namespace: str = ""
    #: The leader, if it needs a restart after them, because the running nodes may keep a former Raft TLS key.
    leader: Standby | None = None
    #: "OpenBao" or "Vault". Empty if it is unknown.
    product: str = ""
    #: The TLS settings for the printed commands.
    tls: ClientTls = ClientTls()
    #: How many members of the whole cluster vote, including the leader. None if the members are unknown.
    voters: int | None = None

    @property
    def names(self) -> str:
        """The standbys as a comma-separated list, with a note if there are or may be more."""
        names = ", ".join(node.describe() for node in self.nodes)
        if self.more is None:
            names += " and any other"
        elif self.more:
            names += f" and {self.more} more"
        return names


class NodeResponse(NamedTuple):
    """One node's response to a read with forwarding disabled. Status 307: only the leader serves it."""

    status: int
    #: The `data` field of a successful response, or the whole body if it has no such field.
    data: Mapping[str, object]


def describe_address(address: str, ip: str) -> str:
    """Return the address, with the IP address if its host is a name, which may stand for several nodes."""
    return f"{address} ({ip})" if ip not in address else address


def are_uninitialized(states: Iterable[NodeState]) -> bool:
    """Whether at least one node is reachable, and all reachable nodes are uninitialised."""
    return set(states) - {NodeState.UNREACHABLE} == {NodeState.NOT_INITIALISED}


def user_action_hint(states: Sequence[NodeState]) -> str | None:
    """Return what the user must do before a leader can be elected, or None if waiting may suffice."""
    if are_uninitialized(states):
        return INITIALIZE_HINT
    if NodeState.SEALED not in states or 2 * states.count(NodeState.STANDBY) > len(states):
        return None
    return UNSEAL_HINT if len(states) == 1 else UNSEAL_NODES_HINT


def no_leader_hint(reported_leaders: Sequence[str], node_count: int) -> str | None:
    """Suggest why there is no leader, from one round of responses. Returns None if no node is unsealed.

    Args:
        reported_leaders: the leader that each standby reports, or "". It may have died long ago.
        node_count: the number of nodes that were queried.
    """
    if not reported_leaders:
        return None
    if 2 * len(reported_leaders) <= node_count:
        leader = next(filter(None, reported_leaders), None)
        if leader is None:
            return LOST_QUORUM_HINT
        # The silent addresses may be those of replaced nodes, in a cluster that is healthy.
        return (
            f"a standby names {leader} as its leader: {_REACH_LEADER}; "
            f"if that server is down, {LOST_QUORUM_HINT}"
        )
    if len(reported_leaders) < node_count and reported_leaders[0] and len(set(reported_leaders)) == 1:
        leader = reported_leaders[0]
        return f"the standbys name {leader} as their leader: {_REACH_LEADER}"
    return UNKNOWN_CAUSE_HINT


def refine_no_leader_hint(hint: str, first_index: int, index: int) -> str:
    """Replace UNKNOWN_CAUSE_HINT by a definite hint, using two Raft indexes read some seconds apart.

    Each won election appends to the Raft log, which requires a quorum. So a growing index means that a server
    cannot finish starting, and a constant one that the quorum is lost.
    """
    if hint != UNKNOWN_CAUSE_HINT or not first_index or not index:
        return hint
    return CANNOT_START_HINT if index > first_index else LOST_QUORUM_HINT
