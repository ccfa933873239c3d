"""The login fields for the `gcp` auth method: a JWT signed by Google or by a service account's key.

Source: Vault documentation, "Google Cloud auth method", login.
"""

import os
from collections.abc import Mapping
from datetime import UTC, datetime
from functools import partial

from google.auth import compute_engine, jwt

from bao_backup.adapters.storage.credentials.context import RequestContext
from bao_backup.adapters.storage.errors.translate import ErrorTranslator
from bao_backup.adapters.storage.gcs.auth_transport import GoogleRequest
from bao_backup.adapters.storage.gcs.identity import MachineIdentity, ServiceAccount, choose_identity
from bao_backup.adapters.storage.gcs.token_services import query_metadata_service, refresh_credentials
from bao_backup.core.documents.auth import Auth
from bao_backup.core.errors.storage import StorageLoginError
from bao_backup.net.tls import create_tls_context

#: The lifetime of a self-signed token: what a role accepts by default.
_TOKEN_LIFETIME_SECONDS = 900
_NO_IDENTITY_HINT = (
    "run on Google Cloud with a service account, or set GOOGLE_APPLICATION_CREDENTIALS to a service "
    "account key"
)


def prove_identity(auth: Auth, doing: str) -> Mapping[str, str]:
    """Return the login fields, with a JWT that is valid only for this role.

    Raises StorageError if there is no identity, and ConfigurationError.
    """
    identity = choose_identity({}, os.environ, doing)
    match identity:
        case ServiceAccount():
            expiry = int(datetime.now(UTC).timestamp()) + _TOKEN_LIFETIME_SECONDS
            claims = {"sub": identity.email, "aud": f"vault/{auth.role}", "exp": expiry}
            return {"jwt": jwt.encode(identity.signer, claims).decode()}
        case MachineIdentity():
            context = RequestContext(doing, create_tls_context, ErrorTranslator(doing))
            return {
                "jwt": query_metadata_service(
                    identity, context, partial(_fetch_id_token, auth.role), _NO_IDENTITY_HINT
                )
            }
        case _:
            why = f"{identity.description} cannot provide a token for a server login"
            raise StorageLoginError(doing, why, hint=_NO_IDENTITY_HINT)


def _fetch_id_token(role: str, request: GoogleRequest) -> str:
    """Fetch an ID token from the metadata service. It names the service account, and the instance if any."""
    audience = f"http://vault/{role}"
    credentials = compute_engine.IDTokenCredentials(request, audience, use_metadata_identity_endpoint=True)
    return refresh_credentials(credentials, request).token
