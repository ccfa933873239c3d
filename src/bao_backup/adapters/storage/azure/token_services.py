"""Gets tokens of Microsoft Entra ID by azure-identity, for the one identity that `identity` has chosen."""

from __future__ import annotations

import logging
import re
from collections.abc import Callable
from datetime import UTC, datetime
from functools import partial
from io import BytesIO
from typing import Any, NamedTuple

import requests
import urllib3
from azure.core.exceptions import ClientAuthenticationError
from azure.core.pipeline.transport import RequestsTransport
from azure.identity import (
    AzureCliCredential,
    ClientAssertionCredential,
    ClientSecretCredential,
    ManagedIdentityCredential,
)
from requests.adapters import HTTPAdapter

from bao_backup.adapters.storage.azure.codes import ENTRA, SECRET
from bao_backup.adapters.storage.azure.credentials import Bearer, GrantedAccess
from bao_backup.adapters.storage.azure.identity import (
    REMEDY,
    AzLogin,
    ClientSecret,
    FederatedToken,
    ManagedIdentity,
)
from bao_backup.adapters.storage.credentials.request import RequestContext, read_token
from bao_backup.adapters.storage.credentials.transport import Transport, none_found, of_machine
from bao_backup.adapters.storage.credentials.user_login import using
from bao_backup.adapters.storage.errors.codes import find_row
from bao_backup.adapters.storage.errors.identity import refused
from bao_backup.adapters.storage.http.request import HttpAnswer
from bao_backup.core.errors.storage import StorageError, StorageLoginError, StorageUnavailableError

#: The scope of the tokens.
RESOURCE = "https://storage.azure.com/"
#: Seconds before the machine's service is asked again if it gives no answer. The library repeats the
#: answers that Azure calls temporary, 404 and 410 among them.
MACHINE_PAUSES = (1.0, 2.0, 4.0)

_WORD = re.compile(r'"error"\s*:\s*"([a-z_]{1,64})"')
#: The code at the beginning of Microsoft's `error_description`.
_NUMBER = re.compile(r"\bAADSTS\d{1,8}\b")

# Without a handler, the libraries' warnings would appear on standard error beside our error.
for _name in ("azure", "msal"):
    logging.getLogger(_name).addHandler(logging.NullHandler())


class Resource(NamedTuple):
    """What a token is for: the names of one resource."""

    #: For the service of a machine.
    name: str
    #: For the token service.
    scope: str


STORAGE = Resource(RESOURCE, f"{RESOURCE}.default")


class _Adapter(HTTPAdapter):
    """A transport as an adapter of requests."""

    def __init__(self, transport: Transport) -> None:
        super().__init__()
        self._transport = transport

    def send(self, request: Any, *_limits: object, **_options: object) -> requests.Response:
        answer = self._transport.send(request.method, request.url, request.headers, request.body)
        raw = urllib3.HTTPResponse(BytesIO(answer.body), answer.headers, answer.status, preload_content=False)
        return self.build_response(request, raw)


class _Http(RequestsTransport):  # type: ignore[misc]  # the library exports it lazily
    """A transport as that of Azure's library."""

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
    identity: ClientSecret | FederatedToken | AzLogin | ManagedIdentity,
    asking: RequestContext,
    resource: Resource = STORAGE,
) -> GrantedAccess:
    """Get a token for this identity and resource. Raises StorageError if there is none."""
    match identity:
        case ClientSecret():
            asking.translator.hide(identity.secret)
            # Without the option, it would ask Microsoft's public cloud about any other authority.
            kind = partial(
                ClientSecretCredential, client_secret=identity.secret, disable_instance_discovery=True
            )
            return _by_application(identity, kind, asking, resource)
        case FederatedToken():
            token = read_token(identity.token_file, asking)
            return _by_application(
                identity, partial(ClientAssertionCredential, func=lambda: token), asking, resource
            )
        case AzLogin():
            with using(identity.in_words, asking.translator):
                return _by_az(identity, resource)
        case ManagedIdentity():
            return _by_machine(identity, asking, resource)


def _by_application(
    identity: ClientSecret | FederatedToken,
    kind: Callable[..., Any],
    asking: RequestContext,
    resource: Resource,
) -> GrantedAccess:
    url = f"{identity.authority}/{identity.tenant}/oauth2/v2.0/token"
    transport = Transport(asking, f"{asking.doing} as {identity.client} with {url}")
    # `CredentialCache` retries.
    create = partial(kind, identity.tenant, identity.client, authority=identity.authority, retry_total=0)
    login = partial(_granted, create, transport, resource.scope)
    return transport.run(login, partial(_refused, transport), "token")


def _by_machine(identity: ManagedIdentity, asking: RequestContext, resource: Resource) -> GrantedAccess:
    """The library finds the service by the same variables as `ambient_identity`."""
    doing = f"{asking.doing} with the machine's identity of {identity.url}"
    transport = Transport(asking, doing, nearby=True, pauses=MACHINE_PAUSES)
    asking.translator.hide(identity.header)

    def refusal(answer: HttpAnswer) -> StorageError:
        if answer.status == 410:
            return StorageUnavailableError(doing, "the metadata service is being updated (410)")
        if answer.status in (400, 403, 404, 405):
            return none_found(doing, f"it refused ({answer.status})", REMEDY)
        return _refused(transport, answer)

    create = partial(ManagedIdentityCredential, client_id=identity.client or None)
    return of_machine(
        transport, partial(_granted, create, transport, resource.name), refusal, "token", REMEDY
    )


def _by_az(identity: AzLogin, resource: Resource) -> GrantedAccess:
    """A token of the person who logged in with az."""
    doing = f"{identity.doing} with {identity.in_words}"
    try:
        given = AzureCliCredential(process_timeout=60).get_token(resource.scope)
    except ClientAuthenticationError as error:
        why = f"it gives no token ({type(error).__name__})"
        raise StorageLoginError(doing, why, hint="log in again: az login") from None
    return GrantedAccess(Bearer(given.token), datetime.fromtimestamp(given.expires_on, UTC))


def _granted(create: Callable[..., Any], transport: Transport, scope: str) -> GrantedAccess:
    """A new token. The credential is new, too, so that it has none in its own cache."""
    with create(transport=_Http(transport)) as credential:
        given = credential.get_token(scope)
    return GrantedAccess(
        Bearer(transport.checked(given.token)), datetime.fromtimestamp(given.expires_on, UTC)
    )


def _refused(transport: Transport, answer: HttpAnswer) -> StorageError:
    word, number = _WORD.search(answer.text), _NUMBER.search(answer.text)
    code = word[1] if word else ""
    row = find_row(ENTRA, number[0] if number else "", answer.text) or find_row(ENTRA, code, answer.text)
    busy = answer.status == 429 or answer.status >= 500
    said = row.code if row else code
    return refused(None if busy else row, SECRET, answer, said, transport.doing, transport.asking.translator)
