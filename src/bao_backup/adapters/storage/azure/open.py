"""Opens an Azure Blob Storage container from a target and its credentials."""

from __future__ import annotations

import os
from collections.abc import Callable, Mapping
from datetime import UTC, datetime
from functools import partial
from typing import NamedTuple
from urllib.parse import quote

from obstore.store import AzureStore

from bao_backup.adapters.storage.adapter import StoreAdapter
from bao_backup.adapters.storage.azure.codes import STORE
from bao_backup.adapters.storage.azure.credentials import (
    AuthorizedRequest,
    AzureCredentialProvider,
    GrantedAccess,
    authorized,
)
from bao_backup.adapters.storage.azure.identity import (
    AccountKey,
    Identity,
    SharedAccess,
    StorageAccount,
    choose_account,
)
from bao_backup.adapters.storage.azure.listing import AzureTiers, blobs_query, read_blobs
from bao_backup.adapters.storage.credentials.reload import Again, ReloadedCredentials
from bao_backup.adapters.storage.errors.translate import Translator
from bao_backup.adapters.storage.http.connection import (
    DEAD_URL,
    call_with_retries,
    checked_authorities,
    client_options,
    refuse_variables,
    retry_options,
)
from bao_backup.adapters.storage.http.request import HttpAnswer, ask, client_for, read_xml
from bao_backup.adapters.storage.object_store.pages import ListingPage
from bao_backup.adapters.storage.object_store.store import CloudStore, ObjectStoreHandle
from bao_backup.core.documents.target import Target
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.errors.storage import ObjectNotFoundError, StorageError
from bao_backup.core.schedule.credential_expiry import Credential, Expiry, expiry_of
from bao_backup.core.storage.facts import StoreFacts, UnknownFact
from bao_backup.core.storage.objects import Stored
from bao_backup.core.storage.providers.azure import AZURE
from bao_backup.core.storage.settings import LockMode, check_kept
from bao_backup.net.client import Client
from bao_backup.net.tls import trusting

#: The library would encrypt backups with this key, and they would be unreadable without it.
INTERFERING = ("AZURE_ENCRYPTION_KEY",)
#: Azure's names for the modes.
LOCK_MODES = {LockMode.GOVERNANCE: "Unlocked", LockMode.COMPLIANCE: "Locked"}
_LOCK_HINT = (
    "objectLock requires a container with version-level immutability, and the Storage Blob Data Owner role "
    "(SAS permission i)"
)


class AzureRequests(NamedTuple):
    """Everything needed to send requests to a container without obstore."""

    account: StorageAccount
    container: str
    login: AzureCredentialProvider
    translator: Translator
    target: Target
    client: Client


class AzureContainer(CloudStore):
    """One container. Safe for use by several threads."""

    def __init__(self, place: ObjectStoreHandle, requests: AzureRequests) -> None:
        super().__init__(place, requests.target)
        self._requests = requests

    def _delete(self, key: str) -> None:
        """Delete a blob with a direct request. obstore only deletes in batches, which a SAS may not allow."""
        self._check(key)
        try:
            _delete(self._requests, key)
        except ObjectNotFoundError:
            return


