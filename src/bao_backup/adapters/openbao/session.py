"""The single source of connections to a live cluster. Their requests are served from the leader's data.

Behind a load balancer, a standby or a removed node may serve a read from its own, older data. A snapshot is
checked by its Raft index instead (`snapshot/freshness.py`).
"""

import ssl
from base64 import b64encode
from collections.abc import Callable
from dataclasses import dataclass, field

import msgspec

from bao_backup.adapters.openbao.connection import ServerAddress, ServerConnection, sleep, tls_context
from bao_backup.adapters.openbao.leader import find_leader, resolve
from bao_backup.adapters.openbao.route import ROUTE_SAMPLES, detect_route, sample_health
from bao_backup.core.documents.auth import ServerAccess
from bao_backup.core.errors.base import BaoBackupError
from bao_backup.core.errors.server import SHARED_CERTIFICATE_HINT, LeaderError, LeaderLostError
from bao_backup.core.server.connection import parse_address
from bao_backup.core.server.nodes import Leader
from bao_backup.core.server.routes import Balancing, Route, StandbyReads, standby_reads

#: A Raft index that no node has reached.
_UNREACHABLE_INDEX = str(2**63 - 1)
#: The status of `sys/health` on a standby, and on a performance standby of Vault Enterprise.
_STANDBY_STATUS = 429
_PERFORMANCE_STANDBY_STATUS = 473


@dataclass
class LeaderSession:
    """Creates connections to the leader, at the address where it was found."""

    leader: Leader
    settings: ServerAccess
    context: ssl.SSLContext
    #: Waits after a rate limit. It may raise to abort the call.
    on_rate_limit: Callable[[float, str], None] = sleep
    on_handshake: Callable[[ssl.SSLSocket], None] = lambda _: None
    #: The cache of detected routes. Sessions with one cluster may share it.
    routes: dict[ServerAddress, Route] = field(default_factory=dict)

    def __post_init__(self) -> None:
        self.address = ServerAddress(parse_address(self.leader.address), self.leader.ip)
        self._standby_reads = standby_reads(self.leader)
        self._always_check_leader = False
        #: The headers that make a standby forward a call.
        self.forwarding_headers: dict[str, str] = {}
        if self._standby_reads is StandbyReads.UNLESS_BEHIND and self.leader.cluster_id:
            index = msgspec.json.encode({"cluster": self.leader.cluster_id, "value": _UNREACHABLE_INDEX})
            self.forwarding_headers["X-Vault-Index"] = b64encode(index).decode()
            self.forwarding_headers["X-Vault-Inconsistent"] = "forward-active-node"

    @classmethod
    def open_consistent(cls, settings: ServerAccess) -> LeaderSession:
        """Open a session that never reads a standby's data, at the first address that guarantees this.

        Raises UncertainNodeError if no address does, and the errors of `find_leader` and `route`.
        """
        context = tls_context(settings)
        endpoints = settings.connection.endpoints
        session = cls(find_leader(endpoints, settings, context, resolve), settings, context)
        while not session._try_exclude_standby_reads():
            endpoints = tuple(
                endpoint for endpoint in endpoints if endpoint.address != session.leader.address
            )
            try:
                session = cls(find_leader(endpoints, settings, context, resolve), settings, context)
            except LeaderError:
                raise session._uncertain_node_error() from None
        return session

    def connect(self) -> ServerConnection:
        """Create a connection that is steered to the leader, as far as the server and the route allow."""
        connection = self._connect_to_any()
        balancing = self.routes.get(self.address, Route()).balancing
        connection.forwarding_headers = self.forwarding_headers
        connection.is_balanced = self.is_balanced
        connection.must_reach_leader = self._always_check_leader or (
            balancing is Balancing.PER_CONNECTION and not self.leader.standby
        )
        return connection

    def route(self) -> Route:
        """Detect and cache how the address is routed. Raises LeaderLostError or LeaderError."""
        if self.address not in self.routes:
            self.routes[self.address] = detect_route(self._connect_to_any)
        return self.routes[self.address]

    def is_balanced(self) -> bool:
        """Whether both the leader and other nodes respond at this address."""
        try:
            return not self.leader.standby and self.route().balancing is not Balancing.NONE
        except LeaderLostError:
            return False  # the leader does not respond there, so a retry would not reach it

    def _try_exclude_standby_reads(self) -> bool:
        """Configure the session so that no request reads a standby's data, and return whether that worked.

        Nothing is needed if this server version's standbys serve no reads. Otherwise, health requests test
        whether a standby responds despite the forwarding headers, which a proxy may drop. If standby reads
        remain possible, each new connection is checked to reach the leader. That does not work with a load
        balancer that picks a node per request.
        """
        is_single_node = self.route().balancing is Balancing.NONE
        if self._standby_reads is StandbyReads.NEVER:
            return True
        responses = sample_health(
            self._connect_to_any, 1 if is_single_node else ROUTE_SAMPLES, self.forwarding_headers
        )
        if self.forwarding_headers and any(response.status == 400 for response in responses):
            self.forwarding_headers.clear()
        standby_status = (
            _PERFORMANCE_STANDBY_STATUS if self._standby_reads is StandbyReads.SOME else _STANDBY_STATUS
        )
        standby_responded = any(
            response.status == standby_status and "sealed" in response.decode() for response in responses
        )
        if not standby_responded and (self.forwarding_headers or self._standby_reads is StandbyReads.SOME):
            return True
        self._always_check_leader = True  # even a single node may lose leadership during a prompt
        return self.route().balancing is not Balancing.PER_REQUEST

    def _uncertain_node_error(self) -> BaoBackupError:
        from bao_backup.core.errors.restore import UncertainNodeError  # noqa: PLC0415 - no backup loads it

        route = self.route()
        why = f"the address is {route.describe()}, and a standby behind it may return stale data"
        advertised = f": it advertises {route.leader_address}" if route.leader_address else ""
        hint = (
            f"nothing was changed; pass the leader's own address with --to{advertised}; "
            f"{SHARED_CERTIFICATE_HINT}"
        )
        return UncertainNodeError(f"read the leader's data through {self.leader.address}", why, hint=hint)

    def _connect_to_any(self) -> ServerConnection:
        """Create a connection that is not steered to the leader, so any node at the address may respond."""
        connection = ServerConnection(self.address, self.settings, self.context)
        connection.on_rate_limit = self.on_rate_limit
        connection.on_handshake = self.on_handshake
        return connection
