"""Opens an Azure Blob Storage container from a target and its credentials."""

import os
from collections.abc import Callable, Mapping
from datetime import UTC, datetime
from email.utils import format_datetime
from functools import partial
from typing import TYPE_CHECKING, NamedTuple
from urllib.parse import quote

from obstore.store import AzureStore

from bao_backup.adapters.storage.adapter import StoreAdapter
from bao_backup.adapters.storage.azure.codes import STORE_ERRORS, TAGGED_STORE_ERRORS
from bao_backup.adapters.storage.azure.credentials import (
    AzureCredentialProvider,
    BlobRequest,
    GrantedAccess,
    authorize_request,
)
from bao_backup.adapters.storage.azure.identity import (
    AccountKey,
    Identity,
    SharedAccess,
    StorageAccount,
    choose_account,
)
from bao_backup.adapters.storage.azure.listing import AzureTiers, blobs_query, parse_blob_listing
from bao_backup.adapters.storage.credentials.reload import CredentialReloader, ReloadedCredentials
from bao_backup.adapters.storage.errors.translate import ErrorTranslator
from bao_backup.adapters.storage.http.connection import (
    BLACKHOLE_METADATA_URL,
    call_with_retries,
    client_options,
    reject_variables,
    retry_options,
    validate_ca_certificates,
)
from bao_backup.adapters.storage.http.request import HttpResponse, create_http_client, parse_xml, send_request
from bao_backup.adapters.storage.object_store.pages import ListingPage
from bao_backup.adapters.storage.object_store.store import CloudStore, ObjectStoreHandle
from bao_backup.core.documents.target import Target
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.errors.storage import ObjectNotFoundError, StorageError
from bao_backup.core.schedule.credential_expiry import Credential, Expiry, build_expiry
from bao_backup.core.storage.facts import StoreFacts, UnknownFact
from bao_backup.core.storage.objects import Stored
from bao_backup.core.storage.providers.azure import AZURE
from bao_backup.core.storage.settings import LockMode, check_key_unaltered
from bao_backup.net.client import Client
from bao_backup.net.tls import create_tls_context

if TYPE_CHECKING:
    # The library has this type only for type checkers.
    from obstore.store import RetryConfig

#: The library would encrypt backups with this key, and they would be unreadable without it.
INTERFERING_VARIABLES = ("AZURE_ENCRYPTION_KEY",)
#: Azure's names for the modes.
LOCK_MODES = {LockMode.GOVERNANCE: "Unlocked", LockMode.COMPLIANCE: "Locked"}
_LOCK_HINT = (
    "objectLock requires a container with version-level immutability, and the role that "
    "bao-backup policy store prints (SAS permission i); if the container has a locked default policy, "
    "remove objectLock, or make it longer than that policy"
)


class AzureRequests(NamedTuple):
    """Everything needed to send requests to a container without obstore."""

    account: StorageAccount
    container: str
    login: AzureCredentialProvider
    translator: ErrorTranslator
    target: Target
    client: Client


class AzureContainer(CloudStore):
    """One container. Safe for use by several threads."""

    def __init__(self, handle: ObjectStoreHandle, requests: AzureRequests) -> None:
        super().__init__(handle, requests.target)
        self._requests = requests

    def _delete(self, key: str) -> None:
        """Delete a blob with a direct request. obstore only deletes in batches, which a SAS may not allow."""
        self._validate_key(key)
        try:
            _delete_blob(self._requests, key)
        except ObjectNotFoundError:
            return


