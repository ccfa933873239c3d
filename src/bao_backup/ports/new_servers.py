"""The ports of a restore into servers that are not initialised yet."""

from collections.abc import Iterator, Sequence
from typing import Protocol

from bao_backup.core.server.node_status import NodeStatus
from bao_backup.core.server.nodes import Standby
from bao_backup.core.snapshot.contents import Seal


class NewNode(Protocol):
    """One node at one IP address. No call follows a redirect.

    Unless documented otherwise, methods raise LeaderLostError if the node does not respond,
    RestoreRefusedError if it rejects the request, and ServerUntrustedError.
    """

    def status(self) -> NodeStatus:
        """Fetch the node's current status. A node that does not respond is UNREACHABLE."""
        ...

    def is_only_node_at_address(self) -> bool:
        """Whether this address reaches only this node, unlike a load balancer. Call after `initialize`."""
        ...

    def initialize(self, seal: Seal) -> tuple[bytes, ...]:
        """Initialise the node with this seal's number of shares, and use its root token from now on.

        Returns enough unseal keys to open it; none for an automatic seal.
        """
        ...

    def unseal(self, keys: Sequence[bytes]) -> bool:
        """Send the keys, in place of any that were entered before. Returns whether the node is unsealed.

        A joining node stays sealed until it has the leader's data.
        Raises KeysRefusedError if the keys do not decrypt its data.
        """
        ...

    def membership(self) -> Standby:
        """Fetch the leader's Raft id, its Raft address, and the API address that it advertises."""
        ...

    def force_restore(self, chunks: Iterator[bytes], size: int) -> None:
        """Restore a snapshot of `size` bytes by force. Raises the errors of `Bao.restore`."""
        ...

    def is_token_valid(self) -> bool:
        """Whether the root token of `initialize` is still valid."""
        ...

    def join(self, leader_address: str) -> None:
        """Ask the node to join the cluster of this leader.

        With a Shamir seal it only fetches a challenge, which replaces any earlier one. `unseal` answers it.
        """
        ...

    def interrupt(self) -> None:
        """Abort the call in progress. Safe in any thread, and in a signal handler."""
        ...


class NewServers(Protocol):
    """The servers at the configured addresses."""

    def fetch_statuses(self) -> tuple[NodeStatus, ...]:
        """Fetch the status at each IP address of every address, in their order. Sends no secret."""
        ...

    def find_other_node(self, address: str, cluster_id: str) -> NodeStatus | None:
        """Return a status from `address` that lacks this cluster id, such as UNREACHABLE. Sends no secret.

        Returns None if, from this machine, only that cluster's leader responds there.
        """
        ...

    def node(self, status: NodeStatus) -> NewNode:
        """Return a client for the node that `status`, from `fetch_statuses`, describes."""
        ...
