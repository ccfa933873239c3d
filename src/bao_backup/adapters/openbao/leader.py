"""Asks all addresses at once for their state, to find the active node and the others."""

from __future__ import annotations

import queue
import socket
import ssl
import threading
import time
from collections.abc import Callable, Container, Iterator, Sequence
from dataclasses import dataclass

from bao_backup.adapters.openbao.calls import NODES_BEHIND_AN_ADDRESS
from bao_backup.adapters.openbao.connection import ServerAddress
from bao_backup.adapters.openbao.health import HealthAnswer, probe_health
from bao_backup.core.documents.auth import ServerAccess
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.errors.server import LeaderError, ServerAddressError, ServerUntrustedError
from bao_backup.core.server.connection import Endpoint, parse_address
from bao_backup.core.server.nodes import Leader, Node, NodeState

_DOING = "find the active node of the cluster"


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

    A standby may be one of several nodes behind a load balancer. If it names a leader with an address that is
    not configured, its own address is asked again a few times.

    Raises ServerUntrustedError if no address responded and at least one certificate did not verify,
    ServerAddressError if only another configuration helps, else LeaderError. Each error has the results of
    all addresses.
    """

    def ask(address: ServerAddress) -> HealthAnswer:
        return _ask_for_leader(address, endpoints, settings, context, {NodeState.STANDBY})

    answers: list[HealthAnswer] = []
    for answer in _ask_all(endpoints, resolve, ask, 3 * settings.connect_seconds):
        if answer.leader is not None:
            return answer.leader
        answers.append(answer)
    answers.sort(key=lambda answer: endpoints.index(answer.address.endpoint))
    raise _judge(answers, endpoints)


def _ask_for_leader(
    address: ServerAddress,
    endpoints: Sequence[Endpoint],
    settings: ServerAccess,
    context: ssl.SSLContext,
    details_of: Container[NodeState],
) -> HealthAnswer:
    """Ask a node. Repeat this if the address may be a load balancer, until the leader responds."""
    answer = probe_health(address, settings, context, details_of)
    if _leads_elsewhere(answer, endpoints):
        for _ in range(NODES_BEHIND_AN_ADDRESS):
            another = probe_health(address, settings, context, details_of)
            if another.leader is not None:
                return another
    return answer


def _judge(answers: Sequence[HealthAnswer], endpoints: Sequence[Endpoint]) -> LeaderError:
    """The error if none of the responses is from an active node."""
    why = ", ".join(f"{answer.address}: {answer.description}" for answer in answers)
    if any(answer.untrusted for answer in answers) and not any(answer.answered for answer in answers):
        return ServerUntrustedError(_DOING, why)
    if answers and all(_leads_elsewhere(answer, endpoints) for answer in answers):
        leader = answers[0].leader_address
        hint = f"add the leader's address, {leader}, to spec.connection.addresses"
        return ServerAddressError(_DOING, f"{why}: the leader is {leader}", hint=hint)
    if answers and all(answer.lasting for answer in answers):
        return ServerAddressError(_DOING, why)
    error = LeaderError(_DOING, why)
    error.refused = bool(answers) and all(answer.refused for answer in answers)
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

    def ask(address: ServerAddress) -> HealthAnswer:
        return _ask_for_leader(address, endpoints, settings, context, {NodeState.ACTIVE, NodeState.STANDBY})

    # Two calls for each node. `find_leader` usually needs only one.
    answers = list(_ask_all(endpoints, resolve, ask, 5 * settings.connect_seconds))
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


def _ask_all(
    endpoints: Sequence[Endpoint], resolve: Resolve, ask: _Ask, timeout: float
) -> Iterator[HealthAnswer]:
    """Yield the results as they arrive. Addresses without one after `timeout` seconds are unreachable.

    The threads are daemons, so that a hanging resolver does not prevent the program from ending.
    """
    reports: _Reports = queue.SimpleQueue()
    waiting = {ServerAddress(endpoint) for endpoint in endpoints}
    for address in waiting:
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
        yield HealthAnswer(address, f"no answer within {timeout:g} s")


def _report(address: ServerAddress, ask: _Ask, reports: _Reports) -> None:
    reports.put(ask(address))


def _look_up(address: ServerAddress, resolve: Resolve, reports: _Reports) -> None:
    endpoint = address.endpoint
    if endpoint.socket:
        reports.put(_ResolvedAddresses(address, (address,)))
        return
    try:
        found = resolve(endpoint.host, endpoint.port)
    except (OSError, UnicodeError):  # UnicodeError: not a valid DNS name
        reports.put(HealthAnswer(address, "its name does not resolve", lasting=True))
        return
    reports.put(_ResolvedAddresses(address, tuple(ServerAddress(endpoint, ip) for ip in found)))
