"""Small calls to a server: one request, and a response that fits into memory."""

import contextlib
import ssl
from collections.abc import Mapping

import msgspec

from bao_backup.adapters.openbao.connection import ServerConnection
from bao_backup.adapters.openbao.responses import (
    STANDBY_RESPONDED_HINT,
    ApiResponse,
    is_forwarding_header_rejected,
    is_proxy_rejection,
    is_rate_limit,
    is_unknown_token,
    is_wrong_node,
    parse_retry_after,
)
from bao_backup.core.errors.server import LeaderLostError
from bao_backup.core.server.connection import MAX_PROXY_WAIT, MAX_RATE_LIMIT_WAIT, rate_limit_delay

__all__ = [
    "ApiResponse",
    "RetryState",
    "call",
    "connect_to_leader",
    "default_headers",
    "send_once",
    "send_with_retries",
]

#: The size limit of a small response, in bytes.
_MAX_RESPONSE_BYTES = 1 << 20

HEALTH_PATH = "/v1/sys/health"
LEADER_PATH = "/v1/sys/leader"
SNAPSHOT_API_PATH = "/v1/sys/storage/raft/snapshot"
#: These report a node's own state, so requests for them are never steered to the leader.
_NODE_LOCAL_PATHS = frozenset({HEALTH_PATH, LEADER_PATH, "/v1/sys/seal-status"})
#: The number of attempts to reach the leader through an address that leads to several nodes. A random choice
#: among three misses it twice in a million times, and among five once in a thousand.
MAX_BALANCER_ATTEMPTS = 32
#: The status codes of `sys/health` on a standby.
_STANDBY_STATUSES = {429, 473, 474}


class RetryState:
    """Tracks the retries of one request. A request is retried only if it has changed nothing."""

    def __init__(self, connection: ServerConnection, method: str, path: str, token: str) -> None:
        self._connection = connection
        self._is_health = path == HEALTH_PATH
        self._is_read = method == "GET"
        self._is_snapshot = path == SNAPSHOT_API_PATH
        self._has_token = bool(token)
        self._waited = 0.0
        self._attempts = 1

    def prepare_retry(self, response: ApiResponse) -> bool:
        """Decide whether to send the request again after `response`, and prepare the connection if so.

        There are three reasons to retry. After a rate limit or a proxy's rejection, this method waits first.
        If the server rejected the forwarding headers, it drops them. If the wrong node responded, a new
        connection may reach the leader. In each case it closes the connection, and returns True.
        """
        rate_limited = is_rate_limit(response, health=self._is_health)
        if rate_limited or is_proxy_rejection(response):
            delay = rate_limit_delay(
                self._waited,
                parse_retry_after(response),
                MAX_RATE_LIMIT_WAIT if rate_limited else MAX_PROXY_WAIT,
            )
            if delay is None:
                return False
            self._connection.close()
            cause = "a rate limit" if rate_limited else "a proxy"
            self._connection.on_rate_limit(delay, f"{cause} rejected a request to {self._connection.address}")
            self._waited += delay
            return True
        if self._is_health or self._attempts >= MAX_BALANCER_ATTEMPTS:
            return False
        self._attempts += 1
        if self._connection.forwarding_headers and is_forwarding_header_rejected(response):
            self._connection.forwarding_headers.clear()
            self._connection.close()
            return True
        if is_wrong_node(response) or (
            self._may_be_from_lagging_node(response) and self._connection.is_balanced()
        ):
            self._connection.close()
            return True
        return False

    def _may_be_from_lagging_node(self, response: ApiResponse) -> bool:
        """Whether the error response may come from a node that lags behind the leader.

        A node that has not received a new token or policy yet responds with 403. One that has just started
        may fail a read with a 5xx status.
        """
        if response.status == 403:
            return self._is_snapshot or (self._has_token and is_unknown_token(response))
        return self._is_read and response.status in (500, 502, 503)


def call(
    connection: ServerConnection,
    method: str,
    path: str,
    *,
    token: str = "",
    body: Mapping[str, object] | None = None,
    extra_headers: Mapping[str, str] | None = None,
) -> ApiResponse:
    """Send one small request with retries, and close the connection.

    Raises what `ServerConnection` raises.
    """
    try:
        return send_with_retries(
            connection, method, path, token=token, body=body, extra_headers=extra_headers
        )
    finally:
        connection.close()


def connect_to_leader(connection: ServerConnection) -> None:
    """Open `connection`, and reconnect until a node other than a standby responds on it.

    A load balancer may pick another node for each connection. An uploaded snapshot must not reach a standby:
    with OpenBao, the standby would accept it and seal itself.

    Raises LeaderLostError if only standbys respond, and what `ServerConnection` raises.
    """
    for _ in range(MAX_BALANCER_ATTEMPTS):
        connection.connect()
        response = send_with_retries(connection, "GET", HEALTH_PATH)
        if response.status not in _STANDBY_STATUSES:
            if connection.sock is None:  # a proxy that closes each connection after one response
                connection.connect()
            return
        connection.close()
    doing = f"connect to the leader at {connection.address}"
    raise LeaderLostError(doing, "only standbys respond at that address", hint=STANDBY_RESPONDED_HINT)


def send_with_retries(
    connection: ServerConnection,
    method: str,
    path: str,
    *,
    token: str = "",
    body: Mapping[str, object] | None = None,
    extra_headers: Mapping[str, str] | None = None,
) -> ApiResponse:
    """Send one small request with retries. The connection stays open unless the server closes it.

    Raises the errors of `ServerConnection` and of its rate limit handler.
    """
    retries = RetryState(connection, method, path, token)
    content = msgspec.json.encode(body) if body is not None else None
    while True:
        request_headers = {**default_headers(token), **(extra_headers or {})}
        if path not in _NODE_LOCAL_PATHS:
            request_headers |= connection.forwarding_headers
            if connection.must_reach_leader and connection.sock is None:
                connect_to_leader(connection)
        response = send_once(connection, method, path, content, request_headers)
        if not retries.prepare_retry(response):
            return response


def send_once(
    connection: ServerConnection,
    method: str,
    path: str,
    content: bytes | None,
    request_headers: Mapping[str, str],
    *,
    limit: int = _MAX_RESPONSE_BYTES,
) -> ApiResponse:
    """Send one request without retries, and read at most `limit` bytes of the response.

    Raises the errors of `ServerConnection`.
    """
    if connection.sock is None:
        connection.connect()
    # A server that rejects the client certificate closes the connection while we write. Ignore the write
    # error, because reading the response then raises an error with the real reason.
    with contextlib.suppress(BrokenPipeError, ConnectionResetError, ssl.SSLEOFError):
        connection.request(method, path, content, request_headers)
    with connection.getresponse() as response:
        return ApiResponse(response.status, response.headers, response.read(limit))


def default_headers(token: str) -> dict[str, str]:
    """Return the headers that every request carries, including the token if there is one."""
    common = {"X-Vault-Request": "true", "Accept": "*/*"}
    return common | {"X-Vault-Token": token} if token else common
