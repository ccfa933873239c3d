"""The preconditions of a restore: token capabilities, safety backup, node health and routing.

Routing matters because the snapshot must reach the leader: an OpenBao standby accepts a snapshot, fails to
apply it, and seals itself.
"""

from collections.abc import Mapping, Sequence
from enum import StrEnum
from typing import NamedTuple

from bao_backup.core.errors.restore import (
    RestoreDeniedError,
    SafetyBackupError,
    UncertainNodeError,
    restore_denied_hint,
)
from bao_backup.core.errors.server import SHARED_CERTIFICATE_HINT, LeaderError
from bao_backup.core.server.nodes import Leader, Node, NodeState, are_uninitialized
from bao_backup.core.server.routes import Balancing, Route

SNAPSHOT_PATH = "sys/storage/raft/snapshot"
FORCE_PATH = "sys/storage/raft/snapshot-force"
#: Wraps a value in a response-wrapping token, which the server keeps in its data.
MARKER_PATH = "sys/wrapping/wrap"
NO_SAFETY_BACKUP_WARNING = "there is no safety backup, so this restore cannot be undone"
#: Path -> the token's capabilities. None if the token cannot look them up.
Capabilities = Mapping[str, frozenset[str]] | None


# --- the token's capabilities ----------------------------------------------------------------------


def restore_path(*, force: bool) -> str:
    """Return the API path that receives the snapshot."""
    return FORCE_PATH if force else SNAPSHOT_PATH


def has_capability(capabilities: Capabilities, path: str, capability: str) -> bool | None:
    """Whether the token has `capability` on `path`, or None if its capabilities are unknown."""
    if capabilities is None:
        return None
    return bool(capabilities.get(path, frozenset()) & {capability, "root"})


def check_may_restore(capabilities: Capabilities, leader: Leader, *, force: bool) -> tuple[str, ...]:
    """Raise RestoreDeniedError if the token may not restore. Return a warning if that is unknown."""
    path = restore_path(force=force)
    if capabilities is None:
        return (
            f"the token cannot look up its own capabilities, so its permission on {path} was not checked",
        )
    if not capabilities.get(path, frozenset()) & {"update", "root"}:
        raise RestoreDeniedError(
            f"restore into {leader.address}",
            f"the token lacks permission to update {path}",
            hint=restore_denied_hint(force=force),
        )
    return ()


class Safety(StrEnum):
    """Whether to back up the current data first."""

    TAKE = "take"
    NONE = "none"


class SafetyDecision(NamedTuple):
    """Whether to take a safety backup, with warnings for the user."""

    safety: Safety
    warnings: tuple[str, ...] = ()


def decide_safety_backup(capabilities: Capabilities, leader: Leader, *, wanted: bool) -> SafetyDecision:
    """Decide whether to take a safety backup.

    Raises SafetyBackupError if one is needed, but the token may not read snapshots.
    """
    if not wanted:
        return SafetyDecision(Safety.NONE, (NO_SAFETY_BACKUP_WARNING,))
    if has_capability(capabilities, SNAPSHOT_PATH, "read") is False:
        raise SafetyBackupError(
            f"take a safety backup of {leader.address}",
            f"the token lacks permission to read {SNAPSHOT_PATH}",
            hint=f'add "read" on {SNAPSHOT_PATH} to the policy for restores; '
            "or skip the safety backup: safetyBackup: false (--no-safety-backup)",
        )
    return SafetyDecision(Safety.TAKE)


# --- nodes and routing --------------------------------------------------------------------------


def unavailable_node_warnings(nodes: Sequence[Node]) -> tuple[str, ...]:
    """Return a warning for each node that is neither active nor a standby."""
    return tuple(
        f"{node.address} is unavailable ({node.description or node.state.value}): it gets the restored data"
        " only when it is an unsealed member again"
        for node in nodes
        if node.state not in {NodeState.ACTIVE, NodeState.STANDBY}
    )


def explain_no_leader(nodes: Sequence[Node], error: LeaderError) -> LeaderError:
    """Return `error`, with a hint to use --init if the nodes are uninitialised."""
    states = {node.state for node in nodes} - {NodeState.UNREACHABLE}
    if not are_uninitialized(states):
        return error
    hint = "the servers are new: restore into them with --init, or initialize: true in an OpenBaoRestore"
    if any(node.state is NodeState.UNREACHABLE for node in nodes):
        hint += "; if the unreachable ones still have their data, start those instead"
    return type(error)(error.doing, error.why, hint=hint, details=error.details)


def always_reaches_leader(route: Route, nodes: Sequence[Node], members: Sequence[str] | None) -> bool:
    """Whether a snapshot sent to the address of `route` is certain to reach the leader, not a standby.

    Args:
        route: how requests to the address are routed.
        nodes: the health of all configured addresses.
        members: the Raft members. None if the token may not list them.
    """
    if route.balancing is Balancing.PER_REQUEST:
        return False
    if not route.proxy or route.advertised:
        return True
    # An HTTP proxy may route by method or path, or fall back to another node. That is harmless if there is no
    # other node, and not expected if every other node has an address of its own.
    other_node_count = sum(node.state is not NodeState.ACTIVE for node in nodes)
    return members is not None and other_node_count >= len(members) - 1


def uncertain_node_error(leader: Leader, route: Route, *, follow_failure: str = "") -> UncertainNodeError:
    """Build the error for an address through which the snapshot could reach a standby.

    `follow_failure` says why the leader's advertised address did not work, if it was tried.
    """
    why = f"it is {route.describe()}, so the snapshot could reach a standby, which would seal itself"
    doing = f"restore through {leader.address}"
    if follow_failure:
        return UncertainNodeError(
            doing, f"{why}; the leader's advertised address does not work either ({follow_failure})"
        )
    if not route.leader_address:
        return UncertainNodeError(doing, why)
    hint = (
        f"nothing was changed; the leader's own address is {route.leader_address}: allow it with "
        f"--follow-leader, or name it with --to or in spec.connection.addresses; {SHARED_CERTIFICATE_HINT}"
    )
    return UncertainNodeError(doing, why, hint=hint)
