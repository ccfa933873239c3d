"""Decides whether a cluster has settled after a snapshot was sent to it.

A server responds as soon as it has received a snapshot, and applies it afterwards. `assess_stability` decides
from health samples whether the cluster has a stable leader or stays sealed
(docs/decisions/0011-how-a-restore-ends.md). `data_origin` then decides which data that leader has.
"""

from collections.abc import Callable, Sequence
from enum import StrEnum
from typing import NamedTuple

from bao_backup.core.server.nodes import Leader, Node, NodeState
from bao_backup.core.values import Value

#: A leader, or the sealed state, counts as stable after this many consecutive samples.
SETTLED_SAMPLES = 3
#: How many samples to wait for the former followers, which lose the leader for a few seconds.
MAX_WAIT_SAMPLES = 15
#: A restore increases the index by two: the snapshot's own index, and a no-op.
MIN_INDEX_INCREASE = 2


class HealthSample(Value, frozen=True, kw_only=True):
    """The states of all nodes at one moment."""

    nodes: tuple[Node, ...]

    @property
    def leader(self) -> Leader | None:
        """The only active node. None if there is none, or if two nodes claim to be active.

        A node with two addresses, such as IPv4 and IPv6, counts once.
        """
        active = self._active_nodes
        share_leadership = len({node.leadership for node in active}) == 1 and bool(active[0].leadership)
        return active[0].leader if len(active) == 1 or share_leadership else None

    @property
    def _active_nodes(self) -> tuple[Node, ...]:
        """All nodes that claim to be active."""
        return tuple(node for node in self.nodes if node.state is NodeState.ACTIVE and node.leader)

    @property
    def leadership(self) -> str:
        """An opaque identifier of the leader and its term. Empty if unknown."""
        return self._active_nodes[0].leadership if self.leader is not None else ""

    @property
    def forwarding_standby(self) -> Leader | None:
        """A standby that forwards requests, if the leader's own address is not configured. Otherwise None.

        Its own data may be older than the leader's.
        """
        reachable = [node for node in self.nodes if node.state is not NodeState.UNREACHABLE]
        leader_addresses = {node.leader_address for node in reachable}
        if not reachable or len(leader_addresses) != 1:
            return None
        if any(node.state is not NodeState.STANDBY for node in reachable):
            return None
        standby = reachable[0]
        forwarding = Leader(address=standby.address, ip=standby.ip, standby=True)
        return forwarding if standby.leader_address else None

    @property
    def leader_address(self) -> str:
        """The leader's own address, as the nodes report it. Empty if they do not agree."""
        addresses = {node.leader_address for node in self.nodes if node.leader_address}
        return addresses.pop() if len(addresses) == 1 else ""

    @property
    def index(self) -> int:
        """The Raft index that the leader has applied. 0 if it is unknown."""
        return self._active_nodes[0].applied_index if self.leader is not None else 0

    def is_led_by(self, leader: Leader) -> bool:
        """Whether `leader` is the active node in this sample.

        IP addresses are compared too, since a Service's name may resolve to several nodes.
        """
        if self.leader is None:
            return False
        return any((node.address, node.ip) == (leader.address, leader.ip) for node in self._active_nodes)

    def node_state(self, address: str, ip: str) -> NodeState:
        """Return a node's state, or UNREACHABLE if it is not in the sample."""
        states = [node.state for node in self.nodes if (node.address, node.ip) == (address, ip)]
        return states[0] if states else NodeState.UNREACHABLE

    def describe(self) -> str:
        """Format the states of all nodes on one line."""
        return ", ".join(f"{node.address}: {node.description or node.state.value}" for node in self.nodes)


class SubmittedSnapshot(Value, frozen=True, kw_only=True):
    """The record of sending a snapshot, with the cluster's state just before."""

    before: HealthSample
    #: The node that received the snapshot.
    leader: Leader
    #: Whether the server accepted the snapshot. False if its response was lost.
    accepted: bool
    #: Whether the restore was forced, and the backup's unseal keys differ or are unknown. Only such a restore
    #: seals the server.
    may_seal: bool = False
    #: A description of the backup's automatic seal and its key. Empty if unseal keys open the backup.
    automatic_seal: str = ""
    #: Whether the server's seal type differs from the backup's, which the user accepted.
    other_seal: bool = False
    #: When the marker expires, on the run's monotonic clock. Until then, a missing marker means that the data
    #: was replaced. 0 without a marker.
    marker_expiry: float = 0.0


class Stability(StrEnum):
    """The conclusion from several health samples."""

    SETTLED = "settled"
    SEALED = "sealed"
    NOT_YET = "not yet"


class Assessment(NamedTuple):
    """The cluster's stability, with an explanation for the user."""

    stability: Stability
    why: str
    #: Whether all nodes that were healthy before are healthy again, or the wait for them is over.
    complete: bool = False


