"""A proxy in front of a real Azurite that adds the per-blob immutability policies that Azurite lacks.

All other requests are forwarded. A policy request is forwarded too, so that Azurite checks its signature:
Azurite responds with 501 to a valid one, and with 403 otherwise. (With a shared access signature it responds
with 500, because its permission table has no row for this request.) Source: Azure Storage REST API Reference,
"Set Blob Immutability Policy".

A blob cannot be deleted while its policy is active. Overwriting it makes a new version, which has no policy.
Source: Azure Storage documentation, "Version-level WORM policies".
"""

from dataclasses import dataclass
from email.utils import parsedate_to_datetime

from tests.harness.http_server import HttpRequest, HttpResponse
from tests.harness.storage.azurite import ACCOUNT, Azurite
from tests.harness.storage.locking_proxy import LockingProxy


@dataclass(frozen=True)
class Policy:
    """The immutability policy that was set on a blob."""

    blob: str
    mode: str
    until: str
    version: str = ""


class Immutable(LockingProxy):
    """A container with version-level immutability. With `heeds=False`, it acts like one without locks."""

    def __init__(self, azurite: Azurite, *, heeds: bool = True, allows_tags: bool = True) -> None:
        self._heeds, self._allows_tags = heeds, allows_tags
        self.policies: list[Policy] = []
        super().__init__(azurite.url)
        self.url = f"{self.url}/{ACCOUNT}"

    def answer(self, request: HttpRequest) -> HttpResponse:
        """Handle policies, and forward everything else."""
        blob, operation = _blob_of(request), request.query.get("comp")
        if request.method == "DELETE" and self.is_locked(blob):
            return _refusal(409, "BlobImmutableDueToPolicy")
        if operation == "tags" and not self._allows_tags:
            return _refusal(403, "AuthorizationPermissionMismatch")
        response = self.forward(request)
        if operation == "immutabilityPolicies" and response.status in (500, 501):
            return HttpResponse(200, headers=self.lock(request))
        if response.status == 201 and operation in (None, "blocklist"):
            self.locks.pop(blob, None)
        return response

    def lock(self, request: HttpRequest) -> dict[str, str]:
        """Record the requested policy, and return the response headers."""
        if not self._heeds:
            return {}
        mode = request.headers["x-ms-immutability-policy-mode"]
        until = request.headers["x-ms-immutability-policy-until-date"]
        version = request.query.get("versionid", "")
        self.policies.append(Policy(_blob_of(request), mode, until, version))
        self.locks[_blob_of(request)] = parsedate_to_datetime(until)
        return {"x-ms-immutability-policy-mode": mode, "x-ms-immutability-policy-until-date": until}


def _blob_of(request: HttpRequest) -> str:
    """Return the path without the account and the container."""
    return "/".join(request.path.split("/")[3:])


def _refusal(status: int, code: str) -> HttpResponse:
    return HttpResponse(status, f"<Error><Code>{code}</Code></Error>", {"x-ms-error-code": code})
