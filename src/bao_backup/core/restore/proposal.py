"""The proposal that the user confirms before a restore, and the result of a completed restore."""

from datetime import datetime

from bao_backup.core.catalog.receipt import Receipt
from bao_backup.core.formatting import format_count, format_size, format_time
from bao_backup.core.restore.compatibility import (
    has_automatic_seal,
    is_from_other_cluster,
    snapshot_version,
    unseal_keys_differ,
)
from bao_backup.core.restore.preconditions import restore_path
from bao_backup.core.server.nodes import Leader, Node, StaleStandbys
from bao_backup.core.snapshot.contents import UNKNOWN_SEAL, Contents, Seal
from bao_backup.core.storage.objects import Stored
from bao_backup.core.values import Moment, Value

#: A line of every plan. It is not a warning, since programs refuse a proposal that has one.
UNDONE_CHANGES = "every revocation, key rotation and password rotation since the backup"
_RECOVERY_KEYS_NOTE = "the recovery keys are those from the time of the backup"
_UNKNOWN_SEAL_KEY_NOTE = (
    "; if the current seal lacks that key, the server stays sealed, whereas without force it would refuse"
    " the backup"
)


class Proposal(Value, frozen=True, kw_only=True):
    """A verified backup, and the server that it would overwrite. Nothing was changed yet."""

    namespace: str
    name: str
    #: The server as it is now.
    leader: Leader
    nodes: tuple[Node, ...]
    seal: Seal
    #: The object: its key and size, and its ETag if the store has one.
    stored: Stored
    #: The object's location, for display: "s3://bucket/key".
    location: str
    contents: Contents
    receipt: Receipt | None = None
    #: Whether the backup is an age file.
    encrypted: bool = False
    force: bool = False
    #: The addresses of all Raft members of the server. None if the token may not list them.
    members: tuple[str, ...] | None = None
    #: The key generation of the server's data. Empty if it is unknown.
    server_keys: str = ""
    #: Whether the backup is, or may be, from other nodes, and the server may accept it.
    of_other_nodes: bool = False
    #: The location of the safety backup: "s3://bucket/prefix". Empty: there is none.
    safety: str = ""
    #: The standbys that will need a restart. None if there are none, or if every server will need one.
    stale_standbys: StaleStandbys | None = None
    #: Warnings to show before the user confirms.
    warnings: tuple[str, ...] = ()

    @property
    def other_keys(self) -> bool:
        """Whether the server is known to need different unseal keys after the restore."""
        inventory = self.contents.inventory
        if not self.force or has_automatic_seal(inventory):
            return False
        return bool(self.server_keys and inventory.key_generation) and (
            self.server_keys != inventory.key_generation
        )

    @property
    def seals(self) -> bool:
        """Whether the restore may seal the server: it is forced, and the keys may differ."""
        return self.force and not self._has_same_keys

    @property
    def _has_same_keys(self) -> bool:
        return bool(self.server_keys) and self.server_keys == self.contents.inventory.key_generation

    @property
    def will_be_refused(self) -> bool:
        """Whether the server is certain to reject the backup because it was sealed with other keys."""
        if self.force or self._has_same_keys:
            return False
        inventory = self.contents.inventory
        if inventory.seal is not None and inventory.seal.type != self.seal.type:
            return True
        return not self.seal.automatic and unseal_keys_differ(inventory, self.seal, self.receipt, self.leader)

    @property
    def nodes_in_words(self) -> str:
        """The number of nodes that the restore overwrites, as text: "3 nodes, of which 1 given".

        All Raft members count, including those whose addresses the user did not give.
        """
        configured = len(self.nodes)
        if self.members is None:
            return f"{format_count(configured, 'node')} given, cluster size unknown"
        text = format_count(len(self.members), "node")
        if configured < len(self.members):
            text += f", of which {configured} given"
        return text

    @property
    def path(self) -> str:
        """The API path that receives the snapshot: "sys/storage/raft/snapshot-force"."""
        return restore_path(force=self.force)

    @property
    def version(self) -> str:
        """The newest server version that the snapshot names; empty when it names none."""
        return snapshot_version(self.contents, self.receipt)

    @property
    def keys_in_words(self) -> str:
        """A message that says which keys unseal the server afterwards.

        Without force, the server rejects a backup that was sealed with other keys.
        """
        if self._has_same_keys and not self.seal.automatic:
            return "unchanged: the current keys will still unseal the server"
        if self._has_same_keys:
            return f"unchanged: the current seal will still unseal the server; {_RECOVERY_KEYS_NOTE}"
        return self._describe_keys_with_force() if self.force else self._describe_keys_without_force()

    def _describe_keys_with_force(self) -> str:
        inventory = self.contents.inventory
        if inventory.seal is None:
            return "the server will need the backup's keys; the backup does not say which seal it uses"
        if inventory.seal.automatic:
            may_be_same_type = self.seal.type in (inventory.seal.type, UNKNOWN_SEAL)
            caveat = _UNKNOWN_SEAL_KEY_NOTE if may_be_same_type else ", NOT the current one"
            return (
                f"the server will need the backup's seal ({inventory.seal_in_words}){caveat}; "
                f"{_RECOVERY_KEYS_NOTE}"
            )
        message = "the server will need the unseal keys from the time of the backup"
        if unseal_keys_differ(inventory, self.seal, self.receipt, self.leader):
            return f"{message}, NOT the current {'seal' if self.seal.automatic else 'ones'}"
        return f"{message}; they may differ from the current ones"

    def _describe_keys_without_force(self) -> str:
        """Say whether the server will reject a backup whose keys may differ from the current ones."""
        inventory = self.contents.inventory
        if inventory.seal is not None and inventory.seal.type != self.seal.type:
            return f"the backup needs its own seal ({inventory.seal_in_words}): the server will refuse it"
        if self.seal.automatic:
            return (
                "the server refuses the backup unless the current seal has the backup's key; "
                f"{_RECOVERY_KEYS_NOTE}"
            )
        if unseal_keys_differ(inventory, self.seal, self.receipt, self.leader):
            return "the backup needs other unseal keys than the current ones: the server will refuse it"
        if self.server_keys and inventory.key_generation:
            return (
                "the keys have changed since the backup: after a rekey the server will refuse it; a"
                " rotation of the root key alone does no harm"
            )
        return "unknown: the server will refuse the backup unless it has the current unseal keys"

    def lines(self) -> tuple[str, ...]:
        """Describe the restore for a log, one fact per line, warnings last."""
        leader = self.leader
        cluster_name = f" ({leader.cluster_name})" if leader.cluster_name else ""
        size = format_size(self.contents.size)
        index = self.contents.meta.index
        safety = f"it is backed up first, to {self.safety}" if self.safety else "it is NOT backed up first"
        server = f"{leader.address} leads {self.nodes_in_words}, version {leader.version or 'unknown'}"
        details = f"{size}, Raft index {index}, version {self.version or 'unknown'}, verified"
        return (
            f"overwrites: {self.namespace}/{self.name}{cluster_name}, all of its data: {server}",
            f"with:       {describe_backup(self)}, {details}",
            f"undoes:     {UNDONE_CHANGES}",
            f"before:     {safety}",
            f"keys:       {self.keys_in_words}",
            f"sent to:    {self.path}",
            *(f"warning:    {warning}" for warning in self.warnings),
        )


