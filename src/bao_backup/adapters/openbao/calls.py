"""Small calls to a server: one request, and a response that fits into memory."""

from __future__ import annotations

import contextlib
import http.client
import ssl
from collections.abc import Mapping
from dataclasses import dataclass
from email.message import Message

import msgspec

from bao_backup.adapters.openbao.connection import ServerConnection
from bao_backup.core.errors.base import one_line
from bao_backup.core.errors.server import LeaderLostError

#: The size limit of a small response, in bytes.
_ANSWER_LIMIT = 1 << 20

#: The number of attempts to reach the leader through an address that leads to several nodes.
NODES_BEHIND_AN_ADDRESS = 8
#: The hint if a standby responds instead of the leader.
BALANCER = (
    "a standby answered: look for an election in the server's log; if there is a load balancer in "
    "front of the servers, give each server's own address"
)
#: The status codes of `sys/health` on a standby.
_STANDBY = {429, 473, 474}


@dataclass(frozen=True, slots=True)
class Reply:
    """A complete small response."""

    status: int
    headers: Message
    body: bytes

    def decode(self) -> dict[str, object]:
        """The JSON object in the body. Empty if there is none."""
        try:
            return msgspec.json.decode(self.body, type=dict[str, object])
        except msgspec.DecodeError:
            return {}

    def errors(self, secrets: tuple[str, ...] = ()) -> str:
        """The errors in the response, on one line. Empty if they would repeat a secret."""
        given = self.decode().get("errors")
        text = one_line("; ".join(str(line) for line in given)) if isinstance(given, list) else ""
        return "" if any(secret in text for secret in secrets) else text[:300]

    def describe(self, secrets: tuple[str, ...] = ()) -> str:
        """The status, with the server's message."""
        said = self.errors(secrets)
        return (
            f"{self.status}, {said}"
            if said
            else f"{self.status} {http.client.responses.get(self.status, '')}"
        )


def call(
    connection: ServerConnection,
    method: str,
    path: str,
    *,
    token: str = "",
    body: Mapping[str, object] | None = None,
    more_headers: Mapping[str, str] | None = None,
) -> Reply:
    """Make one small call and close the connection.

    Raises what `ServerConnection` raises.
    """
    try:
        if connection.to_leader:
            connect_to_leader(connection)
        else:
            connection.connect()
        return exchange(connection, method, path, token=token, body=body, more_headers=more_headers)
    finally:
        connection.close()


def connect_to_leader(connection: ServerConnection) -> None:
    """Connect to the leader through an address that leads to several nodes in turn.

    A snapshot must not reach a standby: OpenBao's would accept it and seal itself.

    Raises LeaderLostError if only standbys answer, and what `ServerConnection` raises.
    """
    for _ in range(NODES_BEHIND_AN_ADDRESS):
        connection.connect()
        reply = exchange(connection, "GET", "/v1/sys/health")
        if reply.status not in _STANDBY:
            if connection.sock is None:  # a proxy that closes each connection after one response
                connection.connect()
            return
        connection.close()
    doing = f"connect to the leader at {connection.place}"
    raise LeaderLostError(doing, "only standbys answer there", hint=BALANCER)


def exchange(
    connection: ServerConnection,
    method: str,
    path: str,
    *,
    token: str = "",
    body: Mapping[str, object] | None = None,
    more_headers: Mapping[str, str] | None = None,
) -> Reply:
    """Make one small call on an open connection. It stays open unless the server closes it.

    Raises what `ServerConnection` raises.
    """
    # A server that rejects the client certificate closes the connection while we write. Its reason can be
    # read.
    with contextlib.suppress(BrokenPipeError, ConnectionResetError, ssl.SSLEOFError):
        connection.request(
            method,
            path,
            msgspec.json.encode(body) if body is not None else None,
            {**headers(token), **(more_headers or {})},
        )
    with connection.getresponse() as response:
        return Reply(response.status, response.headers, response.read(_ANSWER_LIMIT))


def headers(token: str) -> dict[str, str]:
    """The headers of every request."""
    always = {"X-Vault-Request": "true", "Accept": "*/*"}
    return always | {"X-Vault-Token": token} if token else always
