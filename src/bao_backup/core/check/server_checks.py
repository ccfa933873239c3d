"""Judges a server's answers to a check: rights, seal and nodes."""

from __future__ import annotations

from collections.abc import Sequence
from datetime import timedelta

from bao_backup.core.check.report import CheckLine, not_permitted, passed, warned
from bao_backup.core.errors.base import BaoBackupError
from bao_backup.core.restore.preconditions import SNAPSHOT_PATH, Capabilities, reaches_leader
from bao_backup.core.server.auth_methods import ALLOW_LOOKUP, END_UNKNOWN, AuthMethod, LoginFacts
from bao_backup.core.server.freshness import LeaderCheck
from bao_backup.core.server.nodes import Leader, Node, NodeState
from bao_backup.core.server.routes import Balancing, Route
from bao_backup.core.snapshot.contents import Seal
from bao_backup.core.text import count_in_words, duration_in_words

#: The hint for tokens that expire.
_LASTING_LOGIN = "use a periodic token, or an auth method that logs in on each run (AppRole, JWT)"
#: A follower is behind if it lacks this number of Raft entries. Autopilot has the same limit.
LATE_ENTRIES = 1000


def judge_token(facts: LoginFacts) -> CheckLine:
    """The line of a configured token: how long it will work."""
    if facts.known is None:
        return warned("login", END_UNKNOWN, ALLOW_LOOKUP)
    if not facts.known:
        return passed("login", "a token is configured; the next line shows whether it is valid")
    if facts.uses_left is not None:
        words = f"the token has {count_in_words(facts.uses_left, 'use')} left"
        return warned("login", words, f"each backup takes several uses; {_LASTING_LOGIN}")
    if facts.seconds_left is None:
        return passed("login", "the token does not expire")
    left = duration_in_words(timedelta(seconds=facts.seconds_left))
    if facts.periodic:
        return passed(
            "login", f"the token is periodic, and each run renews it; without a run it expires in {left}"
        )
    return passed(
        "login", f"the token expires in {left}", f"after that, every backup will fail: {_LASTING_LOGIN}"
    )


def judge_login(method: AuthMethod | None, address: str) -> CheckLine:
    """The line of a login that the server accepted. No server tells how many uses a secret id has left."""
    words = f"{address} accepted the login"
    if method is AuthMethod.APPROLE:
        words += "; if the secret ID has limited uses, this check consumed one, as each run does"
    return passed("login", words)


def judge_rights(capabilities: Capabilities, leader_check: LeaderCheck) -> CheckLine:
    """The line of a login that can read snapshots: whether it has more rights than necessary.

    Args:
        capabilities: by path. None if the login may not ask for them.
        leader_check: of the snapshot that it has read.
    """
    found = (capabilities or {}).get(SNAPSHOT_PATH, frozenset({"read"}))
    if found <= {"read"}:
        return passed(
            "snapshot",
            f"the login can read {SNAPSHOT_PATH}, and the server sends a snapshot",
            "; ".join(leader_check.warnings),
        )
    more = ", ".join(sorted(found - {"read"}))
    words = f"the login can read {SNAPSHOT_PATH}, but has more permissions than a backup needs: {more}"
    remedy = "use a dedicated login for backups; bao-backup policy prints least-privilege permissions"
    return passed("snapshot", words, "; ".join((*leader_check.warnings, remedy)))


def judge_seal(seal: Seal, keys: tuple[str, ...], *, whole: bool) -> CheckLine:
    """The line about the seal, which is needed to open the backups.

    Args:
        seal: the server's.
        keys: the names of the seal's keys, as the snapshot has them.
        whole: whether the snapshot was read to its end, where the server uses the seal.
    """
    words = f"{seal.describe(keys)} will open the backups"
    if not seal.automatic or whole:
        return passed("seal", words)
    remedy = (
        "the server uses the seal's key only at the end of a snapshot, and this snapshot is too large for "
        "the check to read completely: confirm that the first backup succeeds"
    )
    return passed("seal", words, remedy)


def judge_nodes(
    nodes: Sequence[Node], members: Sequence[str] | None, leader: Leader, route: Route
) -> CheckLine:
    """The line of the nodes. Backups only need the leader, so another broken node is not a failure.

    Args:
        nodes: the answers of the configured addresses.
        members: of the Raft cluster. None if the login may not ask for them.
        leader: the active node.
        route: what its address is.
    """
    newest = max((node.applied_index for node in nodes), default=0)
    troubles = [trouble for node in nodes if (trouble := _trouble(node, newest))]
    words = f"{count_in_words(len(nodes), 'node')} queried, the leader is {leader.address}"
    unnamed = members is not None and len(members) > len(nodes)
    if members is not None and unnamed:
        words = f"{words}; the cluster has {len(members)}"
    words = f"{words}; that address is {route.describe()}"
    if not reaches_leader(route, nodes, members):
        own = f", {route.leader_address}" if route.leader_address else ""
        unless = " (unless the cluster has only one node)" * (
            members is None and route.balancing is Balancing.NONE
        )
        troubles.append(
            f"backups work through this address, but a restore needs the leader's own address{own}{unless}"
        )
    elif unnamed and route.balancing is Balancing.NONE:
        troubles.append("list the address of every node, or backups will stop when the leader changes")
    return passed("nodes", words, "; ".join(troubles))


def _trouble(node: Node, newest: int) -> str:
    """The remedy for a node. Empty if the node is healthy."""
    name = f"{node.address} ({node.ip})" if node.ip and node.ip not in node.address else node.address
    match node.state:
        case NodeState.ACTIVE | NodeState.STANDBY:
            late = newest - node.applied_index if node.applied_index else 0
            return (
                f"{name} is {late} entries behind: check its disk and network" if late > LATE_ENTRIES else ""
            )
        case NodeState.SEALED:
            return f"{name} is sealed: unseal it"
        case NodeState.NOT_INITIALISED:
            return f"{name} has not joined the cluster"
        case _:
            return f"{name}: {node.description}"


def judge_unrevoked(error: BaoBackupError) -> CheckLine:
    """The line of a token that could not be revoked. This does not fail backups."""
    remedy = 'the policy needs: path "auth/token/revoke-self" { capabilities = ["update"] }'
    return not_permitted("revoke", f"the login token was not revoked: {error.why}", remedy)
