"""Authorizes requests to Azure's storage, from the library and from this program.

Source: Azure Storage REST API Reference, "Authorize with Shared Key".
"""

from __future__ import annotations

import base64
import hmac
from collections.abc import Mapping
from datetime import datetime
from types import MappingProxyType
from typing import TYPE_CHECKING, NamedTuple
from urllib.parse import quote, urlencode, urlsplit

from bao_backup.adapters.storage.azure.identity import AccountKey, SharedAccess
from bao_backup.adapters.storage.credentials.cache import CredentialCache

if TYPE_CHECKING:
    # The library has this type only for type checkers.
    from obstore.store import AzureCredential

#: The API version of our requests.
VERSION = "2021-12-02"


class Bearer(NamedTuple):
    """A token of Microsoft Entra ID."""

    token: str


class GrantedAccess(NamedTuple):
    """An access, with the time when it expires. None if it does not expire, or if that is unknown."""

    access: AccountKey | SharedAccess | Bearer
    expires: datetime | None
    #: The URL of the metadata service, if that of a virtual machine gave it.
    machine: str = ""

    @property
    def secrets(self) -> tuple[str | None, ...]:
        """The parts that must not appear in logs and errors."""
        return tuple(self.access)


class AzureCredentialProvider(CredentialCache[GrantedAccess]):
    """One identity's access. The library may call it for each request, from any thread."""

    def __call__(self) -> AzureCredential:
        """The access in the form that the library expects. Raises StorageError if there is none."""
        granted = self.current()
        match granted.access:
            case AccountKey(key):
                return {"access_key": key, "expires_at": granted.expires}
            case SharedAccess(token):
                return {"sas_token": token, "expires_at": granted.expires}
            case Bearer(token):
                return {"token": token, "expires_at": granted.expires}


class AuthorizedRequest(NamedTuple):
    """A request to authorize; the URL is escaped and has no query."""

    method: str
    url: str
    #: Names and values as they are.
    query: Mapping[str, str] = MappingProxyType({})
    #: By their names in lower case, all of which begin with x-ms-.
    headers: Mapping[str, str] = MappingProxyType({})
    #: The request only applies to a blob with this ETag. Empty: to any blob.
    etag: str = ""
    #: XML.
    body: bytes = b""


def authorized(
    access: AccountKey | SharedAccess | Bearer, account: str, asked: AuthorizedRequest, moment: datetime
) -> tuple[str, Mapping[str, str]]:
    """The URL with its query, and the headers, of a request."""
    # The signature of a write includes the content type.
    kind = "" if asked.method == "DELETE" else "application/xml" if asked.body else "application/octet-stream"
    given = {"x-ms-date": f"{moment:%a, %d %b %Y %H:%M:%S} GMT", "x-ms-version": VERSION, **asked.headers}
    headers = {name: given[name] for name in sorted(given)}
    query = urlencode(asked.query, quote_via=quote)
    typed = {**headers, "Content-Type": kind} if kind else headers
    if asked.etag:
        typed = {**typed, "If-Match": asked.etag}
    match access:
        case SharedAccess(token):
            return f"{asked.url}?{'&'.join(part for part in (query, token) if part)}", typed
        case Bearer(token):
            typed = {**typed, "Authorization": f"Bearer {token}"}
        case AccountKey(key):
            lines = "".join(f"{name}:{value}\n" for name, value in headers.items())
            resource = f"/{account}{urlsplit(asked.url).path}" + "".join(
                f"\n{name}:{asked.query[name]}" for name in sorted(asked.query)
            )
            length = len(asked.body) or ""
            text = f"{asked.method}\n\n\n{length}\n\n{kind}\n\n\n{asked.etag}\n\n\n\n{lines}{resource}"
            signature = base64.b64encode(hmac.digest(base64.b64decode(key), text.encode(), "sha256"))
            typed = {**typed, "Authorization": f"SharedKey {account}:{signature.decode()}"}
    return (f"{asked.url}?{query}" if query else asked.url), typed
