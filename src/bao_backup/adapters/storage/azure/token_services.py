"""Fetches Microsoft Entra ID tokens with azure-identity, for the identity that `identity` has chosen."""

from __future__ import annotations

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

from bao_backup.adapters.storage.azure.codes import ENTRA, SECRET
from bao_backup.adapters.storage.azure.credentials import Bearer, GrantedAccess
from bao_backup.adapters.storage.azure.identity import (
    AZ,
    REMEDY,
    Application,
    AzLogin,
    ClientCertificate,
    ClientSecret,
    FederatedToken,
    ManagedIdentity,
)
from bao_backup.adapters.storage.credentials.request import RequestContext, read_token
from bao_backup.adapters.storage.credentials.transport import Transport, none_found, of_machine
from bao_backup.adapters.storage.credentials.user_login import tell, using
from bao_backup.adapters.storage.errors.codes import find_row
from bao_backup.adapters.storage.errors.identity import refused
from bao_backup.adapters.storage.http.request import HttpAnswer
from bao_backup.core.errors.storage import StorageError, StorageLoginError, StorageUnavailableError
from bao_backup.net.libraries import respond
from bao_backup.user_input import read_bytes

#: The scope of the tokens.
RESOURCE = "https://storage.azure.com/"
#: Seconds before each retry if the metadata service does not respond. azure-identity itself retries the
#: statuses that Azure documents as temporary, including 404 and 410.
MACHINE_PAUSES = (1.0, 2.0, 4.0)

_CERTIFICATE_HINT = (
    "use a PEM or PKCS #12 file that includes the RSA key, and check AZURE_CLIENT_CERTIFICATE_PASSWORD"
)
_WORD = re.compile(r'"error"\s*:\s*"([a-z_]{1,64})"')
#: The code at the beginning of Microsoft's `error_description`.
_NUMBER = re.compile(r"\bAADSTS\d{1,8}\b")

# Without a handler, the libraries' warnings would appear on standard error next to our error.
for _name in ("azure", "msal"):
    logging.getLogger(_name).addHandler(logging.NullHandler())


class Resource(NamedTuple):
    """The resource that a token is for, as each service names it."""

    #: For the metadata service.
    name: str
    #: For the token service.
    scope: str


STORAGE = Resource(RESOURCE, f"{RESOURCE}.default")


class _Adapter(HTTPAdapter):
    """Adapts a `Transport` to the `requests` library."""

    def __init__(self, transport: Transport) -> None:
        super().__init__()
        self._transport = transport

    def send(self, request: Any, *_limits: object, **_options: object) -> requests.Response:
        return respond(self, request, self._transport.send)


class _Http(RequestsTransport):  # type: ignore[misc]  # the library exports it lazily
    """Adapts a `Transport` to the Azure SDK."""

    def __init__(self, transport: Transport) -> None:
        session = requests.Session()
        session.trust_env = False
        session.headers.clear()
        for scheme in ("http://", "https://"):
            session.mount(scheme, _Adapter(transport))
        super().__init__(session=session, session_owner=False)
        self._wait = transport.asking.wait

    def sleep(self, duration: float) -> None:
        self._wait(duration)


def fetch(
    identity: Application | AzLogin | ManagedIdentity, asking: RequestContext, resource: Resource = STORAGE
) -> GrantedAccess:
    """Fetch a token for this identity and resource. Raises StorageError on failure."""
    if isinstance(identity, AzLogin):
        return _by_az_or_machine(identity.machine, asking, resource)
    if isinstance(identity, ManagedIdentity):
        return _by_machine(identity, asking, resource, MACHINE_PAUSES)
    url = f"{identity.authority}/{identity.tenant}/oauth2/v2.0/token"
    transport = Transport(asking, f"{asking.doing} as {identity.client} via {url}")
    # `CredentialCache` retries.
    create = partial(
        _credential(identity, asking),
        identity.tenant,
        identity.client,
        authority=identity.authority,
        retry_total=0,
    )
    login = partial(_granted, create, transport, resource.scope)
    hint = _CERTIFICATE_HINT if isinstance(identity, ClientCertificate) else ""
    return transport.run(login, partial(_refused, transport), "token", hint)


