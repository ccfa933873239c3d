"""Reads the manager's requests from the API server's audit log, while the log is being written."""

import time
from collections import Counter
from collections.abc import Iterable, Iterator
from datetime import datetime
from pathlib import Path

import msgspec
from bench.usage.figures import ContenderError

#: Requests whose cost is negligible: open watches, and renewals of the Lease.
QUIET = {"watch", "leases"}
EVERY = 0.25


class _Reference(msgspec.Struct, rename="camel"):
    resource: str = ""
    subresource: str = ""
    namespace: str = ""
    name: str = ""


class _User(msgspec.Struct):
    username: str = ""


class _Answer(msgspec.Struct):
    code: int = 0


class Request(msgspec.Struct, rename="camel"):
    """One request, as an audit event (audit.k8s.io/v1) records it."""

    verb: str
    stage: str
    #: When the request arrived, and when the server responded.
    request_received_timestamp: datetime
    stage_timestamp: datetime
    user: _User = msgspec.field(default_factory=_User)
    object_ref: _Reference = msgspec.field(default_factory=_Reference)
    response_status: _Answer = msgspec.field(default_factory=_Answer)

    @property
    def what(self) -> str:
        """The verb and resource, such as "patch openbaoclusters/status"."""
        reference = self.object_ref
        part = f"/{reference.subresource}" if reference.subresource else ""
        return f"{self.verb} {reference.resource or '(no resource)'}{part}"

    @property
    def place(self) -> tuple[str, str]:
        """The object's namespace and name. A name that is only in the request body is not known."""
        return self.object_ref.namespace, self.object_ref.name

    @property
    def is_quiet(self) -> bool:
        """Whether the request is one that an idle manager makes: a watch, or a request for the Lease."""
        return self.verb in QUIET or self.object_ref.resource in QUIET


class Requests:
    """One user's requests, in the order of their responses. A watch is counted when it starts."""

    def __init__(self, audit_log: Path, user: str) -> None:
        self._log = audit_log
        self._user = user
        self._at = 0
        self._rest = b""
        self._all: list[Request] = []
        self._decoder = msgspec.json.Decoder(Request)

    def __len__(self) -> int:
        return len(self.read())

    def read(self, since: int = 0) -> list[Request]:
        """Return the requests so far, skipping the first `since`."""
        with self._log.open("rb") as log:
            log.seek(self._at)
            new = log.read()
        self._at += len(new)
        *lines, self._rest = (self._rest + new).split(b"\n")
        for line in lines:
            request = self._decoder.decode(line)
            counts = (request.stage == "ResponseStarted") == (request.verb == "watch")
            if counts and request.user.username == self._user:
                self._all.append(request)
        return self._all[since:]

    def wait_for(self, what: str, count: int, since: int, seconds: float) -> None:
        """Wait until requests of the kind `what` have been made for `count` objects.

        Any response counts, because a request that the client abandoned is logged as failed, but may have
        taken effect. Raises ContenderError on timeout.
        """
        deadline = time.monotonic() + seconds
        while True:
            found = [each for each in self.read(since) if each.what == what]
            # A create request has the object's name only in its body.
            if len({each.place for each in found} if not what.startswith("create") else found) >= count:
                return
            if time.monotonic() > deadline:
                raise ContenderError(
                    f"{what}: {len(found)} of {count} after {seconds:g} s; {in_words(self.read(since))}"
                )
            time.sleep(EVERY)


def succeeded(requests: Iterable[Request], what: str) -> Iterator[Request]:
    """Return the requests of the kind `what` that got a 2xx response."""
    return (each for each in requests if each.what == what and 200 <= each.response_status.code < 300)


def in_words(requests: Iterable[Request]) -> str:
    """Format the number of requests of each kind, the most frequent first."""
    counted = Counter(each.what for each in requests)
    return ", ".join(f"{count} {what}" for what, count in counted.most_common()) or "none"
