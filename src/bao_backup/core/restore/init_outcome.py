"""Messages for the outcome of a restore into new servers: their state, and the next steps."""

from collections.abc import Sequence
from enum import Enum, auto
from typing import NamedTuple
from urllib.parse import urlsplit

from msgspec.structs import replace

from bao_backup.core import shell
from bao_backup.core.errors.base import BaoBackupError, InterruptedRunError, one_line
from bao_backup.core.errors.restore import (
    InitIncompleteError,
    NodesNotJoinedError,
    RestoreError,
    RestoreSealedError,
    RestoreUnknownError,
)
from bao_backup.core.errors.server import LeaderLostError
from bao_backup.core.restore.initialization import (
    UNCHANGED_HINT,
    InitProposal,
    describe_needed_keys,
    drop_challenge_step,
)
from bao_backup.core.restore.node_commands import ROOT_NAMESPACE_FLAG, cli_name
from bao_backup.core.restore.outcome import describe_self_seal_causes
from bao_backup.core.server.connection import parse_address
from bao_backup.core.server.node_status import NodeStatus
from bao_backup.core.server.nodes import NodeState

_NO_RETRY_HINT = "do not restore again"
_START_OVER_HINT = InitIncompleteError.default_hint
#: The phrase in general restore errors that says the server is untouched.
_NOT_RESTORED_HINT = "nothing was restored"


class InitStage(Enum):
    """How far the restore of the first node is known to have progressed."""

    UNTOUCHED = auto()
    #: The initialisation request was sent, and there is no response yet.
    INITIALIZING = auto()
    #: It has throwaway keys, but not the backup.
    INITIALIZED = auto()
    #: It may have received the whole backup.
    SENT = auto()
    #: It has the backup, and is not known to serve it.
    RESTORED = auto()
    #: It serves the backup's data.
    SERVING = auto()


class JoinState(NamedTuple):
    """What is known about the joins of the other nodes."""

    #: The first node's given address, then its `api_addr`, without those known to lead to another cluster.
    addresses: tuple[str, ...] = ()
    #: The names of the nodes that may hold another cluster's Raft challenge.
    challenged: tuple[str, ...] = ()

    @property
    def first_steps(self) -> tuple[str, ...]:
        """The steps that must precede all others."""
        if not self.challenged:
            return ()
        too_late = (
            "only if a restarted server has no retry_join and is still initialised, it has joined already:"
            " stop it, empty its data folder, and check the other cluster's members"
        )
        return drop_challenge_step(self.challenged), too_late


def explain_init_failure(
    error: BaoBackupError, stage: InitStage, proposal: InitProposal | None, joins: JoinState
) -> BaoBackupError:
    """Return the error to report for a failure at `stage`, with the server's state and the next steps."""
    if proposal is None or stage is InitStage.UNTOUCHED:
        error.hint = error.hint.replace(_NOT_RESTORED_HINT, UNCHANGED_HINT)
        if UNCHANGED_HINT in error.hint:
            return error
        return _with_hint(error, _compose_hint(UNCHANGED_HINT, error, ""))
    first = proposal.new_nodes[0]
    if stage in (InitStage.INITIALIZING, InitStage.INITIALIZED):
        verb = "may be" if stage is InitStage.INITIALIZING else "is"
        state = f"{first.name} {verb} initialised with throwaway keys that nobody has, and lacks the backup"
        hint = _compose_hint(state, error, _START_OVER_HINT)
        if isinstance(error, RestoreError | LeaderLostError):
            error = _convert_error(error, InitIncompleteError)
        return _with_hint(error, hint)
    if stage is InitStage.SENT:
        steps = _unknown_outcome_steps(proposal, joins)
        if isinstance(error, RestoreSealedError):
            return _with_steps(error, (*_self_sealed_steps(proposal), *steps))
        return _with_steps(_convert_error(error, RestoreUnknownError), steps)
    return _explain_failure_after_restore(error, proposal, joins, is_serving=stage is InitStage.SERVING)


def _explain_failure_after_restore(
    error: BaoBackupError, proposal: InitProposal, joins: JoinState, *, is_serving: bool
) -> BaoBackupError:
    """Return the error to report for a failure after the first node has the backup."""
    if isinstance(error, NodesNotJoinedError):
        return error
    first = proposal.new_nodes[0]
    steps = remaining_init_steps(proposal, joins, sealed=not is_serving, waiting=proposal.new_nodes[1:])
    state = f"{first.name} {'serves' if is_serving else 'has'} the backup: {_NO_RETRY_HINT}"
    if not isinstance(error, InterruptedRunError):
        error = _convert_error(error, NodesNotJoinedError if is_serving else RestoreSealedError)
    return _with_steps(error, (*joins.first_steps, state, *steps))


