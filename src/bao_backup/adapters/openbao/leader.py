"""Asks all addresses at once for their state, to find the active node and the others."""

from __future__ import annotations

import queue
import socket
import ssl
import threading
import time
from collections.abc import Callable, Container, Iterator, Sequence
from dataclasses import dataclass
from functools import partial

from msgspec.structs import replace

from bao_backup.adapters.openbao.calls import NODES_BEHIND_AN_ADDRESS
from bao_backup.adapters.openbao.connection import NO_TLS, ServerAddress
from bao_backup.adapters.openbao.health import HealthAnswer, probe_health
from bao_backup.adapters.openbao.proxy import proxy_for
from bao_backup.core.documents.auth import ServerAccess
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.errors.server import LeaderError, ServerAddressError, ServerUntrustedError
from bao_backup.core.server.connection import Endpoint, parse_address, plain_http_hint
from bao_backup.core.server.nodes import (
    LOST_QUORUM,
    Leader,
    Node,
    NodeState,
    are_uninitialized,
    required_action,
    suggest_cause,
)

_DOING = "find the active node of the cluster"
#: After so many answers of sealed or removed nodes, or of a proxy, an address counts as such.
_UNFIT_IN_A_ROW = 6


@dataclass(frozen=True, slots=True)
class _ResolvedAddresses:
    """Resolves the host of an address to its IP addresses."""

    address: ServerAddress
    found: tuple[ServerAddress, ...]


_Reports = queue.SimpleQueue[_ResolvedAddresses | HealthAnswer]
_Ask = Callable[[ServerAddress], HealthAnswer]
#: Host and port -> the IP addresses, as text; raises OSError or UnicodeError.
Resolve = Callable[[str, int], Sequence[str]]


def resolve(host: str, port: int) -> list[str]:
    """Ask the system's resolver."""
    found = socket.getaddrinfo(host, port, type=socket.SOCK_STREAM)
    return list(dict.fromkeys(str(entry[4][0]) for entry in found))


def find_leader(
    endpoints: Sequence[Endpoint], settings: ServerAccess, context: ssl.SSLContext, resolve: Resolve
) -> Leader:
    """Ask every address, and each of its IP addresses, at the same time. Returns the first active node.

    An address may be a load balancer, so it is asked again while no leader has answered.

    Raises ServerUntrustedError if no address responded and at least one certificate did not verify,
    ServerAddressError if only another configuration helps, else LeaderError. Each error has the results of
    all addresses.
    """
    answers: list[HealthAnswer] = []
    search = _Search(endpoints, settings, context, {NodeState.STANDBY})
    for answer in ask_all(endpoints, settings, resolve, search.ask, 3 * settings.connect_seconds):
        if answer.leader is not None:
            return answer.leader
        answers.append(answer)
    answers.sort(key=lambda answer: endpoints.index(answer.address.endpoint))
    raise _judge(answers, endpoints)


class _Search:
    """One round of questions to all addresses, each from its own thread."""

    def __init__(
        self,
        endpoints: Sequence[Endpoint],
        settings: ServerAccess,
        context: ssl.SSLContext,
        details_of: set[NodeState],
    ) -> None:
        self._endpoints = endpoints
        self._probe = partial(probe_health, settings=settings, context=context)
        self._details_of = details_of
        self._end = time.monotonic() + settings.connect_seconds
        self._found = threading.Event()

    def ask(self, address: ServerAddress) -> HealthAnswer:
        """The leader's answer if it is behind this address, else the most telling one of another node."""
        best = answer = self._probe(address, details_of=self._details_of)
        attempts = 1
        while answer.leader is None and attempts < self._attempts(best, address):
            if self._found.is_set():
                break
            if time.monotonic() > self._end:
                # A node that hangs used up the time, so the leader may be behind this address after all.
                return best if answer.state is NodeState.STANDBY else answer
            # One request for each standby from now on: with two, round robin may skip the leader every time.
            known = {NodeState.STANDBY} if best.state is NodeState.STANDBY else set()
            answer = self._probe(address, details_of=self._details_of - known)
            attempts += 1
            if answer.state in {NodeState.ACTIVE, NodeState.STANDBY} - known:
                best = answer
        if best.leader is not None:
            self._found.set()
        return best

    def _attempts(self, answer: HealthAnswer, address: ServerAddress) -> int:
        if answer.state in (NodeState.SEALED, NodeState.OTHER) and not answer.lasting:
            return _UNFIT_IN_A_ROW
        others = [endpoint for endpoint in self._endpoints if endpoint != address.endpoint]
        if answer.state is NodeState.STANDBY and (
            not answer.leader_address or _leads_elsewhere(answer, others)
        ):
            return NODES_BEHIND_AN_ADDRESS
        return 1