def time_taken(proposal: Proposal) -> datetime | None:
    """Return when the backup was taken, or None if no receipt says so."""
    return proposal.receipt.taken if proposal.receipt else None


def describe_backup(proposal: Proposal) -> str:
    """Return the backup's location, and when it was taken if that is known."""
    taken = time_taken(proposal)
    return f"{proposal.location}, taken {format_time(taken)}" if taken else proposal.location


def seal_after_restore(proposal: Proposal) -> Seal:
    """Return the seal that opens the server after the restore."""
    if proposal.force:
        return proposal.contents.inventory.seal or proposal.seal
    return proposal.seal


def describe_unseal_keys(proposal: Proposal) -> str:
    """Name the keys that unseal a node after the restore. Returns "" for an automatic seal."""
    if seal_after_restore(proposal).automatic:
        return ""
    return "the unseal keys from the time of the backup" if proposal.seals else "the current unseal keys"


def ends_sealed(proposal: Proposal) -> bool:
    """Whether the restore leaves every server in need of a restart.

    This is the case if the backup has another seal type, or another cluster's unseal keys.
    """
    seal = seal_after_restore(proposal)
    foreign_keys = (
        proposal.seals and not seal.automatic and is_from_other_cluster(proposal.receipt, proposal.leader)
    )
    return foreign_keys or seal.type != proposal.seal.type


class CompletedRestore(Value, frozen=True, kw_only=True):
    """A successful restore: a settled leader has the snapshot's data."""

    namespace: str
    name: str
    key: str
    size: int
    sha256: str
    #: The snapshot's Raft index and term.
    raft_index: int
    raft_term: int
    #: The leader after the restore.
    leader: Leader
    started: Moment
    finished: Moment
    #: The evidence: "holds 131 of the 132 records of the backup; ...".
    evidence: str = ""
    #: The key of the safety backup. Empty without one.
    safety_key: str = ""
    #: The remaining manual steps. The commands of a step follow it, each on a line of its own.
    next_steps: tuple[str, ...] = ()
    warnings: tuple[str, ...] = ()
    #: The standbys that serve old policies and mounts until they are restarted.
    stale_standbys: StaleStandbys | None = None