def open_azure(
    target: Target, credentials: Mapping[str, str], reload: CredentialReloader | None = None
) -> CloudStore:
    """Open a container without sending any request.

    `credentials` come from `find_credentials`, and `reload` rereads them. Without credentials, the
    environment's identity is used, as in Azure's tools.

    Raises:
        ConfigurationError: the target or the credentials are invalid.
    """
    doing = f"open azure://{target.account}/{target.bucket}"
    if not target.bucket:
        raise ConfigurationError(doing, "neither azure.container nor bucket is set in spec.backup.target")
    reject_variables(INTERFERING_VARIABLES, os.environ, doing)
    account = choose_account(target, credentials, os.environ, doing)
    location = f"azure://{account.name}/{target.bucket}"
    ca_certificates = validate_ca_certificates(
        credentials.get("caCert", ""), "read caCert from the storage credentials"
    )
    translator = ErrorTranslator(location, TAGGED_STORE_ERRORS if target.tags else STORE_ERRORS)
    current_identity = ReloadedCredentials(
        account.identity,
        lambda reloaded: choose_account(target, reloaded, os.environ, doing).identity,
        reload,
        credentials,
    )
    login = AzureCredentialProvider(
        _credential_fetcher(current_identity, location, ca_certificates, translator, target.proxy), translator
    )

    def connect(retries: RetryConfig) -> AzureStore:
        with translator.translate_errors("open"):
            return AzureStore(
                target.bucket,
                config={
                    "account_name": account.name,
                    "endpoint": account.url,
                    "msi_endpoint": BLACKHOLE_METADATA_URL,
                    "use_emulator": False,
                    "skip_signature": False,
                },
                client_options=client_options(target, account.url, ca_certificates),
                retry_config=retries,
                # With an explicit provider, the library ignores credentials in the environment.
                credential_provider=login,
            )

    store = connect(retry_options(target))
    client = create_http_client(
        target, partial(create_tls_context, ca_certificates, unverified=target.insecure_skip_verify)
    )
    requests = AzureRequests(account, target.bucket, login, translator, target, client)
    tiers = AzureTiers(account.name, target.bucket, translator, partial(_send_with_retries, requests))
    handle = ObjectStoreHandle(
        store,
        location,
        translator,
        # The blocks of a killed upload cannot be listed or removed. Azure removes them after a week.
        sweep=lambda _prefix, _abandoned_after: 0,
        delete_if_unchanged=lambda stored: _delete_blob(requests, stored.key, stored.etag),
        connect=connect,
        list_page=partial(_list_page, requests),
        validate_key=lambda key: check_key_unaltered(key, AZURE.traits.altered_key_pattern),
        lock=partial(_lock_blob, requests),
        describe=partial(_fetch_facts, requests),
        tiers=tiers,
        read_tags=tiers.read_tags,
        exempt=tiers.exempt,
    )
    return AzureContainer(handle, requests)


def _credential_fetcher(
    current_identity: ReloadedCredentials[Identity],
    location: str,
    ca_certificates: str,
    translator: ErrorTranslator,
    proxy: str,
) -> Callable[[], GrantedAccess]:
    """Return a function that fetches the current key, SAS or token. Sends no request yet."""
    if isinstance(current_identity(), AccountKey | SharedAccess):

        def read_static() -> GrantedAccess:
            identity = current_identity()
            assert isinstance(identity, AccountKey | SharedAccess)  # noqa: S101 - its type never changes
            return GrantedAccess(identity, current_identity.next_reload_time())

        return read_static
    # Imported lazily: an account key or SAS does not need azure-identity.
    from bao_backup.adapters.storage.azure.token_services import fetch_token  # noqa: PLC0415
    from bao_backup.adapters.storage.credentials.context import RequestContext  # noqa: PLC0415

    # The token service is not the store, so its certificate is always verified.
    context = RequestContext(
        f"log in to {location}", partial(create_tls_context, ca_certificates), translator, proxy
    )

    def request_token() -> GrantedAccess:
        identity = current_identity()
        assert not isinstance(identity, AccountKey | SharedAccess)  # noqa: S101 - as above
        return fetch_token(identity, context)

    return request_token


def _delete_blob(requests: AzureRequests, key: str, etag: str | None = None) -> None:
    """Delete a blob. Raises ObjectChangedError if `etag` is given and does not match."""
    request = BlobRequest("DELETE", _blob_url(requests, key), etag=etag or "")
    _send_checked(requests, "delete", key, request)


def _list_page(requests: AzureRequests, folder: str, token: str) -> ListingPage:
    """Fetch one page of a listing. Raises ValueError or StorageError."""
    return parse_blob_listing(
        parse_xml(_send_with_retries(requests, "list", "GET", "", blobs_query(folder, token), b"").body)
    )


