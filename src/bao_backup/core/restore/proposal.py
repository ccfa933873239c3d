"""The proposal that a person confirms before a restore, and the result of a completed restore."""

from __future__ import annotations

from bao_backup.core.catalog.receipt import Receipt
from bao_backup.core.restore.compatibility import is_foreign, snapshot_version, unseal_keys_differ
from bao_backup.core.restore.preconditions import restore_path
from bao_backup.core.server.nodes import Leader, Node, StaleStandbys
from bao_backup.core.snapshot.contents import Contents, Seal
from bao_backup.core.storage.objects import Stored
from bao_backup.core.text import count_in_words, size_in_words, time_in_words
from bao_backup.core.values import Moment, Value

_RECOVERY = "the recovery keys are those from the time of the backup"
_UNKNOWN_SEAL_KEY = (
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
    #: Its location for people: "s3://bucket/key".
    location: str
    contents: Contents
    receipt: Receipt | None = None
    #: Whether the backup is an age file.
    encrypted: bool = False
    force: bool = False
    #: The addresses of all Raft members of the server. None if the login may not ask for them.
    members: tuple[str, ...] | None = None
    #: The key generation of the server's data. Empty if it is unknown.
    server_keys: str = ""
    #: Whether the backup is, or may be, from other nodes, and the server may accept it.
    of_other_nodes: bool = False
    #: The location of the safety backup: "s3://bucket/prefix". Empty: there is none.
    safety: str = ""
    #: The standbys that will need a restart. None if there are none, or if every server will need one.
    stale_standbys: StaleStandbys | None = None
    #: What a person should know before the confirmation.
    warnings: tuple[str, ...] = ()

    @property
    def other_keys(self) -> bool:
        """Whether the server will need other unseal keys than today's, as far as known."""
        inventory = self.contents.inventory
        if not self.force or (inventory.seal is not None and inventory.seal.automatic):
            return False
        return bool(self.server_keys and inventory.key_generation) and (
            self.server_keys != inventory.key_generation
        )

    @property
    def seals(self) -> bool:
        """Whether the restore may seal the server: it is forced, and the keys may differ."""
        return self.force and not self._same_keys

    @property
    def _same_keys(self) -> bool:
        return bool(self.server_keys) and self.server_keys == self.contents.inventory.key_generation

    @property
    def will_be_refused(self) -> bool:
        """Whether the server is certain to refuse the backup for its keys."""
        if self.force or self._same_keys:
            return False
        inventory = self.contents.inventory
        if inventory.seal is not None and inventory.seal.type != self.seal.type:
            return True
        return not self.seal.automatic and unseal_keys_differ(inventory, self.seal, self.receipt, self.leader)

    @property
    def nodes_in_words(self) -> str:
        """The number of overwritten nodes: all members, not only those with a given address."""
        asked = len(self.nodes)
        if self.members is None:
            return f"{count_in_words(asked, 'node')} given, cluster size unknown"
        known = len(self.members)
        return count_in_words(known, "node") + (f", of which {asked} given" if asked < known else "")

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
        """Name the keys that open the server afterwards. Without force, it refuses a backup of others."""
        if self._same_keys and not self.seal.automatic:
            return "unchanged: the current keys will still unseal the server"
        if self._same_keys:
            return f"unchanged: the current seal will still unseal the server; {_RECOVERY}"
        return self._keys_by_force() if self.force else self._keys_without_force()

    def _keys_by_force(self) -> str:
        inventory = self.contents.inventory
        if inventory.seal is None:
            return "the server will need the backup's keys; the backup does not say which seal it uses"
        if inventory.seal.automatic:
            same_kind = inventory.seal.type == self.seal.type
            today = _UNKNOWN_SEAL_KEY if same_kind else ", NOT the current one"
            return f"the server will need the backup's seal ({inventory.seal_in_words}){today}; {_RECOVERY}"
        of_backup = "the server will need the unseal keys from the time of the backup"
        if unseal_keys_differ(inventory, self.seal, self.receipt, self.leader):
            return f"{of_backup}, NOT the current {'seal' if self.seal.automatic else 'ones'}"
        return f"{of_backup}; they may differ from the current ones"

    def _keys_without_force(self) -> str:
        """What is known of keys that are not known to be today's. The server checks them itself."""
        inventory = self.contents.inventory
        if inventory.seal is not None and inventory.seal.type != self.seal.type:
            return f"the backup needs its own seal ({inventory.seal_in_words}): the server will refuse it"
        if self.seal.automatic:
            return f"the server refuses the backup unless the current seal has the backup's key; {_RECOVERY}"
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
        target = self.leader
        names = f" ({target.cluster_name})" if target.cluster_name else ""
        taken = self.receipt.taken if self.receipt else None
        since = f", taken {time_in_words(taken)}" if taken else ""
        size, index = size_in_words(self.contents.size), self.contents.meta.index
        safety = f"it is backed up first, to {self.safety}" if self.safety else "it is NOT backed up first"
        there = f"{target.address} leads {self.nodes_in_words}, version {target.version or 'unknown'}"
        what = f"{size}, Raft index {index}, version {self.version or 'unknown'}, verified"
        return (
            f"overwrites: {self.namespace}/{self.name}{names}, all of its data: {there}",
            f"with:       {self.location}{since}, {what}",
            f"before:     {safety}",
            f"keys:       {self.keys_in_words}",
            f"sent to:    {self.path}",
            *(f"warning:    {warning}" for warning in self.warnings),
        )


def seal_afterwards(proposal: Proposal) -> Seal:
    """The seal that opens the server after the restore."""
    return (proposal.contents.inventory.seal if proposal.force else None) or proposal.seal


def unseal_with(proposal: Proposal) -> str:
    """The keys that people must enter when a node starts after the restore. Empty: it unseals itself."""
    if seal_afterwards(proposal).automatic:
        return ""
    return "the unseal keys from the time of the backup" if proposal.seals else "the current unseal keys"


def ends_sealed(proposal: Proposal) -> bool:
    """Whether every server needs a restart: for another kind of seal, or another cluster's unseal keys."""
    seal = seal_afterwards(proposal)
    foreign = proposal.seals and not seal.automatic and is_foreign(proposal.receipt, proposal.leader)
    return foreign or seal.type != proposal.seal.type


class CompletedRestore(Value, frozen=True, kw_only=True):
    """A successful restore: a settled leader has the snapshot's data."""

    namespace: str
    name: str
    key: str
    size: int
    sha256: str
    #: Of the snapshot.
    raft_index: int
    raft_term: int
    #: The present leader.
    leader: Leader
    started: Moment
    finished: Moment
    #: The evidence: "holds 131 of the 132 records of the backup; ...".
    evidence: str = ""
    #: The key of the safety backup. Empty without one.
    safety_key: str = ""
    #: The next steps for a person. The commands of a step follow it, each on a line of its own.
    next_steps: tuple[str, ...] = ()
    warnings: tuple[str, ...] = ()
    #: The standbys that answer with old policies and mounts until they are restarted.
    stale_standbys: StaleStandbys | None = None
