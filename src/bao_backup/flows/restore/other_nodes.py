"""Joins the other new nodes to the first one, and keeps them out of any other cluster.

With a Shamir seal, a join only fetches a Raft challenge. The node answers it when it gets the unseal keys,
and those of the backup also fit production. See docs/decisions/0035-restore-into-new-servers.md.
"""

from collections import deque
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from enum import Enum, auto

from msgspec.structs import replace

from bao_backup.core.errors.keys import KeysRefusedError
from bao_backup.core.errors.restore import RestoreRefusedError
from bao_backup.core.errors.server import LeaderLostError, ServerUntrustedError
from bao_backup.core.restore.init_outcome import JoinState
from bao_backup.core.restore.initialization import drop_challenge_step
from bao_backup.core.server.node_status import NodeStatus
from bao_backup.core.server.nodes import NodeState
from bao_backup.flows.restore.first_node import MAX_POLL_INTERVAL
from bao_backup.flows.restore.session import RestoreRetryPolicy
from bao_backup.flows.run_context import RunContext
from bao_backup.ports import Detail
from bao_backup.ports.new_servers import NewNode, NewServers

#: How many retry delays to wait before repeating a step that the node has accepted.
_DELAYS_AFTER_ACCEPTED_STEP = 10


class _Probe(Enum):
    """How a node's joins at one address ended while the first node was sealed."""

    REFUSED = auto()
    OTHER_CLUSTER = auto()
    TIMED_OUT = auto()
    NODE_LOST = auto()


class OtherNodes:
    """The new nodes that join the first one. `keys` are the backup's unseal keys, if any were given.

    Call `find_addresses` before the restore, `probe` before the first node is unsealed, and then `join`.

    Attributes:
        warnings: about the addresses that `probe` has dropped.
    """

    def __init__(
        self,
        servers: NewServers,
        nodes: Sequence[NodeStatus],
        keys: Sequence[bytes],
        context: RunContext,
        retry: RestoreRetryPolicy,
    ) -> None:
        self.warnings: tuple[str, ...] = ()
        self._servers = servers
        self._keys = keys
        self._context = context
        self._retry = retry
        self._joiners = [_Joiner(servers.node(node), node.name, keys, context, retry) for node in nodes]
        self._addresses: list[str] = []

    @property
    def state(self) -> JoinState:
        """What the user must know to finish the joins by hand. Another thread may read it at any time."""
        challenged = tuple(joiner.name for joiner in self._joiners if joiner.may_hold_foreign_challenge)
        return JoinState(tuple(self._addresses), challenged)

    def find_addresses(self, first: NodeStatus, advertised: str) -> None:
        """Collect the first node's given address and its `api_addr`, unless that is another cluster's.

        Only the throwaway cluster id can tell: after the restore, the node has production's.
        """
        self._addresses = [first.address]
        if not self._joiners:
            return
        other = self._servers.find_other_node(advertised, first.cluster_id)
        is_other_cluster = other is not None and other.is_unsealed
        if not is_other_cluster and advertised.rstrip("/") not in ("", first.address.rstrip("/")):
            self._addresses.append(advertised)
        if self._keys:
            self._wait_for_retry_join()
            return
        # With an automatic seal a probe would be a join, so only the view from this machine is left.
        is_confirmed = other is None and bool(first.cluster_id)
        for joiner in self._joiners:
            joiner.addresses.extend(self._addresses if is_confirmed else [first.address])

    def _wait_for_retry_join(self) -> None:
        """Let nodes with a `retry_join` find the first node. They need no address, and so no probe."""
        clock, cancellation, _, _ = self._context
        deadline = clock.monotonic() + self._retry.retry_join_wait
        while self._find_unjoined() and clock.monotonic() < deadline:
            cancellation.wait(min(self._retry.pause, MAX_POLL_INTERVAL))

    def _find_unjoined(self) -> list[_Joiner]:
        return [joiner for joiner in self._joiners if not joiner.node.status().initialized]

    def probe(self) -> None:
        """Give each node the addresses at which it finds no cluster while the first node is sealed."""
        joiners = self._find_unjoined()
        for address in tuple(self._addresses):
            for joiner in self._probe_address(address, joiners):
                joiner.addresses.append(address)
        # A node with two names has got its challenge under only one of them.
        for joiner in joiners:
            joiner.may_hold_foreign_challenge |= joiner.node.status().initialized is not False

    def _probe_address(self, address: str, joiners: Sequence[_Joiner]) -> list[_Joiner]:
        """Return the nodes that may join at `address`. Each is asked, since each resolves it by itself."""
        refused = []
        for joiner in joiners:
            outcome = joiner.probe(address)
            if outcome is _Probe.OTHER_CLUSTER:
                self._addresses.remove(address)
                found = f"{joiner.name} reaches another cluster at {address}"
                self.warnings += (f"{found}: cut the new servers off from that cluster",)
                # Say it now: a process that is killed prints no steps.
                step = drop_challenge_step([joiner.name])
                self._context.reporter.report(f"{found}; if this command does not finish, {step}")
                return []
            if outcome is _Probe.TIMED_OUT:
                self.warnings += (f"{joiner.name} gets no response from {address}, so no node joins there",)
                return []
            if outcome is _Probe.REFUSED:
                refused.append(joiner)
        return refused

    def join(self, state_size: int) -> tuple[NodeStatus, ...]:
        """Join the nodes to the leader and unseal them. Returns their statuses on success or timeout.

        `state_size` is the number of bytes that each node must fetch from the leader.
        """
        clock, cancellation, reporter, _ = self._context
        started = clock.monotonic()
        while True:
            statuses = tuple(joiner.advance() for joiner in self._joiners)
            waiting = [status for status in statuses if not status.is_unsealed]
            awaits_restart = not self._keys and all(status.awaits_restart for status in waiting)
            timeout = self._retry.join_timeout(state_size, awaits_restart=awaits_restart)
            is_stuck = not self._addresses and NodeState.SEALED not in {status.state for status in waiting}
            if not waiting or is_stuck or clock.monotonic() - started >= timeout:
                return statuses
            reporter.waiting("the other nodes to join")
            cancellation.wait(min(self._retry.pause, MAX_POLL_INTERVAL))