def _compose_hint(state: str, error: BaoBackupError, step: str) -> str:
    """Join the server's state, the error's hint and the next step into one hint.

    The default hints of some error classes do not fit a restore into new servers. Such a hint is omitted if
    the run was interrupted, or if there is a `step`. Without any hint or step, the user is told to run the
    command again.
    """
    has_default_hint = error.hint == error.default_hint and isinstance(
        error, InterruptedRunError | RestoreError | LeaderLostError
    )
    error_hint = error.hint
    if has_default_hint and (step or isinstance(error, InterruptedRunError)):
        error_hint = ""
    if not step and not error_hint:
        step = "run the command again"
    return "; ".join(filter(None, (state, error_hint, step)))


def _with_hint(error: BaoBackupError, hint: str) -> BaoBackupError:
    error.hint = hint
    return error


def _with_steps(error: BaoBackupError, steps: tuple[str, ...]) -> BaoBackupError:
    error.steps = tuple(map(one_line, steps))
    return _with_hint(error, "; ".join(error.steps))


def _convert_error(error: BaoBackupError, error_class: type[BaoBackupError]) -> BaoBackupError:
    replacement = error_class(error.doing, error.why, details=error.details)
    replacement.__cause__ = error
    return replacement


def _unknown_outcome_steps(proposal: InitProposal, joins: JoinState) -> tuple[str, ...]:
    """Return how to check whether the first node has the backup, and what to do in either case.

    New servers hold no other data, so starting over is always safe. A cluster from before Vault 1.3 takes its
    keys only after a restart.
    """
    first = proposal.new_nodes[0]
    if not proposal.seal.automatic:
        keys = describe_needed_keys(proposal.seal)
        criterion = (
            f"it seals itself, and after one restart opens with {keys}: {_unseal_hint(proposal, first)}"
        )
    elif expected := _expected_cluster_id(proposal):
        criterion = f"{_format_command(proposal, 'status', first)} shows the cluster id {expected}"
    else:
        criterion = "a login from the time of the backup works"
    steps = remaining_init_steps(proposal, joins, sealed=False, waiting=proposal.new_nodes[1:])
    return (
        f"{first.name} is initialised with throwaway keys, and may have the backup: it does if {criterion}",
        f"otherwise {_START_OVER_HINT}",
        *(f"if it has the backup, {step}" for step in steps),
    )


def _self_sealed_steps(proposal: InitProposal) -> tuple[str, ...]:
    """Return how to revive a first node that has sealed itself despite its automatic seal."""
    first = proposal.new_nodes[0].name
    return (
        f"read the log of {first}: {describe_self_seal_causes(proposal.contents.inventory.seal_in_words)}",
        f"remove the cause on every server, and restart {first}, which is empty if its disk was full",
    )


def not_joined_error(
    proposal: InitProposal, joins: JoinState, waiting: Sequence[NodeStatus]
) -> BaoBackupError:
    """Build the error for the `waiting` nodes, which have not joined the cluster."""
    first = proposal.new_nodes[0]
    why = "; ".join(f"{node.name}: {node.description}" for node in waiting)
    state = (
        f"{first.name} serves the backup: {_NO_RETRY_HINT}; its log and the logs of the others say why they"
        " do not join"
    )
    causes = (
        f"check that the audit devices of {first.name} work, that the servers reach each other's"
        " cluster_addr, and that each has its own node_id"
    )
    # A node that joins under the leader's id replaces the leader's address in the Raft configuration.
    shared_id = f"only if one had the node_id of {first.name}: correct it, {_START_OVER_HINT}"
    remaining = remaining_init_steps(proposal, joins, sealed=False, waiting=waiting)
    steps = (*joins.first_steps, state, causes, *remaining, shared_id)
    return _with_steps(NodesNotJoinedError(f"join the other nodes to {first.name}", why), steps)


