"""Gets tokens for Google Cloud Storage by google-auth, for the one identity that `identity` has chosen.

Each part of the library is imported where it is used: a service account's key needs only a small one.
"""

from __future__ import annotations

import re
from collections.abc import Callable
from datetime import UTC, datetime
from functools import partial
from typing import TYPE_CHECKING, Any, NamedTuple, TypeVar

from bao_backup.adapters.storage.credentials.cache import CredentialCache
from bao_backup.adapters.storage.credentials.request import RequestContext
from bao_backup.adapters.storage.credentials.transport import Transport, none_found, of_machine
from bao_backup.adapters.storage.credentials.user_login import using
from bao_backup.adapters.storage.errors.codes import find_row
from bao_backup.adapters.storage.errors.identity import refused
from bao_backup.adapters.storage.gcs.auth_transport import GoogleRequest
from bao_backup.adapters.storage.gcs.codes import NOT_GIVEN, TOKEN_SERVICE
from bao_backup.adapters.storage.gcs.identity import (
    REMEDY,
    ExternalAccount,
    GcloudLogin,
    Identity,
    Machine,
    ServiceAccount,
)
from bao_backup.adapters.storage.http.request import HttpAnswer
from bao_backup.core.errors.storage import StorageError, StorageLoginError

if TYPE_CHECKING:
    # The library has this type only for type checkers.
    from obstore.store import GCSCredential

T = TypeVar("T")
#: The scope of the tokens: read, write and delete objects, without changing rights.
SCOPE = "https://www.googleapis.com/auth/devstorage.read_write"
#: Google changes an object's metadata, such as a hold, only for a token with this scope.
METADATA_SCOPE = "https://www.googleapis.com/auth/devstorage.full_control"
#: Seconds before the metadata service is asked again, as in google-auth. On GKE it refuses a new pod at
#: first, and every run is a new pod.
MACHINE_PAUSES = (1.0, 2.0, 4.0, 8.0)

#: The error codes of the token service, and of the service for accounts.
_CODE = re.compile(r'"(?:error|status)":\s*"([A-Za-z_]{1,60})"')


class GoogleToken(NamedTuple):
    """An access token and the time of its expiry. None if the expiry is unknown."""

    token: str
    expires: datetime | None

    @property
    def secrets(self) -> tuple[str | None, ...]:
        """The parts that must not appear in logs and errors."""
        return (self.token,)


class GoogleCredentialProvider(CredentialCache[GoogleToken]):
    """One identity's token. The library may call it for each request, from any thread."""

    def __call__(self) -> GCSCredential:
        """The token in the form that the library expects. Raises StorageError if there is none."""
        current = self.current()
        return {"token": current.token, "expires_at": current.expires}


def fetch(identity: Identity, asking: RequestContext, scope: str = SCOPE) -> GoogleToken:
    """Get a token for this identity. Raises StorageError if there is none."""
    match identity:
        case ServiceAccount():
            return _by_key(identity, scope)
        case ExternalAccount():
            return _by_exchange(identity, asking, scope)
        case GcloudLogin():
            with using(identity.in_words, asking.translator):
                return _by_gcloud(identity, asking, scope)
        case Machine():
            return _by_machine(identity, asking, scope)


def ask_machine(
    machine: Machine, asking: RequestContext, login: Callable[[GoogleRequest], T], remedy: str
) -> T:
    """Call `login` with the way to the metadata service. Raises StorageError."""
    doing = f"{asking.doing} with the machine's identity from {machine.url}"
    transport = Transport(asking, doing, nearby=True, pauses=MACHINE_PAUSES)

    def refusal(answer: HttpAnswer) -> StorageError:
        if answer.status in (400, 403, 404):
            return none_found(doing, f"access was refused ({answer.status})", remedy)
        return _refused(transport, answer)

    return of_machine(
        transport, partial(login, GoogleRequest(transport, machine.url)), refusal, "token", remedy
    )


def refreshed(credentials: Any, request: GoogleRequest) -> GoogleToken:
    """A new token of google-auth's credentials."""
    credentials.refresh(request)
    expiry = credentials.expiry  # in UTC, without a zone
    return GoogleToken(request.transport.checked(credentials.token), expiry and expiry.replace(tzinfo=UTC))


def _by_key(identity: ServiceAccount, scope: str) -> GoogleToken:
    """Sign the token with the account's own key. Google's services accept it without a request."""
    from google.auth import jwt  # noqa: PLC0415

    email = identity.email
    credentials: Any = jwt.Credentials(identity.signer, email, email, None, {"scope": scope})
    credentials.refresh(None)
    return GoogleToken(credentials.token.decode(), credentials.expiry.replace(tzinfo=UTC))


def _by_machine(identity: Machine, asking: RequestContext, scope: str) -> GoogleToken:
    from google.auth.compute_engine import Credentials  # noqa: PLC0415

    return ask_machine(identity, asking, partial(refreshed, Credentials(scopes=[scope])), REMEDY)


def _by_exchange(identity: ExternalAccount, asking: RequestContext, scope: str) -> GoogleToken:
    from bao_backup.adapters.storage.gcs.federation import federated  # noqa: PLC0415

    doing = f"{asking.doing} with {identity.subject.in_words} via {identity.info['token_url']}"
    if url := identity.info.get("service_account_impersonation_url"):
        doing += f", impersonating the service account at {url}"
    transport = Transport(asking, doing)

    def exchange() -> GoogleToken:
        return refreshed(federated(identity, asking, scope), GoogleRequest(transport))

    return transport.run(exchange, partial(_refused, transport), "token")


def _by_gcloud(identity: GcloudLogin, asking: RequestContext, scope: str) -> GoogleToken:
    """A token of the person who logged in with gcloud."""
    from google.auth import external_account_authorized_user, impersonated_credentials  # noqa: PLC0415
    from google.oauth2 import credentials  # noqa: PLC0415

    readers: dict[str, Callable[..., Any]] = {
        "authorized_user": credentials.Credentials.from_authorized_user_info,
        "external_account_authorized_user": external_account_authorized_user.Credentials.from_info,
        "impersonated_service_account": partial(
            impersonated_credentials.Credentials.from_impersonated_service_account_info, scopes=[scope]
        ),
    }
    read = readers[identity.info["type"]]
    transport = Transport(asking, f"{asking.doing} with {identity.in_words}")

    def refusal(answer: HttpAnswer) -> StorageError:
        # The answer is not shown: the secrets of this login are not known to the translator.
        if answer.status == 429 or answer.status >= 500:
            return _refused(transport, answer._replace(body=b""))
        hint = "log in again: gcloud auth application-default login"
        return StorageLoginError(transport.doing, f"Google rejected the login ({answer.status})", hint=hint)

    return transport.run(lambda: refreshed(read(identity.info), GoogleRequest(transport)), refusal, "token")


def _refused(transport: Transport, answer: HttpAnswer) -> StorageError:
    match = _CODE.search(answer.text)
    row = find_row(TOKEN_SERVICE, match.group(1) if match else "", answer.text)
    code = row.code if row else ""
    return refused(row, NOT_GIVEN, answer, code, transport.doing, transport.asking.translator)
