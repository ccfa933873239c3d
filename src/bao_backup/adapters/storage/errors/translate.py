"""Translates the errors of the object store library into `core.errors`.

The library (obstore) distinguishes many faults only in its message, which has the HTTP status, the <Code> of
the store's answer, and the names of Rust's errors. The store's codes have their meaning from `StoreErrors`,
the other signs from `signs`. `details` adds the missing permission, the region or the clock.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from datetime import UTC, datetime
from typing import NamedTuple

from obstore import exceptions

from bao_backup.adapters.storage.errors.codes import NO_STORE, StoreErrors, find_row
from bao_backup.adapters.storage.errors.patterns import (
    BY_CLASS,
    BY_STATUS,
    BY_WORDS,
    CHANGED,
    CLOCK,
    DEFECTS,
    DENIED,
    ELSEWHERE,
    EXISTS,
    MISSING,
    NO_ADDRESS,
    NO_OBJECT,
    OTHER,
    UNAVAILABLE,
    UNKNOWN,
    WITH_UNKNOWN_CODE,
    WITHOUT_BODY,
    SignMeaning,
    clock_words,
    permission_of,
    region_of,
)
from bao_backup.adapters.storage.http.request import PROXY_HINT
from bao_backup.core.errors.base import BaoBackupError, InternalError
from bao_backup.core.errors.storage import (
    StorageDeniedError,
    StorageError,
    StorageExpiredError,
    StorageKeyError,
    StorageLoginError,
    StorageUnavailableError,
    StorageUnreachableError,
    StorageUntrustedError,
)

MAX_DETAILS = 4000
_STATUS = re.compile(r"status code: (\d{3})")
_CODE = re.compile(r"<Code>([A-Za-z0-9][A-Za-z0-9.:_-]{0,63})</Code>")
#: Headers of conditional writes, in the message of a store that does not support them.
_CONDITION = re.compile(r"(?i)if-(?:none-)?match")
#: Some answers repeat the request's signature, which names every header that it covers.
_SIGNED_HEADERS = re.compile(r"(?i)SignedHeaders=[^,\s]*")
#: Errors without a status that a proxy may have caused.
_NO_ANSWER = (StorageUnreachableError, StorageUntrustedError, StorageUnavailableError)
#: The actions on a single object that may be missing.
_OF_ONE_OBJECT = ("read", "inspect", "delete")
#: Errors that another login may avoid. Their other subtypes, locks and clocks, are the same for all.
_OF_THE_LOGIN = (StorageDeniedError, StorageLoginError, StorageExpiredError, StorageKeyError)
#: Requests whose answers have no body.
_BODILESS = "Error performing HEAD "
#: The reason in Google's JSON answers.
_REASON = re.compile(r'"reason":\s*"([A-Za-z]+)"')
#: Secrets in signed URLs, and in answers about signatures.
_SECRET_QUERY = re.compile(r"(?i)\b(x-amz-(?:signature|credential|security-token)|sig|token)=[^&\s\"'>]*")
_SECRET_ELEMENT = re.compile(
    r"<(AWSAccessKeyId|StringToSign|StringToSignBytes|SignatureProvided|CanonicalRequest"
    r"|CanonicalRequestBytes|WebIdentityToken|SecretAccessKey|SessionToken)>.*?</\1>",
    re.DOTALL,
)
#: The rejected value that some messages quote.
_SECRET_QUOTE = re.compile(r"(?<=found in the HTTP request \\')[^']*|(?<=found in the HTTP request ')[^']*")
#: How often the library has retried the request.
_RETRIES = re.compile(r", after (\d+) retries, ")


class _Answer(NamedTuple):
    """An answer of the store, with the action of its request."""

    verb: str
    status: str
    code: str
    text: str
    headers: Mapping[str, str]


class Translator:
    """Translates exceptions of the library into our errors, without secrets."""

    def __init__(self, location: str, store: StoreErrors = NO_STORE, secrets: tuple[str, ...] = ()) -> None:
        """`store` has the codes of this provider. `secrets` are the values that must not appear anywhere."""
        self._location = location
        self._store = store
        self._secrets: tuple[str, ...] = ()
        self.hide(*secrets)
        #: Why there are no credentials. None if there are some, or if they were not needed yet.
        self.no_keys: BaoBackupError | None = None
        #: The proxy that the library's requests go through, by host and port; empty: none.
        self.proxy = ""
        #: How to avoid the login of a person, if the credentials are from one.
        self.other_login = ""

    def add_other_login(self, error: StorageError) -> StorageError:
        """Add `other_login` to the hint of a refusal, and return the error."""
        if type(error) in _OF_THE_LOGIN and self.other_login not in error.hint:
            error.hint = f"{error.hint}; {self.other_login}"
        return error

    def hide(self, *secrets: str | None) -> None:
        """Remove these values from all further errors, too."""
        fresh = {s for s in secrets if s and len(s) > 3} - set(self._secrets)
        self._secrets += tuple(fresh)

    @contextmanager
    def doing(self, verb: str, key: str = "") -> Iterator[None]:
        """Translate exceptions that are raised inside. `verb` and `key` name the operation in the error."""
        try:
            yield
        except (BaoBackupError, KeyboardInterrupt, SystemExit, GeneratorExit):
            raise
        except BaseException as error:  # noqa: BLE001 - a panic in the library is a BaseException
            raise self.translate(error, verb, key) from None

    def translate(self, error: BaseException, verb: str, key: str = "") -> BaoBackupError:
        """The meaning of `error`. The library's own message becomes the details."""
        if self.no_keys is not None:
            return self.no_keys
        doing, text = self.named(verb, key), str(error)
        details = self.redact(text)[:MAX_DETAILS]
        if not isinstance(error, tuple(BY_CLASS)) or isinstance(error, DEFECTS):
            return InternalError(
                doing, f"the storage library failed ({type(error).__name__})", details=details
            )
        answer = _Answer(verb, _found(_STATUS, text), _found(_CODE, text), text, {})
        meaning = self._located(self._meaning(error, answer), answer, key)
        translated = self._error(doing, meaning, answer, details)
        translated.retries = int(_found(_RETRIES, text) or 0)
        return translated

    def answered(
        self,
        status: int,
        text: str,
        verb: str,
        key: str = "",
        headers: Mapping[str, str] | None = None,
        *,
        creating: bool = False,
    ) -> StorageError:
        """The error for an answer to one of our own requests, without the library.

        Args:
            status: the status of the answer. 0: it has none, as one object in the answer to a bulk delete.
            text: the body of the answer.
            verb: the action, for the error.
            key: the object. Empty for the bucket itself.
            headers: by their names in lower case. They contain the store's time and the bucket's region.
            creating: the request had the condition that the object does not exist.
        """
        code = _found(_CODE, text) or _found(_REASON, text)
        answer = _Answer(verb, str(status or ""), code, text, headers or {})
        row = find_row(self._store.codes, code, text)
        meaning = row.meaning if row else _by_status(answer.status, code)
        if creating and meaning is CHANGED:
            meaning = EXISTS
        meaning = self._located(meaning, answer, key)
        return self._error(self.named(verb, key), meaning, answer, self.redact(text)[:MAX_DETAILS])

    @staticmethod
    def refuses_conditions(error: Exception) -> bool:
        """Whether this error means that the store does not support conditional writes."""
        text = str(error)
        status = _found(_STATUS, text)
        answer = _SIGNED_HEADERS.sub("", text)
        return status == "501" or (status == "400" and _CONDITION.search(answer) is not None)

    def named(self, verb: str, key: str = "") -> str:
        """Name the operation and its object, for errors."""
        return f"{verb} {self._location}/{key}" if key else f"{verb} {self._location}"

    def redact(self, text: str) -> str:
        """Remove signatures, keys and tokens."""
        text = _SECRET_QUERY.sub(r"\1=REDACTED", text)
        text = _SECRET_ELEMENT.sub(r"<\1>REDACTED</\1>", text)
        text = _SECRET_QUOTE.sub("REDACTED", text)
        for secret in self._secrets:
            text = text.replace(secret, "REDACTED")
        return text

    def _located(self, meaning: SignMeaning, answer: _Answer, key: str) -> SignMeaning:
        """The meaning. An unknown 404 can mean a missing object only for requests for one object."""
        missing = meaning in (NO_OBJECT, WITHOUT_BODY[404], UNKNOWN) and answer.status == "404"
        if not missing or (key and answer.verb in _OF_ONE_OBJECT):
            return meaning
        return meaning if find_row(self._store.codes, answer.code, answer.text) else NO_ADDRESS

    def _meaning(self, error: BaseException, answer: _Answer) -> SignMeaning:
        if answer.status and _BODILESS in answer.text:
            return WITHOUT_BODY.get(int(answer.status)) or _by_status(answer.status)
        row = find_row(self._store.codes, answer.code, answer.text)
        if row is None and not answer.status:
            by_words = (meaning for words, meaning in BY_WORDS if words in answer.text)
            return BY_CLASS.get(type(error)) or next(by_words, OTHER)
        meaning = row.meaning if row else _by_status(answer.status, answer.code)
        # A failed create has the same answer as an outdated ETag, or is 304. The library's class tells them
        # apart, but it has this class for every 409, too.
        refused = meaning is CHANGED or answer.status == "304"
        if refused and isinstance(error, exceptions.AlreadyExistsError):
            return EXISTS
        return CHANGED if refused else meaning

    def _error(self, doing: str, meaning: SignMeaning, answer: _Answer, details: str) -> StorageError:
        """The error for this meaning, with further details from the answer."""
        type_, why, hint = meaning
        clock = clock_words(answer.text, answer.headers, datetime.now(UTC))
        if issubclass(type_, StorageLoginError) and clock:
            type_, why, hint = CLOCK.type, clock, CLOCK.hint
        elif meaning is ELSEWHERE and (region := region_of(answer.text, answer.headers)):
            why = f"{why}: {region}"
        elif type_ is DENIED.type and hint is None:
            needed = permission_of(answer.text) or self._store.permissions.get(answer.verb)
            hint = f"grant these credentials {needed}" if needed else None
        elif type_ is StorageKeyError and (permission := permission_of(answer.text)):
            hint = f"grant {permission} on the key, and check the key's state"
        elif self.proxy and not answer.status and issubclass(type_, _NO_ANSWER):
            why, hint = f"{why}, through the proxy {self.proxy}", PROXY_HINT
        codes = " ".join(part for part in (answer.status, answer.code) if part)
        why = f"{why} ({codes})" if codes else why
        return self.add_other_login(type_(doing, why, hint=hint, details=details))


def _found(pattern: re.Pattern[str], text: str) -> str:
    match = pattern.search(text)
    return match.group(1) if match else ""


def _by_status(status: str, code: str = "") -> SignMeaning:
    """The meaning of an answer without a code, or with one that the store's table lacks."""
    if not status:
        return UNKNOWN
    if code and int(status) in WITH_UNKNOWN_CODE and not (status == "404" and MISSING.fullmatch(code)):
        return WITH_UNKNOWN_CODE[int(status)]
    return BY_STATUS.get(int(status)) or (UNAVAILABLE if status >= "500" else OTHER)
