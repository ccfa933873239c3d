"""The one way to a live cluster: connections whose calls are answered from the leader's data.

Behind a load balancer, a standby or a removed node may answer a read from its own, older data. A snapshot is
checked by its Raft index instead (`snapshot/checked.py`).
"""

from __future__ import annotations

import ssl
from base64 import b64encode
from collections.abc import Callable
from dataclasses import dataclass, field

import msgspec

from bao_backup.adapters.openbao.connection import ServerAddress, ServerConnection, sleep, tls_context
from bao_backup.adapters.openbao.leader import find_leader, resolve
from bao_backup.adapters.openbao.route import SAMPLES, find_route, sample_health
from bao_backup.core.documents.auth import ServerAccess
from bao_backup.core.errors.base import BaoBackupError
from bao_backup.core.errors.server import LeaderError, LeaderLostError
from bao_backup.core.server.connection import parse_address
from bao_backup.core.server.nodes import Leader
from bao_backup.core.server.routes import Balancing, Route, StandbyReads, standby_reads

#: A Raft index that no node has reached.
_UNREACHED = str(2**63 - 1)
#: The status of `sys/health` on a standby, and on a performance standby of Vault Enterprise.
_STANDBY, _PERFORMANCE_STANDBY = 429, 473


@dataclass
class LeaderSession:
    """A leader at the address at which it was found."""

    leader: Leader
    settings: ServerAccess
    context: ssl.SSLContext
    #: Waits for a rate limit. It may raise to end the call.
    pause: Callable[[float, str], None] = sleep
    on_handshake: Callable[[ssl.SSLSocket], None] = lambda _: None
    #: What is known about addresses. Sessions with one cluster may share it.
    routes: dict[ServerAddress, Route] = field(default_factory=dict)

    def __post_init__(self) -> None:
        self.address = ServerAddress(parse_address(self.leader.address), self.leader.ip)
        self._reads = standby_reads(self.leader)
        self._always_checked = False
        #: The headers that make a standby forward a call.
        self.forwarding: dict[str, str] = {}
        if self._reads is StandbyReads.UNLESS_BEHIND and self.leader.cluster_id:
            index = msgspec.json.encode({"cluster": self.leader.cluster_id, "value": _UNREACHED})
            self.forwarding["X-Vault-Index"] = b64encode(index).decode()
            self.forwarding["X-Vault-Inconsistent"] = "forward-active-node"

    @classmethod
    def certain(cls, settings: ServerAccess) -> LeaderSession:
        """A session in which no other node's data can answer, at the first address that allows one.

        Raises UncertainNodeError if none does, and as `find_leader` and `route`.
        """
        context, endpoints = tls_context(settings), settings.connection.endpoints
        session = cls(find_leader(endpoints, settings, context, resolve), settings, context)
        while not session._shuts_out_standbys():
            endpoints = tuple(each for each in endpoints if each.address != session.leader.address)
            try:
                session = cls(find_leader(endpoints, settings, context, resolve), settings, context)
            except LeaderError:
                raise session._uncertain() from None
        return session

    def connect(self) -> ServerConnection:
        """A new connection. Its calls get the leader's data where the server or the known route allows."""
        connection = self._connect_to_any()
        known = self.routes.get(self.address, Route()).balancing
        connection.forwarding, connection.is_balanced = self.forwarding, self.is_balanced
        connection.to_leader = self._always_checked or (
            known is Balancing.PER_CONNECTION and not self.leader.standby
        )
        return connection

    def route(self) -> Route:
        """Find out once what the address is. Raises LeaderLostError or LeaderError."""
        if self.address not in self.routes:
            self.routes[self.address] = find_route(self._connect_to_any)
        return self.routes[self.address]

    def is_balanced(self) -> bool:
        """Whether the leader and other nodes answer at this address."""
        try:
            return not self.leader.standby and self.route().balancing is not Balancing.NONE
        except LeaderLostError:
            return False  # the leader does not answer there, so asking again would not reach it

    def _shuts_out_standbys(self) -> bool:
        """Whether every call can be kept from a standby's data. A proxy may drop the headers, so try them."""
        alone = self.route().balancing is Balancing.NONE
        if self._reads is StandbyReads.NEVER:
            return True
        replies = sample_health(self._connect_to_any, 1 if alone else SAMPLES, self.forwarding)
        if self.forwarding and any(reply.status == 400 for reply in replies):
            self.forwarding.clear()
        serving = _PERFORMANCE_STANDBY if self._reads is StandbyReads.SOME else _STANDBY
        seen = any(reply.status == serving and "sealed" in reply.decode() for reply in replies)
        if not seen and (self.forwarding or self._reads is StandbyReads.SOME):
            return True
        self._always_checked = True  # also a single node may lose its leadership while somebody is asked
        return self.route().balancing is not Balancing.PER_REQUEST

    def _uncertain(self) -> BaoBackupError:
        from bao_backup.core.errors.restore import UncertainNodeError  # noqa: PLC0415 - no backup loads it

        route = self.route()
        why = f"the address is {route.describe()}, and a standby behind it may return stale data"
        own = f": it advertises {route.leader_address}" if route.leader_address else ""
        hint = f"nothing was changed; pass the leader's own address with --to{own}"
        return UncertainNodeError(f"read the leader's data through {self.leader.address}", why, hint=hint)

    def _connect_to_any(self) -> ServerConnection:
        connection = ServerConnection(self.address, self.settings, self.context)
        connection.pause, connection.on_handshake = self.pause, self.on_handshake
        return connection
