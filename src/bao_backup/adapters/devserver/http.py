"""Requests and responses of the development server, in the format of OpenBao's API."""

import uuid
from collections.abc import Iterator
from dataclasses import dataclass
from typing import IO

import msgspec

Body = dict[str, object]
_MAX_JSON_BYTES = 1 << 20


@dataclass(frozen=True, slots=True)
class Request:
    """A request. The path has no "/v1/"."""

    method: str
    path: str
    token: str
    content: IO[bytes]
    #: The requested TTL of a response-wrapping token, such as "7200s".
    wrap_ttl: str = ""

    def json(self) -> Body:
        """Parse the body as a JSON object. Returns an empty one if that fails."""
        try:
            return msgspec.json.decode(self.content.read(_MAX_JSON_BYTES), type=Body)
        except msgspec.DecodeError:
            return {}


@dataclass(frozen=True, slots=True)
class Response:
    """A response with a JSON body, a stream of bytes, or no content."""

    status: int
    body: Body | None = None
    stream: Iterator[bytes] | None = None
    location: str = ""


def error_response(status: int, *messages: str) -> Response:
    """Build an error response in the API's format."""
    return Response(status, {"errors": list(messages)})


def envelope(data: object = None, auth: object = None) -> Body:
    """Wrap `data` or `auth` in the envelope that most successful responses have."""
    return {
        "request_id": str(uuid.uuid4()),
        "lease_id": "",
        "renewable": False,
        "lease_duration": 0,
        "data": data,
        "wrap_info": None,
        "warnings": None,
        "auth": auth,
    }
