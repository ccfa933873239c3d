"""Fetches Microsoft Entra ID tokens with azure-identity. The `identity` module chooses whom to log in as."""

import logging
import re
from collections.abc import Callable, Sequence
from contextlib import suppress
from datetime import UTC, datetime
from functools import partial
from typing import Any, NamedTuple

import requests
from azure.core.exceptions import ClientAuthenticationError
from azure.core.pipeline.transport import RequestsTransport
from azure.identity import (
    AzureCliCredential,
    CertificateCredential,
    ClientAssertionCredential,
    ClientSecretCredential,
    ManagedIdentityCredential,
)
from requests.adapters import HTTPAdapter

from bao_backup.adapters.storage.azure.codes import ENTRA_CODES, SECRET_REJECTED
from bao_backup.adapters.storage.azure.credentials import Bearer, GrantedAccess
from bao_backup.adapters.storage.azure.identity import (
    AZ_LOGIN_NAME,
    NO_CREDENTIALS_HINT,
    Application,
    AzLogin,
    ClientCertificate,
    ClientSecret,
    FederatedToken,
    ManagedIdentity,
)
from bao_backup.adapters.storage.credentials.context import RequestContext, read_token
from bao_backup.adapters.storage.credentials.transport import (
    Transport,
    no_credentials_error,
    run_metadata_login,
)
from bao_backup.adapters.storage.credentials.user_login import report_login, use_user_login
from bao_backup.adapters.storage.errors.codes import find_row
from bao_backup.adapters.storage.errors.identity import identity_service_error
from bao_backup.adapters.storage.http.request import HttpResponse
from bao_backup.core.errors.storage import StorageError, StorageLoginError, StorageUnavailableError
from bao_backup.net.library_guard import send_prepared_request
from bao_backup.user_input import read_bytes

#: The scope of the tokens.
STORAGE_RESOURCE_URL = "https://storage.azure.com/"
#: Seconds before each retry if the metadata service does not respond. azure-identity itself retries the
#: statuses that Azure documents as temporary, including 404 and 410.
METADATA_RETRY_DELAYS = (1.0, 2.0, 4.0)

_CERTIFICATE_HINT = (
    "use a PEM or PKCS #12 file that includes the RSA key, and check AZURE_CLIENT_CERTIFICATE_PASSWORD"
)
_OAUTH_ERROR_PATTERN = re.compile(r'"error"\s*:\s*"([a-z_]{1,64})"')
#: The code at the beginning of Microsoft's `error_description`.
_AADSTS_PATTERN = re.compile(r"\bAADSTS\d{1,8}\b")

# Without a handler, the libraries' warnings would appear on standard error next to our error.
for _name in ("azure", "msal"):
    logging.getLogger(_name).addHandler(logging.NullHandler())


class Resource(NamedTuple):
    """The resource that a token is for, as each service names it."""

    #: For the metadata service.
    name: str
    #: For the token service.
    scope: str


STORAGE_RESOURCE = Resource(STORAGE_RESOURCE_URL, f"{STORAGE_RESOURCE_URL}.default")


class _RequestsAdapter(HTTPAdapter):
    """Adapts a `Transport` to the `requests` library."""

    def __init__(self, transport: Transport) -> None:
        super().__init__()
        self._transport = transport

    def send(self, request: Any, *_limits: object, **_options: object) -> requests.Response:
        return send_prepared_request(self, request, self._transport.send)


class _SdkTransport(RequestsTransport):  # type: ignore[misc]  # the library exports it lazily
    """Adapts a `Transport` to the Azure SDK."""

    def __init__(self, transport: Transport) -> None:
        session = requests.Session()
        session.trust_env = False
        session.headers.clear()
        for scheme in ("http://", "https://"):
            session.mount(scheme, _RequestsAdapter(transport))
        super().__init__(session=session, session_owner=False)
        self._wait = transport.context.wait

    def sleep(self, duration: float) -> None:
        self._wait(duration)


def fetch_token(
    identity: Application | AzLogin | ManagedIdentity,
    context: RequestContext,
    resource: Resource = STORAGE_RESOURCE,
) -> GrantedAccess:
    """Fetch a token for this identity and resource. Raises StorageError on failure."""
    if isinstance(identity, AzLogin):
        return _fetch_from_cli_or_metadata(identity.managed_identity, context, resource)
    if isinstance(identity, ManagedIdentity):
        return _fetch_from_metadata(identity, context, resource, METADATA_RETRY_DELAYS)
    url = f"{identity.authority}/{identity.tenant}/oauth2/v2.0/token"
    transport = Transport(context, f"{context.doing} as {identity.client} via {url}")
    # The SDK's retries are disabled, because `CredentialCache` retries the whole login.
    create_credential = partial(
        _credential_factory(identity, context),
        identity.tenant,
        identity.client,
        authority=identity.authority,
        retry_total=0,
    )
    login = partial(_request_token, create_credential, transport, resource.scope)
    hint = _CERTIFICATE_HINT if isinstance(identity, ClientCertificate) else ""
    return transport.run(login, partial(_entra_error, transport), "token", hint)


