"""The nodes of a cluster with their present states, and the leader among them.

What the answers of the nodes suggest when none of them leads.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from enum import StrEnum
from typing import NamedTuple

from bao_backup.core.values import Value

_REVIVE = (
    "start and unseal the other nodes; if they are gone for good, recover a surviving node with a"
    " raft/peers.json file, which needs no restore"
)
_LOG = "its log says why, such as a failing audit device or plugin"
LOST_QUORUM = f"the cluster seems to have lost its quorum: {_REVIVE}"
CANNOT_START = f"a server wins elections, but seems unable to finish starting: {_LOG}"
UNDECIDED = f"either a server cannot finish starting: {_LOG}; or the cluster has lost its quorum: {_REVIVE}"
_AUTO_UNSEAL = "with auto-unseal, the server's log says why it stays sealed"
UNSEAL = f"unseal it with bao operator unseal; {_AUTO_UNSEAL}"
UNSEAL_NODES = f"unseal the sealed nodes with bao operator unseal; {_AUTO_UNSEAL}"
INITIALIZE = "check the address; new servers need bao operator init, or a restore with --init"
#: The hints for a wait that only a person can end.
REQUIRED_ACTIONS = frozenset({UNSEAL, UNSEAL_NODES, INITIALIZE})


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
    #: Another answer, which `Node.description` explains.
    OTHER = "other"
    UNREACHABLE = "unreachable"


class Node(Value, frozen=True, kw_only=True):
    """One node of a cluster, with its present state."""

    #: One of the configured addresses, and the IP address that was asked.
    address: str
    ip: str = ""
    state: NodeState
    #: The state as text for people.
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
    #: Of its API, and the IP address that was asked. Empty if they are unknown.
    address: str = ""
    ip: str = ""
    raft_address: str = ""
    voter: bool = True
    #: False if it did not answer as a standby, or the leader does not hear from it.
    available: bool = True

    def describe(self) -> str:
        """Its name, with its address."""
        where = self.address or self.raft_address
        facts = [*([where] if where not in ("", self.name) else []), *([] if self.voter else ["non-voter"])]
        return f"{self.name} ({', '.join(facts)})" if facts else self.name


class StaleStandbys(Value, frozen=True, kw_only=True, omit_defaults=False):
    """The standbys that need a restart after a restore, in an order that keeps the quorum."""

    nodes: tuple[Standby, ...]
    #: How many further ones were left out to save space. None: the login may not learn the members.
    more: int | None = 0
    #: The keys that unseal a node after its restart, for people. Empty: it unseals itself.
    unseal_with: str = ""
    #: The Kubernetes namespace of the servers. Empty if they are not known to run there.
    namespace: str = ""
    #: The leader, if it needs a restart after them, because the running nodes may keep a former Raft TLS key.
    leader: Standby | None = None
    #: "OpenBao" or "Vault". Empty if it is unknown.
    product: str = ""

    @property
    def names(self) -> str:
        """All of them, for people."""
        rest = " and any other" if self.more is None else f" and {self.more} more" if self.more else ""
        return ", ".join(node.describe() for node in self.nodes) + rest


class OwnAnswer(NamedTuple):
    """One node's answer to a read that it may not forward. 307: only the leader serves it."""

    status: int
    #: The `data` of a successful answer, or all of it if it has none.
    data: Mapping[str, object]


def are_uninitialized(states: Iterable[NodeState]) -> bool:
    """Whether some nodes answer, and none of them is initialised."""
    return set(states) - {NodeState.UNREACHABLE} == {NodeState.NOT_INITIALISED}


def required_action(states: Sequence[NodeState]) -> str | None:
    """What a person must do before these nodes can elect a leader. None if waiting may be enough."""
    if are_uninitialized(states):
        return INITIALIZE
    if NodeState.SEALED not in states or 2 * states.count(NodeState.STANDBY) > len(states):
        return None
    return UNSEAL if len(states) == 1 else UNSEAL_NODES


def suggest_cause(named: Sequence[str], asked: int) -> str | None:
    """The hint for one round of answers. None if no node is unsealed.

    Args:
        named: the leader that each standby names; empty for none. It may be one that died long ago.
        asked: the number of nodes that were asked.
    """
    if not named:
        return None
    if 2 * len(named) <= asked:
        return LOST_QUORUM
    if len(named) < asked and named[0] and len(set(named)) == 1:
        return f"the standbys name {named[0]} as their leader: check that server and the network path to it"
    return UNDECIDED


def decide_cause(hint: str, first_index: int, index: int) -> str:
    """The hint after some seconds. Each won election adds to the Raft log, and only a quorum can."""
    if hint != UNDECIDED or not first_index or not index:
        return hint
    return CANNOT_START if index > first_index else LOST_QUORUM
