"""In-memory uninitialised servers that behave like the real ones in `tests/servers/restore/test_init.py`."""

from itertools import cycle

from bao_backup.core.errors.keys import KeysRefusedError
from bao_backup.core.errors.restore import RestoreRefusedError, RestoreUnknownError
from bao_backup.core.errors.server import LeaderLostError
from bao_backup.core.server.node_status import NodeStatus
from bao_backup.core.server.nodes import NodeState, Standby

THROWAWAY_KEYS, OLD_KEYS = (b"throwaway",), (b"old",)


class MemoryNode:
    """An in-memory `NewNode`.

    `data` is None until it is initialised, then "empty", "challenge" or "backup".
    """

    def __init__(self, servers, address):
        self.servers = servers
        self.address = address
        self.data = None
        self.state = NodeState.NOT_INITIALISED
        self.received_keys = []
        self.leaders_tried = set()
        #: Address -> the nodes that this node reaches there, in turn. None stands for no response.
        self.routes = {}
        #: The leader whose Raft challenge this node holds.
        self.challenger = None
        self.loads = 0
        #: Whether the node applies a snapshot that it has accepted, and whether it can reach a leader.
        self.applies = self.joins = True

    @property
    def is_active(self):
        """Whether the node is the leader."""
        return self.state is NodeState.ACTIVE

    def status(self):
        """Return the node's current status."""
        answers = self.state is not NodeState.UNREACHABLE
        return NodeStatus(
            address=self.address,
            state=self.state,
            description=self.state.value,
            initialized=self.data is not None if answers else None,
            cluster_id={"empty": "throwaway", "backup": "old"}.get(self.data, "") if self.is_active else "",
            version=self.servers.version,
            seal_type=self.servers.seal_type,
            storage_type=self.servers.storage_type,
        )

    def is_only_node_at_address(self):
        """Return True unless the servers are behind a load balancer."""
        with self.servers.call("is_only_node_at_address"):
            return not self.servers.balanced

    def initialize(self, seal):
        """Initialise the node. Returns throwaway unseal keys, or none for an automatic seal."""
        with self.servers.call("initialize"):
            self.data, self.state = "empty", NodeState.ACTIVE if seal.automatic else NodeState.SEALED
            return () if seal.automatic else THROWAWAY_KEYS

    def unseal(self, keys):
        """Record the keys and unseal the node. Raises KeysRefusedError if they do not fit its data."""
        with self.servers.call("unseal"):
            self.received_keys += keys
            if tuple(keys) != (THROWAWAY_KEYS if self.data == "empty" else OLD_KEYS):
                raise KeysRefusedError("unseal", "cipher: message authentication failed")
            self.state = NodeState.STANDBY if self.data == "challenge" else NodeState.ACTIVE
            return True

    def membership(self):
        """Return the first node's Raft id, its Raft address and the advertised API address."""
        with self.servers.call("membership"):
            return Standby(name="node0", address=self.servers.advertised, raft_address="node0:8201")

    def force_restore(self, chunks, size):
        """Load a snapshot. The node then seals itself, unless it has an automatic seal with the right key."""
        self.loads += 1
        with self.servers.call("load", lost=RestoreUnknownError):
            assert sum(map(len, chunks)) == size
            if self.applies:
                self.data = "backup"
            if self.servers.seal_type == "shamir" or not self.servers.has_seal_key:
                self.state = NodeState.SEALED

    def is_token_valid(self):
        """Return whether the initial root token is valid, which it is until the backup is applied."""
        with self.servers.call("is_token_valid"):
            return self.data == "empty"

    def join(self, leader_address):
        """Fetch a challenge from the leader at this address. Raises RestoreRefusedError if none responds."""
        self.leaders_tried.add(leader_address)
        with self.servers.call("join"):
            direct = next((node for node in self.servers.nodes if node.address == leader_address), None)
            leader = next(self.routes.get(leader_address, cycle([direct])))
            if not (self.joins and leader and leader.is_active):
                raise RestoreRefusedError(f"join {leader_address}", "failed to get raft challenge")
            self.data, self.state, self.challenger = "challenge", NodeState.SEALED, leader

    def interrupt(self):
        """Do nothing, since calls to an in-memory node never block."""


class MemoryServers:
    """An in-memory `NewServers`. `fault` runs before or after the call whose index is `fault_at`."""

    def __init__(self, count=3, seal_type="shamir"):
        self.nodes = [MemoryNode(self, f"https://node{number}:8200") for number in range(count)]
        self.seal_type, self.storage_type, self.version = seal_type, "raft", "2.4.4"
        self.balanced, self.has_seal_key = False, True
        #: The nodes' `api_addr`, and a map from such addresses to the node that the user's machine reaches.
        self.advertised, self.routes = "https://balancer:8200", {}
        self.calls = []
        self.fault, self.fault_at, self.fault_after = None, -1, False

    def fetch_statuses(self):
        """Return the status of each node."""
        return tuple(node.status() for node in self.nodes)

    def find_other_node(self, address, cluster_id):
        """Return the status at `address` as the user's machine sees it, or None if it has this cluster id."""
        reached = self.routes.get(address)
        status = reached.status() if reached else NodeStatus(address=address, state=NodeState.UNREACHABLE)
        return None if status.cluster_id == cluster_id else status

    def node(self, status):
        """Return the node that `status` describes."""
        return next(node for node in self.nodes if node.address == status.address)

    def call(self, name, lost=LeaderLostError):
        """Record a call, and return a context manager that injects the fault if it is due.

        `lost` is the error type that the call raises when its response is lost.
        """
        self.calls.append(name)
        return _Call(self, len(self.calls) - 1 == self.fault_at, lost)


class _Call:
    def __init__(self, servers, is_faulty, lost):
        self._servers, self._is_faulty, self._lost = servers, is_faulty, lost

    def __enter__(self):
        if self._is_faulty and not self._servers.fault_after:
            self._servers.fault(LeaderLostError)

    def __exit__(self, *_):
        if self._is_faulty and self._servers.fault_after:
            self._servers.fault(self._lost)
