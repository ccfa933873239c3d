"""The port `Bao` for a cluster in memory."""

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from datetime import datetime

from tests.fakes.server.cluster import FORCE_PATH, MARKER_PATH, RESTORE_PATH, MemoryCluster
from tests.fakes.server.fault import BaoFault, Method, happen
from tests.fakes.server.restore import MemoryRestore
from tests.fakes.server.snapshot import MemorySnapshot

from bao_backup.adapters.openbao.login import read_token
from bao_backup.core.documents.auth import ServerAccess
from bao_backup.core.errors.base import InternalError
from bao_backup.core.errors.restore import RestoreDeniedError, restore_denied_hint
from bao_backup.core.errors.server import LeaderError, LeaderLostError, LoginError, SnapshotDeniedError
from bao_backup.core.schedule.credential_expiry import Lifetimes
from bao_backup.core.server.auth_methods import AuthMethod, TokenInfo
from bao_backup.core.server.nodes import (
    Leader,
    Node,
    NodeResponse,
    NodeState,
    are_uninitialized,
    user_action_hint,
)
from bao_backup.core.server.routes import Route
from bao_backup.core.snapshot.contents import Seal

#: The descriptions of states whose name is not clear enough.
_DESCRIPTIONS = {NodeState.UNREACHABLE: "connection refused"}