class _Joiner:
    """Takes one node from uninitialised through sealed to unsealed.

    Attributes:
        addresses: where it may join. They are tried in turn.
        may_hold_foreign_challenge: whether the keys could make it a member of another cluster.
    """

    def __init__(
        self, node: NewNode, name: str, keys: Sequence[bytes], context: RunContext, retry: RestoreRetryPolicy
    ) -> None:
        self.node = node
        self.name = name
        self.addresses: deque[str] = deque()
        self.may_hold_foreign_challenge = False
        self._keys = keys
        self._context = context
        self._retry = retry
        #: State -> when the step for a node in that state may be repeated.
        self._next_attempt: dict[NodeState, float] = {}
        self._last_error = ""

    def probe(self, address: str) -> _Probe:
        """Ask the node to join at `address`, several times, since that may be a load balancer."""
        clock, cancellation, reporter, _ = self._context
        reporter.waiting(f"{self.name} to check where {address} leads")
        refusals = losses = 0
        while refusals < self._retry.probes:
            started = clock.monotonic()
            held_before = self.may_hold_foreign_challenge
            try:
                with self._cancellable():
                    self.may_hold_foreign_challenge = True  # the response may never arrive
                    self.node.join(address)
            except RestoreRefusedError:
                self.may_hold_foreign_challenge = held_before
                refusals += 1
                if clock.monotonic() - started >= self._retry.probe_timeout:
                    return _Probe.TIMED_OUT
            except LeaderLostError, ServerUntrustedError:
                cancellation.wait(self._retry.pause)
                losses += 1
                if losses == self._retry.attempts:
                    return _Probe.NODE_LOST
            else:
                return _Probe.OTHER_CLUSTER
        return _Probe.REFUSED

    def advance(self) -> NodeStatus:
        """Join or unseal the node, unless it is unsealed already or the retry delay has not passed.

        Returns the node's status from before this attempt. If the latest attempt failed, its error is
        appended to the description of the status.
        """
        clock = self._context.clock
        status = self.node.status()
        if self.may_hold_foreign_challenge:
            if status.is_unsealed:
                description = "somebody else has unsealed it, so it may be a member of another cluster"
                return replace(status, state=NodeState.OTHER, description=description)
            # It gets no key until a join has replaced the challenge.
            status = replace(status, state=NodeState.NOT_INITIALISED)
        if status.is_unsealed:
            return status
        if clock.monotonic() >= self._next_attempt.get(status.state, 0.0):
            delay_factor = _DELAYS_AFTER_ACCEPTED_STEP
            try:
                with self._cancellable():
                    self._join_or_unseal(status)
                self._last_error = ""
            # For a moment, a node with `retry_join` still has a challenge for the throwaway keys.
            except (KeysRefusedError, RestoreRefusedError, LeaderLostError, ServerUntrustedError) as error:
                self._last_error = error.summary
                delay_factor = 1
            self._next_attempt[status.state] = clock.monotonic() + delay_factor * self._retry.pause
        description = "; ".join(filter(None, (status.description, self._last_error)))
        return replace(status, description=description)

    def _join_or_unseal(self, status: NodeStatus) -> None:
        is_first_attempt = status.state not in self._next_attempt
        if status.state is NodeState.NOT_INITIALISED:
            if not self.addresses:
                raise RestoreRefusedError("join it", "no address of the first server is known to be safe")
            if is_first_attempt:
                self._context.reporter.report(f"joining {status.name} to the cluster")
            address = self.addresses[0]
            self.addresses.rotate(-1)
            self.node.join(address)
            self.may_hold_foreign_challenge = False
        elif status.state is NodeState.SEALED and self._keys:
            if is_first_attempt:
                self._context.reporter.report(Detail(f"unsealing {status.name}"))
            self.node.unseal(self._keys)

    @contextmanager
    def _cancellable(self) -> Iterator[None]:
        cancellation = self._context.cancellation
        with cancellation.close_on_cancel(self.node.interrupt):
            cancellation.raise_if_cancelled()
            yield
