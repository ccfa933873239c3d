"""Whether a server has settled after a snapshot was sent to it.

A server that takes a snapshot answers at once and applies it afterwards. `assess` judges from health samples
whether a leader, or a seal, has settled (docs/decisions/0011-how-a-restore-ends.md). `evidence` decides whose
data a settled leader has.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from enum import StrEnum
from typing import NamedTuple

from bao_backup.core.server.nodes import Leader, Node, NodeState
from bao_backup.core.values import Value

#: A leader, or a seal, has settled after this number of equal samples in a row.
SETTLED_SAMPLES = 3
#: How long to wait until the former followers follow the leader again. They lose it for some seconds.
LONGEST_SAMPLES = 15
#: A restore increases the index by two: the snapshot's own index, and a no-op.
LEAST_MOVE = 2


class HealthSample(Value, frozen=True, kw_only=True):
    """The states of all nodes at one moment."""

    nodes: tuple[Node, ...]

    @property
    def leader(self) -> Leader | None:
        """The only active node. None if there is none, or if two nodes claim to be active.

        A node with two addresses, such as IPv4 and IPv6, counts once.
        """
        active = self._active
        same = len({node.leadership for node in active}) == 1 and active[0].leadership
        return active[0].leader if len(active) == 1 or same else None

    @property
    def _active(self) -> tuple[Node, ...]:
        """All nodes that claim to be active."""
        return tuple(node for node in self.nodes if node.state is NodeState.ACTIVE and node.leader)

    @property
    def leadership(self) -> str:
        """Identifies the leader and its term, for comparisons. Empty if unknown."""
        return self._active[0].leadership if self.leader is not None else ""

    @property
    def elsewhere(self) -> Leader | None:
        """A standby that forwards requests, if the leader's own address is not configured. Otherwise None.

        Its own data may be older than the leader's.
        """
        answering = [node for node in self.nodes if node.state is not NodeState.UNREACHABLE]
        named = {node.leader_address for node in answering}
        if not answering or len(named) != 1 or any(node.state is not NodeState.STANDBY for node in answering):
            return None
        standby = answering[0]
        forwarding = Leader(address=standby.address, ip=standby.ip, standby=True)
        return forwarding if standby.leader_address else None

    @property
    def leader_address(self) -> str:
        """The leader's own address, as the nodes report it. Empty if they do not agree."""
        named = {node.leader_address for node in self.nodes if node.leader_address}
        return named.pop() if len(named) == 1 else ""

    @property
    def index(self) -> int:
        """The Raft index that the leader has applied. 0 if it is unknown."""
        return self._active[0].applied_index if self.leader is not None else 0

    def led_by(self, leader: Leader) -> bool:
        """Whether this node leads. Also compares IP addresses: a Service's name may mean several nodes."""
        if self.leader is None:
            return False
        return any((node.address, node.ip) == (leader.address, leader.ip) for node in self._active)

    def state_of(self, address: str, ip: str) -> NodeState:
        """The state of this node. UNREACHABLE if it is not in the sample."""
        states = [node.state for node in self.nodes if (node.address, node.ip) == (address, ip)]
        return states[0] if states else NodeState.UNREACHABLE

    def describe(self) -> str:
        """The states of all nodes, in words."""
        return ", ".join(f"{node.address}: {node.description or node.state.value}" for node in self.nodes)


class Submitted(Value, frozen=True, kw_only=True):
    """A snapshot that was sent, and the server just before that."""

    before: HealthSample
    #: The node that received the snapshot.
    leader: Leader
    #: The server accepted the snapshot; False where its answer was lost.
    accepted: bool
    #: Whether the restore was forced, and the backup's unseal keys differ or are unknown. Only such a restore
    #: seals the server.
    seals: bool = False
    #: The backup's automatic seal with its key, for people. Empty if unseal keys open the backup.
    automatic_seal: str = ""
    #: Whether the server has another kind of seal than the backup, as somebody accepted.
    other_seal: bool = False
    #: The expiry of the marker, by the run's monotonic clock. Until then, only other data lacks it. 0 without
    #: a marker.
    marker_until: float = 0.0


class Stability(StrEnum):
    """The conclusion from several health samples."""

    SETTLED = "settled"
    SEALED = "sealed"
    NOT_YET = "not yet"


