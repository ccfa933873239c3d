"""Probes one node for its state (`sys/health`) and its leader (`sys/leader`)."""

import http.client
import re
import ssl
from collections.abc import Container
from dataclasses import dataclass, replace

from bao_backup.adapters.openbao.calls import (
    HEALTH_PATH,
    LEADER_PATH,
    MAX_BALANCER_ATTEMPTS,
    ApiResponse,
    default_headers,
    send_once,
)
from bao_backup.adapters.openbao.connection import (
    ServerAddress,
    ServerConnection,
    describe_connection_error,
    is_permanent_error,
)
from bao_backup.adapters.openbao.responses import is_proxy_rejection, is_rate_limit, is_standby, is_wrong_node
from bao_backup.core.documents.auth import ServerAccess
from bao_backup.core.errors.server import ServerUntrustedError
from bao_backup.core.products import detect_server_product
from bao_backup.core.server.nodes import Leader, NodeState

#: How often a probe retries after a proxy's rate limit, and the delay in seconds.
_MAX_RETRIES = 2
_RETRY_DELAY = 0.5
#: https://openbao.org/api-docs/system/health/ ; 474 and 530 are Vault's: a standby without a connection to
#: its leader, and a node that was removed from Raft.
_STATE_BY_STATUS = {
    429: (NodeState.STANDBY, "standby"),
    472: (NodeState.OTHER, "DR secondary"),
    473: (NodeState.STANDBY, "performance standby"),
    474: (NodeState.STANDBY, "standby without a connection to the leader"),
    501: (NodeState.NOT_INITIALISED, "not initialised"),
    503: (NodeState.SEALED, "sealed"),
    530: (NodeState.OTHER, "removed from the cluster"),
}
#: The response of Go's HTTP server to plain HTTP on a TLS port.
_WANTS_HTTPS = b"HTTP request to an HTTPS server"
#: The beginning of an error of S3, GCS or Azure Blob Storage.
_STORE_ERROR_PATTERN = re.compile(rb"<\?xml[^>]*>\s*<Error>\s*<Code>")


@dataclass(frozen=True, slots=True)
class ProbeResult:
    """The result of probing one node."""

    address: ServerAddress
    #: For display: "sealed", "connection refused".
    description: str
    state: NodeState = NodeState.UNREACHABLE
    leader: Leader | None = None
    #: The next three are from `sys/leader`. 0 or empty if they are unknown.
    applied_index: int = 0
    leadership: str = ""
    leader_address: str = ""
    #: Whether it sent any HTTP response.
    responded: bool = False
    #: Whether its certificate does not verify.
    untrusted: bool = False
    #: Whether the failure will persist until the configuration changes.
    permanent: bool = False
    #: Whether nothing listens at the port.
    refused: bool = False
    #: Whether the server itself responded with an internal error.
    failing: bool = False


def probe_health(
    address: ServerAddress,
    settings: ServerAccess,
    context: ssl.SSLContext,
    detail_states: Container[NodeState] = (),
) -> ProbeResult:
    """Query a node's `sys/health`, and also `sys/leader` if its state is in `detail_states`.

    Both calls use one connection, because an address may lead to several nodes. Failures are returned, not
    raised.
    """
    connection = ServerConnection(address, settings, context)
    try:
        result = _parse_health_response(address, _get(connection, HEALTH_PATH))
        return _add_leader_details(result, connection) if result.state in detail_states else result
    except ServerUntrustedError as error:
        return ProbeResult(address, error.why, untrusted=True)
    except (OSError, http.client.HTTPException) as error:
        why = describe_connection_error(error, settings.connect_seconds)
        refused = isinstance(error, ConnectionRefusedError)
        return ProbeResult(address, why, permanent=is_permanent_error(error), refused=refused)
    finally:
        connection.close()


