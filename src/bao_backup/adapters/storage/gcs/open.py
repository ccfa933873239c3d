"""Google Cloud Storage: target and credentials -> an open bucket.

The library reads, lists and deletes. It is not used for uploads: its multipart uploads in the XML API stay
when a program is killed, while resumable uploads in the JSON API expire.
"""

from __future__ import annotations

import os
from collections.abc import Iterator, Mapping
from datetime import UTC, datetime
from functools import cache, partial
from urllib.parse import quote, urlencode

from obstore.store import GCSStore

from bao_backup.adapters.storage.adapter import StoreAdapter
from bao_backup.adapters.storage.credentials.reload import Again, ReloadedCredentials
from bao_backup.adapters.storage.credentials.request import RequestContext
from bao_backup.adapters.storage.errors.translate import Translator
from bao_backup.adapters.storage.gcs.client import GcsClient
from bao_backup.adapters.storage.gcs.codes import STORE
from bao_backup.adapters.storage.gcs.holds import exempt
from bao_backup.adapters.storage.gcs.identity import Identity, choose_identity
from bao_backup.adapters.storage.gcs.token_services import METADATA_SCOPE, GoogleCredentialProvider, fetch
from bao_backup.adapters.storage.gcs.uploads import LARGEST, CreatedObject, GcsUploads
from bao_backup.adapters.storage.http.connection import (
    checked_authorities,
    client_options,
    refuse_variables,
    retry_options,
    split_endpoint,
)
from bao_backup.adapters.storage.http.request import read_xml
from bao_backup.adapters.storage.object_store.chunks import ChunkSource, close
from bao_backup.adapters.storage.object_store.conditional_writes import write_once
from bao_backup.adapters.storage.object_store.pages import ListingPage, page_query, read_page
from bao_backup.adapters.storage.object_store.store import CloudStore, ObjectStoreHandle
from bao_backup.core.documents.target import Target
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.errors.storage import ObjectChangedError
from bao_backup.core.storage.facts import StoreFacts
from bao_backup.core.storage.objects import Stored
from bao_backup.net.tls import trusting

SERVICE = "https://storage.googleapis.com"
#: The library would look for a key in these variables, and fail without one.
INTERFERING = ("GOOGLE_SERVICE_ACCOUNT", "GOOGLE_SERVICE_ACCOUNT_PATH", "GOOGLE_SERVICE_ACCOUNT_KEY")


class GoogleBucket(CloudStore):
    """One bucket. Safe for use by several threads."""

    def __init__(self, place: ObjectStoreHandle, target: Target, uploads: GcsUploads) -> None:
        super().__init__(place, target)
        self._uploads = uploads

    def put(self, key: str, chunks: Iterator[bytes]) -> Stored:
        """Upload in parts, one after the other. The object appears after the last one."""
        self._check(key)
        source = ChunkSource(chunks, LARGEST)
        try:
            made = self._uploads.put(key, source)
        finally:
            close(chunks)
        return self._sent(key, source.size, made)

    def create(self, key: str, body: bytes) -> Stored:
        """One request that the store refuses when there is such an object."""
        self._check(key)
        return write_once(
            self, key, body, lambda: self._sent(key, len(body), self._uploads.create(key, body))
        )

    def replace(self, stored: Stored, body: bytes) -> Stored:
        """One request that the store refuses when the object is of another generation."""
        key, old = self._check(stored.key), stored.version or ""
        return write_once(
            self, key, body, lambda: self._sent(key, len(body), self._uploads.replace(key, body, old))
        )

    def _sent(self, key: str, size: int, made: CreatedObject) -> Stored:
        """Add the ETag of the XML API, which `head` and `list` also return.

        Raises ObjectChangedError if another object has replaced it.
        """
        seen = self.head(key)
        if made.generation and seen.version not in (None, made.generation):
            raise ObjectChangedError(
                f"upload {self.location}/{key}", "the object was replaced after the upload"
            )
        return Stored(
            key=key,
            size=size,
            modified=datetime.now(UTC),
            etag=seen.etag if seen.version == made.generation else None,
            version=made.generation,
            locked_until=made.retention.retain_until_time if made.retention else None,
        )


def open_gcs(target: Target, credentials: Mapping[str, str], again: Again | None = None) -> CloudStore:
    """Open a bucket; nothing is sent yet. `credentials` are from `core.storage.find_credentials`.

    `again` reads them again.

    Without any, the identity of the environment is used, as by Google's tools.

    Raises:
        ConfigurationError: target or credentials cannot work.
    """
    location = f"gs://{target.bucket}"
    if not target.bucket:
        raise ConfigurationError(f"open {location}", "spec.backup.target.bucket is empty")
    endpoint = (target.endpoint or SERVICE).rstrip("/")
    split_endpoint(endpoint)
    refuse_variables(INTERFERING, os.environ, f"open {location}")

    def choose(given: Mapping[str, str]) -> Identity:
        return choose_identity(given, os.environ, f"open {location}")

    fresh = ReloadedCredentials(choose(credentials), choose, again, credentials)
    authorities = checked_authorities(
        credentials.get("caCert", ""), "read caCert from the storage credentials"
    )
    translator = Translator(location, STORE)
    # The token service is another server than the store: its certificate is always verified.
    asking = RequestContext(f"log in to {location}", partial(trusting, authorities), translator, target.proxy)
    login = GoogleCredentialProvider(lambda: fetch(fresh(), asking), translator)
    with translator.doing("open"):
        store = GCSStore(
            target.bucket,
            config={"base_url": endpoint, "skip_signature": False},
            client_options=client_options(target, endpoint, authorities),
            retry_config=retry_options(target),
            credential_provider=login,
        )
    tls_context = cache(partial(trusting, authorities, unverified=target.insecure_skip_verify))
    client = GcsClient(endpoint, login, translator, target, tls_context)
    uploads = GcsUploads(client)

    # A translator remembers a failed login, and that of holds must not explain other errors.
    apart = Translator(location, STORE)
    for_holds = GoogleCredentialProvider(lambda: fetch(fresh(), asking, METADATA_SCOPE), apart)

    def describe() -> StoreFacts:
        from bao_backup.adapters.storage.gcs.facts import ask_facts  # noqa: PLC0415 - rarely wanted

        return ask_facts(client)

    place = ObjectStoreHandle(
        store,
        location,
        translator,
        lambda _prefix, _dead_after: 0,
        uploads.delete,
        list_page=partial(_list_page, client),
        describe=describe,
        exempt=partial(exempt, client._replace(login=for_holds, translator=apart)),
    )
    return GoogleBucket(place, target, uploads)


def _list_page(client: GcsClient, folder: str, token: str) -> ListingPage:
    """A page by Google's XML API. Raises ValueError or StorageError."""
    query = urlencode(page_query(folder, token), quote_via=quote)
    return read_page(read_xml(client.get("list", f"/{client.quoted_bucket}?{query}").body))


def _login_in_words(_target: Target, credentials: Mapping[str, str], doing: str) -> str:
    return choose_identity(credentials, os.environ, doing).in_words


ADAPTER = StoreAdapter(open_gcs, _login_in_words)
