"""The decisions of a restore into new servers, before any of them is touched."""

from __future__ import annotations

from collections.abc import Sequence

from msgspec.structs import replace

from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.errors.restore import AlreadyInitializedError, OtherSealError
from bao_backup.core.errors.server import (
    LeaderError,
    NoSnapshotsError,
    ServerAddressError,
    ServerUntrustedError,
)
from bao_backup.core.restore.proposal import CompletedRestore, Proposal
from bao_backup.core.server.connection import parse_address
from bao_backup.core.server.node_status import NodeStatus
from bao_backup.core.server.nodes import NodeState, Standby
from bao_backup.core.snapshot.contents import Contents, Inventory, Seal
from bao_backup.core.text import count_in_words, size_in_words, time_in_words

UNCHANGED = "nothing was changed"
_DOING = "initialise a new cluster"


class InitProposal(Proposal, frozen=True, kw_only=True):
    """A verified backup, and the new servers that would get it. Nothing was changed yet.

    `leader` is the node that would be initialised, and `seal` is the backup's.
    """

    #: The new nodes. The first one gets the backup, and the others join it.
    new_nodes: tuple[NodeStatus, ...]
    #: The given addresses at which no server answers.
    absent: tuple[NodeStatus, ...] = ()
    #: Whether unseal keys were given. They open the backup.
    has_keys: bool = False
    #: The TLS settings for printed commands. Empty if there are none.
    ca_file: str = ""
    server_name: str = ""

    @property
    def keys_in_words(self) -> str:
        """Say what opens the servers afterwards."""
        if self.seal.automatic:
            return (
                "the backup's seal will unseal the servers; the recovery keys are those from the time of"
                " the backup"
            )
        if self.has_keys:
            return "the given keys open the backup, and will unseal the servers"
        return f"none were given: afterwards the server waits for {describe_needed_keys(self.seal)}"

    def lines(self) -> tuple[str, ...]:
        """Describe the restore for a log, one fact per line, warnings last."""
        first, *others = self.new_nodes
        taken = self.receipt.taken if self.receipt else None
        since = f", taken {time_in_words(taken)}" if taken else ""
        what = f"{size_in_words(self.contents.size)}, Raft index {self.contents.meta.index}"
        return (
            f"initialises: {first.name}, version {first.version or 'unknown'}",
            *(f"joins it:    {node.name}" for node in others),
            f"with:        {self.location}{since}, {what}, version {self.version or 'unknown'}, verified",
            f"keys:        {self.keys_in_words}",
            *(f"warning:     {warning}" for warning in self.warnings),
        )


class CompletedInit(CompletedRestore, frozen=True, kw_only=True):
    """A new server has the backup. `leader` is that server, also while it is sealed."""

    #: The same server as a member of its cluster.
    node: Standby
    #: Whether it is sealed, and waits for the unseal keys of the time of the backup.
    awaiting_keys: bool = False
    #: Whether the servers need a restart, as they do with an automatic seal.
    restart_required: bool = False
    #: The other nodes that have joined and are unsealed.
    joined: tuple[str, ...] = ()
    #: What could not be confirmed without a login.
    not_checked: tuple[str, ...] = ()

    @property
    def headline(self) -> str:
        """The outcome in one sentence."""
        return f"{self.key} is restored: {self.evidence}"


def describe_needed_keys(seal: Seal) -> str:
    """The keys that open a Shamir seal of a backup."""
    some = "the unseal key" if seal.shares == 1 else f"{seal.threshold} of the {seal.shares} unseal keys"
    return f"{some} from the time of the backup"


def seal_of_backup(inventory: Inventory, *, keys_given: bool) -> Seal:
    """The seal to initialise the server with. Raises if it is unknown, or if it takes no unseal keys."""
    seal = inventory.seal
    if seal is None:
        hint = f"{UNCHANGED}; initialise and unseal a server yourself, then restore with --force"
        raise OtherSealError(_DOING, "the backup does not name its seal", hint=hint)
    if seal.automatic and keys_given:
        why = f"unseal keys are given, and the backup has an automatic seal ({inventory.seal_in_words})"
        raise ConfigurationError(_DOING, why, hint="remove the keys: the servers unseal themselves")
    return seal


def refuse_initialized(nodes: Sequence[NodeStatus], seal: Seal, cluster_id: str) -> None:
    """Raise AlreadyInitializedError if a server is initialised: its cluster may still be alive.

    `seal` and `cluster_id` are the backup's. The id is empty if it is unknown.
    """
    found = [f"{node.name} is initialised ({node.description})" for node in nodes if node.initialized]
    if not found:
        return
    hint = AlreadyInitializedError.default_hint
    leaders = [node for node in nodes if node.state is NodeState.ACTIVE and node.cluster_id == cluster_id]
    if cluster_id and leaders:
        hint = _complete_cluster(leaders[0], nodes, seal)
    elif all(node.state is NodeState.SEALED for node in nodes if node.initialized):
        hint = (
            f"{UNCHANGED}; if a sealed server has the data that you want, as after an earlier restore, unseal"
            " it, and let new nodes join it; if it has joined a running cluster by its retry_join, only"
            " unseal it; if you do not need its data, stop the new servers and empty their data folders"
        )
    raise AlreadyInitializedError(_DOING, "; ".join(found), hint=hint)