def _send_with_retries(
    requests: AzureRequests, verb: str, method: str, key: str, query: Mapping[str, str], body: bytes
) -> HttpResponse:
    """Send a request with retries, and return the successful response. Raises StorageError.

    The request goes to the blob `key`, or to the container if `key` is empty. `verb` names the operation in
    errors, such as "list", and `method` is the HTTP method.
    """
    request = BlobRequest(method, _blob_url(requests, key).rstrip("/"), query, body=body)
    return _send_checked(requests, verb, key, request)


def _send_checked(requests: AzureRequests, verb: str, key: str, request: BlobRequest) -> HttpResponse:
    """Send `request` with retries. Raises StorageError unless it succeeds."""

    def attempt() -> HttpResponse:
        response = _send_once(requests, verb, key, request)
        if response.status >= 300:
            raise requests.translator.response_error(
                response.status, response.text, verb, key, response.headers
            )
        return response

    return call_with_retries(attempt, requests.target)


def _lock_blob(requests: AzureRequests, stored: Stored, until: datetime) -> datetime | None:
    """Lock this version of the blob if the target asks for that, and check that the service confirms it.

    Source: Azure Storage REST API Reference, "Set Blob Immutability Policy".
    """
    lock = requests.target.lock_for(stored.key)
    if lock is None:
        return None
    query = {"comp": "immutabilityPolicies"}
    if stored.version:
        query["versionid"] = stored.version
    request = BlobRequest(
        "PUT",
        _blob_url(requests, stored.key),
        query,
        {
            "x-ms-immutability-policy-mode": LOCK_MODES[lock.mode],
            "x-ms-immutability-policy-until-date": format_datetime(until.astimezone(UTC), usegmt=True),
        },
    )

    def attempt() -> None:
        response = _send_once(requests, "lock", stored.key, request)
        if response.status >= 300:
            error = requests.translator.response_error(
                response.status, response.text, "lock", stored.key, response.headers
            )
            raise type(error)(error.doing, error.why, hint=_LOCK_HINT, details=error.details)
        if not response.headers.get("x-ms-immutability-policy-until-date"):
            doing = requests.translator.format_action("lock", stored.key)
            raise StorageError(doing, "the store did not lock the object", hint=_LOCK_HINT)

    call_with_retries(attempt, requests.target)
    return until


def _fetch_facts(requests: AzureRequests) -> StoreFacts:
    """Read the container's lock and encryption settings.

    Versioning and lifecycle rules are only visible to Azure's management API. Source: Azure Storage REST API
    Reference, "Get Container Properties".
    """
    url = f"{requests.account.url}/{requests.container}"

    def attempt() -> HttpResponse:
        response = _send_once(requests, "inspect", "", BlobRequest("GET", url, {"restype": "container"}))
        if response.status >= 300 and response.status != 403:
            raise requests.translator.response_error(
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


def _blob_url(requests: AzureRequests, key: str) -> str:
    return f"{requests.account.url}/{requests.container}/{quote(key, safe='/-_.~')}"


def _send_once(requests: AzureRequests, verb: str, key: str, request: BlobRequest) -> HttpResponse:
    """Authorize and send one request, and return the response whatever its status.

    `verb` and `key` only name the operation in errors.
    """
    granted = requests.login.current()
    url, headers = authorize_request(granted.access, requests.account.name, request, datetime.now(UTC))
    doing = requests.translator.format_action(verb, key)
    body = request.body if request.method == "PUT" else None
    return send_request(
        requests.client, doing, request.method, url, headers, body, requests.target.request_timeout_seconds
    )


def _describe_login(target: Target, credentials: Mapping[str, str], doing: str) -> str:
    return choose_account(target, credentials, os.environ, doing).identity.description


def _credential_expiries(target: Target, credentials: Mapping[str, str]) -> tuple[Expiry, ...]:
    """Return the expiry of the SAS token, or () if the credentials are not a SAS with an expiry."""
    identity = choose_account(target, credentials, os.environ, "read the storage credentials").identity
    return build_expiry(Credential.SAS, identity.expiry if isinstance(identity, SharedAccess) else None)


ADAPTER = StoreAdapter(open_azure, _describe_login, _credential_expiries)