def remaining_init_steps(
    proposal: InitProposal, joins: JoinState, *, sealed: bool, waiting: Sequence[NodeStatus]
) -> tuple[str, ...]:
    """Return the manual steps, in order, that remain until all nodes serve the backup.

    Args:
        proposal: the restore.
        joins: where the other nodes may join.
        sealed: whether the first node is sealed.
        waiting: the other nodes that are not unsealed members, as they were last seen.
    """
    first = proposal.new_nodes[0]
    seal = proposal.seal
    steps: list[str] = []
    if seal.automatic:
        steps.append(_restart_hint(proposal))
    elif sealed:
        steps.append(
            f"unseal {first.name} with {describe_needed_keys(seal)}: {_unseal_hint(proposal, first)}"
        )
    address, check = _choose_join_address(proposal, joins)
    for node in (*waiting, *proposal.absent):
        if seal.automatic and node.state is NodeState.SEALED:
            steps.append(f"leave {node.name} running: it unseals itself within a minute of that restart")
            continue
        if seal.automatic and node.failing:
            steps.append(f"{node.name} is one of the servers to restart: it returns errors until then")
            continue
        if check not in steps:
            steps.append(check)
        step = f"let {node.name} join, by its retry_join or with {_join_command(proposal, node, address)}"
        if node in proposal.absent:
            step = f"start the server with an empty data folder, and {step}"
        steps.append(step)
        if not seal.automatic:
            keys = "the same keys" if sealed else describe_needed_keys(seal)
            steps.append(f"then unseal it with {keys}: {_unseal_hint(proposal, node)}")
    if namespaces := proposal.contents.inventory.sealed_namespaces_in_words:
        steps.append(f"the backup has {namespaces}")
    return tuple(steps)


def _restart_hint(proposal: InitProposal) -> str:
    """Return the instruction to restart the servers, which an automatic seal requires.

    See docs/decisions/0035-restore-into-new-servers.md.
    """
    first = proposal.new_nodes[0].name
    return (
        f"restart every unsealed server once, one at a time, and {first} last: until then they may use the"
        " Raft TLS key of the throwaway cluster, which cuts off any node that starts later, and standbys may"
        " refuse logins"
    )


def _unseal_hint(proposal: InitProposal, node: NodeStatus) -> str:
    return f"run {_format_command(proposal, 'operator unseal', node)} for each key"


def _choose_join_address(proposal: InitProposal, joins: JoinState) -> tuple[str, str]:
    """Return the address for the printed joins, and the step that says to check where it leads."""
    first = proposal.new_nodes[0].name
    if not joins.addresses:
        return "ADDRESS", (
            f"for the other servers, every known address of {first} leads to another cluster: below, replace"
            " ADDRESS with one that leads them to the restored server"
        )
    # With an automatic seal, the nodes were asked to join at the given address already.
    address, *others = reversed(joins.addresses) if proposal.seal.automatic else joins.addresses
    alternative = ", perhaps ".join(("an address that does", *others))
    return address, (
        f"before a server joins, check on its machine that {address} leads to the restored server, and not"
        f" to production or any other cluster; otherwise end its join command with {alternative}"
    )


def _join_command(proposal: InitProposal, node: NodeStatus, leader: str) -> str:
    return _format_command(proposal, "operator raft join", node, *proposal.tls.leader_flags, leader)


def _format_command(proposal: InitProposal, command: str, node: NodeStatus, *arguments: str) -> str:
    """Format a `bao` or `vault` command line for `node`, in backticks."""
    program = cli_name(proposal.leader.product)
    words = [*_connection_flags(proposal, node), ROOT_NAMESPACE_FLAG, *arguments]
    return f"`{program} {command} {shell.join(words)}`"


def _connection_flags(proposal: InitProposal, node: NodeStatus) -> list[str]:
    """Return the flags that reach `node`: by its IP address, if its name stands for other nodes, too."""
    address, tls = node.address, proposal.tls
    if any(other.address == address and other.ip != node.ip for other in proposal.new_nodes):
        named = parse_address(address)
        address = f"{urlsplit(address).scheme}://{replace(named, host=node.ip).host_and_port}{named.prefix}"
        tls = replace(tls, server_name=tls.server_name or named.host)
    return [f"-address={address}", *tls.flags]


def describe_unchecked(proposal: InitProposal, first: NodeStatus) -> tuple[str, ...]:
    """List what the run could not confirm without a login. `first` is the first node's final status."""
    if not first.is_unsealed:
        return ("whether anybody has the unseal keys, and whether the server starts with this data",)
    logins = "secrets, logins and the Raft members, because that needs a login"
    if _expected_cluster_id(proposal) and first.cluster_id:
        return (logins,)
    return (logins, "the cluster id, since the backup has no receipt that names it, or the server hides it")


def compare_cluster_ids(proposal: InitProposal, first: NodeStatus) -> tuple[str, ...]:
    """Return a warning if the restored server's cluster id differs from the one in the receipt."""
    expected = _expected_cluster_id(proposal)
    if not expected or first.cluster_id in ("", expected):
        return ()
    return (f"the server has the cluster id {first.cluster_id}, and the backup's receipt names {expected}",)


def _expected_cluster_id(proposal: InitProposal) -> str:
    return proposal.receipt.cluster.id if proposal.receipt else ""
