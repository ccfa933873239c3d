"""Opens a Google Cloud Storage bucket from a target and its credentials.

obstore reads, lists and deletes. It is not used for uploads: its multipart uploads in the XML API are left
behind when a process is killed, whereas resumable uploads in the JSON API expire.
"""

import os
from collections.abc import Iterator, Mapping
from datetime import UTC, datetime
from functools import cache, partial
from typing import TYPE_CHECKING
from urllib.parse import quote, urlencode

from obstore.store import GCSStore

from bao_backup.adapters.storage.adapter import StoreAdapter
from bao_backup.adapters.storage.credentials.context import RequestContext
from bao_backup.adapters.storage.credentials.reload import CredentialReloader, ReloadedCredentials
from bao_backup.adapters.storage.errors.translate import ErrorTranslator
from bao_backup.adapters.storage.gcs.client import GcsClient, exempt
from bao_backup.adapters.storage.gcs.codes import STORE_ERRORS
from bao_backup.adapters.storage.gcs.identity import Identity, choose_identity
from bao_backup.adapters.storage.gcs.token_services import (
    FULL_CONTROL_SCOPE,
    GoogleCredentialProvider,
    fetch_token,
)
from bao_backup.adapters.storage.gcs.uploads import MAX_OBJECT_BYTES, CreatedObject, GcsUploads
from bao_backup.adapters.storage.http.connection import (
    client_options,
    reject_variables,
    retry_options,
    split_endpoint,
    validate_ca_certificates,
)
from bao_backup.adapters.storage.http.request import parse_xml
from bao_backup.adapters.storage.object_store.chunks import ChunkSource, close_iterator
from bao_backup.adapters.storage.object_store.conditional_writes import write_idempotently
from bao_backup.adapters.storage.object_store.pages import ListingPage, page_query, parse_listing_page
from bao_backup.adapters.storage.object_store.store import CloudStore, ObjectStoreHandle
from bao_backup.core.documents.target import Target
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.errors.storage import ObjectChangedError
from bao_backup.core.storage.facts import StoreFacts
from bao_backup.core.storage.objects import Stored
from bao_backup.net.tls import create_tls_context

if TYPE_CHECKING:
    # The library has this type only for type checkers.
    from obstore.store import RetryConfig

DEFAULT_ENDPOINT = "https://storage.googleapis.com"
#: The library would look for a key in these variables, and fail without one.
INTERFERING_VARIABLES = (
    "GOOGLE_SERVICE_ACCOUNT",
    "GOOGLE_SERVICE_ACCOUNT_PATH",
    "GOOGLE_SERVICE_ACCOUNT_KEY",
)


class GoogleBucket(CloudStore):
    """One bucket. Safe for use by several threads."""

    def __init__(self, handle: ObjectStoreHandle, target: Target, uploads: GcsUploads) -> None:
        super().__init__(handle, target)
        self._uploads = uploads

    def put(self, key: str, chunks: Iterator[bytes]) -> Stored:
        """Upload in parts, one after the other. The object appears after the last one."""
        self._validate_key(key)
        source = ChunkSource(chunks, MAX_OBJECT_BYTES)
        try:
            created = self._uploads.put(key, source)
        finally:
            close_iterator(chunks)
        return self._describe_upload(key, source.size, created)

    def create(self, key: str, body: bytes) -> Stored:
        """Write a small object with one conditional request, which fails if the object exists."""
        self._validate_key(key)
        return write_idempotently(
            self, key, body, lambda: self._describe_upload(key, len(body), self._uploads.create(key, body))
        )

    def replace(self, stored: Stored, body: bytes) -> Stored:
        """Replace a small object with one conditional request, which fails if its generation has changed."""
        key = self._validate_key(stored.key)
        generation = stored.version or ""
        return write_idempotently(
            self,
            key,
            body,
            lambda: self._describe_upload(key, len(body), self._uploads.replace(key, body, generation)),
        )

    def _describe_upload(self, key: str, size: int, created: CreatedObject) -> Stored:
        """Return the metadata of the object that was just uploaded to `key`.

        Uploads use the JSON API, whose ETags differ from those that `head` and `list` get from the XML API.
        The ETag is therefore fetched with `head`. Raises ObjectChangedError if the object has been replaced
        since the upload.
        """
        current = self.head(key)
        if created.generation and current.version not in (None, created.generation):
            raise ObjectChangedError(
                f"upload {self.location}/{key}", "the object was replaced after the upload"
            )
        return Stored(
            key=key,
            size=size,
            modified=datetime.now(UTC),
            etag=current.etag if current.version == created.generation else None,
            version=created.generation,
            locked_until=created.retention.retain_until_time if created.retention else None,
        )


