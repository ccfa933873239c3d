"""Lets new nodes join a restored leader, and unseals them."""

from __future__ import annotations

from collections.abc import Sequence
from itertools import cycle

from msgspec.structs import replace

from bao_backup.core.errors.keys import KeysRefusedError
from bao_backup.core.errors.restore import RestoreRefusedError
from bao_backup.core.errors.server import LeaderLostError, ServerUntrustedError
from bao_backup.core.server.node_status import NodeStatus
from bao_backup.core.server.nodes import NodeState
from bao_backup.flows.restore.first_node import MAX_POLL_INTERVAL
from bao_backup.flows.restore.server import RestoreRetryPolicy
from bao_backup.flows.run_context import RunContext
from bao_backup.ports import Detail
from bao_backup.ports.new_servers import NewNode

#: After a step that it has accepted, a node gets this many pauses before the step is repeated.
_PAUSES_FOR_A_STEP = 10


def join_nodes(
    nodes: Sequence[NewNode],
    *,
    leader_addresses: Sequence[str],
    keys: Sequence[bytes],
    context: RunContext,
    retry: RestoreRetryPolicy,
    state_size: int,
) -> tuple[NodeStatus, ...]:
    """Returns the state of each node when all are unsealed, or when the time is over.

    Args:
        nodes: they may have begun to join by their own `retry_join`.
        leader_addresses: where they may reach the leader. They are tried in turn.
        keys: the backup's unseal keys. None with an automatic seal.
        context: of the run.
        retry: how long to try.
        state_size: the bytes that each node must fetch from the leader.
    """
    clock, cancellation, reporter, _ = context
    joiners = [_Joiner(node, leader_addresses, keys, context, retry) for node in nodes]
    until = clock.monotonic() + retry.joining(state_size, automatic=not keys)
    while True:
        seen = tuple(joiner.advance() for joiner in joiners)
        if all(status.is_unsealed for status in seen) or clock.monotonic() >= until:
            return seen
        reporter.waiting("the other nodes to join")
        cancellation.wait(min(retry.pause, MAX_POLL_INTERVAL))


class _Joiner:
    """Takes one node from uninitialised through sealed to unsealed."""

    def __init__(
        self,
        node: NewNode,
        leader_addresses: Sequence[str],
        keys: Sequence[bytes],
        context: RunContext,
        retry: RestoreRetryPolicy,
    ) -> None:
        self._node = node
        self._leader_addresses = cycle(dict.fromkeys(filter(None, leader_addresses)))
        self._keys = keys
        self._context = context
        self._pause = retry.pause
        #: State -> when the step for a node in that state may be repeated.
        self._next_attempt: dict[NodeState, float] = {}
        self._refusal = ""

    def advance(self) -> NodeStatus:
        """Take the next step if it is due. Returns the state before it, with the node's last refusal."""
        clock, cancellation, _, _ = self._context
        status = self._node.status()
        if status.is_unsealed:
            return status
        if clock.monotonic() >= self._next_attempt.get(status.state, 0.0):
            pauses = _PAUSES_FOR_A_STEP
            try:
                with cancellation.closing(self._node.interrupt):
                    cancellation.raise_if_cancelled()
                    self._step(status)
                self._refusal = ""
            # For a moment, a node with `retry_join` still has a challenge for the throwaway keys.
            except (KeysRefusedError, RestoreRefusedError, LeaderLostError, ServerUntrustedError) as error:
                self._refusal, pauses = error.summary, 1
            self._next_attempt[status.state] = clock.monotonic() + pauses * self._pause
        return replace(status, description="; ".join(filter(None, (status.description, self._refusal))))

    def _step(self, status: NodeStatus) -> None:
        is_first = status.state not in self._next_attempt
        if status.state is NodeState.NOT_INITIALISED:
            if is_first:
                self._context.reporter.report(f"joining {status.name} to the cluster")
            self._node.join(next(self._leader_addresses))
        elif status.state is NodeState.SEALED and self._keys:
            if is_first:
                self._context.reporter.report(Detail(f"unsealing {status.name}"))
            self._node.unseal(self._keys)
