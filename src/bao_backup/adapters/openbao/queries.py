"""Small requests to one node: the token and its capabilities, the seal, the time, markers and members."""

from collections.abc import Mapping, Sequence
from contextlib import closing
from datetime import UTC, datetime
from email.utils import parsedate_to_datetime

from bao_backup.adapters.openbao.calls import ApiResponse, call, default_headers, send_once
from bao_backup.adapters.openbao.connection import ServerConnection, as_leader_lost
from bao_backup.adapters.openbao.responses import classify_error_response, is_unknown_token
from bao_backup.adapters.openbao.seal_status import read_seal_type
from bao_backup.core.bounds import assume_utc, bounded_time
from bao_backup.core.errors.server import LeaderLostError, UnknownTokenError
from bao_backup.core.server.auth_methods import TokenInfo
from bao_backup.core.server.nodes import NodeResponse
from bao_backup.core.snapshot.contents import Seal

#: The error of OpenBao and Vault for an unknown wrapping token.
_NO_MARKER_ERROR = "wrapping token is not valid or does not exist"
#: Generous, since the list of all entities of a namespace may be long.
_MAX_READ_BYTES = 32 << 20


def fetch_capabilities(
    connection: ServerConnection, token: str, paths: Sequence[str]
) -> Mapping[str, frozenset[str]] | None:
    """Fetch the token's capabilities on each path. Returns None if that is denied or unsupported.

    https://openbao.org/api-docs/system/capabilities-self/ ; raises UnknownTokenError or LeaderLostError.
    """
    doing = f"read the login's permissions from {connection.address}"
    response = send_request(
        doing, connection, "POST", "/v1/sys/capabilities-self", token, {"paths": list(paths)}
    )
    if is_unknown_token(response):
        raise UnknownTokenError(doing, f"the server does not know the token ({response.describe((token,))})")
    if response.status != 200:
        return None
    body = response.decode()
    data = body.get("data")
    by_path = data if isinstance(data, dict) else body
    return {path: _parse_capabilities(by_path.get(path)) for path in paths}


def fetch_seal(connection: ServerConnection) -> Seal:
    """Fetch the seal's type and shares. Works on a sealed node. Raises LeaderLostError.

    https://openbao.org/api-docs/system/seal-status/
    """
    doing = f"read the seal status of {connection.address}"
    response = send_request(doing, connection, "GET", "/v1/sys/seal-status")
    status = response.decode()
    shares = status.get("n")
    threshold = status.get("t")
    if response.status != 200 or not isinstance(shares, int) or not isinstance(threshold, int):
        raise LeaderLostError(
            doing, f"the server returned {response.describe()}, which is not an OpenBao response"
        )
    return Seal(type=read_seal_type(status), shares=shares, threshold=threshold)


def fetch_server_time(connection: ServerConnection) -> datetime | None:
    """Fetch the node's time from the health response's body or Date header. None if it has neither.

    https://openbao.org/api-docs/system/health/ (`server_time_utc`); raises LeaderLostError.
    """
    doing = f"read the clock of {connection.address}"
    # A standby's clock is as good: one address may lead to several nodes.
    response = send_request(doing, connection, "GET", "/v1/sys/health", any_status=True)
    seconds = response.decode().get("server_time_utc")
    try:
        if isinstance(seconds, int) and seconds > 0:
            return bounded_time(datetime.fromtimestamp(seconds, UTC))
        date = parsedate_to_datetime(response.headers.get("date", ""))
        return bounded_time(assume_utc(date))
    except ValueError, OverflowError, OSError:
        return None


def fetch_token_info(connection: ServerConnection, token: str) -> TokenInfo:
    """Look up the token's validity, remaining uses and TTL. The default policy allows this.

    https://openbao.org/api-docs/auth/token/ ; raises LeaderLostError.
    """
    doing = f"look up the login token at {connection.address}"
    response = send_request(doing, connection, "GET", "/v1/auth/token/lookup-self", token)
    if response.status == 403:
        return TokenInfo(valid=False if is_unknown_token(response) else None)
    data = response.decode().get("data")
    if response.status != 200 or not isinstance(data, dict):
        raise LeaderLostError(doing, f"the server returned {response.describe((token,))}")
    uses = data.get("num_uses")
    ttl = data.get("ttl")
    return TokenInfo(
        valid=True,
        uses_left=uses if isinstance(uses, int) and uses > 0 else None,
        seconds_left=ttl if isinstance(ttl, int) and ttl > 0 else None,
    )


