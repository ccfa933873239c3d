"""How an address routes to the nodes of a cluster: directly to one, or through a load balancer."""

import re
from enum import Enum, StrEnum, auto

from bao_backup.core.products import OPENBAO, VAULT
from bao_backup.core.server.nodes import Leader
from bao_backup.core.values import Value


class Balancing(StrEnum):
    """How often a load balancer at an address picks a node."""

    #: Only one node responded.
    NONE = "none"
    #: A connection stays with its node, as with TCP passthrough.
    PER_CONNECTION = "connection"
    PER_REQUEST = "request"


class Route(Value, frozen=True, kw_only=True):
    """How one address is routed, as observed from repeated requests."""

    balancing: Balancing = Balancing.NONE
    #: The name that an HTTP proxy gives itself in the responses. Empty without one.
    proxy: str = ""
    #: The address that the leader advertises (`api_addr`), if it differs from this one. Empty if unknown.
    leader_address: str = ""
    #: Whether the leader advertises this very address.
    advertised: bool = False

    @property
    def direct(self) -> bool:
        """Whether neither a load balancer nor a proxy was detected."""
        return self.balancing is Balancing.NONE and not self.proxy

    def describe(self) -> str:
        """Say whether the address is a load balancer, a proxy or one node."""
        if self.balancing is not Balancing.NONE:
            return f"a load balancer that picks a node for each {self.balancing}"
        if self.proxy:
            return f"a proxy or load balancer ({self.proxy}) behind which only one node responded"
        return "one node"


class StandbyReads(Enum):
    """When a standby serves a read from its own data instead of forwarding it to the leader."""

    NEVER = auto()
    #: If it is a performance standby.
    SOME = auto()
    #: Unless the request names a Raft index that it has not reached.
    UNLESS_BEHIND = auto()
    ALWAYS = auto()


def standby_reads(leader: Leader) -> StandbyReads:
    """Return when standbys of this product and version serve reads. Unknown servers get the worst case."""
    if leader.product == VAULT:
        return StandbyReads.SOME
    match = re.match(r"v?(\d{1,9})\.(\d{1,9})", leader.version)
    if leader.product != OPENBAO or match is None:
        return StandbyReads.ALWAYS
    release = int(match[1]), int(match[2])
    if release < (2, 5):
        return StandbyReads.NEVER
    return StandbyReads.ALWAYS if release < (2, 7) else StandbyReads.UNLESS_BEHIND
