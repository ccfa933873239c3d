"""What the answers of the nodes suggest when none of them leads."""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from bao_backup.core.server.nodes import NodeState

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
