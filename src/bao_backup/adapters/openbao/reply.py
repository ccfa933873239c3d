"""The response to a small call."""

from __future__ import annotations

import http.client
from dataclasses import dataclass
from email.message import Message

import msgspec

from bao_backup.core.errors.base import one_line
from bao_backup.net.client import HttpAnswer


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
