"""The context of requests to the identity services of Amazon, Microsoft and Google."""

import ssl
import time
from collections.abc import Callable
from typing import NamedTuple

from bao_backup.adapters.storage.errors.translate import ErrorTranslator
from bao_backup.core.errors.storage import StorageLoginError
from bao_backup.user_input import read_text


class RequestContext(NamedTuple):
    """The purpose of a request, the trusted CAs, and the translator that redacts secrets."""

    doing: str
    tls_context: Callable[[], ssl.SSLContext]
    translator: ErrorTranslator
    #: The proxy URL for remote services. Empty: use the environment's proxy.
    proxy: str = ""
    #: Seconds to wait for a response. A token service, even a pod's, may have to contact the token's issuer.
    timeout: float = 10.0
    #: Sleeps between attempts.
    wait: Callable[[float], None] = time.sleep


def read_token(file: str, context: RequestContext) -> str:
    """Read the current token from a file. Raises StorageLoginError if there is none."""
    doing = f"{context.doing} with the token in {file}"
    hint = "mount the token at that path"
    try:
        token = read_text(file, doing, error_type=StorageLoginError).strip()
    except StorageLoginError as error:
        why = f"the token file is unreadable: {error.why}"
        raise StorageLoginError(error.doing, why, hint=hint) from error
    if not token or not token.isascii() or not token.isprintable():
        raise StorageLoginError(doing, "the token file contains no token", hint=hint)
    context.translator.add_secrets(token)
    return token
