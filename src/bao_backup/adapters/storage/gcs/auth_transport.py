"""Lets google-auth send its requests through a `Transport`."""

from __future__ import annotations

from collections.abc import Mapping
from typing import NamedTuple
from urllib.parse import urlsplit

from bao_backup.adapters.storage.credentials.transport import Transport


class _Response(NamedTuple):
    status: int
    headers: Mapping[str, str]
    data: bytes


class GoogleRequest(NamedTuple):
    """A transport as google-auth's `Request`."""

    transport: Transport
    #: Replaces scheme and host. The library reads the address of the metadata service only once.
    origin: str = ""

    def __call__(
        self,
        url: str,
        method: str = "GET",
        body: bytes | str | None = None,
        headers: Mapping[str, str] | None = None,
        **_options: object,
    ) -> _Response:
        if self.origin:
            url = self.origin + urlsplit(url)._replace(scheme="", netloc="").geturl()
        answer = self.transport.send(method, url, headers or {}, body)
        return _Response(answer.status, {"content-type": "text/plain", **answer.headers}, answer.body)
