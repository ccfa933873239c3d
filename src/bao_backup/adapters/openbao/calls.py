"""Small calls to a server: one request, and a response that fits into memory."""

from __future__ import annotations

import contextlib
import ssl
from collections.abc import Mapping

import msgspec

from bao_backup.adapters.openbao.connection import ServerConnection
from bao_backup.adapters.openbao.errors import (
    BALANCER,
    Reply,
    is_header_refused,
    is_rate_limit,
    is_turned_away,
    is_unknown_token,
    is_wrong_node,
    retry_after,
)
from bao_backup.core.errors.server import LeaderLostError
from bao_backup.core.server.connection import BRIEF_WAIT, LONGEST_WAIT, pause_after_refusal

__all__ = ["Reply", "Retries", "ask_once", "call", "connect_to_leader", "exchange", "headers"]

#: The size limit of a small response, in bytes.
_ANSWER_LIMIT = 1 << 20

HEALTH = "/v1/sys/health"
LEADER = "/v1/sys/leader"
SNAPSHOT = "/v1/sys/storage/raft/snapshot"
#: These report a node's own state, so requests for them are never steered to the leader.
_OWN_STATE = frozenset({HEALTH, LEADER, "/v1/sys/seal-status"})
#: The number of attempts to reach the leader through an address that leads to several nodes. A random choice
#: among three misses it twice in a million times, and among five once in a thousand.
NODES_BEHIND_AN_ADDRESS = 32
#: The status codes of `sys/health` on a standby.
_STANDBY = {429, 473, 474}


class Retries:
    """Tracks the retries of one request. A request is retried only if it has changed nothing."""

    def __init__(self, connection: ServerConnection, method: str, path: str, token: str) -> None:
        self._connection = connection
        self._health = path == HEALTH
        self._reads = method == "GET"
        self._snapshot = path == SNAPSHOT
        self._has_token = bool(token)
        self._waited = 0.0
        self._attempts = 1

    def wanted_after(self, reply: Reply) -> bool:
        """Return whether to retry after `response`. If so, first close the connection and wait if needed."""
        rate_limited = is_rate_limit(reply, health=self._health)
        if rate_limited or is_turned_away(reply):
            delay = pause_after_refusal(
                self._waited, retry_after(reply), LONGEST_WAIT if rate_limited else BRIEF_WAIT
            )
            if delay is None:
                return False
            self._connection.close()
            cause = "a rate limit" if rate_limited else "a proxy"
            self._connection.pause(delay, f"{cause} rejected a request to {self._connection.place}")
            self._waited += delay
            return True
        if self._health or self._attempts >= NODES_BEHIND_AN_ADDRESS:
            return False
        self._attempts += 1
        if self._connection.forwarding and is_header_refused(reply):
            self._connection.forwarding.clear()
            self._connection.close()
            return True
        if is_wrong_node(reply) or (self._may_be_behind(reply) and self._connection.is_balanced()):
            self._connection.close()
            return True
        return False

    def _may_be_behind(self, reply: Reply) -> bool:
        """Whether the error may come from a node that has just started, or not seen a new token or policy."""
        if reply.status == 403:
            return self._snapshot or (self._has_token and is_unknown_token(reply))
        return self._reads and reply.status in (500, 502, 503)


def call(
    connection: ServerConnection,
    method: str,
    path: str,
    *,
    token: str = "",
    body: Mapping[str, object] | None = None,
    more_headers: Mapping[str, str] | None = None,
) -> Reply:
    """Send one small request with retries, and close the connection.

    Raises what `ServerConnection` raises.
    """
    try:
        return exchange(connection, method, path, token=token, body=body, more_headers=more_headers)
    finally:
        connection.close()


def connect_to_leader(connection: ServerConnection) -> None:
    """Connect to the leader through an address that leads to several nodes in turn.

    A snapshot must not reach a standby: OpenBao's would accept it and seal itself.

    Raises LeaderLostError if only standbys respond, and what `ServerConnection` raises.
    """
    for _ in range(NODES_BEHIND_AN_ADDRESS):
        connection.connect()
        response = exchange(connection, "GET", HEALTH)
        if response.status not in _STANDBY:
            if connection.sock is None:  # a proxy that closes each connection after one response
                connection.connect()
            return
        connection.close()
    doing = f"connect to the leader at {connection.place}"
    raise LeaderLostError(doing, "only standbys respond at that address", hint=BALANCER)


def exchange(
    connection: ServerConnection,
    method: str,
    path: str,
    *,
    token: str = "",
    body: Mapping[str, object] | None = None,
    more_headers: Mapping[str, str] | None = None,
) -> Reply:
    """Send one small request with retries. The connection stays open unless the server closes it.

    Raises the errors of `ServerConnection` and of its rate limit handler.
    """
    retries = Retries(connection, method, path, token)
    content = msgspec.json.encode(body) if body is not None else None
    while True:
        request_headers = {**headers(token), **(more_headers or {})}
        if path not in _OWN_STATE:
            request_headers |= connection.forwarding
            if connection.to_leader and connection.sock is None:
                connect_to_leader(connection)
        response = ask_once(connection, method, path, content, request_headers)
        if not retries.wanted_after(response):
            return response


def ask_once(
    connection: ServerConnection,
    method: str,
    path: str,
    content: bytes | None,
    sent: Mapping[str, str],
    *,
    limit: int = _ANSWER_LIMIT,
) -> Reply:
    """Send one request without retries, and read at most `limit` bytes of the response.

    Raises the errors of `ServerConnection`.
    """
    if connection.sock is None:
        connection.connect()
    # A server that rejects the client certificate closes the connection while we write. Its reason can be
    # read.
    with contextlib.suppress(BrokenPipeError, ConnectionResetError, ssl.SSLEOFError):
        connection.request(method, path, content, sent)
    with connection.getresponse() as response:
        return Reply(response.status, response.headers, response.read(limit))


def headers(token: str) -> dict[str, str]:
    """Return the headers that every request carries, including the token if there is one."""
    common = {"X-Vault-Request": "true", "Accept": "*/*"}
    return common | {"X-Vault-Token": token} if token else common
