"""The nodes of a cluster with their present states, and the leader among them."""

from __future__ import annotations

from collections.abc import Mapping
from enum import StrEnum
from typing import NamedTuple

from bao_backup.core.values import Value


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