def _judge(answers: Sequence[HealthAnswer], endpoints: Sequence[Endpoint]) -> LeaderError:
    """The error if none of the responses is from an active node."""
    why = ", ".join(f"{answer.address}: {answer.description}" for answer in answers)
    if any(answer.untrusted for answer in answers) and not any(answer.answered for answer in answers):
        return ServerUntrustedError(_DOING, why)
    if answers and all(_leads_elsewhere(answer, endpoints) for answer in answers):
        leader = answers[0].leader_address
        hint = (
            f"add the leader's address, {leader}, to spec.connection.addresses; if that server is down,"
            f" {LOST_QUORUM}"
        )
        return ServerAddressError(_DOING, f"{why}: the leader is {leader}", hint=hint)
    if answers and all(answer.description == NO_TLS for answer in answers):
        addresses = ", ".join(endpoint.address for endpoint in endpoints)
        return ServerAddressError(_DOING, f"{addresses}: {NO_TLS}", hint=plain_http_hint(endpoints))
    if answers and all(answer.lasting for answer in answers):
        return ServerAddressError(_DOING, why)
    standbys = [answer for answer in answers if answer.state is NodeState.STANDBY]
    action = required_action([answer.state for answer in answers])
    cause = suggest_cause([each.leader_address for each in standbys], len(answers))
    error = LeaderError(_DOING, why, hint=action or cause)
    error.raft_index = max((each.applied_index for each in standbys), default=0)
    error.refused = bool(answers) and all(answer.refused for answer in answers)
    error.uninitialized = are_uninitialized(answer.state for answer in answers)
    return error


def _leads_elsewhere(answer: HealthAnswer, endpoints: Sequence[Endpoint]) -> bool:
    """Whether a standby names a leader with an address that is not configured."""
    if answer.state is not NodeState.STANDBY or not answer.leader_address:
        return False
    try:
        leader = parse_address(answer.leader_address)
    except ConfigurationError:
        return False
    return leader.place not in {endpoint.place for endpoint in endpoints}


def find_nodes(
    endpoints: Sequence[Endpoint], settings: ServerAccess, context: ssl.SSLContext, resolve: Resolve
) -> tuple[Node, ...]:
    """Ask every address, and each of its IP addresses, for its state. Sorted like the addresses."""
    search = _Search(endpoints, settings, context, {NodeState.ACTIVE, NodeState.STANDBY})
    # Two calls for each node. `find_leader` usually needs only one.
    answers = list(ask_all(endpoints, settings, resolve, search.ask, 5 * settings.connect_seconds))
    answers.sort(key=lambda answer: (endpoints.index(answer.address.endpoint), answer.address.ip))
    return tuple(
        Node(
            address=answer.address.endpoint.address,
            ip=answer.address.ip,
            state=answer.state,
            description=answer.description,
            leader=answer.leader,
            applied_index=answer.applied_index,
            leadership=answer.leadership,
            leader_address=answer.leader_address,
        )
        for answer in answers
    )


def count_leader_once(nodes: Sequence[Node], balancers: Container[str]) -> tuple[Node, ...]:
    """If the leader answers at an address of its own, a balancer that also reaches it is no second leader."""
    own = any(node.leader and node.address not in balancers for node in nodes)
    return tuple(
        replace(node, state=NodeState.STANDBY, leader=None, leadership="", description="a load balancer")
        if own and node.leader and node.address in balancers
        else node
        for node in nodes
    )


def ask_all(
    endpoints: Sequence[Endpoint], settings: ServerAccess, resolve: Resolve, ask: _Ask, timeout: float
) -> Iterator[HealthAnswer]:
    """Yield the results as they arrive. Addresses without one after `timeout` seconds are unreachable.

    The threads are daemons, so that a hanging resolver does not prevent the program from ending.
    """
    reports: _Reports = queue.SimpleQueue()
    waiting = {ServerAddress(endpoint) for endpoint in endpoints}
    for address in waiting:
        if address.endpoint.socket or proxy_for(address.endpoint, settings):  # a proxy resolves the name
            reports.put(_ResolvedAddresses(address, (address,)))
        else:
            threading.Thread(target=_look_up, args=(address, resolve, reports), daemon=True).start()
    end = time.monotonic() + timeout
    while waiting:
        try:
            report = reports.get(timeout=max(0.0, end - time.monotonic()))
        except queue.Empty:
            break
        waiting.discard(report.address)
        if isinstance(report, HealthAnswer):
            yield report
            continue
        waiting.update(report.found)
        for address in report.found:
            threading.Thread(target=_report, args=(address, ask, reports), daemon=True).start()
    for address in waiting:
        yield HealthAnswer(address, f"no response within {timeout:g} s")


def _report(address: ServerAddress, ask: _Ask, reports: _Reports) -> None:
    reports.put(ask(address))


def _look_up(address: ServerAddress, resolve: Resolve, reports: _Reports) -> None:
    endpoint = address.endpoint
    try:
        found = resolve(endpoint.host, endpoint.port)
    except (OSError, UnicodeError):  # UnicodeError: not a valid DNS name
        reports.put(HealthAnswer(address, "the host name does not resolve", lasting=True))
        return
    reports.put(_ResolvedAddresses(address, tuple(ServerAddress(endpoint, ip) for ip in found)))
