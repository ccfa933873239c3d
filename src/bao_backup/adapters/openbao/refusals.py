"""Translates refusals of the server: an unknown token, a quota, a standby, an internal error.

This is the only module that reads the texts of the server's errors. They are those of OpenBao 2.6.2 and 2.7.2
and of Vault 1.21.2 (tests/servers/openbao).
"""

from __future__ import annotations

from bao_backup.adapters.openbao.calls import BALANCER, Reply
from bao_backup.core.errors.base import BaoBackupError
from bao_backup.core.errors.server import (
    LeaderLostError,
    NoSnapshotsError,
    ServerFailedError,
    ServerThrottledError,
    UnknownTokenError,
)

#: Errors with the status 500 from a node that has just lost its leadership, or is sealing itself.
_LEADERSHIP_ENDED = ("not active", "no active", "context canceled", "is sealed", "shutting down")


def read_refusal(doing: str, reply: Reply, secrets: tuple[str, ...] = ()) -> BaoBackupError | None:
    """The error for a refusal that any call may get. None for other responses.

    Args:
        doing: the action and the address, for the error.
        reply: the answer.
        secrets: texts that the server may repeat, and that must not appear in an error.
    """
    why = f"it answers {reply.describe(secrets)}"
    if is_unknown_token(reply):
        return UnknownTokenError(doing, f"the server does not know the token ({reply.describe(secrets)})")
    if is_quota(reply):
        return ServerThrottledError(doing, why, retry_after=_retry_after(reply))
    if reply.status == 404 and any("unsupported path" in error for error in _errors(reply)):
        # `sys/storage/raft` only exists with Raft storage.
        return NoSnapshotsError(doing, f"the server's storage has no snapshots ({reply.describe(secrets)})")
    if reply.status == 500 and not _is_leadership_lost(reply):
        return ServerFailedError(doing, why)
    if reply.status < 500 and is_not_serving(reply.status):
        return LeaderLostError(doing, why, hint=BALANCER)
    return LeaderLostError(doing, why) if reply.status >= 500 else None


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


def is_quota(reply: Reply) -> bool:
    """Whether a 429 is about a quota. `sys/health` and proxies use 429 for a standby."""
    return reply.status == 429 and any("quota" in error or "rate limit" in error for error in _errors(reply))


def _is_leadership_lost(reply: Reply) -> bool:
    return any(sign in error for error in _errors(reply) for sign in _LEADERSHIP_ENDED)


def _retry_after(reply: Reply) -> float:
    """Seconds of the header `Retry-After`. 0 without it: servers only send it if configured to."""
    text = reply.headers.get("retry-after", "")
    return float(text) if text.isascii() and text.isdigit() else 0.0


def _errors(reply: Reply) -> list[str]:
    given = reply.decode().get("errors")
    return [str(error) for error in given] if isinstance(given, list) else []
