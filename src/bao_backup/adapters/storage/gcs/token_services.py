"""Fetches Google Cloud Storage tokens with google-auth. The `identity` module chooses whom to log in as.

Each google-auth module is imported where it is used, because a service account key needs only a small part of
the library.
"""

import re
from collections.abc import Callable
from datetime import UTC, datetime
from functools import partial
from typing import TYPE_CHECKING, Any, NamedTuple

from bao_backup.adapters.storage.credentials.cache import CredentialCache
from bao_backup.adapters.storage.credentials.context import RequestContext
from bao_backup.adapters.storage.credentials.transport import (
    Transport,
    no_credentials_error,
    run_metadata_login,
)
from bao_backup.adapters.storage.credentials.user_login import use_user_login
from bao_backup.adapters.storage.errors.codes import find_row
from bao_backup.adapters.storage.errors.identity import identity_service_error
from bao_backup.adapters.storage.gcs.auth_transport import GoogleRequest
from bao_backup.adapters.storage.gcs.codes import TOKEN_DENIED, TOKEN_SERVICE_CODES
from bao_backup.adapters.storage.gcs.identity import (
    NO_CREDENTIALS_HINT,
    ExternalAccount,
    GcloudLogin,
    Identity,
    MachineIdentity,
    ServiceAccount,
)
from bao_backup.adapters.storage.http.request import HttpResponse
from bao_backup.core.errors.storage import StorageError, StorageLoginError

if TYPE_CHECKING:
    # The library has this type only for type checkers.
    from obstore.store import GCSCredential

#: The scope of the tokens: read, write and delete objects, without changing permissions.
READ_WRITE_SCOPE = "https://www.googleapis.com/auth/devstorage.read_write"
#: Google changes an object's metadata, such as a hold, only for a token with this scope.
FULL_CONTROL_SCOPE = "https://www.googleapis.com/auth/devstorage.full_control"
#: Seconds before each retry of the metadata service, as in google-auth. On GKE it refuses a new pod's first
#: connections, and every run is a new pod.
METADATA_RETRY_DELAYS = (1.0, 2.0, 4.0, 8.0)

#: The error code in a response of the token service or the Service Account Credentials API.
_ERROR_CODE_PATTERN = re.compile(r'"(?:error|status)":\s*"([A-Za-z_]{1,60})"')


class GoogleToken(NamedTuple):
    """An access token and the time of its expiry. None if the expiry is unknown."""

    token: str
    expires: datetime | None

    @property
    def secrets(self) -> tuple[str | None, ...]:
        """The parts that must not appear in logs and errors."""
        return (self.token,)


class GoogleCredentialProvider(CredentialCache[GoogleToken]):
    """Caches the token of one identity. obstore may call it for each request, from any thread."""

    def __call__(self) -> GCSCredential:
        """Return the token in obstore's format. Raises StorageError if there is none."""
        current = self.current()
        return {"token": current.token, "expires_at": current.expires}


def fetch_token(identity: Identity, context: RequestContext, scope: str = READ_WRITE_SCOPE) -> GoogleToken:
    """Fetch a token for this identity. Raises StorageError on failure."""
    match identity:
        case ServiceAccount():
            return _sign_token(identity, scope)
        case ExternalAccount():
            return _exchange_subject_token(identity, context, scope)
        case GcloudLogin():
            with use_user_login(identity.description, context.translator):
                return _fetch_for_gcloud_login(identity, context, scope)
        case MachineIdentity():
            return _fetch_from_metadata(identity, context, scope)


def query_metadata_service[T](
    machine: MachineIdentity, context: RequestContext, login: Callable[[GoogleRequest], T], hint: str
) -> T:
    """Call `login` with a google-auth transport to the metadata service, and return its result.

    Raises StorageError. `hint` is the error's hint if the service is absent or provides no identity.
    """
    doing = f"{context.doing} with the machine's identity from {machine.url}"
    transport = Transport(context, doing, is_local=True, retry_delays=METADATA_RETRY_DELAYS)

    def to_error(response: HttpResponse) -> StorageError:
        if response.status in (400, 403, 404):
            return no_credentials_error(doing, f"access was refused ({response.status})", hint)
        return _token_service_error(transport, response)

    request = GoogleRequest(transport, machine.url)
    return run_metadata_login(transport, partial(login, request), to_error, "token", hint)