def open_gcs(
    target: Target, credentials: Mapping[str, str], reload: CredentialReloader | None = None
) -> CloudStore:
    """Open a bucket without sending any request.

    `credentials` come from `find_credentials`, and `reload` rereads them. Without credentials, the
    environment's identity is used, as in Google's tools.

    Raises:
        ConfigurationError: the target or the credentials are invalid.
    """
    location = f"gs://{target.bucket}"
    if not target.bucket:
        raise ConfigurationError(f"open {location}", "spec.backup.target.bucket is empty")
    endpoint = (target.endpoint or DEFAULT_ENDPOINT).rstrip("/")
    split_endpoint(endpoint)
    reject_variables(INTERFERING_VARIABLES, os.environ, f"open {location}")

    def choose(current_credentials: Mapping[str, str]) -> Identity:
        return choose_identity(current_credentials, os.environ, f"open {location}")

    current_identity = ReloadedCredentials(choose(credentials), choose, reload, credentials)
    ca_certificates = validate_ca_certificates(
        credentials.get("caCert", ""), "read caCert from the storage credentials"
    )
    translator = ErrorTranslator(location, STORE_ERRORS)
    # The token service is not the store, so its certificate is always verified.
    context = RequestContext(
        f"log in to {location}", partial(create_tls_context, ca_certificates), translator, target.proxy
    )
    login = GoogleCredentialProvider(lambda: fetch_token(current_identity(), context), translator)

    def connect(retries: RetryConfig) -> GCSStore:
        with translator.translate_errors("open"):
            return GCSStore(
                target.bucket,
                config={"base_url": endpoint, "skip_signature": False},
                client_options=client_options(target, endpoint, ca_certificates),
                retry_config=retries,
                credential_provider=login,
            )

    store = connect(retry_options(target))
    tls_context = cache(partial(create_tls_context, ca_certificates, unverified=target.insecure_skip_verify))
    client = GcsClient(endpoint, login, translator, target, tls_context)
    uploads = GcsUploads(client)

    # Object holds need a token with a wider scope. That login gets its own translator, because a translator
    # remembers a failed login, and would report it for unrelated errors.
    hold_translator = ErrorTranslator(location, STORE_ERRORS)
    hold_login = GoogleCredentialProvider(
        lambda: fetch_token(current_identity(), context, FULL_CONTROL_SCOPE), hold_translator
    )

    def describe() -> StoreFacts:
        from bao_backup.adapters.storage.gcs.facts import fetch_facts  # noqa: PLC0415 - rarely needed

        return fetch_facts(client)

    handle = ObjectStoreHandle(
        store,
        location,
        translator,
        sweep=lambda _prefix, _abandoned_after: 0,
        delete_if_unchanged=uploads.delete,
        connect=connect,
        list_page=partial(_list_page, client),
        describe=describe,
        exempt=partial(exempt, client._replace(login=hold_login, translator=hold_translator)),
    )
    return GoogleBucket(handle, target, uploads)


def _list_page(client: GcsClient, folder: str, token: str) -> ListingPage:
    """Fetch one page of a listing with the XML API. Raises ValueError or StorageError."""
    query = urlencode(page_query(folder, token), quote_via=quote)
    return parse_listing_page(parse_xml(client.get("list", f"/{client.quoted_bucket}?{query}").body))


def _describe_login(_target: Target, credentials: Mapping[str, str], doing: str) -> str:
    return choose_identity(credentials, os.environ, doing).description


ADAPTER = StoreAdapter(open_gcs, _describe_login)
