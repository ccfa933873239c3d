"""`ApiResponse`, and the classification of error responses: unknown token, quota, standby, server error.

This module interprets the texts of the server's errors. They are those of OpenBao 2.6.2 and 2.7.2 and of
Vault (tests/servers/openbao).
"""

from __future__ import annotations

import http.client
from dataclasses import dataclass
from email.message import Message

import msgspec

from bao_backup.core.errors.base import BaoBackupError, one_line
from bao_backup.core.errors.server import (
    LeaderLostError,
    NoSnapshotsError,
    ServerFailedError,
    ServerThrottledError,
    UnknownTokenError,
)
from bao_backup.net.client import HttpAnswer

#: The hint if a standby responds instead of the leader.
BALANCER = (
    "a standby responded: check the server's log for a leader election; if there is a load balancer in front "
    "of the servers, use each server's own address"
)
#: Errors with the status 500 from a node that has just lost its leadership, or is sealing itself.
_LEADERSHIP_ENDED = ("not active", "no active", "context canceled", "is sealed", "shutting down")
#: The substrings of an error message, and the listener setting that causes it.
_LISTENER_LIMITS = (
    (("request body too large",), "max_request_size"),
    (("failed to read", "i/o timeout"), "http_read_timeout"),
    (("context deadline exceeded",), "max_request_duration"),
)
#: Errors of a node that has not begun to handle a request, by their status.
_NOT_FORWARDED = {500: ("active cluster node not found",), 503: ("is sealed", "no active")}


def read_refusal(doing: str, reply: Reply, secrets: tuple[str, ...] = ()) -> BaoBackupError | None:
    """Return the exception for an error response that any request may get, or None for other responses.

    Args:
        doing: the action and the address, for the error.
        response: the server's response.
        secrets: texts that the server may repeat, and that must not appear in an error.
    """
    why = f"the server returned {reply.describe(secrets)}"
    if is_unknown_token(reply):
        return UnknownTokenError(doing, f"the server does not know the token ({reply.describe(secrets)})")
    if is_rate_limit(reply):
        return ServerThrottledError(doing, why, retry_after=retry_after(reply))
    if reply.status == 404 and any("unsupported path" in error for error in _errors(reply)):
        # `sys/storage/raft` only exists with Raft storage.
        return NoSnapshotsError(
            doing, f"the server's storage backend does not support snapshots ({reply.describe(secrets)})"
        )
    if reply.status == 500 and not _is_leadership_lost(reply):
        return ServerFailedError(doing, why, hint=listener_hint(reply) or None)
    if reply.status < 500 and is_not_serving(reply.status):
        return LeaderLostError(doing, why, hint=BALANCER)
    return LeaderLostError(doing, why) if reply.status >= 500 else None


def listener_hint(reply: Reply) -> str:
    """Return a hint that names the listener limit which the request exceeded, or "" if there is none."""
    errors = " ".join(_errors(reply))
    for substrings, setting in _LISTENER_LIMITS:
        if all(substring in errors for substring in substrings):
            return f"raise {setting} in the server's listener configuration"
    return ""


def is_not_serving(status: int) -> bool:
    """Whether the status means that this node is not the leader, or cannot serve calls now."""
    return 300 <= status < 400 or status in (429, 472, 473) or status >= 500


def is_unknown_token(reply: Reply) -> bool:
    """Whether the server does not recognise the token, as opposed to denying a valid one.

    An unknown token gets the single error "permission denied", to which Vault adds "invalid token". For a
    valid token, that text is wrapped in a list: "1 error occurred: * permission denied".
    """
    errors = _errors(reply)
    if reply.status != 403 or len(errors) != 1:
        return False
    return errors[0] == "permission denied" or "invalid token" in errors[0]


def is_rate_limit(reply: Reply, *, health: bool = False) -> bool:
    """Whether a quota or a proxy rate-limited the request.

    Set `health` for a response of `sys/health`, which also uses 429 to indicate a standby.
    """
    if reply.status != 429:
        return False
    return not health or bool(_errors(reply)) or reply.headers.get_content_type() == "text/html"


def is_turned_away(reply: Reply) -> bool:
    """Whether nginx rejected the request itself. By default, its rate limit returns 503, not 429."""
    return reply.status == 503 and b"<title>503 Service Temporarily Unavailable</title>" in reply.body


def is_header_refused(reply: Reply) -> bool:
    """Whether the server rejected the request unprocessed, because of a forwarding header."""
    return reply.status == 400 and any("X-Vault-In" in error for error in _errors(reply))


def is_standby(reply: Reply) -> bool:
    """Whether a `sys/leader` response comes from a standby. Some versions omit `is_self` then."""
    body = reply.decode()
    return body.get("ha_enabled") is True and body.get("is_self") is not True


def is_wrong_node(reply: Reply) -> bool:
    """Whether a node did nothing with the request, because it is sealed or cannot forward it."""
    if reply.status in (500, 503):
        return any(text in error for error in _errors(reply) for text in _NOT_FORWARDED[reply.status])
    return reply.status == 307


def _is_leadership_lost(reply: Reply) -> bool:
    return any(text in error for error in _errors(reply) for text in _LEADERSHIP_ENDED)


def retry_after(reply: Reply) -> float:
    """Return the `Retry-After` header in seconds, or 0. Servers send it only if configured to."""
    text = reply.headers.get("retry-after", "")
    return float(text) if text.isascii() and text.isdigit() else 0.0


def _errors(reply: Reply) -> list[str]:
    errors = reply.decode().get("errors")
    return [str(error) for error in errors] if isinstance(errors, list) else []


@dataclass(frozen=True, slots=True)
class Reply:
    """A small response of the server's API, with its body in memory."""

    status: int
    headers: Message
    body: bytes

    @classmethod
    def of(cls, answer: HttpAnswer) -> Reply:
        """Convert a response of the general HTTP client."""
        headers = Message()
        for name, value in answer.headers.items():
            headers[name] = value
        return cls(answer.status, headers, answer.body)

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
        messages = self.decode().get("errors")
        text = one_line("; ".join(str(line) for line in messages)) if isinstance(messages, list) else ""
        return "" if any(secret in text for secret in secrets) else text[:300]

    def describe(self, secrets: tuple[str, ...] = ()) -> str:
        """Format the status code with the server's error message, or else the standard reason phrase."""
        if message := self.errors(secrets):
            return f"{self.status}, {message}"
        return f"{self.status} {http.client.responses.get(self.status, '')}"