def open_azure(target: Target, credentials: Mapping[str, str], again: Again | None = None) -> CloudStore:
    """Open a container without sending any request.

    `credentials` come from `find_credentials`, and `reload` rereads them. Without credentials, the
    environment's identity is used, as in Azure's tools.

    Raises:
        ConfigurationError: the target or the credentials are invalid.
    """
    doing = f"open azure://{target.account}/{target.bucket}"
    if not target.bucket:
        raise ConfigurationError(doing, "neither azure.container nor bucket is set in spec.backup.target")
    refuse_variables(INTERFERING, os.environ, doing)
    account = choose_account(target, credentials, os.environ, doing)
    location = f"azure://{account.name}/{target.bucket}"
    ca_certificates = checked_authorities(
        credentials.get("caCert", ""), "read caCert from the storage credentials"
    )
    translator = Translator(location, STORE)
    current_identity = ReloadedCredentials(
        account.identity,
        lambda reloaded: choose_account(target, reloaded, os.environ, doing).identity,
        again,
        credentials,
    )
    login = AzureCredentialProvider(
        _fetching(current_identity, location, ca_certificates, translator, target.proxy), translator
    )
    with translator.doing("open"):
        store = AzureStore(
            target.bucket,
            config={
                "account_name": account.name,
                "endpoint": account.url,
                "msi_endpoint": DEAD_URL,
                "use_emulator": False,
                "skip_signature": False,
            },
            client_options=client_options(target, account.url, ca_certificates),
            retry_config=retry_options(target),
            # With an explicit provider, the library ignores credentials in the environment.
            credential_provider=login,
        )
    client = client_for(target, partial(trusting, ca_certificates, unverified=target.insecure_skip_verify))
    requests = AzureRequests(account, target.bucket, login, translator, target, client)
    tiers = AzureTiers(account.name, target.bucket, translator, partial(_request, requests))
    handle = ObjectStoreHandle(
        store,
        location,
        translator,
        # The blocks of a killed upload cannot be listed or removed. Azure removes them after a week.
        sweep=lambda _prefix, _abandoned_after: 0,
        delete_exactly=lambda stored: _delete(requests, stored.key, stored.etag),
        list_page=partial(_list_page, requests),
        check=lambda key: check_kept(key, AZURE.traits.refuses),
        lock=partial(_lock, requests) if target.object_lock else None,
        describe=partial(_describe, requests),
        tiers=tiers,
        exempt=tiers.exempt,
    )
    return AzureContainer(handle, requests)


def _fetching(
    fresh: ReloadedCredentials[Identity], location: str, authorities: str, translator: Translator, proxy: str
) -> Callable[[], GrantedAccess]:
    """Return a function that fetches the current key, SAS or token. Sends no request yet."""
    if isinstance(fresh(), AccountKey | SharedAccess):

        def read_static() -> GrantedAccess:
            identity = fresh()
            assert isinstance(identity, AccountKey | SharedAccess)  # noqa: S101 - its type never changes
            return GrantedAccess(identity, fresh.until())

        return read_static
    # Only loaded if there is no key.
    from bao_backup.adapters.storage.azure.token_services import fetch  # noqa: PLC0415
    from bao_backup.adapters.storage.credentials.request import RequestContext  # noqa: PLC0415

    # The token service is not the store, so its certificate is always verified.
    context = RequestContext(f"log in to {location}", partial(trusting, authorities), translator, proxy)

    def request_token() -> GrantedAccess:
        identity = fresh()
        assert not isinstance(identity, AccountKey | SharedAccess)  # noqa: S101 - as above
        return fetch(identity, context)

    return request_token


def _delete(requests: AzureRequests, key: str, etag: str | None = None) -> None:
    """Delete a blob. Raises ObjectChangedError if `etag` is given and does not match."""
    request = AuthorizedRequest("DELETE", _url(requests, key), etag=etag or "")

    def attempt() -> None:
        response = _ask(requests, "delete", key, request)
        if response.status >= 300:
            raise requests.translator.answered(
                response.status, response.text, "delete", key, response.headers
            )

    call_with_retries(attempt, requests.target)


def _list_page(requests: AzureRequests, folder: str, token: str) -> ListingPage:
    """Fetch one page of a listing. Raises ValueError or StorageError."""
    return read_blobs(read_xml(_request(requests, "list", "GET", "", blobs_query(folder, token), b"").body))


def _request(
    requests: AzureRequests, verb: str, method: str, key: str, query: Mapping[str, str], body: bytes
) -> HttpAnswer:
    """Send a request with retries, to a blob or (with an empty key) the container. Raises StorageError."""
    request = AuthorizedRequest(method, _url(requests, key).rstrip("/"), query, body=body)

    def attempt() -> HttpAnswer:
        response = _ask(requests, verb, key, request)
        if response.status >= 300:
            raise requests.translator.answered(response.status, response.text, verb, key, response.headers)
        return response

    return call_with_retries(attempt, requests.target)