class MemoryBao:
    """A client of a `MemoryCluster`. `calls` lists all calls in order, as (method, address).

    If `token` is given, it is used and never revoked. Otherwise each login obtains a new token.
    """

    def __init__(
        self,
        cluster: MemoryCluster,
        faults: Iterable[BaoFault] = (),
        *,
        token: str = "",
        stall_seconds: float = 60.0,
    ) -> None:
        self.cluster = cluster
        self._configured = token
        self.calls: list[tuple[Method, str]] = []
        self._faults = tuple(faults)
        self._stall_seconds = stall_seconds
        self._token = self._marker = ""
        #: The streams so far, the newest last.
        self.streams: list[MemorySnapshot] = []
        #: The restores so far, the newest last.
        self.restores: list[MemoryRestore] = []

    def set_rate_limit_handler(self, handler: Callable[[float, str], None]) -> None:
        """This cluster has no rate limit, so no call waits."""

    def route(self, leader: Leader) -> Route:
        """Return a direct route, since each address is a single node."""
        self._require_leader(f"determine whether {leader.address} is a single node", leader)
        return Route(advertised=True)

    def lifetimes(self) -> Lifetimes:
        """This cluster has no certificates, and its tokens do not expire."""
        return Lifetimes()

    def prefer_address(self, address: str) -> None:
        """Each node has one address, so their order does not matter."""

    def find_leader(self) -> Leader:
        """The active node. Raises LeaderError with the states of all nodes."""
        fault = self._begin("find_leader", "")
        states = {address: self.cluster.reported_state(address) for address in self.cluster.states}
        for address, state in states.items():
            if state is NodeState.ACTIVE:
                self._end(fault)
                return self._leader(address)
        details = ", ".join(
            f"{address}: {_DESCRIPTIONS.get(state, state)}" for address, state in states.items()
        )
        error = LeaderError(
            "find the active node of the cluster", details, hint=user_action_hint([*states.values()])
        )
        error.uninitialized = are_uninitialized(states.values())
        raise error

    def use_login(self, access: ServerAccess) -> None:
        """Switch to the token in `access`, or, for any other auth method, to the cluster's single login."""
        self._configured = read_token(access).value if access.auth.method is AuthMethod.TOKEN else ""

    def login(self, leader: Leader) -> None:
        """Obtain a token if the cluster accepts the login."""
        fault = self._begin("login", leader.address)
        if self._configured:
            self._token = self._configured
            self._end(fault)
            return
        doing = f"log in to {leader.address}"
        self._require_leader(doing, leader)
        if not self.cluster.accepts_login:
            raise LoginError(doing, "the server returned 400, invalid credentials")
        self._token = self.cluster.grant()
        self._end(fault)

    def snapshot(self, leader: Leader) -> MemorySnapshot:
        """Begin a snapshot if the token may read it."""
        fault = self._begin("snapshot", leader.address)
        doing = f"take a snapshot of {leader.address}"
        self._require_login(doing)
        self._require_leader(doing, leader)
        if not self.cluster.tokens.get(self._token, False):
            raise SnapshotDeniedError(doing, "the server returned 403, permission denied")
        stream = MemorySnapshot(self.cluster, leader.address, fault, self._stall_seconds)
        self.streams.append(stream)
        if fault is None or fault.after is None:
            self._end(fault)
        return stream

    def interrupt(self) -> None:
        """Abort a running restore. A snapshot call never blocks, so there is nothing else to abort."""
        if self.restores:
            self.restores[-1].interrupt()

    def revoke(self, leader: Leader) -> None:
        """Revoke the token."""
        token, self._token = self._token, ""
        fault = self._begin("revoke", leader.address)
        if not token or token == self._configured:
            return
        if not self.cluster.leads(leader.address):
            raise LoginError(
                f"revoke the login token at {leader.address}", "the server is no longer the leader"
            )
        self.cluster.tokens.pop(token, None)
        self._end(fault)

    def capabilities(self, leader: Leader, paths: Sequence[str]) -> Mapping[str, frozenset[str]] | None:
        """Return the login's capabilities for each path, or None if it may not query them."""
        fault = self._begin("capabilities", leader.address)
        doing = f"read the login's permissions from {leader.address}"
        self._require_login(doing)
        self._require_leader(doing, leader)
        given = self.cluster.capabilities
        self._end(fault)
        if given is None or self._token not in self.cluster.tokens:
            return None
        return {path: given.get(path, frozenset({"deny"})) for path in paths}

    def seal(self, leader: Leader) -> Seal:
        """The seal. Sealed nodes report it, too."""
        fault = self._begin("seal", leader.address)
        self.cluster.look()
        if self.cluster.reported_state(leader.address) is NodeState.UNREACHABLE:
            raise LeaderLostError(
                f"read the seal status of {leader.address}", _DESCRIPTIONS[NodeState.UNREACHABLE]
            )
        self._end(fault)
        return self.cluster.seal

    def server_time(self, leader: Leader) -> datetime | None:
        """The cluster's clock, in whole seconds."""
        fault = self._begin("server_time", leader.address)
        self._require_leader(f"read the clock of {leader.address}", leader)
        self._end(fault)
        return self.cluster.now().replace(microsecond=0) if self.cluster.tells_time else None

    def nodes(self) -> tuple[Node, ...]:
        """The states of all nodes."""
        fault = self._begin("nodes", "")
        self.cluster.look()
        found = tuple(self._node(address) for address in self.cluster.states)
        self._end(fault)
        return found

    def look_up_token(self, leader: Leader) -> TokenInfo:
        """Facts about the login's token."""
        fault = self._begin("look_up_token", leader.address)
        doing = f"look up the login token at {leader.address}"
        self._require_login(doing)
        self._require_leader(doing, leader)
        self._end(fault)
        if self._token not in self.cluster.tokens:
            return TokenInfo(valid=False)
        if not self.cluster.allows_lookup:
            return TokenInfo()
        return TokenInfo(valid=True, uses_left=self.cluster.token_uses or None)

    def write_marker(self, leader: Leader, seconds: float) -> float:
        """Write a marker with this lifetime."""
        fault = self._begin("write_marker", leader.address)
        doing = f"write a marker to {leader.address}"
        self._require_login(doing)
        self._require_leader(doing, leader)
        may = self._token in self.cluster.tokens and self.cluster.capabilities is not None
        may = may and self.cluster.may(MARKER_PATH)
        self._marker = f"marker-{len(self.calls)}" if may else ""
        if may:
            self.cluster.markers.add(self._marker)
        self._end(fault)
        return seconds if may else 0.0

    def has_marker(self, leader: Leader) -> bool:
        """Whether the cluster has the marker."""
        fault = self._begin("has_marker", leader.address)
        doing = f"look for the marker at {leader.address}"
        if not self._marker:
            raise InternalError(doing, "no marker was written")
        self._require_leader(doing, leader)
        self._end(fault)
        return self._marker in self.cluster.markers

    def members(self, leader: Leader) -> tuple[str, ...] | None:
        """One address for each node."""
        fault = self._begin("members", leader.address)
        doing = f"list the cluster members at {leader.address}"
        self._require_login(doing)
        self._require_leader(doing, leader)
        self._end(fault)
        is_allowed = self.cluster.allows_lookup and self._token in self.cluster.tokens
        return tuple(self.cluster.states) if is_allowed else None

    def read_without_forwarding(self, node: Leader, path: str, *, login: bool = True) -> NodeResponse:
        """Respond with 404 on the leader, which has no other paths, 307 on a standby, and else 503."""
        doing, state = f"read {path} at {node.address}", self.cluster.reported_state(node.address)
        if login:
            self._require_login(doing)
        if state is NodeState.UNREACHABLE:
            raise LeaderLostError(doing, _DESCRIPTIONS[state])
        return NodeResponse({NodeState.ACTIVE: 404, NodeState.STANDBY: 307}.get(state, 503), {})

    def restore(self, leader: Leader, chunks: Iterator[bytes], size: int, *, force: bool) -> None:
        """Send a snapshot. It is applied after some further calls."""
        try:
            fault = self._begin("restore", leader.address)
            doing = f"restore a snapshot to {leader.address}"
            self._require_login(doing)
            self._require_leader(doing, leader)
            path = FORCE_PATH if force else RESTORE_PATH
            if self._token not in self.cluster.tokens or not self.cluster.may(path):
                hint = restore_denied_hint(force=force)
                raise RestoreDeniedError(doing, "the server returned 403, permission denied", hint=hint)
            self.cluster.submissions += 1
            sending = MemoryRestore(self.cluster, leader.address, fault, self._stall_seconds, force=force)
            self.restores.append(sending)
            sending.run(chunks, size)
            if fault is not None and fault.lost_answer:
                sending.lost(fault)
        finally:
            _close(chunks)

    def _require_leader(self, doing: str, leader: Leader) -> None:
        state = self.cluster.reported_state(leader.address)
        if state is not NodeState.ACTIVE:
            raise LeaderLostError(doing, f"the server is not the leader: {_DESCRIPTIONS.get(state, state)}")

    def _require_login(self, doing: str) -> None:
        if not self._token:
            raise InternalError(doing, "not logged in")

    def _leader(self, address: str) -> Leader:
        return Leader(address=address, version=self.cluster.version, cluster_id=self.cluster.cluster_id)

    def _begin(self, method: Method, address: str) -> BaoFault | None:
        """Record the call and return its fault. A fault that is due before the call is triggered here."""
        self.calls.append((method, address))
        count = sum(each == method for each, _ in self.calls)
        for fault in self._faults:
            if fault.method == method and fault.call <= count < fault.call + fault.times:
                if fault.after is None and not fault.lost_answer:
                    happen(self.cluster, fault)
                return fault
        return None

    def _end(self, fault: BaoFault | None) -> None:
        if fault is not None and fault.lost_answer:
            happen(self.cluster, fault)

    def _node(self, address: str) -> Node:
        state = self.cluster.reported_state(address)
        active = state is NodeState.ACTIVE
        serves = state in (NodeState.ACTIVE, NodeState.STANDBY)
        return Node(
            address=address,
            state=state,
            description=_DESCRIPTIONS.get(state, state.value),
            leader=self._leader(address) if active else None,
            applied_index=self.cluster.applied_index if serves else 0,
            leadership=f"{address} since {self.cluster.elections}" if active else "",
            leader_address=self.cluster.leader_address
            if state in (NodeState.ACTIVE, NodeState.STANDBY)
            else "",
        )


def _close(chunks: Iterator[bytes]) -> None:
    """Close the source, if it can be closed."""
    close = getattr(chunks, "close", None)
    if close is not None:
        close()