def _credential_factory(identity: Application, context: RequestContext) -> Callable[..., Any]:
    """Return a factory for the azure-identity credential of an application.

    Instance discovery is disabled, because it would contact Microsoft's public cloud.
    """
    match identity:
        case ClientSecret():
            context.translator.add_secrets(identity.secret)
            return partial(
                ClientSecretCredential, client_secret=identity.secret, disable_instance_discovery=True
            )
        case FederatedToken():
            token = read_token(identity.token_file, context)
            return partial(ClientAssertionCredential, func=lambda: token)
        case ClientCertificate():
            doing = f"{context.doing} with the certificate in {identity.file}"
            return partial(
                CertificateCredential,
                certificate_data=read_bytes(identity.file, doing, error_type=StorageLoginError),
                password=identity.password or None,
                send_certificate_chain=identity.with_chain,
                disable_instance_discovery=True,
            )


def _fetch_from_cli_or_metadata(
    identity: ManagedIdentity, context: RequestContext, resource: Resource
) -> GrantedAccess:
    """Fetch a token from the Azure CLI, and fall back to the managed identity if that fails.

    If a client ID selects a specific managed identity, that identity is also tried first. If both sources
    fail, the CLI's error is raised.

    Requests to an unresponsive metadata service are not retried, because most machines that have `az` are
    outside Azure.
    """
    if identity.client:
        with suppress(StorageLoginError):
            return _fetch_from_metadata(identity, context, resource, ())
    try:
        with use_user_login(AZ_LOGIN_NAME, context.translator):
            return _fetch_from_cli(f"{context.doing} with {AZ_LOGIN_NAME}", resource)
    except StorageLoginError as error:
        try:
            granted = _fetch_from_metadata(identity, context, resource, ())
        except StorageLoginError:
            error.hint += "; this machine has no managed identity either"
            raise error from None
    context.translator.user_login_hint = ""
    report_login(
        f"{identity.description}, because {AZ_LOGIN_NAME} returned no token (run az login to renew it)"
    )
    return granted


def _fetch_from_metadata(
    identity: ManagedIdentity, context: RequestContext, resource: Resource, retry_delays: Sequence[float]
) -> GrantedAccess:
    """Fetch a managed identity's token from the metadata service.

    azure-identity locates the service by the same variables as `ambient_identity`.
    """
    doing = f"{context.doing} with the managed identity from {identity.url}"
    transport = Transport(context, doing, is_local=True, retry_delays=retry_delays)
    context.translator.add_secrets(identity.header)

    def to_error(response: HttpResponse) -> StorageError:
        if response.status == 410:
            return StorageUnavailableError(doing, "the metadata service is being updated (410)")
        if response.status in (400, 403, 404, 405):
            return no_credentials_error(doing, f"access was refused ({response.status})", NO_CREDENTIALS_HINT)
        return _entra_error(transport, response)

    create_credential = partial(ManagedIdentityCredential, client_id=identity.client or None)
    login = partial(_request_token, create_credential, transport, resource.name)
    granted = run_metadata_login(transport, login, to_error, "token", NO_CREDENTIALS_HINT)
    return granted._replace(metadata_url="" if identity.header else identity.url)


def _fetch_from_cli(doing: str, resource: Resource) -> GrantedAccess:
    """Fetch a token for the user who is logged in to the Azure CLI."""
    try:
        access_token = AzureCliCredential(process_timeout=60).get_token(resource.scope)
    except ClientAuthenticationError as error:
        why = f"the Azure CLI returned no token ({type(error).__name__})"
        raise StorageLoginError(doing, why, hint="log in again: az login") from None
    return GrantedAccess(Bearer(access_token.token), datetime.fromtimestamp(access_token.expires_on, UTC))


def _request_token(create_credential: Callable[..., Any], transport: Transport, scope: str) -> GrantedAccess:
    """Request a new token. A new credential object is created each time, to bypass its token cache."""
    with create_credential(transport=_SdkTransport(transport)) as credential:
        access_token = credential.get_token(scope)
    return GrantedAccess(
        Bearer(transport.validate_token(access_token.token)),
        datetime.fromtimestamp(access_token.expires_on, UTC),
    )


def _entra_error(transport: Transport, response: HttpResponse) -> StorageError:
    """Translate an error response of Entra ID, preferring its AADSTS number to its OAuth error code."""
    oauth_match = _OAUTH_ERROR_PATTERN.search(response.text)
    aadsts_match = _AADSTS_PATTERN.search(response.text)
    oauth_code = oauth_match[1] if oauth_match else ""
    row = find_row(ENTRA_CODES, aadsts_match[0] if aadsts_match else "", response.text) or find_row(
        ENTRA_CODES, oauth_code, response.text
    )
    is_transient = response.status == 429 or response.status >= 500
    reported_code = row.code if row else oauth_code
    return identity_service_error(
        None if is_transient else row,
        SECRET_REJECTED,
        response,
        reported_code,
        transport.doing,
        transport.context.translator,
    )
