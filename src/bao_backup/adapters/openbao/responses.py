"""`ApiResponse`, and the classification of error responses: unknown token, quota, standby, server error.

This module interprets the texts of the server's errors. They are those of OpenBao 2.6.2 and 2.7.2 and of
Vault (tests/servers/openbao).
"""

import http.client
from dataclasses import dataclass
from email.message import Message

import msgspec

from bao_backup.core.errors.base import BaoBackupError, one_line
from bao_backup.core.errors.server import (
    READ_TIMEOUT_SETTING,
    ROLLING_RESTART_HINT,
    LeaderLostError,
    NoSnapshotsError,
    ServerFailedError,
    ServerThrottledError,
    UnknownTokenError,
)
from bao_backup.net.client import HttpResponse

#: The hint if a standby responds instead of the leader.
STANDBY_RESPONDED_HINT = (
    "a standby responded: check the server's log for a leader election; if there is a load balancer in front "
    "of the servers, use each server's own address"
)
#: Errors with the status 500 from a node that has just lost its leadership, or is sealing itself.
_LEADERSHIP_LOST_ERRORS = ("not active", "no active", "context canceled", "is sealed", "shutting down")
#: The substrings of an error message, and the change to the listener that prevents it.
_LISTENER_LIMITS = (
    (("request body too large",), "raise max_request_size"),
    (("failed to read", "i/o timeout"), f"set {READ_TIMEOUT_SETTING}"),
    (("context deadline exceeded",), "raise max_request_duration"),
)
#: Errors of a node that has not begun to handle a request, by their status.
_NOT_FORWARDED_ERRORS = {500: ("active cluster node not found",), 503: ("is sealed", "no active")}


def classify_error_response(
    doing: str, response: ApiResponse, secrets: tuple[str, ...] = ()
) -> BaoBackupError | None:
    """Return the exception for an error response that any request may get, or None for other responses.

    Args:
        doing: the action and the address, for the error.
        response: the server's response.
        secrets: texts that the server may repeat, and that must not appear in an error.
    """
    why = f"the server returned {response.describe(secrets)}"
    if is_unknown_token(response):
        return UnknownTokenError(doing, f"the server does not know the token ({response.describe(secrets)})")
    if is_rate_limit(response):
        return ServerThrottledError(doing, why, retry_after=parse_retry_after(response))
    if response.status == 404 and any("unsupported path" in error for error in _error_messages(response)):
        # `sys/storage/raft` only exists with Raft storage.
        return NoSnapshotsError(
            doing, f"the server's storage backend does not support snapshots ({response.describe(secrets)})"
        )
    if response.status == 500 and not _is_leadership_lost(response):
        return ServerFailedError(doing, why, hint=listener_hint(response) or None)
    if response.status < 500 and is_not_serving(response.status):
        return LeaderLostError(doing, why, hint=STANDBY_RESPONDED_HINT)
    return LeaderLostError(doing, why) if response.status >= 500 else None


def listener_hint(response: ApiResponse, restart_hint: str = ROLLING_RESTART_HINT) -> str:
    """Return a hint that names the listener limit which the request exceeded, or "" if there is none."""
    errors = " ".join(_error_messages(response))
    for substrings, change in _LISTENER_LIMITS:
        if all(substring in errors for substring in substrings):
            return f"{change} in every server's listener configuration; {restart_hint}"
    return ""


def is_not_serving(status: int) -> bool:
    """Whether the status means that this node is not the leader, or cannot serve calls now."""
    return 300 <= status < 400 or status in (429, 472, 473) or status >= 500


def is_unknown_token(response: ApiResponse) -> bool:
    """Whether the server does not recognise the token, as opposed to denying a valid one.

    An unknown token gets the single error "permission denied", to which Vault adds "invalid token". For a
    valid token, that text is wrapped in a list: "1 error occurred: * permission denied".
    """
    errors = _error_messages(response)
    if response.status != 403 or len(errors) != 1:
        return False
    return errors[0] == "permission denied" or "invalid token" in errors[0]


def is_rate_limit(response: ApiResponse, *, health: bool = False) -> bool:
    """Whether a quota or a proxy rate-limited the request.

    Set `health` for a response of `sys/health`, which also uses 429 to indicate a standby.
    """
    if response.status != 429:
        return False
    return not health or bool(_error_messages(response)) or response.headers.get_content_type() == "text/html"


def is_proxy_rejection(response: ApiResponse) -> bool:
    """Whether nginx rejected the request itself. By default, its rate limit returns 503, not 429."""
    return response.status == 503 and b"<title>503 Service Temporarily Unavailable</title>" in response.body


def is_forwarding_header_rejected(response: ApiResponse) -> bool:
    """Whether the server rejected the request unprocessed, because of a forwarding header."""
    return response.status == 400 and any("X-Vault-In" in error for error in _error_messages(response))


def is_standby(response: ApiResponse) -> bool:
    """Whether a `sys/leader` response comes from a standby. Some versions omit `is_self` then."""
    body = response.decode()
    return body.get("ha_enabled") is True and body.get("is_self") is not True


def is_wrong_node(response: ApiResponse) -> bool:
    """Whether a node did nothing with the request, because it is sealed or cannot forward it."""
    if response.status in (500, 503):
        return any(
            text in error
            for error in _error_messages(response)
            for text in _NOT_FORWARDED_ERRORS[response.status]
        )
    return response.status == 307


def _is_leadership_lost(response: ApiResponse) -> bool:
    return any(text in error for error in _error_messages(response) for text in _LEADERSHIP_LOST_ERRORS)


def parse_retry_after(response: ApiResponse) -> float:
    """Return the `Retry-After` header in seconds, or 0. Servers send it only if configured to."""
    text = response.headers.get("retry-after", "")
    return float(text) if text.isascii() and text.isdigit() else 0.0


def _error_messages(response: ApiResponse) -> list[str]:
    errors = response.decode().get("errors")
    return [str(error) for error in errors] if isinstance(errors, list) else []


@dataclass(frozen=True, slots=True)
class ApiResponse:
    """A small response of the server's API, with its body in memory."""

    status: int
    headers: Message
    body: bytes

    @classmethod
    def from_http_response(cls, response: HttpResponse) -> ApiResponse:
        """Convert a response of the general HTTP client."""
        headers = Message()
        for name, value in response.headers.items():
            headers[name] = value
        return cls(response.status, headers, response.body)

    @property
    def proxy(self) -> str:
        """The name of an HTTP proxy, from `Server` or `Via`. OpenBao and Vault send neither header."""
        return one_line(self.headers.get("server") or self.headers.get("via") or "")[:60]

    def decode(self) -> dict[str, object]:
        """Decode the body as a JSON object. Returns {} if it is not one."""
        try:
            return msgspec.json.decode(self.body, type=dict[str, object])
        except msgspec.DecodeError:
            return {}

    def errors(self, secrets: tuple[str, ...] = ()) -> str:
        """Return the response's error messages on one line, or "" if they contain one of the `secrets`."""
        text = one_line("; ".join(_error_messages(self)))
        return "" if any(secret in text for secret in secrets) else text[:300]

    def describe(self, secrets: tuple[str, ...] = ()) -> str:
        """Format the status code with the server's error message, or else the standard reason phrase."""
        if message := self.errors(secrets):
            return f"{self.status}, {message}"
        return f"{self.status} {http.client.responses.get(self.status, '')}"
