"""The kinds of calls that an HTTP proxy distinguishes, and the faults that it can inject into them."""

from dataclasses import dataclass
from enum import StrEnum
from urllib.parse import parse_qs, urlsplit


class Call(StrEnum):
    """The S3 and Vault calls that a fault can target."""

    INITIATE = "initiate"  # begin a multipart upload
    PART = "part"
    COMPLETE = "complete"
    ABORT = "abort"
    PUT = "put"
    GET = "get"
    HEAD = "head"
    LIST = "list"
    LIST_UPLOADS = "list uploads"
    DELETE = "delete"
    DELETE_MANY = "delete many"
    SNAPSHOT = "snapshot"
    RESTORE = "restore"
    LOGIN = "login"
    HEALTH = "health"
    REVOKE = "revoke"
    OTHER = "other"


class CallFaultKind(StrEnum):
    """What happens to a call."""

    # Before the request reaches the server:
    ANSWER = "answer"  # the proxy itself responds with `status`
    DROP = "drop"  # reset the connection after the fraction `at` of the request body
    HOLD = "hold"  # hold the request until `release`, then forward it
    DELAY = "delay"  # forward the request after `seconds`
    # After the server has executed the request:
    LOSE = "lose"  # reset the connection instead of responding
    HANG_UP = "hang up"  # close the connection cleanly instead of responding
    FAIL_LATE = "fail late"  # respond with `status` instead of the server's response
    WATCH = "watch"  # no fault, but `reached` is set before the response is forwarded
    # After the fraction `at` of the response body:
    RESET = "reset"  # "connection reset by peer"
    CLOSE = "close"  # close the connection cleanly, leaving the body incomplete
    END_EARLY = "end early"  # end the body cleanly, as a Go server does when it fails in mid-stream
    FLIP = "flip"  # flip one bit of the byte at that position
    STALL = "stall"  # send nothing until `release`


IN_BODY = frozenset(
    {
        CallFaultKind.RESET,
        CallFaultKind.CLOSE,
        CallFaultKind.END_EARLY,
        CallFaultKind.FLIP,
        CallFaultKind.STALL,
    }
)


@dataclass(frozen=True)
class CallFault:
    """A fault for calls of one kind."""

    kind: CallFaultKind
    #: None matches any call.
    call: Call | None = None
    #: The first matching call that gets the fault. The first one after the fault was set is number 1.
    nth: int = 1
    #: How many matching calls get the fault from then on. None means all.
    times: int | None = 1
    #: A fraction of the body, from 0 to 1.
    at: float = 0.5
    status: int = 500
    #: The error code in the body of an S3 response.
    code: str = "InternalError"
    message: str = "as the test wants it"
    #: JSON to send as the whole response body, in place of `code` and `message`.
    body: bytes = b""
    seconds: float = 1
    #: Only calls whose path ends with this suffix match.
    suffix: str = ""

    def applies_to(self, index: int) -> bool:
        """Whether the fault applies to the matching call number `index`, counted from 1."""
        return index >= self.nth and (self.times is None or index < self.nth + self.times)


#: Each row has a method, a query parameter ("" for none), whether the path names only a bucket (None for
#: either), and the call. Addresses are path-style.
#: https://docs.aws.amazon.com/AmazonS3/latest/API/API_Operations.html
OF_S3 = (
    ("POST", "uploads", False, Call.INITIATE),
    ("PUT", "uploadId", False, Call.PART),
    ("POST", "uploadId", False, Call.COMPLETE),
    ("DELETE", "uploadId", False, Call.ABORT),
    ("POST", "delete", True, Call.DELETE_MANY),
    ("GET", "uploads", True, Call.LIST_UPLOADS),
    ("GET", "", True, Call.LIST),
    ("PUT", "", False, Call.PUT),
    ("GET", "", False, Call.GET),
    ("DELETE", "", False, Call.DELETE),
    ("HEAD", "", None, Call.HEAD),
)


def classify(method: str, target: str) -> Call:
    """Return the kind of a request. For S3, the first matching row of `OF_S3` decides."""
    parts = urlsplit(target)
    if parts.path.startswith("/v1/"):
        return _of_vault(method, parts.path.removeprefix("/v1/"))
    query = parse_qs(parts.query, keep_blank_values=True)
    of_bucket = "/" not in parts.path.strip("/")
    for verb, name, bucket, call in OF_S3:
        if method == verb and (not name or name in query) and bucket in (None, of_bucket):
            return call
    return Call.OTHER


def _of_vault(method: str, path: str) -> Call:
    if path == "sys/storage/raft/snapshot":
        return Call.SNAPSHOT if method == "GET" else Call.RESTORE
    if path == "sys/storage/raft/snapshot-force":
        return Call.RESTORE
    if path == "sys/health":
        return Call.HEALTH
    if path == "auth/token/revoke-self":
        return Call.REVOKE
    if path.startswith("auth/") and "/login" in path:
        return Call.LOGIN
    return Call.OTHER
