"""How an address leads to the nodes of a cluster: to one node, or through a load balancer."""

from __future__ import annotations

from enum import StrEnum

from bao_backup.core.values import Value


class Balancing(StrEnum):
    """When an address chooses among several nodes."""

    #: Only one node answered.
    NONE = "none"
    #: A connection stays with its node, as with TCP passthrough.
    PER_CONNECTION = "connection"
    PER_REQUEST = "request"


class Route(Value, frozen=True, kw_only=True):
    """What repeated requests have shown about one address."""

    balancing: Balancing = Balancing.NONE
    #: The name that an HTTP proxy gives itself in the responses. Empty without one.
    proxy: str = ""
    #: The address that the leader advertises (`api_addr`), if it is another one. Empty if that is unknown.
    leader_address: str = ""
    #: Whether the leader advertises this very address.
    advertised: bool = False

    @property
    def direct(self) -> bool:
        """Whether nothing has shown a load balancer or a proxy."""
        return self.balancing is Balancing.NONE and not self.proxy

    def describe(self) -> str:
        """What the address is, for people."""
        if self.balancing is not Balancing.NONE:
            return f"a load balancer that picks a node for each {self.balancing}"
        if self.proxy:
            return f"a proxy or load balancer ({self.proxy}) behind which only one node answered"
        return "one node"
