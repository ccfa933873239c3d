"""Translates the error responses of the clouds' identity services.

The packages of the providers have the codes, in `codes`.
"""

from datetime import UTC, datetime

from bao_backup.adapters.storage.errors.codes import CodeRow
from bao_backup.adapters.storage.errors.patterns import CLOCK_SKEW, ErrorMeaning, format_skew
from bao_backup.adapters.storage.errors.translate import MAX_DETAILS_LENGTH, ErrorTranslator
from bao_backup.adapters.storage.http.request import HttpResponse
from bao_backup.core.errors.storage import (
    StorageClockError,
    StorageError,
    StorageExpiredError,
    StorageLoginError,
    StorageThrottledError,
    StorageUnavailableError,
)

#: For a denied ServiceAccount. Backups can work for months before the first restore is denied.
RESTORE_ACCOUNT_HINT = (
    "a restore Job has its own ServiceAccount, which only the script of policy store --for restore admits"
)
UNAVAILABLE = ErrorMeaning(StorageUnavailableError, "the token service is unavailable")
THROTTLED = ErrorMeaning(StorageThrottledError, "the token service is throttling requests")
EXPIRED = ErrorMeaning(
    StorageExpiredError,
    "the token has expired",
    "find out why the token file is not renewed, and check the clocks of this machine and the token service",
)


def identity_service_error(
    row: CodeRow | None,
    default: ErrorMeaning,
    response: HttpResponse,
    code: str,
    doing: str,
    translator: ErrorTranslator,
) -> StorageError:
    """Return the error for an identity service's error response, detecting overload and clock skew.

    Args:
        row: the matching row of the provider's table, if any.
        default: the meaning if no row matches.
        response: the service's response.
        code: the error code, for the message. Empty if it is unknown.
        doing: the action and the service, for the error.
        translator: removes secrets.
    """
    error_type, why, hint = row.meaning if row else default
    if row is None and (response.status == 429 or response.status >= 500):
        error_type, why, hint = THROTTLED if response.status == 429 else UNAVAILABLE
    clock_skew = format_skew(response.text, response.headers, datetime.now(UTC))
    if issubclass(error_type, StorageLoginError) and clock_skew:
        error_type = StorageClockError
        why = clock_skew
        hint = CLOCK_SKEW.hint
    status_and_code = " ".join(part for part in (str(response.status), code) if part)
    return error_type(
        doing,
        f"{why} ({status_and_code})",
        hint=hint,
        details=translator.redact(response.text)[:MAX_DETAILS_LENGTH],
    )
