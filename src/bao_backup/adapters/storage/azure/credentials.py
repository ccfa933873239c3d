"""Authorizes requests to Azure Blob Storage, both obstore's and our own.

Source: Azure Storage REST API Reference, "Authorize with Shared Key".
"""

import base64
import hmac
from collections.abc import Mapping
from datetime import datetime
from email.utils import format_datetime
from types import MappingProxyType
from typing import TYPE_CHECKING, NamedTuple
from urllib.parse import quote, urlencode, urlsplit

from bao_backup.adapters.storage.azure.identity import AccountKey, SharedAccess
from bao_backup.adapters.storage.credentials.cache import CredentialCache

if TYPE_CHECKING:
    # The library has this type only for type checkers.
    from obstore.store import AzureCredential

#: The API version of our requests.
API_VERSION = "2021-12-02"


class Bearer(NamedTuple):
    """A Microsoft Entra ID access token."""

    token: str


class GrantedAccess(NamedTuple):
    """A key, SAS or token, with its expiry. `expires` is None if it never expires, or if that is unknown."""

    access: AccountKey | SharedAccess | Bearer
    expires: datetime | None
    #: The URL of the virtual machine's metadata service, if the token came from there.
    metadata_url: str = ""

    @property
    def secrets(self) -> tuple[str | None, ...]:
        """The parts that must not appear in logs and errors."""
        return tuple(self.access)


class AzureCredentialProvider(CredentialCache[GrantedAccess]):
    """Caches the credential of one identity. obstore may call it for each request, from any thread."""

    def __call__(self) -> AzureCredential:
        """Return the credential in obstore's format. Raises StorageError if there is none."""
        granted = self.current()
        match granted.access:
            case AccountKey(key):
                return {"access_key": key, "expires_at": granted.expires}
            case SharedAccess(token):
                return {"sas_token": token, "expires_at": granted.expires}
            case Bearer(token):
                return {"token": token, "expires_at": granted.expires}


class BlobRequest(NamedTuple):
    """A request that is not yet authorized. The URL is percent-encoded and has no query."""

    method: str
    url: str
    #: Names and values, not percent-encoded.
    query: Mapping[str, str] = MappingProxyType({})
    #: Keyed by lowercase name. All names start with x-ms-.
    headers: Mapping[str, str] = MappingProxyType({})
    #: The request only applies to a blob with this ETag. Empty: to any blob.
    etag: str = ""
    #: XML.
    body: bytes = b""


def authorize_request(
    access: AccountKey | SharedAccess | Bearer, account: str, request: BlobRequest, now: datetime
) -> tuple[str, Mapping[str, str]]:
    """Return the full URL and the headers of a request, with the SAS, token or signature added."""
    # The signature of a write includes the content type.
    if request.method == "DELETE":
        content_type = ""
    elif request.body:
        content_type = "application/xml"
    else:
        content_type = "application/octet-stream"
    common_headers = {"x-ms-date": format_datetime(now, usegmt=True), "x-ms-version": API_VERSION}
    ms_headers = dict(sorted({**common_headers, **request.headers}.items()))
    query = urlencode(request.query, quote_via=quote)
    headers = dict(ms_headers)
    if content_type:
        headers["Content-Type"] = content_type
    if request.etag:
        headers["If-Match"] = request.etag
    match access:
        case SharedAccess(token):
            return f"{request.url}?{'&'.join(part for part in (query, token) if part)}", headers
        case Bearer(token):
            headers["Authorization"] = f"Bearer {token}"
        case AccountKey(key):
            canonical_headers = "".join(f"{name}:{value}\n" for name, value in ms_headers.items())
            canonical_resource = f"/{account}{urlsplit(request.url).path}" + "".join(
                f"\n{name}:{request.query[name]}" for name in sorted(request.query)
            )
            length = len(request.body) or ""
            string_to_sign = (
                f"{request.method}\n\n\n{length}\n\n{content_type}\n\n\n{request.etag}\n\n\n\n"
                f"{canonical_headers}{canonical_resource}"
            )
            signature = base64.b64encode(
                hmac.digest(base64.b64decode(key), string_to_sign.encode(), "sha256")
            )
            headers["Authorization"] = f"SharedKey {account}:{signature.decode()}"
    url = f"{request.url}?{query}" if query else request.url
    return url, headers
