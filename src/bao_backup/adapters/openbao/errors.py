"""Translates refusals of the server: an unknown token, a quota, a standby, an internal error.

This is the only module that reads the texts of the server's errors. They are those of OpenBao 2.6.2 and 2.7.2
and of Vault (tests/servers/openbao).

The response to a small call.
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
#: The parts of an error, and the setting of the listener that causes it.
_LISTENER_LIMITS = (
    (("request body too large",), "max_request_size"),
    (("failed to read", "i/o timeout"), "http_read_timeout"),
    (("context deadline exceeded",), "max_request_duration"),
)
#: Errors of a node that has not begun to handle a request, by their status.
_NOT_FORWARDED = {500: ("active cluster node not found",), 503: ("is sealed", "no active")}


def read_refusal(doing: str, reply: Reply, secrets: tuple[str, ...] = ()) -> BaoBackupError | None:
    """The error for a refusal that any call may get. None for other responses.

    Args:
        doing: the action and the address, for the error.
        reply: the answer.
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
    """The hint for a request that a limit of the server's listener has ended. Empty for other responses."""
    errors = " ".join(_errors(reply))
    settings = [setting for signs, setting in _LISTENER_LIMITS if all(sign in errors for sign in signs)]
    return f"raise {settings[0]} in the server's listener configuration" if settings else ""


def is_not_serving(status: int) -> bool:
    """Whether the status means that this node is not the leader, or cannot serve calls now."""
    return 300 <= status < 400 or status in (429, 472, 473) or status >= 500


def is_unknown_token(reply: Reply) -> bool:
    """Whether the server does not know the token. A known token without the needed rights is different.

    An unknown token gets the one error "permission denied", to which Vault adds "invalid token". For a known
    one that text stands inside a list: "1 error occurred: * permission denied".
    """
    errors = _errors(reply)
    if reply.status != 403 or len(errors) != 1:
        return False
    return errors[0] == "permission denied" or "invalid token" in errors[0]


def is_rate_limit(reply: Reply, *, health: bool = False) -> bool:
    """Whether a quota or a proxy refuses the request. `sys/health` also has 429 for a standby."""
    if reply.status != 429:
        return False
    return not health or bool(_errors(reply)) or reply.headers.get_content_type() == "text/html"


def is_turned_away(reply: Reply) -> bool:
    """Whether nginx has not passed the request on. By default, its rate limit answers 503 and not 429."""
    return reply.status == 503 and b"<title>503 Service Temporarily Unavailable</title>" in reply.body


def is_header_refused(reply: Reply) -> bool:
    """Whether the server has done nothing with a request, because it does not take a forwarding header."""
    return reply.status == 400 and any("X-Vault-In" in error for error in _errors(reply))


def is_standby(reply: Reply) -> bool:
    """Whether this answer to `sys/leader` is that of a standby. Some versions leave `is_self` out then."""
    body = reply.decode()
    return body.get("ha_enabled") is True and body.get("is_self") is not True


def is_wrong_node(reply: Reply) -> bool:
    """Whether a node did nothing with the request, because it is sealed or cannot forward it."""
    if reply.status in (500, 503):
        return any(sign in error for error in _errors(reply) for sign in _NOT_FORWARDED[reply.status])
    return reply.status == 307


def _is_leadership_lost(reply: Reply) -> bool:
    return any(sign in error for error in _errors(reply) for sign in _LEADERSHIP_ENDED)


def retry_after(reply: Reply) -> float:
    """Seconds of the header `Retry-After`. 0 without it: servers only send it if configured to."""
    text = reply.headers.get("retry-after", "")
    return float(text) if text.isascii() and text.isdigit() else 0.0


def _errors(reply: Reply) -> list[str]:
    given = reply.decode().get("errors")
    return [str(error) for error in given] if isinstance(given, list) else []


@dataclass(frozen=True, slots=True)
class Reply:
    """A complete small response."""

    status: int
    headers: Message
    body: bytes

    @classmethod
    def of(cls, answer: HttpAnswer) -> Reply:
        """The same response, from the client for small requests."""
        headers = Message()
        for name, value in answer.headers.items():
            headers[name] = value
        return cls(answer.status, headers, answer.body)

    @property
    def proxy(self) -> str:
        """The name of an HTTP proxy on the way, if it gives one. The servers send neither header."""
        return one_line(self.headers.get("server") or self.headers.get("via") or "")[:60]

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
