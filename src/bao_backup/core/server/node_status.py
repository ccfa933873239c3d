"""The status that a node reports without a login, whether it is initialised or not."""

from bao_backup.core.server.nodes import NodeState, describe_address
from bao_backup.core.values import Value


class NodeStatus(Value, frozen=True, kw_only=True):
    """One node, at a configured address and one IP address of its host."""

    address: str
    ip: str = ""
    state: NodeState
    #: The state as text for display.
    description: str = ""
    #: None if no server has reported it.
    initialized: bool | None = None
    #: Whether something listens there, but cannot be queried with these TLS settings.
    tls_mismatch: bool = False
    #: Whether that is because its certificate fails verification.
    untrusted: bool = False
    #: Whether the server itself responds with an internal error.
    failing: bool = False
    version: str = ""
    #: "OpenBao" or "Vault". Empty if it is unknown.
    product: str = ""
    seal_type: str = ""
    storage_type: str = ""
    cluster_id: str = ""
    cluster_name: str = ""

    @property
    def name(self) -> str:
        """The address, with the IP address if its host is a name."""
        return describe_address(self.address, self.ip)

    @property
    def is_unsealed(self) -> bool:
        """Whether it is the leader or a standby."""
        return self.state in (NodeState.ACTIVE, NodeState.STANDBY)

    @property
    def awaits_restart(self) -> bool:
        """Whether a joining node with an automatic seal needs only the restarts that follow every restore.

        See docs/decisions/0035-restore-into-new-servers.md.
        """
        return self.state is NodeState.SEALED or self.failing