def refresh_credentials(credentials: Any, request: GoogleRequest) -> GoogleToken:
    """Refresh google-auth credentials, and return their new token."""
    credentials.refresh(request)
    expiry = credentials.expiry  # in UTC, without a zone
    token = request.transport.validate_token(credentials.token)
    return GoogleToken(token, expiry.replace(tzinfo=UTC) if expiry else None)


def _sign_token(identity: ServiceAccount, scope: str) -> GoogleToken:
    """Create a self-signed JWT with the account's key. Google accepts it without a token exchange."""
    from google.auth import jwt  # noqa: PLC0415

    email = identity.email
    credentials: Any = jwt.Credentials(identity.signer, email, email, None, {"scope": scope})
    credentials.refresh(None)
    return GoogleToken(credentials.token.decode(), credentials.expiry.replace(tzinfo=UTC))


def _fetch_from_metadata(identity: MachineIdentity, context: RequestContext, scope: str) -> GoogleToken:
    from google.auth.compute_engine import Credentials  # noqa: PLC0415

    return query_metadata_service(
        identity, context, partial(refresh_credentials, Credentials(scopes=[scope])), NO_CREDENTIALS_HINT
    )


def _exchange_subject_token(identity: ExternalAccount, context: RequestContext, scope: str) -> GoogleToken:
    """Exchange an external account's token from another provider for a Google access token."""
    from bao_backup.adapters.storage.gcs.federation import create_federated_credentials  # noqa: PLC0415

    doing = f"{context.doing} with {identity.subject.description} via {identity.info['token_url']}"
    if url := identity.info.get("service_account_impersonation_url"):
        doing += f", impersonating the service account at {url}"
    transport = Transport(context, doing)

    def exchange() -> GoogleToken:
        return refresh_credentials(
            create_federated_credentials(identity, context, scope), GoogleRequest(transport)
        )

    return transport.run(exchange, partial(_token_service_error, transport), "token")


def _fetch_for_gcloud_login(identity: GcloudLogin, context: RequestContext, scope: str) -> GoogleToken:
    """Fetch a token for the user who is logged in with gcloud."""
    from google.auth import external_account_authorized_user, impersonated_credentials  # noqa: PLC0415
    from google.oauth2 import credentials  # noqa: PLC0415

    loaders: dict[str, Callable[..., Any]] = {
        "authorized_user": credentials.Credentials.from_authorized_user_info,
        "external_account_authorized_user": external_account_authorized_user.Credentials.from_info,
        "impersonated_service_account": partial(
            impersonated_credentials.Credentials.from_impersonated_service_account_info, scopes=[scope]
        ),
    }
    load_credentials = loaders[identity.info["type"]]
    transport = Transport(context, f"{context.doing} with {identity.description}")

    def to_error(response: HttpResponse) -> StorageError:
        # The body is omitted: the translator does not know this login's secrets, so it cannot redact them.
        if response.status == 429 or response.status >= 500:
            return _token_service_error(transport, response._replace(body=b""))
        hint = "log in again: gcloud auth application-default login"
        return StorageLoginError(transport.doing, f"Google rejected the login ({response.status})", hint=hint)

    return transport.run(
        lambda: refresh_credentials(load_credentials(identity.info), GoogleRequest(transport)),
        to_error,
        "token",
    )


def _token_service_error(transport: Transport, response: HttpResponse) -> StorageError:
    match = _ERROR_CODE_PATTERN.search(response.text)
    row = find_row(TOKEN_SERVICE_CODES, match.group(1) if match else "", response.text)
    code = row.code if row else ""
    return identity_service_error(
        row, TOKEN_DENIED, response, code, transport.doing, transport.context.translator
    )
