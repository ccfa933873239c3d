"""Probes one node for its state (`sys/health`) and its leader (`sys/leader`)."""

from __future__ import annotations

import http.client
import re
import ssl
from collections.abc import Container
from dataclasses import dataclass, replace

from bao_backup.adapters.openbao.calls import (
    HEALTH,
    LEADER,
    NODES_BEHIND_AN_ADDRESS,
    Reply,
    ask_once,
    headers,
)
from bao_backup.adapters.openbao.connection import ServerAddress, ServerConnection, explain, is_lasting
from bao_backup.adapters.openbao.errors import is_rate_limit, is_standby, is_turned_away, is_wrong_node
from bao_backup.core.documents.auth import ServerAccess
from bao_backup.core.errors.server import ServerUntrustedError
from bao_backup.core.products import product_of_server
from bao_backup.core.server.nodes import Leader, NodeState

#: How often a probe retries after a proxy's rate limit, and the delay in seconds.
_PAUSES = 2
_PAUSE = 0.5
#: https://openbao.org/api-docs/system/health/ ; 474 and 530 are Vault's: a standby without a connection to
#: its leader, and a node that was removed from Raft.
_STATES = {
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
_STORE_ERROR = re.compile(rb"<\?xml[^>]*>\s*<Error>\s*<Code>")


@dataclass(frozen=True, slots=True)
class HealthAnswer:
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
    answered: bool = False
    #: Whether its certificate does not verify.
    untrusted: bool = False
    #: Whether the failure will persist until the configuration changes.
    lasting: bool = False
    #: Whether nothing listens at the port.
    refused: bool = False


def probe_health(
    address: ServerAddress,
    settings: ServerAccess,
    context: ssl.SSLContext,
    details_of: Container[NodeState] = (),
) -> HealthAnswer:
    """Query a node's `sys/health`, and also `sys/leader` if its state is in `detail_states`.

    Both calls use one connection, because an address may lead to several nodes. Failures are returned, not
    raised.
    """
    connection = ServerConnection(address, settings, context)
    try:
        result = _judge(address, _get(connection, HEALTH))
        return _add_leader(result, connection) if result.state in details_of else result
    except ServerUntrustedError as error:
        return HealthAnswer(address, error.why, untrusted=True)
    except (OSError, http.client.HTTPException) as error:
        why = explain(error, settings.connect_seconds)
        refused = isinstance(error, ConnectionRefusedError)
        return HealthAnswer(address, why, lasting=is_lasting(error), refused=refused)
    finally:
        connection.close()


def _get(connection: ServerConnection, path: str) -> Reply:
    """Send a GET request, with a few quick retries after a proxy's rate limit.

    Longer waits are left to the caller, who polls for a leader anyway.
    """
    response = ask_once(connection, "GET", path, None, headers(""))
    for _ in range(_PAUSES):
        # Earlier requests of this run may have used up a proxy's limit. A server's quota spares `sys/health`.
        if not response.proxy or not (
            is_turned_away(response) or is_rate_limit(response, health=path == HEALTH)
        ):
            break
        connection.pause(_PAUSE, f"a proxy rejected a request to {connection.place}")
        response = ask_once(connection, "GET", path, None, headers(""))
    return response


def _add_leader(answer: HealthAnswer, connection: ServerConnection) -> HealthAnswer:
    """Add the Raft index, the leader and its term to `result`, from the same node's `sys/leader`.

    https://openbao.org/api-docs/system/leader/
    """
    for _ in range(NODES_BEHIND_AN_ADDRESS):
        try:
            response = _get(connection, LEADER)
        except (OSError, http.client.HTTPException, ServerUntrustedError):
            return answer
        # A load balancer may give this request to another node, even on the same connection.
        if answer.state is not NodeState.ACTIVE or not (is_standby(response) or is_wrong_node(response)):
            break
    else:
        return answer
    body = response.decode() if response.status == 200 else {}
    index = body.get("raft_applied_index")
    address = body.get("leader_address")
    since = body.get("active_time")
    return replace(
        answer,
        applied_index=index if isinstance(index, int) else 0,
        leadership=f"{address} since {since}" if address and since else "",
        leader_address=str(address or ""),
    )


def _judge(address: ServerAddress, reply: Reply) -> HealthAnswer:
    """Parse a `sys/health` response: the status code gives the node's state, and the body its identity."""
    health = reply.decode()
    if reply.status == 200 and health.get("sealed") is False and health.get("standby") is False:
        version = str(health.get("version", ""))
        leader = Leader(
            address=address.endpoint.address,
            ip=address.ip,
            version=version,
            product=product_of_server(version, health),
            cluster_id=str(health.get("cluster_id", "")),
            cluster_name=str(health.get("cluster_name", "")),
        )
        return HealthAnswer(address, "active", NodeState.ACTIVE, leader, answered=True)
    if why := _wrong_listener(reply):
        return HealthAnswer(address, why, NodeState.OTHER, answered=True, lasting=True)
    if is_turned_away(reply):  # a sealed node also has 503
        why = "a proxy returned 503: it cannot reach a server, or is rate limiting"
        return HealthAnswer(address, why, NodeState.OTHER, answered=True)
    if is_rate_limit(reply, health=True):
        return HealthAnswer(address, "a rate limit rejected the request", NodeState.OTHER, answered=True)
    if address.endpoint.prefix and reply.status in (200, 404) and "sealed" not in health:
        why = f"returned {reply.status}, and there is no API under the path {address.endpoint.prefix}"
        return HealthAnswer(address, why, NodeState.OTHER, answered=True, lasting=True)
    state, description = _STATES.get(reply.status, (NodeState.OTHER, f"returned {reply.describe().strip()}"))
    if reply.status == 200:
        description = "returned 200, but is not OpenBao"
    elif state is not NodeState.OTHER and "sealed" not in health:
        state = NodeState.OTHER  # a proxy may also respond with 503
    return HealthAnswer(address, description, state, answered=True)


def _wrong_listener(reply: Reply) -> str:
    """Return why the address can never reach the API, or "" if the response does not show that."""
    if _WANTS_HTTPS in reply.body:
        return "the server uses TLS: begin the address with https://"
    if 400 <= reply.status < 500 and _STORE_ERROR.search(reply.body):
        return "this is an object store: give the address of OpenBao or Vault"
    return ""
