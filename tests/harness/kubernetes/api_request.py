"""Parses requests to a Kubernetes API server, and lets tests select them."""

import json
import time
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Any
from urllib.parse import parse_qs, urlsplit

WRITES = frozenset({"POST", "PUT", "PATCH", "DELETE"})
#: The subresources of a namespace. Any other word after a namespace's name is a resource in the namespace.
OF_NAMESPACES = frozenset({"status", "finalize"})


@dataclass(frozen=True)
class Place:
    """The object that a request's path refers to. All fields are empty if the path refers to none.

    https://kubernetes.io/docs/reference/using-api/api-concepts/#resource-uris
    """

    group: str = ""
    #: The plural name, as in the path: "jobs".
    resource: str = ""
    subresource: str = ""
    namespace: str = ""
    name: str = ""


@dataclass(eq=False)
class ApiRequest:
    """One received request."""

    method: str
    #: The path with its query string, as the client sent it.
    path: str
    headers: dict[str, str] = field(repr=False)
    body: bytes = field(repr=False)
    place: Place
    watch: bool
    #: The time of arrival, from time.monotonic().
    at: float = field(default_factory=time.monotonic)
    #: The status that the server or the proxy responded with, or None if neither has responded. An `After`
    #: rule drops the connection, but the server's status is still recorded.
    status: int | None = None
    #: Whether the request was sent to the server, which may therefore have executed it.
    forwarded: bool = False
    #: Whether the proxy has finished responding to the request, or has dropped it.
    over: bool = False

    @property
    def resource(self) -> str:
        """The resource's plural name, as in the path."""
        return self.place.resource

    @property
    def subresource(self) -> str:
        """The subresource, such as "status". Empty for the object itself."""
        return self.place.subresource

    @property
    def namespace(self) -> str:
        """The namespace. Empty for cluster-scoped objects, and for requests across all namespaces."""
        return self.place.namespace

    @property
    def name(self) -> str:
        """The object's name. Empty for list and create requests."""
        return self.place.name

    @property
    def content_type(self) -> str:
        """The body's media type, such as "application/merge-patch+json"."""
        return self.headers.get("content-type", "")

    def json(self) -> Any:
        """Parse the body as JSON."""
        return json.loads(self.body)


@dataclass(frozen=True)
class Match:
    """A filter for requests. A field that is None matches everything."""

    method: str | None = None
    resource: str | None = None
    #: "" selects the object itself.
    subresource: str | None = None
    namespace: str | None = None
    name: str | None = None
    watch: bool | None = None
    where: Callable[[ApiRequest], bool] | None = None

    def fits(self, request: ApiRequest) -> bool:
        """Whether the request matches this filter."""
        wanted = (
            (self.method, request.method),
            (self.resource, request.resource),
            (self.subresource, request.subresource),
            (self.namespace, request.namespace),
            (self.name, request.name),
            (self.watch, request.watch),
        )
        if any(want is not None and want != have for want, have in wanted):
            return False
        return self.where is None or self.where(request)


#: Matches every request.
ANY = Match()


def parse(method: str, path: str, headers: dict[str, str], body: bytes) -> ApiRequest:
    """Build an ApiRequest. The header names must be in lower case."""
    return ApiRequest(method, path, headers, body, place_of(path), is_watch(path))


def is_watch(path: str) -> bool:
    """Whether the query requests a watch. The server takes any first value but "false" and "0" as true."""
    values = parse_qs(urlsplit(path).query, keep_blank_values=True).get("watch", ["false"])
    return values[0].lower() not in {"false", "0"}


def place_of(path: str) -> Place:
    """Return the object that a path refers to."""
    words = [word for word in urlsplit(path).path.split("/") if word]
    if words[:1] == ["api"]:
        group, rest = "", words[2:]
    elif words[:1] == ["apis"]:
        group, rest = (words[1:2] or [""])[0], words[3:]
    else:
        return Place()
    namespace = ""
    if rest[:1] == ["namespaces"] and len(rest) > 2 and not set(rest[2:3]) & OF_NAMESPACES:
        namespace, rest = rest[1], rest[2:]
    resource, name, *below = [*rest, "", ""][: max(2, len(rest))]
    return Place(group if resource else "", resource, "/".join(below), namespace, name)
