"""Small calls to one node: what the login may do, whether the server knows it, the seal, the members."""

from __future__ import annotations

import http.client
from collections.abc import Mapping, Sequence
from contextlib import closing
from datetime import UTC, datetime
from email.utils import parsedate_to_datetime

from bao_backup.adapters.openbao.calls import Reply, ask_once, call, headers
from bao_backup.adapters.openbao.connection import ServerConnection, explain
from bao_backup.adapters.openbao.errors import is_unknown_token, read_refusal
from bao_backup.core.bounds import bounded_time
from bao_backup.core.errors.server import LeaderLostError, UnknownTokenError
from bao_backup.core.server.auth_methods import LoginFacts
from bao_backup.core.server.nodes import OwnAnswer
from bao_backup.core.snapshot.contents import Seal

#: The error of OpenBao and Vault for an unknown wrapping token.
_NO_MARKER = "wrapping token is not valid or does not exist"
#: In bytes: the list of all entities of a namespace may be long.
_LONGEST_READ = 32 << 20


def ask_capabilities(
    connection: ServerConnection, token: str, paths: Sequence[str]
) -> Mapping[str, frozenset[str]] | None:
    """The token's rights at each path. None if it may not ask, or if the server lacks this call.

    https://openbao.org/api-docs/system/capabilities-self/ ; raises UnknownTokenError or LeaderLostError.
    """
    doing = f"read the login's permissions from {connection.place}"
    reply = _ask(doing, connection, "POST", "/v1/sys/capabilities-self", token, {"paths": list(paths)})
    if is_unknown_token(reply):
        raise UnknownTokenError(doing, f"the server does not know the token ({reply.describe((token,))})")
    if reply.status != 200:
        return None
    answer = reply.decode()
    data = answer.get("data")
    found = data if isinstance(data, dict) else answer
    return {path: _words(found.get(path)) for path in paths}


def ask_seal(connection: ServerConnection) -> Seal:
    """The seal, from a node that may be sealed. Raises LeaderLostError.

    https://openbao.org/api-docs/system/seal-status/
    """
    doing = f"read the seal status of {connection.place}"
    reply = _ask(doing, connection, "GET", "/v1/sys/seal-status")
    status = reply.decode()
    shares, threshold = status.get("n"), status.get("t")
    if reply.status != 200 or not isinstance(shares, int) or not isinstance(threshold, int):
        raise LeaderLostError(
            doing, f"the server returned {reply.describe()}, which is not an OpenBao response"
        )
    return Seal(type=str(status.get("type", "")), shares=shares, threshold=threshold)


def ask_time(connection: ServerConnection) -> datetime | None:
    """The time of the node's clock, from the answer's body or its date. None if it has neither.

    https://openbao.org/api-docs/system/health/ (`server_time_utc`); raises LeaderLostError.
    """
    doing = f"read the clock of {connection.place}"
    # A standby's clock is as good: one address may lead to several nodes.
    reply = _ask(doing, connection, "GET", "/v1/sys/health", any_status=True)
    seconds = reply.decode().get("server_time_utc")
    try:
        if isinstance(seconds, int) and seconds > 0:
            return bounded_time(datetime.fromtimestamp(seconds, UTC))
        dated = parsedate_to_datetime(reply.headers.get("date", ""))
        return bounded_time(dated.replace(tzinfo=dated.tzinfo or UTC))
    except (ValueError, OverflowError, OSError):
        return None


def ask_for_login(connection: ServerConnection, token: str) -> LoginFacts:
    """Facts about the token. The default policy lets a token read them.

    https://openbao.org/api-docs/auth/token/ ; raises LeaderLostError.
    """
    doing = f"look up the login token at {connection.place}"
    reply = _ask(doing, connection, "GET", "/v1/auth/token/lookup-self", token)
    if reply.status == 403:
        return LoginFacts(known=False if is_unknown_token(reply) else None)
    data = reply.decode().get("data")
    if reply.status != 200 or not isinstance(data, dict):
        raise LeaderLostError(doing, f"the server returned {reply.describe((token,))}")
    uses, left = data.get("num_uses"), data.get("ttl")
    return LoginFacts(
        known=True,
        uses_left=uses if isinstance(uses, int) and uses > 0 else None,
        seconds_left=left if isinstance(left, int) and left > 0 else None,
        periodic=bool(data.get("period")),
    )