def _get(connection: ServerConnection, path: str) -> ApiResponse:
    """Send a GET request, with a few quick retries after a proxy's rate limit.

    Longer waits are left to the caller, who polls for a leader anyway.
    """
    response = send_once(connection, "GET", path, None, default_headers(""))
    for _ in range(_MAX_RETRIES):
        # Earlier requests of this run may have used up a proxy's limit. A server's quota spares `sys/health`.
        if not response.proxy or not (
            is_proxy_rejection(response) or is_rate_limit(response, health=path == HEALTH_PATH)
        ):
            break
        connection.on_rate_limit(_RETRY_DELAY, f"a proxy rejected a request to {connection.address}")
        response = send_once(connection, "GET", path, None, default_headers(""))
    return response


def _add_leader_details(result: ProbeResult, connection: ServerConnection) -> ProbeResult:
    """Add the Raft index, the leader and its term to `result`, from the same node's `sys/leader`.

    https://openbao.org/api-docs/system/leader/
    """
    for _ in range(MAX_BALANCER_ATTEMPTS):
        try:
            response = _get(connection, LEADER_PATH)
        except OSError, http.client.HTTPException, ServerUntrustedError:
            return result
        # A load balancer may give this request to another node, even on the same connection.
        if result.state is not NodeState.ACTIVE or not (is_standby(response) or is_wrong_node(response)):
            break
    else:
        return result
    body = response.decode() if response.status == 200 else {}
    index = body.get("raft_applied_index")
    address = body.get("leader_address")
    since = body.get("active_time")
    return replace(
        result,
        applied_index=index if isinstance(index, int) else 0,
        leadership=f"{address} since {since}" if address and since else "",
        leader_address=str(address or ""),
    )


def _parse_health_response(address: ServerAddress, response: ApiResponse) -> ProbeResult:
    """Parse a `sys/health` response: the status code gives the node's state, and the body its identity."""
    health = response.decode()
    if response.status == 200 and health.get("sealed") is False and health.get("standby") is False:
        version = str(health.get("version", ""))
        leader = Leader(
            address=address.endpoint.address,
            ip=address.ip,
            version=version,
            product=detect_server_product(version, health),
            cluster_id=str(health.get("cluster_id", "")),
            cluster_name=str(health.get("cluster_name", "")),
        )
        return ProbeResult(address, "active", NodeState.ACTIVE, leader, responded=True)
    if why := _wrong_listener_reason(response):
        return ProbeResult(address, why, NodeState.OTHER, responded=True, permanent=True)
    if is_proxy_rejection(response):  # a sealed node also has 503
        why = "a proxy returned 503: it cannot reach a server, or is rate limiting"
        return ProbeResult(address, why, NodeState.OTHER, responded=True)
    if is_rate_limit(response, health=True):
        return ProbeResult(address, "a rate limit rejected the request", NodeState.OTHER, responded=True)
    if address.endpoint.prefix and response.status in (200, 404) and "sealed" not in health:
        why = f"returned {response.status}, and there is no API under the path {address.endpoint.prefix}"
        return ProbeResult(address, why, NodeState.OTHER, responded=True, permanent=True)
    state, description = _STATE_BY_STATUS.get(
        response.status, (NodeState.OTHER, f"returned {response.describe().strip()}")
    )
    if response.status == 200:
        description = "returned 200, but is not OpenBao"
    elif state is not NodeState.OTHER and "sealed" not in health:
        state = NodeState.OTHER  # a proxy may also respond with 503
    failing = response.status == 500 and "errors" in health
    return ProbeResult(address, description, state, responded=True, failing=failing)


def _wrong_listener_reason(response: ApiResponse) -> str:
    """Return why the address can never reach the API, or "" if the response does not show that."""
    if _WANTS_HTTPS in response.body:
        return "the server uses TLS: begin the address with https://"
    if 400 <= response.status < 500 and _STORE_ERROR_PATTERN.search(response.body):
        return "this is an object store: give the address of OpenBao or Vault"
    return ""