def assess_stability(submitted: SubmittedSnapshot, samples: Sequence[HealthSample]) -> Assessment:
    """Decide whether the cluster has a stable leader, stays sealed, or needs more time.

    `samples` are those since the submission, newest last, and must not be empty.
    """
    newest = samples[-1]
    leader = newest.leader
    # Standbys need a few seconds to elect a leader, which can then show which data the cluster has.
    may_elect = not submitted.may_seal and any(node.state is NodeState.STANDBY for node in newest.nodes)
    required_samples = MAX_WAIT_SAMPLES if may_elect else SETTLED_SAMPLES
    if _last_samples_match(samples, required_samples, lambda sample: _is_sealed(submitted, sample)):
        return Assessment(Stability.SEALED, newest.describe())
    if leader is None and _last_samples_match(
        samples, MAX_WAIT_SAMPLES, lambda sample: _has_new_unlisted_leader(submitted, sample)
    ):
        message = f"{newest.leader_address} leads, which is not among the given addresses"
        return Assessment(Stability.SETTLED, message, complete=True)
    if leader is None:
        return Assessment(Stability.NOT_YET, f"no leader responds ({newest.describe()})")

    if not _is_stable_leader(samples, SETTLED_SAMPLES, leader):
        return Assessment(Stability.NOT_YET, f"{leader.address} leads, and is still loading the snapshot")
    complete = _nodes_recovered(submitted, newest) or _is_stable_leader(samples, MAX_WAIT_SAMPLES, leader)
    caveat = "" if complete else f", and not all nodes follow it yet ({newest.describe()})"
    return Assessment(Stability.SETTLED, f"{leader.address} leads{caveat}", complete)


def _has_new_unlisted_leader(submitted: SubmittedSnapshot, sample: HealthSample) -> bool:
    """Whether leadership has moved to a node whose address is not configured."""
    previous_leader = submitted.before.leader_address
    is_unlisted = sample.leader is None and sample.forwarding_standby is not None
    return is_unlisted and bool(previous_leader) and sample.leader_address != previous_leader


def leadership_changed(before: HealthSample, now: HealthSample) -> bool:
    """Whether the leader or its term differs between two samples. A restore alone changes neither."""
    return bool(before.leadership and now.leadership) and before.leadership != now.leadership


def index_rules_out_restore(submitted: SubmittedSnapshot, sample: HealthSample) -> bool:
    """Whether the Raft index shows that the leader has not applied the snapshot yet.

    A restore increases the index by at least two, so a smaller increase rules it out. A larger increase
    proves nothing, since other writes cause one, too. Returns False if the leader has changed, or if an index
    is unknown.
    """
    before = submitted.before
    if not (before.index and sample.index and before.leadership and sample.leadership):
        return False
    return not leadership_changed(before, sample) and sample.index < before.index + MIN_INDEX_INCREASE


def _is_sealed(submitted: SubmittedSnapshot, sample: HealthSample) -> bool:
    """Whether the cluster counts as sealed in `sample`.

    That requires that there is no leader. In addition, either the node that received the snapshot is sealed,
    or all reachable nodes are sealed and at least one of them was not before the restore.
    """
    if sample.leader is not None:
        return False
    receiver_state = sample.node_state(submitted.leader.address, submitted.leader.ip)
    # After a seal migration, a server can still read its older data, but then responds with 500.
    if receiver_state is NodeState.SEALED or (submitted.other_seal and receiver_state is NodeState.OTHER):
        return True
    reachable = [node for node in sample.nodes if node.state is not NodeState.UNREACHABLE]
    sealed = [node for node in reachable if node.state is NodeState.SEALED]
    before = submitted.before
    newly_sealed = [
        node for node in sealed if before.node_state(node.address, node.ip) is not NodeState.SEALED
    ]
    return bool(newly_sealed) and sealed == reachable


def _nodes_recovered(submitted: SubmittedSnapshot, sample: HealthSample) -> bool:
    """Whether each node that was healthy before is healthy again, or waits for its unseal keys."""
    healthy = {NodeState.ACTIVE, NodeState.STANDBY}
    return all(
        sample.node_state(node.address, node.ip) in healthy | {NodeState.SEALED}
        for node in submitted.before.nodes
        if node.state in healthy
    )


def _is_stable_leader(samples: Sequence[HealthSample], count: int, leader: Leader) -> bool:
    """Whether `leader` is active in the last `count` samples, without a change of leadership."""
    leaderships = {sample.leadership for sample in samples[-count:] if sample.leadership}
    return len(leaderships) < 2 and _last_samples_match(
        samples, count, lambda sample: sample.is_led_by(leader)
    )


def _last_samples_match(
    samples: Sequence[HealthSample], count: int, predicate: Callable[[HealthSample], bool]
) -> bool:
    """Whether there are at least `count` samples, and the last `count` all satisfy `predicate`."""
    return len(samples) >= count and all(predicate(sample) for sample in samples[-count:])
