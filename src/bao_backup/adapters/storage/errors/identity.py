"""The refusals that the identity services of all clouds have, and the error for one.

The packages of the providers have the codes, in `codes`.
"""

from __future__ import annotations

from datetime import UTC, datetime

from bao_backup.adapters.storage.errors.codes import CodeRow
from bao_backup.adapters.storage.errors.patterns import CLOCK, SignMeaning, clock_words
from bao_backup.adapters.storage.errors.translate import MAX_DETAILS, Translator
from bao_backup.adapters.storage.http.request import HttpAnswer
from bao_backup.core.errors.storage import (
    StorageClockError,
    StorageError,
    StorageExpiredError,
    StorageLoginError,
    StorageThrottledError,
    StorageUnavailableError,
)

UNAVAILABLE = SignMeaning(StorageUnavailableError, "the token service is unavailable")
BUSY = SignMeaning(StorageThrottledError, "the token service is throttling requests")
EXPIRED = SignMeaning(
    StorageExpiredError,
    "the token has expired",
    "find out why the token file is not renewed, and check the clocks of this machine and the token service",
)


def refused(
    row: CodeRow | None,
    otherwise: SignMeaning,
    answer: HttpAnswer,
    code: str,
    doing: str,
    translator: Translator,
) -> StorageError:
    """The error for a refusal: a busy service, a wrong clock, the meaning in the row, or `otherwise`.

    Args:
        row: the row in the table. None if there is none.
        otherwise: the meaning without a row.
        answer: the answer of the service.
        code: the error code, for the message. Empty if it is unknown.
        doing: the action and the service, for the error.
        translator: removes secrets.
    """
    type_, why, hint = row.meaning if row else otherwise
    if row is None and (answer.status == 429 or answer.status >= 500):
        type_, why, hint = BUSY if answer.status == 429 else UNAVAILABLE
    words = clock_words(answer.text, answer.headers, datetime.now(UTC))
    if issubclass(type_, StorageLoginError) and words:
        type_, why, hint = StorageClockError, words, CLOCK.hint
    said = " ".join(part for part in (str(answer.status), code) if part)
    return type_(doing, f"{why} ({said})", hint=hint, details=translator.redact(answer.text)[:MAX_DETAILS])
