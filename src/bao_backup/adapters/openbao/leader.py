"""Probes all addresses concurrently, to find the active node and the state of the others."""

import queue
import socket
import ssl
import threading
import time
from collections.abc import Callable, Container, Iterator, Sequence
from dataclasses import dataclass
from functools import partial

from msgspec.structs import replace

from bao_backup.adapters.openbao.calls import MAX_BALANCER_ATTEMPTS
from bao_backup.adapters.openbao.connection import NO_TLS_MESSAGE, ServerAddress
from bao_backup.adapters.openbao.health import ProbeResult, probe_health
from bao_backup.adapters.openbao.proxy import proxy_for
from bao_backup.core.documents.auth import ServerAccess
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.errors.server import LeaderError, ServerAddressError, ServerUntrustedError
from bao_backup.core.server.connection import Endpoint, parse_address, plain_http_hint
from bao_backup.core.server.nodes import (
    Leader,
    Node,
    NodeState,
    StandbyHint,
    are_uninitialized,
    no_leader_hint,
    user_action_hint,
)

_DOING = "find the active node of the cluster"
#: How often to probe an address at which only sealed or removed nodes, or a proxy, respond.
_MAX_UNHEALTHY_PROBES = 6


@dataclass(frozen=True, slots=True)
class _ResolvedAddresses:
    """An address, and the IP addresses that its host resolves to."""

    address: ServerAddress
    resolved: tuple[ServerAddress, ...]


_Reports = queue.SimpleQueue[_ResolvedAddresses | ProbeResult]
_Probe = Callable[[ServerAddress], ProbeResult]
#: Host and port -> the IP addresses, as text; raises OSError or UnicodeError.
Resolve = Callable[[str, int], Sequence[str]]


def resolve(host: str, port: int) -> list[str]:
    """Resolve `host` to its distinct IP addresses with the system's resolver."""
    entries = socket.getaddrinfo(host, port, type=socket.SOCK_STREAM)
    return list(dict.fromkeys(str(entry[4][0]) for entry in entries))


def find_leader(
    endpoints: Sequence[Endpoint], settings: ServerAccess, context: ssl.SSLContext, resolve: Resolve
) -> Leader:
    """Probe each IP address of every endpoint concurrently, and return the first active node.

    An address may be a load balancer, so it is probed repeatedly until a leader responds.

    Raises ServerUntrustedError if no address responded and at least one certificate did not verify,
    ServerAddressError if only another configuration helps, else LeaderError. Each error has the results of
    all addresses.
    """
    results: list[ProbeResult] = []
    search = _LeaderSearch(endpoints, settings, context, {NodeState.STANDBY})
    for result in probe_all(endpoints, settings, resolve, search.probe_address, 3 * settings.connect_seconds):
        if result.leader is not None:
            return result.leader
        results.append(result)
    results.sort(key=lambda result: endpoints.index(result.address.endpoint))
    raise _no_leader_error(results, endpoints, settings.standby_hint)


class _LeaderSearch:
    """One round of probes of all addresses. `probe_address` runs in a separate thread for each."""

    def __init__(
        self,
        endpoints: Sequence[Endpoint],
        settings: ServerAccess,
        context: ssl.SSLContext,
        detail_states: set[NodeState],
    ) -> None:
        self._endpoints = endpoints
        self._probe = partial(probe_health, settings=settings, context=context)
        self._detail_states = detail_states
        self._deadline = time.monotonic() + settings.connect_seconds
        self._leader_found = threading.Event()

    def probe_address(self, address: ServerAddress) -> ProbeResult:
        """Probe `address` repeatedly, since it may be a load balancer, until the leader responds there.

        Stops early if another thread has found the leader, or the time is up. Without a leader, returns the
        most informative result: preferably that of a standby, which can name its leader.
        """
        best = result = self._probe(address, detail_states=self._detail_states)
        attempts = 1
        while result.leader is None and attempts < self._max_attempts(best, address):
            if self._leader_found.is_set():
                break
            if time.monotonic() > self._deadline:
                # A node that hangs used up the time, so the leader may be behind this address after all.
                return best if result.state is NodeState.STANDBY else result
            # Once a standby has reported its details, skip `sys/leader` for further standbys. With two
            # requests per probe, a round-robin balancer could skip the leader every time.
            seen_states = {NodeState.STANDBY} if best.state is NodeState.STANDBY else set()
            result = self._probe(address, detail_states=self._detail_states - seen_states)
            attempts += 1
            if result.state in {NodeState.ACTIVE, NodeState.STANDBY} - seen_states:
                best = result
        if best.leader is not None:
            self._leader_found.set()
        return best

    def _max_attempts(self, result: ProbeResult, address: ServerAddress) -> int:
        """Return how often to probe `address`, which may be a load balancer, given its best result so far."""
        if result.state in (NodeState.SEALED, NodeState.OTHER) and not result.permanent:
            return _MAX_UNHEALTHY_PROBES
        others = [endpoint for endpoint in self._endpoints if endpoint != address.endpoint]
        if result.state is NodeState.STANDBY and (
            not result.leader_address or _reports_unlisted_leader(result, others)
        ):
            return MAX_BALANCER_ATTEMPTS
        return 1


