"""Detects by repeated requests whether an address is one node or a load balancer. Needs no login."""

import http.client
from collections.abc import Callable, Mapping
from contextlib import closing, suppress

from bao_backup.adapters.openbao.calls import (
    HEALTH_PATH,
    LEADER_PATH,
    MAX_BALANCER_ATTEMPTS,
    call,
    send_with_retries,
)
from bao_backup.adapters.openbao.connection import ServerConnection, as_leader_lost, describe_connection_error
from bao_backup.adapters.openbao.responses import (
    STANDBY_RESPONDED_HINT,
    ApiResponse,
    classify_error_response,
    is_standby,
)
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.errors.server import LeaderLostError, ServerAddressError
from bao_backup.core.server.connection import Endpoint, parse_address
from bao_backup.core.server.routes import Balancing, Route

#: With this many requests, a random balancer between two nodes goes unnoticed once in a million times.
ROUTE_SAMPLES = 20

Connect = Callable[[], ServerConnection]


def detect_route(connect: Connect) -> Route:
    """Detect a load balancer or proxy at the leader's address, by sampling `sys/health` repeatedly.

    Raises LeaderLostError if the leader no longer responds there, ServerAddressError if several clusters do,
    or ServerUntrustedError.
    """
    probe = connect()
    doing = f"determine whether {probe.address} is a single node"
    with as_leader_lost(doing, probe.settings):
        responses = sample_health(connect, ROUTE_SAMPLES, {})
        clusters = {str(response.decode().get("cluster_id") or "") for response in responses} - {""}
        if len(clusters) > 1:
            why = (
                f"the address is a load balancer in front of several clusters ({', '.join(sorted(clusters))})"
            )
            raise ServerAddressError(doing, why, hint="use the addresses of one cluster's nodes")
        balancing = Balancing.NONE
        # A proxy's error page or a quota's rejection has no "sealed" field, and says nothing about a node.
        if any("sealed" in response.decode() and not _is_from_leader(response) for response in responses):
            balancing = _detect_balancing(doing, connect)
    if balancing is Balancing.NONE and not any(map(_is_from_leader, responses)):
        raise LeaderLostError(doing, f"the server returned {responses[-1].describe()}")
    advertised = ""
    with suppress(LeaderLostError):  # a proxy may block `sys/leader` in any way
        leader_status, _ = fetch_leader_status(doing, connect)
        advertised = str(leader_status.decode().get("leader_address") or "")
    is_advertised = _is_same_address(advertised, probe.address.endpoint)
    return Route(
        balancing=balancing,
        proxy=next((response.proxy for response in responses if response.proxy), ""),
        leader_address="" if is_advertised else advertised,
        advertised=is_advertised,
    )


def fetch_leader_status(doing: str, connect: Connect) -> tuple[ApiResponse, bool]:
    """Request `sys/leader` until the response is not a standby's.

    Returns that response, which is the leader's or a permanent error, and whether a standby responded before
    it. Raises LeaderLostError or ServerUntrustedError.
    """
    for attempt in range(MAX_BALANCER_ATTEMPTS):
        connection = connect()
        with as_leader_lost(doing, connection.settings):
            response = call(connection, "GET", LEADER_PATH)
        if (response.status == 429 or response.status >= 500) and (
            failure := classify_error_response(doing, response)
        ):
            raise failure
        if not is_standby(response):
            return response, attempt > 0
    raise LeaderLostError(doing, "only standbys respond at that address", hint=STANDBY_RESPONDED_HINT)


def sample_health(connect: Connect, count: int, headers: Mapping[str, str]) -> list[ApiResponse]:
    """Collect `count` responses of `sys/health`, each on a new connection.

    Raises LeaderLostError or ServerUntrustedError.
    """
    responses: list[ApiResponse] = []
    dropped = 0
    while len(responses) < count:
        connection = connect()
        try:
            responses.append(call(connection, "GET", HEALTH_PATH, extra_headers=headers))
        except (OSError, http.client.HTTPException) as error:
            dropped += 1  # a balancer may drop connections that it routes to a stopped node
            if isinstance(error, TimeoutError) or dropped > 2 * ROUTE_SAMPLES:
                why = describe_connection_error(error, connection.settings.connect_seconds)
                raise LeaderLostError(
                    f"determine whether {connection.address} is a single node", why
                ) from error
    return responses


def _detect_balancing(doing: str, connect: Connect) -> Balancing:
    """Detect whether a load balancer picks a node per connection or per request.

    Reconnects until the leader responds, and then sends further requests on that connection. If it stays open
    and the leader serves all of them, the balancer picks per connection.
    """
    for _ in range(MAX_BALANCER_ATTEMPTS):
        with closing(connect()) as connection:
            if _is_from_leader(send_with_retries(connection, "GET", HEALTH_PATH)):
                first_socket = connection.sock
                is_sticky = first_socket is not None and all(
                    _is_from_leader(send_with_retries(connection, "GET", HEALTH_PATH))
                    and connection.sock is first_socket
                    for _ in range(ROUTE_SAMPLES)
                )
                return Balancing.PER_CONNECTION if is_sticky else Balancing.PER_REQUEST
    raise LeaderLostError(doing, "the leader no longer responds at that address")


def _is_from_leader(health: ApiResponse) -> bool:
    return health.status == 200 and health.decode().get("standby") is False


def _is_same_address(address: str, endpoint: Endpoint) -> bool:
    try:
        return parse_address(address).canonical == endpoint.canonical
    except ConfigurationError:
        return False
