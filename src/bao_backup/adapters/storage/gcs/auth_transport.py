"""Lets google-auth send its requests through a `Transport`."""

from collections.abc import Mapping
from typing import NamedTuple
from urllib.parse import urlsplit

from bao_backup.adapters.storage.credentials.transport import Transport


class _Response(NamedTuple):
    status: int
    headers: Mapping[str, str]
    data: bytes


class GoogleRequest(NamedTuple):
    """Adapts a `Transport` to google-auth's `Request` interface."""

    transport: Transport
    #: Replaces each URL's scheme and host, because google-auth reads the metadata service's address only
    #: once.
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
        response = self.transport.send(method, url, headers or {}, body)
        return _Response(response.status, {"content-type": "text/plain", **response.headers}, response.body)
