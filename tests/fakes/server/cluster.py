"""A cluster in memory: nodes, tokens, and a snapshot archive as its state."""

import hashlib
import threading
from collections.abc import Callable, Iterable
from datetime import UTC, datetime

from bao_backup.core.server.nodes import NodeState
from bao_backup.core.snapshot.contents import Seal

RESTORE_PATH, FORCE_PATH = "sys/storage/raft/snapshot", "sys/storage/raft/snapshot-force"
MARKER_PATH = "sys/wrapping/wrap"


def _now() -> datetime:
    return datetime.now(UTC)


def _nothing(_: int) -> None:
    """Do nothing."""


class MemoryCluster:
    """Nodes, tokens, and the archive that they send. Safe for use by several threads.

    Tests set the behaviour of the next restore with the attributes below.

    Args:
        archive: returns the bytes of a snapshot for each call. A restored snapshot replaces it.
        addresses: the nodes' addresses. The first node is the leader.
    """

    def __init__(
        self,
        archive: Callable[[], Iterable[bytes]],
        addresses: tuple[str, ...] = ("https://bao-0.test:8200",),
        version: str = "2.4.4",
    ) -> None:
        self.archive = archive
        self.version = version
        self.cluster_id = "memory"
        #: The servers' clock, and whether they report its time.
        self.now: Callable[[], datetime] = _now
        self.tells_time = True
        self.seal = Seal(type="shamir", shares=1, threshold=1)
        self.states = dict.fromkeys(addresses, NodeState.STANDBY)
        self.states[addresses[0]] = NodeState.ACTIVE
        #: The valid tokens, and whether each may read snapshots.
        self.tokens: dict[str, bool] = {}
        #: Whether the credentials are valid, and whether they allow reading snapshots.
        self.accepts_login = True
        self.allows_snapshot = True
        #: The capabilities of every login, by path. None: a login may restore, but not query its
        #: capabilities.
        self.capabilities: dict[str, frozenset[str]] | None = {
            RESTORE_PATH: frozenset({"read", "update"}),
            FORCE_PATH: frozenset({"update"}),
            MARKER_PATH: frozenset({"update"}),
        }
        #: The markers in the data. A restore removes them, since the snapshot predates them.
        self.markers: set[str] = set()

        # --- the behaviour of restores
        #: Whether the snapshot has other keys: then it is refused without force, and with force it seals all
        #: nodes.
        self.keys_differ = False
        #: The status and message with which the server refuses the snapshot. Empty to accept it.
        self.refuses = ""
        #: The number of calls (`nodes`, `seal`) until an accepted snapshot is applied.
        self.looks_until_applied = 2
        #: The leader's state until then. Vault does not respond. With ACTIVE the leader still shows the old
        #: data, as OpenBao does, and as any server does for a moment after its response.
        self.while_applying = NodeState.UNREACHABLE
        #: False: the accepted snapshot is lost, as if the leader failed before it applied it.
        self.applies = True
        #: How many times a login's token may be used; 0 for any number.
        self.token_uses = 0
        #: Whether a token may look itself up, and list the members.
        self.allows_lookup = True
        #: Whether the snapshot predates the current tokens, so that a restore invalidates them.
        self.forgets_tokens = False
        #: Whether the restored data accepts the credentials. None leaves `accepts_login` unchanged.
        self.restored_accepts_login: bool | None = None
        #: Called with the number of each poll after a snapshot was accepted, to simulate other events.
        self.on_look: Callable[[int], None] = _nothing
        #: The cluster id in the snapshot. None keeps the current id.
        self.restored_cluster_id: str | None = None

        #: How many times a snapshot was sent to the leader, successfully or not.
        self.submissions = 0
        #: SHA-256 of each archive that was applied, the newest last.
        self.applied: list[str] = []
        #: The Raft index that the nodes have applied.
        self.applied_index = 100
        #: The number of elections.
        self.elections = 1
        self._accepted: bytes | None = None
        self._looks_left = 0
        self._looks: int | None = None
        self._given = 0
        self._lock = threading.RLock()

    def elect(self, address: str) -> None:
        """Make this node the leader, or none for "". The former leader becomes a standby."""
        with self._lock:
            for each, state in self.states.items():
                if state is NodeState.ACTIVE:
                    self.states[each] = NodeState.STANDBY
            self.elections += 1
            if address:
                self.states[address] = NodeState.ACTIVE

    def set_all(self, state: NodeState) -> None:
        """Set the state of every node."""
        with self._lock:
            self.states = dict.fromkeys(self.states, state)

    @property
    def leader_address(self) -> str:
        """The address of the active node. Empty if there is none."""
        return next((each for each, state in self.states.items() if state is NodeState.ACTIVE), "")

    def leads(self, address: str) -> bool:
        """Whether this node is the active one now."""
        return self.states.get(address) is NodeState.ACTIVE

    def grant(self) -> str:
        """Create a token."""
        with self._lock:
            self._given += 1
            token = f"token-{self._given}"
            self.tokens[token] = self.allows_snapshot
            return token

    # --- a restore -----------------------------------------------------------------------------

    def may(self, path: str) -> bool:
        """Whether logins may write to this path."""
        given = frozenset({"root"}) if self.capabilities is None else self.capabilities.get(path, frozenset())
        return not given.isdisjoint({"update", "root"})

    def accept(self, body: bytes) -> None:
        """Accept a complete snapshot. It is applied after some further calls."""
        with self._lock:
            self._accepted, self._looks_left = body, self.looks_until_applied
            self._looks = 0
            self._settle_when_due()

    def drop(self) -> None:
        """Lose an accepted snapshot, as if the leader failed before it applied it."""
        with self._lock:
            self._accepted = None

    @property
    def applying(self) -> bool:
        """Whether an accepted snapshot is not applied yet."""
        return self._accepted is not None

    def look(self) -> None:
        """Count a poll, and apply the accepted snapshot if it is due."""
        with self._lock:
            self._looks_left -= 1
            if self._looks is not None:
                self._looks += 1
                self.on_look(self._looks)
            self._settle_when_due()

    def reported_state(self, address: str) -> NodeState:
        """The state that a node reports now."""
        with self._lock:
            state = self.states.get(address, NodeState.UNREACHABLE)
            return self.while_applying if self.applying and state is NodeState.ACTIVE else state

    def _settle_when_due(self) -> None:
        if self._accepted is None or self._looks_left > 0:
            return
        body, self._accepted = self._accepted, None
        if not self.applies:
            return
        self.archive = lambda: [body]
        self.applied.append(hashlib.sha256(body).hexdigest())
        self.applied_index += 2
        self.markers.clear()
        if self.forgets_tokens:
            self.tokens.clear()
        if self.restored_accepts_login is not None:
            self.accepts_login = self.restored_accepts_login
        if self.restored_cluster_id is not None:
            self.cluster_id = self.restored_cluster_id
        if self.keys_differ:
            self.set_all(NodeState.SEALED)
