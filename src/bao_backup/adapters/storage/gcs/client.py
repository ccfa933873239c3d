"""The authenticated client for all requests to a GCS bucket that do not go through obstore.

`exempt` uses the client to protect an object from the bucket's lifecycle rules, with a temporary hold.

Source: Cloud Storage documentation, "Object holds", and JSON API, "Objects: patch".
"""

import ssl
from collections.abc import Callable, Mapping
from datetime import datetime
from math import inf
from typing import NamedTuple
from urllib.parse import quote

import msgspec

from bao_backup.adapters.storage.errors.translate import ErrorTranslator
from bao_backup.adapters.storage.gcs.token_services import GoogleCredentialProvider
from bao_backup.adapters.storage.http.connection import call_with_retries
from bao_backup.adapters.storage.http.request import HttpResponse, create_http_client, send_request
from bao_backup.core.catalog.backups import FOREVER
from bao_backup.core.documents.target import Target
from bao_backup.core.errors.storage import StorageError
from bao_backup.net.client import Client

#: The metadata key that marks a hold as set by `pin`. Other holds are never released.
HOLD_METADATA_KEY = "bao_backup_hold"


class GcsClient(NamedTuple):
    """Sends requests with a bearer token, using the target's proxy and timeouts. Thread-safe."""

    #: The service's URL, without a trailing slash.
    endpoint: str
    login: GoogleCredentialProvider
    translator: ErrorTranslator
    target: Target
    #: Returns the TLS context. It is called for every new connection, so it should cache its result.
    tls_context: Callable[[], ssl.SSLContext]

    @property
    def quoted_bucket(self) -> str:
        """The bucket's name, percent-encoded for use in a path."""
        return quote(self.target.bucket, safe="")

    def object_path(self, key: str) -> str:
        """Return the path of an object in the JSON API."""
        return f"/storage/v1/b/{self.quoted_bucket}/o/{quote(key, safe='')}"

    def get(self, verb: str, path: str, key: str = "") -> HttpResponse:
        """Fetch a resource, with retries. Raises StorageError.

        `verb` and `key` name the operation and the object in errors. Without a key, a 404 means that the
        bucket is missing.
        """
        return self._send_with_retries(verb, key, "GET", path)

    def patch_object(self, verb: str, key: str, body: bytes) -> HttpResponse:
        """Update an object's metadata with a JSON body, with retries. Raises StorageError."""
        headers = {"Content-Type": "application/json"}
        return self._send_with_retries(verb, key, "PATCH", self.object_path(key), body, headers)

    def persistent_connection(self) -> Client:
        """Return an HTTP client for `send` that reuses one connection. The caller must close it."""
        return create_http_client(self.target, self.tls_context, keep_alive=inf)

    def send(
        self,
        doing: str,
        method: str,
        path: str,
        body: bytes | None = None,
        headers: Mapping[str, str] | None = None,
        connection: Client | None = None,
    ) -> HttpResponse:
        """Send one request without retries, and return the response whatever its status.

        Args:
            doing: names the operation in errors.
            method: the HTTP method.
            path: the path and query to append to the endpoint, with a leading slash.
            body: the request body.
            headers: sent in addition to the Authorization header.
            connection: from `persistent_connection`. By default, the request gets its own connection.

        Raises:
            StorageError: the login failed, or no response arrived.
        """
        all_headers = {"Authorization": f"Bearer {self.login.current().token}", **(headers or {})}
        http = connection or create_http_client(self.target, self.tls_context)
        url = f"{self.endpoint}{path}"
        return send_request(http, doing, method, url, all_headers, body, self.target.request_timeout_seconds)

    def _send_with_retries(
        self,
        verb: str,
        key: str,
        method: str,
        path: str,
        body: bytes | None = None,
        headers: Mapping[str, str] | None = None,
    ) -> HttpResponse:
        def attempt() -> HttpResponse:
            response = self.send(self.translator.format_action(verb, key), method, path, body, headers)
            if response.status >= 300:
                raise self.translator.response_error(
                    response.status, response.text, verb, key, response.headers
                )
            return response

        return call_with_retries(attempt, self.target)


class _HoldState(msgspec.Struct, rename="camel"):
    temporary_hold: bool = False
    metadata: dict[str, str | None] = msgspec.field(default_factory=dict)


def exempt(client: GcsClient, key: str, until: datetime | None) -> bool:
    """Exempt an object from lifecycle rules by setting a GCS "temporary hold" on it.

    If `until` is None, the hold is released, provided that bao-backup set it.

    Returns False, and changes nothing, for any time other than `FOREVER`. Despite its name, such a hold never
    expires, so it would still keep retention from deleting the backup after `until`.
    """
    if until not in (None, FOREVER):
        return False
    path = client.object_path(key)
    try:
        state = msgspec.json.decode(client.get("inspect", path, key).body, type=_HoldState)
    except msgspec.MsgspecError as error:
        raise StorageError(
            client.translator.format_action("inspect", key), "the response is not valid object metadata"
        ) from error
    if until is not None and not state.temporary_hold:
        client.patch_object(
            "hold",
            key,
            msgspec.json.encode(_HoldState(temporary_hold=True, metadata={HOLD_METADATA_KEY: "pin"})),
        )
    elif until is None and state.metadata.get(HOLD_METADATA_KEY):
        client.patch_object(
            "hold",
            key,
            msgspec.json.encode(_HoldState(temporary_hold=False, metadata={HOLD_METADATA_KEY: None})),
        )
    return True