def write_marker(connection: ServerConnection, token: str, seconds: float) -> tuple[str, float]:
    """Write a marker into the server's data. Returns the marker and its lifetime in seconds.

    The marker is an empty response-wrapping token. The server keeps it even if the token that wrote it is
    revoked, used up or a batch token. Returns "" and 0 if the token may not write one.

    https://openbao.org/api-docs/system/wrapping-wrap/ ; raises LeaderLostError.
    """
    doing = f"write a marker to {connection.address}"
    ttl_header = {"X-Vault-Wrap-TTL": f"{seconds:.0f}s"}
    response = send_request(
        doing, connection, "POST", "/v1/sys/wrapping/wrap", token, {"for": "bao-backup"}, ttl_header
    )
    wrap_info = response.decode().get("wrap_info")
    if response.status != 200 or not isinstance(wrap_info, dict):
        return "", 0.0
    marker = wrap_info.get("token")
    ttl = wrap_info.get("ttl")
    return (marker, float(ttl)) if isinstance(marker, str) and isinstance(ttl, int) else ("", 0.0)


def marker_exists(connection: ServerConnection, marker: str) -> bool:
    """Whether the server's data has the marker; no login is needed.

    https://openbao.org/api-docs/system/wrapping-lookup/ ; raises LeaderLostError on an unclear response.
    """
    doing = f"look for the marker at {connection.address}"
    response = send_request(
        doing, connection, "POST", "/v1/sys/wrapping/lookup", body={"token": marker}, any_status=True
    )
    if response.status == 200 and isinstance(response.decode().get("data"), dict):
        return True
    if response.status == 400 and response.decode().get("errors") == [_NO_MARKER_ERROR]:
        return False
    raise LeaderLostError(doing, f"the server returned {response.describe((marker,))}")


def fetch_members(connection: ServerConnection, token: str) -> tuple[str, ...] | None:
    """Fetch the addresses of the Raft members, or None if the token may not list them.

    https://openbao.org/api-docs/system/storage/raft/ ; raises LeaderLostError.
    """
    doing = f"list the cluster members at {connection.address}"
    response = send_request(doing, connection, "GET", "/v1/sys/storage/raft/configuration", token)
    data = response.decode().get("data")
    config = data.get("config") if isinstance(data, dict) else None
    servers = config.get("servers") if isinstance(config, dict) else None
    if response.status != 200 or not isinstance(servers, list):
        return None
    return tuple(str(server.get("address", "")) for server in servers if isinstance(server, dict))


def read_without_forwarding(connection: ServerConnection, token: str, path: str) -> NodeResponse:
    """Read `path` with forwarding disabled: the node serves it itself, or redirects.

    Never retries, since the response of this particular node is what matters.

    https://openbao.org/docs/concepts/ha/ ; raises LeaderLostError.
    """
    doing = f"read {path} at {connection.address}"
    request_headers = default_headers(token) | {"X-Vault-No-Request-Forwarding": "true"}
    with as_leader_lost(doing, connection.settings), closing(connection):
        response = send_once(connection, "GET", f"/v1/{path}", None, request_headers, limit=_MAX_READ_BYTES)
    if response.status != 200:
        return NodeResponse(response.status, {})
    if not (body := response.decode()):
        raise LeaderLostError(doing, "the server returned 200, but not an OpenBao response")
    data = body.get("data", body)
    return NodeResponse(200, data if isinstance(data, dict) else {})


def send_request(
    doing: str,
    connection: ServerConnection,
    method: str,
    path: str,
    token: str = "",
    body: Mapping[str, object] | None = None,
    extra_headers: Mapping[str, str] | None = None,
    *,
    any_status: bool = False,
) -> ApiResponse:
    """Send one request. Raises LeaderLostError if there is no response.

    Unless `any_status` is set, also raises it for temporary failures, such as the response of a standby.
    """
    with as_leader_lost(doing, connection.settings):
        response = call(connection, method, path, token=token, body=body, extra_headers=extra_headers)
    if any_status or response.status == 403:
        return response
    if failure := classify_error_response(doing, response, (token,) if token else ()):
        raise failure
    return response


def _parse_capabilities(value: object) -> frozenset[str]:
    """Parse the capabilities of one path. A path that is missing from the response is denied."""
    return frozenset(str(name) for name in value) if isinstance(value, list) else frozenset({"deny"})
