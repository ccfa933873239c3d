"""The faults that `ApiProxy` injects into requests, and the rules for when it injects them."""

import json
import threading
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from typing import Any

from tests.harness.kubernetes.api_request import ApiRequest, Match

#: The reason that the API server reports with each status code.
#: https://pkg.go.dev/k8s.io/apimachinery/pkg/apis/meta/v1#StatusReason
REASONS = {
    400: "BadRequest",
    401: "Unauthorized",
    403: "Forbidden",
    404: "NotFound",
    409: "Conflict",
    410: "Expired",
    422: "Invalid",
    429: "TooManyRequests",
    500: "InternalError",
    503: "ServiceUnavailable",
    504: "Timeout",
}

Action = Callable[[ApiRequest], object]


def failure(code: int, reason: str = "", message: str = "as the test wants it") -> dict[str, Any]:
    """Return the Status object that an API server sends for a failure. `reason` defaults to the code's."""
    return {
        "kind": "Status",
        "apiVersion": "v1",
        "metadata": {},
        "status": "Failure",
        "message": message,
        "reason": reason or REASONS.get(code, ""),
        "code": code,
    }


@dataclass(frozen=True)
class Before:
    """Runs the action before the server sees the request, which is then forwarded or dropped."""

    action: Action
    forward: bool = False


@dataclass(frozen=True)
class After:
    """Runs the action after the server has responded. The client never receives the response."""

    action: Action


@dataclass(frozen=True)
class Answer:
    """Sends this response from the proxy, without contacting the server."""

    status: int
    body: bytes
    headers: Mapping[str, str]


@dataclass(frozen=True)
class Drop:
    """Closes the connection. The server never receives the request."""


@dataclass(frozen=True)
class Hold:
    """Delays the request for `seconds`, or until the rule is removed. None sets no time limit."""

    seconds: float | None


Deed = Before | After | Answer | Drop | Hold


@dataclass(eq=False)
class Rule:
    """A fault (`deed`), and the requests into which it is injected."""

    match: Match
    deed: Deed
    #: The first matching request that gets the fault, counted from 1.
    nth: int = 1
    #: How many matching requests get the fault from then on. None means all.
    times: int | None = 1
    #: Set once the rule has first applied and its action has finished. Tests wait for this before they
    #: continue.
    reached: threading.Event = field(default_factory=threading.Event, repr=False)
    removed: threading.Event = field(default_factory=threading.Event, repr=False)
    #: How many requests matched.
    matched: int = 0
    #: The requests that got the fault.
    affected: list[ApiRequest] = field(default_factory=list)

    def remove(self) -> None:
        """Deactivate the rule, and release the requests that it holds."""
        self.removed.set()

    def due(self, request: ApiRequest) -> bool:
        """Count the request if it matches, and return whether `nth` and `times` select it."""
        if self.removed.is_set() or not self.match.fits(request):
            return False
        self.matched += 1
        index = self.matched - self.nth
        return index >= 0 and (self.times is None or index < self.times)


class Rules:
    """The active rules, in the order in which they were added."""

    def __init__(self) -> None:
        self._rules: list[Rule] = []
        self._lock = threading.Lock()

    def add(self, rule: Rule) -> Rule:
        """Append a rule, and return it."""
        with self._lock:
            self._rules.append(rule)
        return rule

    def clear(self) -> None:
        """Remove all rules."""
        with self._lock:
            rules, self._rules = self._rules, []
        for rule in rules:
            rule.remove()

    def of(self, request: ApiRequest) -> Rule | None:
        """Return the first rule that is due for the request, or None.

        Every matching rule counts the request, even if another rule applies.
        """
        with self._lock:
            self._rules = [rule for rule in self._rules if not rule.removed.is_set()]
            due = [rule for rule in self._rules if rule.due(request)]
            if not due:
                return None
            due[0].affected.append(request)
        return due[0]


def answer(status: int, body: Mapping[str, Any] | bytes | None, headers: Mapping[str, str] | None) -> Answer:
    """Build a response for the proxy to send. The default body is the Status object for the status code."""
    if isinstance(body, bytes):
        content = body
    else:
        content = json.dumps(failure(status) if body is None else body).encode()
    return Answer(status, content, {"Content-Type": "application/json", **(headers or {})})