class Assessment(NamedTuple):
    """A stability, and why, for people."""

    stability: Stability
    why: str
    #: Whether all nodes that were healthy before are healthy again, or the wait for them is over.
    complete: bool = False


def assess(submitted: Submitted, samples: Sequence[HealthSample]) -> Assessment:
    """Judge the samples since the submission, the newest last. There is at least one."""
    newest = samples[-1]
    leader = newest.leader
    # Standbys need some seconds to elect a leader, which can then say whose data the cluster has.
    may_elect = not submitted.seals and any(node.state is NodeState.STANDBY for node in newest.nodes)
    count = LONGEST_SAMPLES if may_elect else SETTLED_SAMPLES
    if _held(samples, count, lambda sample: _sealed(submitted, sample)):
        return Assessment(Stability.SEALED, newest.describe())
    if leader is None and _held(samples, LONGEST_SAMPLES, lambda sample: _led_elsewhere(submitted, sample)):
        where = f"{newest.leader_address} leads, which is not among the given addresses"
        return Assessment(Stability.SETTLED, where, complete=True)
    if leader is None:
        return Assessment(Stability.NOT_YET, f"no leader responds ({newest.describe()})")

    if not _led_by(samples, SETTLED_SAMPLES, leader):
        return Assessment(Stability.NOT_YET, f"{leader.address} leads, and is still loading the snapshot")
    complete = _followed_as_before(submitted, newest) or _led_by(samples, LONGEST_SAMPLES, leader)
    why = "" if complete else f", and not all nodes follow it yet ({newest.describe()})"
    return Assessment(Stability.SETTLED, f"{leader.address} leads{why}", complete)


def _led_elsewhere(submitted: Submitted, sample: HealthSample) -> bool:
    """Whether a new node leads whose address is not configured."""
    before = submitted.before.leader_address
    elsewhere = sample.leader is None and sample.elsewhere is not None
    return elsewhere and bool(before) and sample.leader_address != before


def leadership_changed(before: HealthSample, now: HealthSample) -> bool:
    """Whether there is a new leadership. Applying a restore does not change it."""
    return bool(before.leadership and now.leadership) and before.leadership != now.leadership


def cannot_be_applied_yet(submitted: Submitted, sample: HealthSample) -> bool:
    """Whether the Raft index shows that this leadership has not applied a snapshot.

    A restore increases the index by at least two. A larger index proves nothing, since other writes increase
    it, too.
    """
    before, now = submitted.before.index, sample.index
    known = bool(before and now and submitted.before.leadership and sample.leadership)
    return known and not leadership_changed(submitted.before, sample) and now < before + LEAST_MOVE


def _sealed(submitted: Submitted, sample: HealthSample) -> bool:
    """Whether there is no leader, and the snapshot's receiver or every reachable node is sealed now."""
    if sample.leader is not None:
        return False
    receiver = sample.state_of(submitted.leader.address, submitted.leader.ip)
    # After a migration of its seal, a server can still read its older data, but answers 500 with it.
    if receiver is NodeState.SEALED or (submitted.other_seal and receiver is NodeState.OTHER):
        return True
    answering = [node for node in sample.nodes if node.state is not NodeState.UNREACHABLE]
    sealed = [node for node in answering if node.state is NodeState.SEALED]
    before = submitted.before
    newly_sealed = [node for node in sealed if before.state_of(node.address, node.ip) is not NodeState.SEALED]
    return bool(newly_sealed) and sealed == answering


def _followed_as_before(submitted: Submitted, sample: HealthSample) -> bool:
    """Whether each node that was healthy before is healthy again, or waits for its unseal keys."""
    well = {NodeState.ACTIVE, NodeState.STANDBY}
    return all(
        sample.state_of(node.address, node.ip) in well | {NodeState.SEALED}
        for node in submitted.before.nodes
        if node.state in well
    )


def _led_by(samples: Sequence[HealthSample], count: int, leader: Leader) -> bool:
    """Whether this node leads in enough samples in a row, under one leadership."""
    leaderships = {sample.leadership for sample in samples[-count:] if sample.leadership}
    return len(leaderships) < 2 and _held(samples, count, lambda sample: sample.led_by(leader))


def _held(samples: Sequence[HealthSample], count: int, shows: Callable[[HealthSample], bool]) -> bool:
    return len(samples) >= count and all(shows(sample) for sample in samples[-count:])