def _credential(identity: Application, asking: RequestContext) -> Callable[..., Any]:
    """Return a factory for the azure-identity credential of an application.

    Instance discovery is disabled, because it would contact Microsoft's public cloud.
    """
    match identity:
        case ClientSecret():
            asking.translator.hide(identity.secret)
            return partial(
                ClientSecretCredential, client_secret=identity.secret, disable_instance_discovery=True
            )
        case FederatedToken():
            token = read_token(identity.token_file, asking)
            return partial(ClientAssertionCredential, func=lambda: token)
        case ClientCertificate():
            doing = f"{asking.doing} with the certificate in {identity.file}"
            return partial(
                CertificateCredential,
                certificate_data=read_bytes(identity.file, doing, kind=StorageLoginError),
                password=identity.password or None,
                send_certificate_chain=identity.with_chain,
                disable_instance_discovery=True,
            )


def _by_az_or_machine(machine: ManagedIdentity, asking: RequestContext, resource: Resource) -> GrantedAccess:
    """Fetch a token from the Azure CLI or the managed identity, falling back from one to the other.

    An unresponsive metadata service is not retried, because most machines that have `az` are outside Azure.
    """
    if machine.client:
        with suppress(StorageLoginError):
            return _by_machine(machine, asking, resource, ())
    try:
        with using(AZ, asking.translator):
            return _by_az(f"{asking.doing} with {AZ}", resource)
    except StorageLoginError as error:
        try:
            granted = _by_machine(machine, asking, resource, ())
        except StorageLoginError:
            error.hint += "; this machine has no managed identity either"
            raise error from None
    asking.translator.other_login = ""
    tell(f"{machine.in_words}, because {AZ} returned no token (run az login to renew it)")
    return granted


def _by_machine(
    identity: ManagedIdentity, asking: RequestContext, resource: Resource, pauses: Sequence[float]
) -> GrantedAccess:
    """Fetch a managed identity's token from the metadata service.

    azure-identity locates the service by the same variables as `ambient_identity`.
    """
    doing = f"{asking.doing} with the managed identity from {identity.url}"
    transport = Transport(asking, doing, nearby=True, pauses=pauses)
    asking.translator.hide(identity.header)

    def to_error(response: HttpAnswer) -> StorageError:
        if response.status == 410:
            return StorageUnavailableError(doing, "the metadata service is being updated (410)")
        if response.status in (400, 403, 404, 405):
            return none_found(doing, f"access was refused ({response.status})", REMEDY)
        return _refused(transport, response)

    create = partial(ManagedIdentityCredential, client_id=identity.client or None)
    login = partial(_granted, create, transport, resource.name)
    granted = of_machine(transport, login, to_error, "token", REMEDY)
    return granted._replace(machine="" if identity.header else identity.url)


def _by_az(doing: str, resource: Resource) -> GrantedAccess:
    """Fetch a token for the user who is logged in to the Azure CLI."""
    try:
        access_token = AzureCliCredential(process_timeout=60).get_token(resource.scope)
    except ClientAuthenticationError as error:
        why = f"the Azure CLI returned no token ({type(error).__name__})"
        raise StorageLoginError(doing, why, hint="log in again: az login") from None
    return GrantedAccess(Bearer(access_token.token), datetime.fromtimestamp(access_token.expires_on, UTC))


def _granted(create: Callable[..., Any], transport: Transport, scope: str) -> GrantedAccess:
    """Request a new token. A new credential object is created each time, to bypass its token cache."""
    with create(transport=_Http(transport)) as credential:
        access_token = credential.get_token(scope)
    return GrantedAccess(
        Bearer(transport.checked(access_token.token)), datetime.fromtimestamp(access_token.expires_on, UTC)
    )


def _refused(transport: Transport, answer: HttpAnswer) -> StorageError:
    """Translate an error response of Entra ID, preferring its AADSTS number to its OAuth error code."""
    oauth_match = _WORD.search(answer.text)
    aadsts_match = _NUMBER.search(answer.text)
    oauth_code = oauth_match[1] if oauth_match else ""
    row = find_row(ENTRA, aadsts_match[0] if aadsts_match else "", answer.text) or find_row(
        ENTRA, oauth_code, answer.text
    )
    is_transient = answer.status == 429 or answer.status >= 500
    reported_code = row.code if row else oauth_code
    return refused(
        None if is_transient else row,
        SECRET,
        answer,
        reported_code,
        transport.doing,
        transport.asking.translator,
    )
