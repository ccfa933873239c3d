"""Proves the identity of this machine or pod to OpenBao and Vault, for their login methods of clouds.

It is the identity that the stores of the same cloud use. Each method has a module with its name. Never calls
OpenBao itself. Start with `prove_identity`.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from importlib import import_module

from bao_backup.core.documents.auth import Auth
from bao_backup.core.errors.server import LoginError
from bao_backup.core.errors.storage import StorageError, StorageLoginError

_UNREACHABLE = (
    "check that this machine or pod has a cloud identity, and can reach the cloud provider's services"
)


def prove_identity(auth: Auth) -> Mapping[str, str]:
    """The fields of the login besides its role. Asks the cloud's services.

    Raises LoginError if there is no identity, and ConfigurationError for wrong settings of the environment.
    """
    doing = f"log in to the server with {auth.method} auth"
    # Each cloud is loaded only when its method is used.
    prove: Callable[[Auth, str], Mapping[str, str]] = import_module(
        f"{__name__}.{auth.method}"
    ).prove_identity
    try:
        return prove(auth, doing)
    except StorageError as error:
        # The hints of other errors are about the store.
        hint = error.hint if isinstance(error, StorageLoginError) else _UNREACHABLE
        raise LoginError(error.doing, error.why, hint=hint, details=error.details) from error