def write_marker(connection: ServerConnection, token: str, seconds: float) -> tuple[str, float]:
    """Write a marker into the server's data. Returns the marker and its lifetime in seconds.

    The marker is an empty response-wrapping token. The server keeps it even if the token that wrote it is
    revoked, used up or a batch token. Returns "" and 0 if the token may not write one.

    https://openbao.org/api-docs/system/wrapping-wrap/ ; raises LeaderLostError.
    """
    doing = f"write a marker to {connection.place}"
    wanted = {"X-Vault-Wrap-TTL": f"{seconds:.0f}s"}
    reply = _ask(doing, connection, "POST", "/v1/sys/wrapping/wrap", token, {"for": "bao-backup"}, wanted)
    given = reply.decode().get("wrap_info")
    if reply.status != 200 or not isinstance(given, dict):
        return "", 0.0
    marker, lives = given.get("token"), given.get("ttl")
    return (marker, float(lives)) if isinstance(marker, str) and isinstance(lives, int) else ("", 0.0)


def ask_for_marker(connection: ServerConnection, marker: str) -> bool:
    """Whether the server's data has the marker; no login is needed.

    https://openbao.org/api-docs/system/wrapping-lookup/ ; raises LeaderLostError if the answer is unclear.
    """
    doing = f"look for the marker at {connection.place}"
    reply = _ask(
        doing, connection, "POST", "/v1/sys/wrapping/lookup", body={"token": marker}, any_status=True
    )
    if reply.status == 200 and isinstance(reply.decode().get("data"), dict):
        return True
    if reply.status == 400 and reply.decode().get("errors") == [_NO_MARKER]:
        return False
    raise LeaderLostError(doing, f"the server returned {reply.describe((marker,))}")


def ask_members(connection: ServerConnection, token: str) -> tuple[str, ...] | None:
    """The addresses of the Raft members. None if the token may not ask.

    https://openbao.org/api-docs/system/storage/raft/ ; raises LeaderLostError.
    """
    doing = f"list the cluster members at {connection.place}"
    reply = _ask(doing, connection, "GET", "/v1/sys/storage/raft/configuration", token)
    data = reply.decode().get("data")
    config = data.get("config") if isinstance(data, dict) else None
    servers = config.get("servers") if isinstance(config, dict) else None
    if reply.status != 200 or not isinstance(servers, list):
        return None
    return tuple(str(server.get("address", "")) for server in servers if isinstance(server, dict))


def ask_own(connection: ServerConnection, token: str, path: str) -> OwnAnswer:
    """One read, which the node answers itself or redirects. It is never repeated: the node is what counts.

    https://openbao.org/docs/concepts/ha/ ; raises LeaderLostError.
    """
    doing = f"read {path} at {connection.place}"
    sent = headers(token) | {"X-Vault-No-Request-Forwarding": "true"}
    try:
        with closing(connection):
            reply = ask_once(connection, "GET", f"/v1/{path}", None, sent, limit=_LONGEST_READ)
    except (OSError, http.client.HTTPException) as error:
        raise LeaderLostError(doing, explain(error, connection.settings.connect_seconds)) from error
    if reply.status != 200:
        return OwnAnswer(reply.status, {})
    if not (answer := reply.decode()):
        raise LeaderLostError(doing, "the server returned 200, but not an OpenBao response")
    data = answer.get("data", answer)
    return OwnAnswer(200, data if isinstance(data, dict) else {})


def _ask(
    doing: str,
    connection: ServerConnection,
    method: str,
    path: str,
    token: str = "",
    body: Mapping[str, object] | None = None,
    more_headers: Mapping[str, str] | None = None,
    *,
    any_status: bool = False,
) -> Reply:
    """One call. Raises LeaderLostError without an answer.

    Unless `any_status` is set, also raises it for temporary failures, such as the response of a standby.
    """
    try:
        reply = call(connection, method, path, token=token, body=body, more_headers=more_headers)
    except (OSError, http.client.HTTPException) as error:
        raise LeaderLostError(doing, explain(error, connection.settings.connect_seconds)) from error
    if any_status or reply.status == 403:
        return reply
    if refusal := read_refusal(doing, reply, (token,) if token else ()):
        raise refusal
    return reply


def _words(given: object) -> frozenset[str]:
    """The capabilities of one path. A path that is missing in the response is denied."""
    return frozenset(str(word) for word in given) if isinstance(given, list) else frozenset({"deny"})