def _no_leader_error(
    results: Sequence[ProbeResult], endpoints: Sequence[Endpoint], standby_hint: StandbyHint
) -> LeaderError:
    """Build the most specific error for probe results that include no active node."""
    why = ", ".join(f"{result.address}: {result.description}" for result in results)
    if any(result.untrusted for result in results) and not any(result.responded for result in results):
        return ServerUntrustedError(_DOING, why)
    if results and all(_reports_unlisted_leader(result, endpoints) for result in results):
        leader = results[0].leader_address
        return ServerAddressError(_DOING, f"{why}: the leader is {leader}", hint=standby_hint.format(leader))
    if results and all(result.description == NO_TLS_MESSAGE for result in results):
        addresses = ", ".join(endpoint.address for endpoint in endpoints)
        return ServerAddressError(_DOING, f"{addresses}: {NO_TLS_MESSAGE}", hint=plain_http_hint(endpoints))
    if results and all(result.permanent for result in results):
        return ServerAddressError(_DOING, why)
    standbys = [result for result in results if result.state is NodeState.STANDBY]
    action = user_action_hint([result.state for result in results])
    cause = no_leader_hint([standby.leader_address for standby in standbys], len(results))
    error = LeaderError(_DOING, why, hint=action or cause)
    error.raft_index = max((standby.applied_index for standby in standbys), default=0)
    error.refused = bool(results) and all(result.refused for result in results)
    error.uninitialized = are_uninitialized(result.state for result in results)
    return error


def _reports_unlisted_leader(result: ProbeResult, endpoints: Sequence[Endpoint]) -> bool:
    """Whether a standby names a leader with an address that is not configured."""
    if result.state is not NodeState.STANDBY or not result.leader_address:
        return False
    try:
        leader = parse_address(result.leader_address)
    except ConfigurationError:
        return False
    return leader.canonical not in {endpoint.canonical for endpoint in endpoints}


def find_nodes(
    endpoints: Sequence[Endpoint], settings: ServerAccess, context: ssl.SSLContext, resolve: Resolve
) -> tuple[Node, ...]:
    """Return the state at each IP address of every endpoint, in the order of `endpoints`."""
    search = _LeaderSearch(endpoints, settings, context, {NodeState.ACTIVE, NodeState.STANDBY})
    # The timeout is longer than in `find_leader`, because the leader also gets two requests here.
    results = list(
        probe_all(endpoints, settings, resolve, search.probe_address, 5 * settings.connect_seconds)
    )
    results.sort(key=lambda result: (endpoints.index(result.address.endpoint), result.address.ip))
    return tuple(
        Node(
            address=result.address.endpoint.address,
            ip=result.address.ip,
            state=result.state,
            description=result.description,
            leader=result.leader,
            applied_index=result.applied_index,
            leadership=result.leadership,
            leader_address=result.leader_address,
        )
        for result in results
    )


def deduplicate_leader(nodes: Sequence[Node], balancers: Container[str]) -> tuple[Node, ...]:
    """Report load balancers as standbys if the leader also responds at a direct address.

    Otherwise a balancer that reaches the leader would count as a second leader.
    """
    has_direct_leader = any(node.leader and node.address not in balancers for node in nodes)
    if not has_direct_leader:
        return tuple(nodes)
    return tuple(
        replace(node, state=NodeState.STANDBY, leader=None, leadership="", description="a load balancer")
        if node.leader and node.address in balancers
        else node
        for node in nodes
    )


def probe_all(
    endpoints: Sequence[Endpoint], settings: ServerAccess, resolve: Resolve, probe: _Probe, timeout: float
) -> Iterator[ProbeResult]:
    """Resolve and probe all endpoints concurrently, and yield the results as they arrive.

    Addresses without a result after `timeout` seconds are unreachable. The threads are daemons, so that a
    hanging resolver does not prevent the program from exiting.
    """
    reports: _Reports = queue.SimpleQueue()
    pending = {ServerAddress(endpoint) for endpoint in endpoints}
    for address in pending:
        if address.endpoint.socket or proxy_for(address.endpoint, settings):  # a proxy resolves the name
            reports.put(_ResolvedAddresses(address, (address,)))
        else:
            threading.Thread(target=_resolve_worker, args=(address, resolve, reports), daemon=True).start()
    deadline = time.monotonic() + timeout
    while pending:
        try:
            report = reports.get(timeout=max(0.0, deadline - time.monotonic()))
        except queue.Empty:
            break
        pending.discard(report.address)
        if isinstance(report, ProbeResult):
            yield report
            continue
        pending.update(report.resolved)
        for address in report.resolved:
            threading.Thread(target=_probe_worker, args=(address, probe, reports), daemon=True).start()
    for address in pending:
        yield ProbeResult(address, f"no response within {timeout:g} s")


def _probe_worker(address: ServerAddress, probe: _Probe, reports: _Reports) -> None:
    reports.put(probe(address))


def _resolve_worker(address: ServerAddress, resolve: Resolve, reports: _Reports) -> None:
    endpoint = address.endpoint
    try:
        ips = resolve(endpoint.host, endpoint.port)
    except OSError, UnicodeError:  # UnicodeError: not a valid DNS name
        reports.put(ProbeResult(address, "the host name does not resolve", permanent=True))
        return
    reports.put(_ResolvedAddresses(address, tuple(ServerAddress(endpoint, ip) for ip in ips)))