def _lock(requests: AzureRequests, stored: Stored, until: datetime) -> datetime:
    """Lock this version of the blob, and check that the service confirms it.

    Source: Azure Storage REST API Reference, "Set Blob Immutability Policy".
    """
    lock = requests.target.object_lock
    query = {"comp": "immutabilityPolicies"}
    if stored.version:
        query["versionid"] = stored.version
    request = AuthorizedRequest(
        "PUT",
        _url(requests, stored.key),
        query,
        {
            "x-ms-immutability-policy-mode": LOCK_MODES[lock.mode] if lock else "",
            "x-ms-immutability-policy-until-date": f"{until:%a, %d %b %Y %H:%M:%S} GMT",
        },
    )

    def attempt() -> None:
        response = _ask(requests, "lock", stored.key, request)
        if response.status >= 300:
            error = requests.translator.answered(
                response.status, response.text, "lock", stored.key, response.headers
            )
            raise type(error)(error.doing, error.why, hint=_LOCK_HINT, details=error.details)
        if not response.headers.get("x-ms-immutability-policy-until-date"):
            doing = requests.translator.named("lock", stored.key)
            raise StorageError(doing, "the store did not lock the object", hint=_LOCK_HINT)

    call_with_retries(attempt, requests.target)
    return until


def _describe(requests: AzureRequests) -> StoreFacts:
    """Read the container's lock and encryption settings.

    Versioning and lifecycle rules are only visible to Azure's management API. Source: Azure Storage REST API
    Reference, "Get Container Properties".
    """
    url = f"{requests.account.url}/{requests.container}"

    def attempt() -> HttpAnswer:
        response = _ask(requests, "inspect", "", AuthorizedRequest("GET", url, {"restype": "container"}))
        if response.status >= 300 and response.status != 403:
            raise requests.translator.answered(
                response.status, response.text, "inspect", "", response.headers
            )
        return response

    response = call_with_retries(attempt, requests.target)
    if response.status == 403:
        unknown = UnknownFact.NOT_PERMITTED
        return StoreFacts(lock=unknown, encryption=unknown)
    headers = response.headers
    version_immutability = headers.get("x-ms-immutable-storage-with-versioning-enabled")
    has_policy = headers.get("x-ms-has-immutability-policy") == "true"
    return StoreFacts(
        lock=UnknownFact.NOT_OFFERED if version_immutability is None else version_immutability == "true",
        lock_default="the container's immutability policy" if has_policy else "",
        encryption=headers.get("x-ms-default-encryption-scope") or UnknownFact.NOT_OFFERED,
    )


def _url(requests: AzureRequests, key: str) -> str:
    return f"{requests.account.url}/{requests.container}/{quote(key, safe='/-_.~')}"


def _ask(requests: AzureRequests, verb: str, key: str, asked: AuthorizedRequest) -> HttpAnswer:
    """Authorize and send one request, and return the response whatever its status."""
    granted = requests.login.current()
    url, headers = authorized(granted.access, requests.account.name, asked, datetime.now(UTC))
    doing = requests.translator.named(verb, key)
    body = asked.body if asked.method == "PUT" else None
    return ask(
        requests.client, doing, asked.method, url, headers, body, requests.target.request_timeout_seconds
    )


def _login_in_words(target: Target, credentials: Mapping[str, str], doing: str) -> str:
    return choose_account(target, credentials, os.environ, doing).identity.in_words


def _expiries(target: Target, credentials: Mapping[str, str]) -> tuple[Expiry, ...]:
    identity = choose_account(target, credentials, os.environ, "read the storage credentials").identity
    return expiry_of(Credential.SAS, identity.end if isinstance(identity, SharedAccess) else None)


ADAPTER = StoreAdapter(open_azure, _login_in_words, _expiries)
