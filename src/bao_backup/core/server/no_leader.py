"""What the answers of the nodes suggest when none of them leads."""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from bao_backup.core.server.nodes import NodeState

_REVIVE = (
    'start and unseal the other nodes; if they are gone for good, follow "Most servers are gone" in'
    " docs/how-to/lost-quorum.md, which needs no restore"
)
_LOG = "its log says why, such as an audit device or a plugin that fails"
LOST_QUORUM = f"the cluster seems to have lost its quorum: {_REVIVE}"
CANNOT_START = f"a server wins elections, but seems unable to finish its start: {_LOG}"
UNDECIDED = f"either a server cannot finish its start: {_LOG}; or the cluster has lost its quorum: {_REVIVE}"


def are_uninitialized(states: Iterable[NodeState]) -> bool:
    """Whether some nodes answer, and none of them is initialised."""
    return set(states) - {NodeState.UNREACHABLE} == {NodeState.NOT_INITIALISED}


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
        return f"the standbys name {named[0]} as their leader: check that server, and the way to it"
    return UNDECIDED


def decide_cause(hint: str, first_index: int, index: int) -> str:
    """The hint after some seconds. Each won election adds to the Raft log, and only a quorum can."""
    if hint != UNDECIDED or not first_index or not index:
        return hint
    return CANNOT_START if index > first_index else LOST_QUORUM
