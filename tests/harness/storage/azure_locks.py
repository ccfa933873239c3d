"""A proxy in front of a real Azurite that adds the per-blob immutability policies that Azurite lacks.

All other requests are forwarded. A policy request is forwarded too, so that Azurite checks its signature:
Azurite responds with 501 to a valid one, and with 403 otherwise. (With a shared access signature it responds
with 500, because its permission table has no row for this request.) Source: Azure Storage REST API Reference,
"Set Blob Immutability Policy".
"""

from __future__ import annotations

from contextlib import closing
from dataclasses import dataclass

from tests.harness.client import connect
from tests.harness.http_server import HttpRequest, HttpResponse, HttpServer
from tests.harness.storage.azurite import ACCOUNT, Azurite

#: Headers that apply to a single connection, and are therefore not forwarded.
_CONNECTION_HEADERS = {"connection", "transfer-encoding", "keep-alive", "date", "server"}


@dataclass(frozen=True)
class Policy:
    """The immutability policy that was set on a blob."""

    blob: str
    mode: str
    until: str
    version: str = ""


class Immutable(HttpServer):
    """A container with version-level immutability. With `heeds=False`, it acts like one without locks."""

    def __init__(self, azurite: Azurite, *, heeds: bool = True) -> None:
        self._azurite, self._heeds = azurite, heeds
        self.policies: list[Policy] = []
        super().__init__(self._pass_on)
        self.url = f"{self.url}/{ACCOUNT}"

    def _pass_on(self, request: HttpRequest) -> HttpResponse:
        with closing(connect(self._azurite.url, timeout=60)) as connection:
            connection.request(request.method, request.target, body=request.body, headers=request.headers)
            answer = connection.getresponse()
            content = answer.read()
        if "comp=immutabilityPolicies" in request.target and answer.status in (500, 501):
            return HttpResponse(200, headers=self.lock(request))
        ours = _CONNECTION_HEADERS if request.method == "HEAD" else {*_CONNECTION_HEADERS, "content-length"}
        headers = {name: value for name, value in answer.getheaders() if name.lower() not in ours}
        return HttpResponse(answer.status, content, headers)

    def lock(self, request: HttpRequest) -> dict[str, str]:
        """Record the requested policy, and return the response headers."""
        if not self._heeds:
            return {}
        mode = request.headers["x-ms-immutability-policy-mode"]
        until = request.headers["x-ms-immutability-policy-until-date"]
        version = request.query.get("versionid", "")
        self.policies.append(Policy(request.path.split("/", 3)[3], mode, until, version))
        return {"x-ms-immutability-policy-mode": mode, "x-ms-immutability-policy-until-date": until}