def _complete_cluster(leader: NodeStatus, nodes: Sequence[NodeStatus], seal: Seal) -> str:
    """The hint if the backup's cluster runs: one node was replaced, or a restore was interrupted."""

    def names(state: NodeState) -> str:
        return ", ".join(node.name for node in nodes if node.state is state)

    steps = [
        UNCHANGED,
        f"{leader.name} already leads the backup's cluster, which has survived or was restored earlier",
    ]
    if seal.automatic:
        steps.append(
            f"if --init has just restored it, restart every unsealed server once, and {leader.name} last"
        )
    elif sealed := names(NodeState.SEALED):
        steps.append(f"unseal {sealed}")
    if new := names(NodeState.NOT_INITIALISED):
        then = "" if seal.automatic else ", and then unseal"
        steps.append(f"join {new} to it, by retry_join or `operator raft join`{then}")
    steps.append("to roll its data back, restore without --init")
    return "; ".join(steps)


def refuse_unverified(nodes: Sequence[NodeStatus]) -> None:
    """Raise a LeaderError if something listens that cannot be asked: it may be initialised."""
    found = [f"{node.name}: {node.description}" for node in nodes if node.tls_mismatch]
    if found:
        kind = ServerUntrustedError if any(node.untrusted for node in nodes) else ServerAddressError
        raise kind("find out whether the servers are initialised", "; ".join(found))


def no_server_error(nodes: Sequence[NodeStatus]) -> LeaderError:
    """The error if no new server answers."""
    why = ", ".join(f"{node.name}: {node.description}" for node in nodes)
    hint = "start the new servers, with empty data folders, and check their addresses"
    return LeaderError("find a server that is not initialised", why, hint=hint)


def sort_nodes(nodes: Sequence[NodeStatus]) -> tuple[tuple[NodeStatus, ...], tuple[NodeStatus, ...]]:
    """The new nodes, and the addresses without one.

    A host with IPv4 and IPv6 addresses is one node, so only one family of each address counts. Of
    several spellings of an address, the first one counts.
    """
    new = [node for node in nodes if node.state is NodeState.NOT_INITIALISED]
    on_ipv4 = {node.address for node in new if ":" not in node.ip}
    on_ipv6 = {node.address for node in new} - on_ipv4
    by_place: dict[tuple[object, ...], NodeStatus] = {}
    for node in nodes:
        if node.address not in (on_ipv4 if ":" in node.ip else on_ipv6):
            by_place.setdefault((_place_of(node), node in new), node)
    counted = by_place.values()
    return tuple(node for node in counted if node in new), tuple(node for node in counted if node not in new)


def _place_of(node: NodeStatus) -> tuple[object, ...]:
    """The same value for all spellings of a node's address.

    Two names of one IP address stay apart, since a proxy may serve several nodes by name.
    """
    host, port, path = parse_address(node.address).place
    return (node.ip if node.ip and host == "localhost" else host), node.ip, port, path


def without_aliases(proposal: InitProposal, answers: Sequence[NodeStatus]) -> InitProposal:
    """The proposal without further addresses of the first node. `answers` are those of its new nodes.

    New servers all answer alike. Once the first one leads, no other one can answer as that leader.
    """
    first, *others = proposal.new_nodes
    leader, *responses = answers
    aliases = [
        node
        for node, response in zip(others, responses, strict=True)
        if response.state is NodeState.ACTIVE
        and leader.state is NodeState.ACTIVE
        and response.cluster_id == leader.cluster_id
    ]
    warnings = (f"{node.name} reaches the same server as {first.name}, so it is skipped" for node in aliases)
    return replace(
        proposal,
        new_nodes=tuple(node for node in proposal.new_nodes if node not in aliases),
        warnings=(*proposal.warnings, *warnings),
    )


def check_node(node: NodeStatus, inventory: Inventory, seal: Seal) -> None:
    """Raise if the node's storage or seal cannot take the backup."""
    doing = f"restore into {node.name}"
    if node.storage_type not in ("", "raft"):
        hint = f'{UNCHANGED}; give the server a storage "raft" stanza, and start it again'
        raise NoSnapshotsError(doing, f"its storage is {node.storage_type}, and not Raft", hint=hint)
    if node.seal_type != seal.type:
        why = f"the backup's seal is {inventory.seal_in_words}, the server's is {node.seal_type or 'unknown'}"
        cure = (
            f'give every server the seal "{seal.type}" stanza of the backup\'s cluster, with the same key'
            if seal.automatic
            else "remove the seal stanza from the configuration of every server"
        )
        raise OtherSealError(doing, why, hint=f"{UNCHANGED}; {cure}, and start them again")


def describe_risks(contents: Contents, seal: Seal, absent: Sequence[NodeStatus]) -> tuple[str, ...]:
    """The warnings about what cannot be checked before the restore."""
    members = contents.meta.servers
    named = ", ".join(server.address for server in members)
    warnings = [
        f"no server responds at {node.name} ({node.description}): it is skipped, although an initialised"
        " server may run there"
        for node in absent
    ]
    if members:
        warnings.append(
            f"the backup's cluster had {count_in_words(len(members), 'node')} ({named}): an old server that"
            " still runs must be out of reach of the new ones and of their clients"
        )
    if seal.automatic:
        warnings.append(
            f"the servers' {seal.type} seal cannot be checked in advance: without the backup's key, the"
            " server stays sealed"
        )
    return tuple(warnings)
