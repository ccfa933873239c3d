"""Checks and plans a restore into new servers, before any of them is changed."""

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
from bao_backup.core.formatting import format_count, format_size
from bao_backup.core.restore.proposal import UNDONE_CHANGES, CompletedRestore, Proposal, describe_backup
from bao_backup.core.server.client_tls import ClientTls
from bao_backup.core.server.connection import parse_address
from bao_backup.core.server.node_status import NodeStatus
from bao_backup.core.server.nodes import NodeState, Standby
from bao_backup.core.snapshot.contents import Contents, Inventory, Seal

UNCHANGED_HINT = "nothing was changed"
_INIT_ACTION = "initialise a new cluster"


class InitProposal(Proposal, frozen=True, kw_only=True):
    """A verified backup, and the new servers that would get it. Nothing was changed yet.

    `leader` is the node that would be initialised, and `seal` is the backup's.
    """

    #: The new nodes. The first one gets the backup, and the others join it.
    new_nodes: tuple[NodeStatus, ...]
    #: The given addresses at which no server responds.
    absent: tuple[NodeStatus, ...] = ()
    #: Whether unseal keys were given. They open the backup.
    has_keys: bool = False
    #: The TLS settings for printed commands.
    tls: ClientTls = ClientTls()
    #: Two of these settings, as the Python API offers them. Empty if there are none.
    ca_file: str = ""
    server_name: str = ""

    @property
    def keys_in_words(self) -> str:
        """A message that says which keys unseal the servers afterwards."""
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
        details = f"{format_size(self.contents.size)}, Raft index {self.contents.meta.index}"
        version = self.version or "unknown"
        return (
            f"initialises: {first.name}, version {first.version or 'unknown'}",
            *(f"joins it:    {node.name}" for node in others),
            f"with:        {describe_backup(self)}, {details}, version {version}, verified",
            f"undoes:      {UNDONE_CHANGES}",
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
    """Describe the unseal keys that a backup with this Shamir seal needs."""
    keys = "the unseal key" if seal.shares == 1 else f"{seal.threshold} of the {seal.shares} unseal keys"
    return f"{keys} from the time of the backup"


def require_backup_seal(inventory: Inventory, *, keys_given: bool) -> Seal:
    """Return the backup's seal, with which the server is to be initialised.

    Raises OtherSealError if it is unknown, and ConfigurationError if keys were given for an automatic seal.
    """
    seal = inventory.seal
    if seal is None:
        hint = f"{UNCHANGED_HINT}; initialise and unseal a server yourself, then restore with --force"
        raise OtherSealError(_INIT_ACTION, "the backup does not name its seal", hint=hint)
    if seal.automatic and keys_given:
        why = f"unseal keys are given, and the backup has an automatic seal ({inventory.seal_in_words})"
        raise ConfigurationError(_INIT_ACTION, why, hint="remove the keys: the servers unseal themselves")
    return seal


def check_none_initialized(nodes: Sequence[NodeStatus], seal: Seal, cluster_id: str) -> None:
    """Raise AlreadyInitializedError if a server is initialised: its cluster may still be alive.

    `seal` and `cluster_id` are the backup's. The id is empty if it is unknown.
    """
    problems = [f"{node.name} is initialised ({node.description})" for node in nodes if node.initialized]
    if not problems:
        return
    hint = AlreadyInitializedError.default_hint
    leaders = [node for node in nodes if node.state is NodeState.ACTIVE and node.cluster_id == cluster_id]
    if cluster_id and leaders:
        hint = _running_cluster_hint(leaders[0], nodes, seal)
    elif all(node.state is NodeState.SEALED for node in nodes if node.initialized):
        hint = (
            f"{UNCHANGED_HINT}; check the addresses, also in the document;"
            " if a sealed server has the data that you want, as after an earlier restore,"
            " unseal it, and let new nodes join it; if its retry_join has found a running cluster, unseal it"
            " only if it is to be a member there, never in a rehearsal; otherwise keep its data folder, and"
            " start the new servers with new folders, without that retry_join or an initialize block"
        )
    sealed = [node.name for node in nodes if node.state is NodeState.SEALED]
    if sealed and not seal.automatic:
        # A node that holds a challenge looks like any other sealed one.
        rejoin = (
            "a server that is not initialised after its restart must join again, at an address that leads"
            " to the right cluster from its own machine, and with an empty data folder if it refuses"
        )
        hint = f"{drop_challenge_step(sealed)}; {rejoin}; {hint}"
    raise AlreadyInitializedError(_INIT_ACTION, "; ".join(problems), hint=hint)


def drop_challenge_step(names: Sequence[str]) -> str:
    """Return the instruction to restart these nodes. A node keeps a Raft challenge only in memory."""
    return (
        f"restart {', '.join(names)} before anybody enters an unseal key there: --init may have left another"
        " cluster's Raft challenge, and unsealing would then join that cluster"
    )


def _running_cluster_hint(leader: NodeStatus, nodes: Sequence[NodeStatus], seal: Seal) -> str:
    """Return the next steps for when the backup's cluster is already running.

    This happens if one node was replaced, or a restore was interrupted.
    """

    def names(state: NodeState) -> str:
        return ", ".join(node.name for node in nodes if node.state is state)

    steps = [
        UNCHANGED_HINT,
        f"{leader.name} already leads the backup's cluster, which has survived or was restored earlier",
        "for a rehearsal, leave that cluster alone: name only the copy's servers, also in the document",
        "the remaining steps change that cluster, and are never for a rehearsal",
    ]
    if seal.automatic:
        steps.append(
            f"if --init has just restored it, restart every unsealed server once, and {leader.name} last"
        )
    elif sealed := names(NodeState.SEALED):
        steps.append(f"unseal {sealed}")
    if uninitialized := names(NodeState.NOT_INITIALISED):
        unseal_step = "" if seal.automatic else ", and then unseal"
        steps.append(f"join {uninitialized} to it, by retry_join or `operator raft join`{unseal_step}")
    steps.append("to roll its data back, restore without --init")
    return "; ".join(steps)


def check_no_tls_mismatch(nodes: Sequence[NodeStatus]) -> None:
    """Raise a LeaderError if TLS prevents querying a listening server, which may be initialised."""
    problems = [f"{node.name}: {node.description}" for node in nodes if node.tls_mismatch]
    if problems:
        error_class = ServerUntrustedError if any(node.untrusted for node in nodes) else ServerAddressError
        raise error_class("find out whether the servers are initialised", "; ".join(problems))


def no_server_error(nodes: Sequence[NodeStatus]) -> LeaderError:
    """Build the error for when no uninitialised server responds."""
    why = ", ".join(f"{node.name}: {node.description}" for node in nodes)
    hint = (
        "start the new servers, with empty data folders, and check their addresses, firewalls and network "
        "policies"
    )
    return LeaderError("find a server that is not initialised", why, hint=hint)


def split_new_and_absent(
    nodes: Sequence[NodeStatus],
) -> tuple[tuple[NodeStatus, ...], tuple[NodeStatus, ...]]:
    """Deduplicate `nodes`, and split them into the uninitialised ones and all others.

    A host with IPv4 and IPv6 addresses is one node, so only one address family is kept. Of several spellings
    of an address, the first is kept.
    """
    uninitialized = [node for node in nodes if node.state is NodeState.NOT_INITIALISED]
    on_ipv4 = {node.address for node in uninitialized if ":" not in node.ip}
    on_ipv6 = {node.address for node in uninitialized} - on_ipv4
    unique: dict[tuple[object, ...], NodeStatus] = {}
    for node in nodes:
        on_other_family = on_ipv4 if ":" in node.ip else on_ipv6
        if node.address not in on_other_family:
            unique.setdefault((_address_key(node), node in uninitialized), node)
    new_nodes = tuple(node for node in unique.values() if node in uninitialized)
    absent = tuple(node for node in unique.values() if node not in uninitialized)
    return new_nodes, absent


def _address_key(node: NodeStatus) -> tuple[object, ...]:
    """Return a key for deduplication, which is equal for all spellings of a node's address.

    Two host names of one IP address get different keys, since a proxy may serve several nodes by name.
    """
    host, port, path = parse_address(node.address).canonical
    if node.ip and host == "localhost":
        host = node.ip
    return host, node.ip, port, path


def without_aliases(proposal: InitProposal, statuses: Sequence[NodeStatus]) -> InitProposal:
    """Return the proposal without the nodes that are only other addresses of the first node.

    `statuses` are the current statuses of `proposal.new_nodes`. Uninitialised servers are indistinguishable,
    but once the first one leads, only its aliases respond as the leader of that cluster.
    """
    first, *others = proposal.new_nodes
    leader, *responses = statuses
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


def check_new_node(node: NodeStatus, inventory: Inventory, seal: Seal) -> None:
    """Raise if the node's storage or seal type is incompatible with the backup."""
    doing = f"restore into {node.name}"
    if node.storage_type not in ("", "raft"):
        hint = f'{UNCHANGED_HINT}; give every server a storage "raft" stanza, and start them again'
        raise NoSnapshotsError(doing, f"its storage is {node.storage_type}, and not Raft", hint=hint)
    if node.seal_type != seal.type:
        why = f"the backup's seal is {inventory.seal_in_words}, the server's is {node.seal_type or 'unknown'}"
        remedy = (
            f'give every server the seal "{seal.type}" stanza of the backup\'s cluster, with the same key'
            if seal.automatic
            else "remove the seal stanza from the configuration of every server"
        )
        raise OtherSealError(doing, why, hint=f"{UNCHANGED_HINT}; {remedy}, and start them again")


def describe_risks(contents: Contents, seal: Seal, absent: Sequence[NodeStatus]) -> tuple[str, ...]:
    """Return warnings about what cannot be checked before the restore."""
    members = contents.meta.servers
    names = ", ".join(server.address for server in members)
    warnings = [
        f"no server responds at {node.name} ({node.description}): it is skipped, although an initialised"
        " server may run there"
        for node in absent
    ]
    if members:
        warnings.append(
            f"the backup's cluster had {format_count(len(members), 'node')} ({names}): an old server that"
            " still runs must be out of reach of the new ones and of their clients"
        )
    if seal.automatic:
        warnings.append(
            f"the servers' {seal.type} seal cannot be checked in advance: without the backup's key, the"
            " server stays sealed"
        )
    return tuple(warnings)
