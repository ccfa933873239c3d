"""Builds the proof of this machine's or pod's cloud identity for the auth methods aws, azure and gcp.

The identity is found as in the same cloud's storage adapter. Each auth method has a module of the same name.
Nothing here calls OpenBao or Vault. Start with `prove_identity`.
"""

from collections.abc import Callable, Mapping
from importlib import import_module

from bao_backup.core.documents.auth import Auth
from bao_backup.core.errors.server import LoginError
from bao_backup.core.errors.storage import StorageError, StorageLoginError

_UNREACHABLE_HINT = (
    "check that this machine or pod has a cloud identity, and can reach the cloud provider's services"
)


def prove_identity(auth: Auth) -> Mapping[str, str]:
    """Return the fields of an OpenBao or Vault login request that prove this machine's cloud identity.

    The caller adds the role. This may contact the cloud's identity services. Raises LoginError if there is no
    identity, and ConfigurationError for invalid settings in the environment.
    """
    doing = f"log in to the server with {auth.method} auth"
    # Each cloud is loaded only when its method is used.
    module = import_module(f"{__name__}.{auth.method}")
    prove: Callable[[Auth, str], Mapping[str, str]] = module.prove_identity
    try:
        return prove(auth, doing)
    except StorageError as error:
        # The hints of other errors are about the store.
        hint = error.hint if isinstance(error, StorageLoginError) else _UNREACHABLE_HINT
        raise LoginError(error.doing, error.why, hint=hint, details=error.details) from error
