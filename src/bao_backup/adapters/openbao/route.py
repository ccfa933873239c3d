"""Finds out by repeated requests whether an address is one node or a load balancer. Needs no login."""

from __future__ import annotations

import http.client
from collections.abc import Callable, Mapping
from contextlib import closing, suppress

from bao_backup.adapters.openbao.calls import HEALTH, LEADER, NODES_BEHIND_AN_ADDRESS, call, exchange
from bao_backup.adapters.openbao.connection import ServerConnection, explain
from bao_backup.adapters.openbao.errors import BALANCER, Reply, is_standby, read_refusal
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.errors.server import LeaderLostError, ServerAddressError
from bao_backup.core.server.connection import Endpoint, parse_address
from bao_backup.core.server.routes import Balancing, Route

#: A random choice between two nodes gives the same one so many times in a row once in a million.
SAMPLES = 20

Connect = Callable[[], ServerConnection]


def find_route(connect: Connect) -> Route:
    """Ask an address at which the leader has answered for `sys/health`, many times.

    Raises LeaderLostError if the leader does not answer there any more, ServerAddressError if several
    clusters do, or ServerUntrustedError.
    """
    probe = connect()
    doing = f"determine whether {probe.place} is a single node"
    try:
        replies = sample_health(connect, SAMPLES, {})
        if len(clusters := {str(reply.decode().get("cluster_id") or "") for reply in replies} - {""}) > 1:
            why = (
                f"the address is a load balancer in front of several clusters ({', '.join(sorted(clusters))})"
            )
            raise ServerAddressError(doing, why, hint="use the addresses of one cluster's nodes")
        balancing = Balancing.NONE
        # A proxy's own error page, or a quota's refusal, is not the answer of a node.
        if any("sealed" in reply.decode() and not _leads(reply) for reply in replies):
            balancing = _find_balancing(doing, connect)
    except (OSError, http.client.HTTPException) as error:
        raise LeaderLostError(doing, explain(error, probe.settings.connect_seconds)) from error
    if balancing is Balancing.NONE and not any(map(_leads, replies)):
        raise LeaderLostError(doing, f"the server returned {replies[-1].describe()}")
    advertised = ""
    with suppress(LeaderLostError):  # a proxy may block `sys/leader` in any way
        advertised = str(ask_leader(doing, connect)[0].decode().get("leader_address") or "")
    same = _is_same(advertised, probe.place.endpoint)
    return Route(
        balancing=balancing,
        proxy=next((reply.proxy for reply in replies if reply.proxy), ""),
        leader_address="" if same else advertised,
        advertised=same,
    )


def ask_leader(doing: str, connect: Connect) -> tuple[Reply, bool]:
    """The leader's own answer to `sys/leader` or a lasting refusal, and whether a standby answered before.

    Raises LeaderLostError or ServerUntrustedError.
    """
    for standbys in range(NODES_BEHIND_AN_ADDRESS):
        connection = connect()
        try:
            reply = call(connection, "GET", LEADER)
        except (OSError, http.client.HTTPException) as error:
            raise LeaderLostError(doing, explain(error, connection.settings.connect_seconds)) from error
        if (reply.status == 429 or reply.status >= 500) and (refusal := read_refusal(doing, reply)):
            raise refusal
        if not is_standby(reply):
            return reply, standbys > 0
    raise LeaderLostError(doing, "only standbys respond at that address", hint=BALANCER)


def sample_health(connect: Connect, count: int, headers: Mapping[str, str]) -> list[Reply]:
    """So many answers to `sys/health`, on new connections. Raises LeaderLostError or ServerUntrustedError."""
    replies: list[Reply] = []
    dropped = 0
    while len(replies) < count:
        connection = connect()
        try:
            replies.append(call(connection, "GET", HEALTH, more_headers=headers))
        except (OSError, http.client.HTTPException) as error:
            dropped += 1  # a balancer may drop those that it gives to a stopped node
            if isinstance(error, TimeoutError) or dropped > 2 * SAMPLES:
                why = explain(error, connection.settings.connect_seconds)
                raise LeaderLostError(
                    f"determine whether {connection.place} is a single node", why
                ) from error
    return replies


def _find_balancing(doing: str, connect: Connect) -> Balancing:
    """Whether a connection that has reached the leader stays with it."""
    for _ in range(NODES_BEHIND_AN_ADDRESS):
        with closing(connect()) as connection:
            if _leads(exchange(connection, "GET", HEALTH)):
                kept = connection.sock
                stays = kept is not None and all(
                    _leads(exchange(connection, "GET", HEALTH)) and connection.sock is kept
                    for _ in range(SAMPLES)
                )
                return Balancing.PER_CONNECTION if stays else Balancing.PER_REQUEST
    raise LeaderLostError(doing, "the leader no longer responds at that address")


def _leads(health: Reply) -> bool:
    return health.status == 200 and health.decode().get("standby") is False


def _is_same(address: str, endpoint: Endpoint) -> bool:
    try:
        return parse_address(address).place == endpoint.place
    except ConfigurationError:
        return False
