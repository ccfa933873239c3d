"""The state of the development cluster: nodes, leader, tokens, policies, logins and secrets."""

import base64
import secrets
import threading
import uuid
from dataclasses import dataclass, fields
from datetime import UTC, datetime

from bao_backup.adapters.devserver.records import (
    Barrier,
    BarrierError,
    Content,
    Logins,
    Policy,
    Secret,
    open_records,
)

#: The version whose API the development server imitates.
VERSION = "2.4.4"
ROOT = "root"
SNAPSHOT_PATH = "sys/storage/raft/snapshot"
FORCE_PATH = "sys/storage/raft/snapshot-force"
TOKEN_SECONDS = 600

_DEFAULT_POLICY: Policy = {
    "sys/capabilities-self": ("update",),
    "auth/token/revoke-self": ("update",),
    "auth/token/lookup-self": ("read",),
    "sys/wrapping/wrap": ("update",),
}


@dataclass(slots=True)
class DevelopmentNode:
    """A member of the cluster."""

    name: str
    #: Its URL, once it has been started.
    address: str = ""
    running: bool = False
    sealed: bool = False


class DevelopmentCluster:
    """The state that the servers of one development cluster share.

    `padding` bytes of random records make snapshots larger; `level` is their compression.
    """

    def __init__(self, nodes: int = 1, *, initialised: bool = True, padding: int = 0, level: int = 6) -> None:
        self.lock = threading.RLock()
        self.nodes = [DevelopmentNode(f"node{number}") for number in range(nodes)]
        self.active: DevelopmentNode | None = None
        self.active_since = now()
        self.initialised = initialised
        self.padding = padding
        self.level = level
        self.term = 1
        self.index = 20
        self.name = f"development-{secrets.token_hex(4)}"
        self.id = str(uuid.uuid4())
        self.unseal_key = base64.b64encode(secrets.token_bytes(32)).decode()
        self.barrier = Barrier(base64.b64decode(self.unseal_key))
        self.policies: dict[str, Policy] = {
            "default": _DEFAULT_POLICY,
            "snapshot": {SNAPSHOT_PATH: ("read",)},
            "restore": {
                SNAPSHOT_PATH: ("read", "update"),
                FORCE_PATH: ("update",),
                "sys/storage/raft/configuration": ("read",),
            },
        }
        self.tokens: dict[str, tuple[str, ...]] = {}
        #: Response-wrapping tokens. They never expire here, and no snapshot holds them.
        self.markers: set[str] = set()
        self.root_token = self.grant((ROOT,))
        self.logins = Logins(
            users={"backup": secrets.token_urlsafe(12), "restore": secrets.token_urlsafe(12)},
            app_roles={str(uuid.uuid4()): str(uuid.uuid4())},
            jwts={"jwt-operator": {}, "kubernetes": {}},
        )
        self.secrets: dict[str, Secret] = {}
        #: How many restore requests it received, successful or not.
        self.submissions = 0
        #: How long the leader does not respond while it applies a snapshot. A real one: over 5 s.
        self.apply_seconds = 0.0
        #: Cleared while a snapshot is applied.
        self.settled = threading.Event()
        self.settled.set()
        #: A state that was restored by force. Only the unseal key from the time of its snapshot opens it.
        self.foreign_records: dict[bytes, bytes] = {}

    # --- leadership ----------------------------------------------------------------------------

    def start(self, node: DevelopmentNode, address: str) -> None:
        """Start a node. It is unsealed, as with an automatic seal."""
        with self.lock:
            node.address = address
            node.running = True
            node.sealed = not self.initialised
            self._elect()

    def stop(self, node: DevelopmentNode) -> None:
        """Stop a node."""
        with self.lock:
            node.running = False
            self._elect()

    def seal(self, node: DevelopmentNode) -> None:
        """Seal a node."""
        with self.lock:
            node.sealed = True
            self._elect()

    def unseal(self, node: DevelopmentNode, key: str) -> bool:
        """Unseal a node. Returns False for a wrong key."""
        with self.lock:
            if self.foreign_records:
                return self._unseal_foreign(node, key)
            if not secrets.compare_digest(key.encode(), self.unseal_key.encode()):
                return False
            node.sealed = False
            self._elect()
            return True

    def _unseal_foreign(self, node: DevelopmentNode, key: str) -> bool:
        """Unseal the node after a forced restore of a snapshot that has another unseal key.

        If `key` decrypts the restored records, it becomes the cluster's unseal key. Otherwise returns False.
        """
        try:
            barrier = Barrier(base64.b64decode(key, validate=True))
            content = open_records(barrier, self.foreign_records)
        except BarrierError, ValueError:
            return False
        self.unseal_key = key
        self.barrier = barrier
        self.foreign_records = {}
        self.replace(content)
        return self.unseal(node, key)

    def initialise(self) -> None:
        """Make an uninitialised cluster ready; its nodes stay sealed."""
        with self.lock:
            self.initialised = True

    def step_down(self) -> None:
        """Give the leadership to another node. A single node keeps it."""
        with self.lock:
            previous = self.active
            self.active = None
            self._elect(previous=previous)

    def _elect(self, previous: DevelopmentNode | None = None) -> None:
        """Choose a leader if a majority of nodes is unsealed, as in Raft. A valid leader keeps the role.

        `previous` is a leader that has just stepped down. It is only chosen again if no other node can lead.
        """
        candidates = [node for node in self.nodes if self._may_lead(node)]
        if 2 * len(candidates) <= len(self.nodes):
            candidates = []
        if self.active in candidates:
            return
        others = [node for node in candidates if node is not previous]
        self.active = next(iter(others or candidates), None)
        self.term += 1
        self.active_since = now()

    @staticmethod
    def _may_lead(node: DevelopmentNode) -> bool:
        return node.running and not node.sealed

    def leads(self, node: DevelopmentNode, term: int) -> bool:
        """Whether this node leads, and has done so since that term began."""
        with self.lock:
            return self.active is node and self.term == term

    # --- tokens --------------------------------------------------------------------------------

    def grant(self, policies: tuple[str, ...]) -> str:
        """Issue a token with these policies."""
        token = f"s.{secrets.token_urlsafe(18).replace('-', 'a').replace('_', 'b')}"
        with self.lock:
            self.tokens[token] = policies
        return token

    def revoke(self, token: str) -> None:
        """Revoke a token."""
        with self.lock:
            self.tokens.pop(token, None)

    def capabilities(self, token: str, path: str) -> set[str] | None:
        """Return the capabilities of a token on a path, or None for an unknown token."""
        policies = self.tokens.get(token)
        if policies is None:
            return None
        if ROOT in policies:
            return {"root"}
        rules = [rule for name in policies for rule in self.policies.get(name, {}).items()]
        granted: set[str] = set()
        for pattern, capabilities in rules:
            if pattern == path or (pattern.endswith("*") and path.startswith(pattern[:-1])):
                granted.update(capabilities)
        return granted

    # --- snapshots -----------------------------------------------------------------------------

    @property
    def content(self) -> Content:
        """The data for a snapshot."""
        return Content(
            id=self.id,
            name=self.name,
            root_token=self.root_token,
            tokens=self.tokens,
            policies=self.policies,
            logins=self.logins,
            secrets=self.secrets,
        )

    def replace(self, content: Content) -> None:
        """Replace all data by this content."""
        with self.lock:
            for content_field in fields(Content):
                setattr(self, content_field.name, getattr(content, content_field.name))
            self.markers.clear()

    def load_foreign_records(self, records: dict[bytes, bytes]) -> None:
        """Load records that another unseal key sealed. All nodes stay sealed until that key is provided."""
        with self.lock:
            self.foreign_records = records
            for node in self.nodes:
                self.seal(node)

    # --- secrets -------------------------------------------------------------------------------

    def write(self, path: str, data: dict[str, object]) -> Secret:
        """Write a secret."""
        with self.lock:
            self.index += 1
            previous = self.secrets.get(path)
            self.secrets[path] = Secret(data, previous.version + 1 if previous else 1, now())
            return self.secrets[path]


def now() -> str:
    """Return the current time in the server's format."""
    return datetime.now(UTC).strftime("%Y-%m-%dT%H:%M:%S.%fZ")
