"""Translates obstore's exceptions and a store's error responses into `core.errors`.

obstore distinguishes many failures only in its message, which contains the HTTP status, the <Code> of the
response, and the names of Rust errors. `StoreErrors` gives the meaning of a store's codes. `patterns` covers
everything else, and extracts the missing permission, the region or the clock skew.
"""

import re
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from datetime import UTC, datetime
from typing import NamedTuple

from obstore import exceptions

from bao_backup.adapters.storage.errors.codes import NO_STORE_ERRORS, StoreErrors, find_row
from bao_backup.adapters.storage.errors.patterns import (
    BUCKET_HOST_FAILURES,
    BY_CLASS,
    BY_PHRASE,
    BY_STATUS,
    CHANGED,
    CLOCK_SKEW,
    DENIED,
    EXISTS,
    NO_OBJECT,
    NOT_FOUND_CODE_PATTERN,
    OTHER,
    PROGRAMMING_ERRORS,
    UNAVAILABLE,
    UNKNOWN,
    WITH_UNKNOWN_CODE,
    WITHOUT_BODY,
    WRONG_ADDRESS,
    WRONG_REGION,
    ErrorMeaning,
    format_skew,
    parse_missing_permission,
    parse_region,
)
from bao_backup.adapters.storage.http.request import add_proxy_hint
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

MAX_DETAILS_LENGTH = 4000
_PATH_STYLE_HINT = (
    "if the store has no host name for each bucket, as is usual for MinIO and Ceph, set usePathStyle: true "
    "in the target (pathStyle=true in a URL)"
)
_STATUS_PATTERN = re.compile(r"status code: (\d{3})")
_CODE_PATTERN = re.compile(r"<Code>([A-Za-z0-9][A-Za-z0-9.:_-]{0,63})</Code>")
#: Headers of conditional writes, in the message of a store that does not support them.
_CONDITION_PATTERN = re.compile(r"(?i)if-(?:none-)?match")
#: Some responses repeat the request's signature, which names every header that it covers.
_SIGNED_HEADERS = re.compile(r"(?i)SignedHeaders=[^,\s]*")
#: Errors without a status that a proxy may have caused.
_CONNECTION_ERRORS = (StorageUnreachableError, StorageUntrustedError, StorageUnavailableError)
#: The actions on a single object that may be missing.
_SINGLE_OBJECT_VERBS = ("read", "inspect", "delete")
#: Errors that a different login may avoid. Their other subclasses (locks, clock skew) affect every login.
_LOGIN_DEPENDENT_ERRORS = (StorageDeniedError, StorageLoginError, StorageExpiredError, StorageKeyError)
#: Marks the error of a HEAD request, whose response has no body.
_HEAD_ERROR_MARKER = "Error performing HEAD "
#: The reason in Google's JSON responses.
_REASON_PATTERN = re.compile(r'"reason":\s*"([A-Za-z]+)"')
#: Secrets in signed URLs, and in responses about signatures.
_SECRET_QUERY = re.compile(r"(?i)\b(x-amz-(?:signature|credential|security-token)|sig|token)=[^&\s\"'>]*")
_SECRET_ELEMENT = re.compile(
    r"<(AWSAccessKeyId|StringToSign|StringToSignBytes|SignatureProvided|CanonicalRequest"
    r"|CanonicalRequestBytes|WebIdentityToken|SecretAccessKey|SessionToken)>.*?</\1>",
    re.DOTALL,
)
#: The rejected value that some messages quote.
_SECRET_QUOTE = re.compile(r"(?<=found in the HTTP request \\')[^']*|(?<=found in the HTTP request ')[^']*")
#: How often the library has retried the request.
_RETRIES_PATTERN = re.compile(r", after (\d+) retries, ")


class _ErrorResponse(NamedTuple):
    """A store's error response, with the operation that caused it."""

    verb: str
    status: str
    code: str
    text: str
    headers: Mapping[str, str]


class ErrorTranslator:
    """Translates obstore's exceptions and error responses into our errors, redacting secrets."""

    def __init__(
        self, location: str, store: StoreErrors = NO_STORE_ERRORS, secrets: tuple[str, ...] = ()
    ) -> None:
        """Create a translator for the store at `location`, such as "s3://bucket".

        `store` has the provider's error codes. `secrets` are the values to redact from errors.
        """
        self._location = location
        self._store = store
        self._secrets: tuple[str, ...] = ()
        self.add_secrets(*secrets)
        #: The error of the last failed login. None if there are credentials, or none were needed yet.
        self.login_error: BaoBackupError | None = None
        #: The proxy that the library's requests go through, by host and port; empty: none.
        self.proxy = ""
        #: The host BUCKET.ENDPOINT, if requests go there and path style could replace it; else None.
        self.bucket_host: str | None = None
        #: How to disable the user's own login, if the credentials come from it.
        self.user_login_hint = ""

    def add_user_login_hint(self, error: StorageError) -> StorageError:
        """Append `user_login_hint` to the hint of a login or access error, and return the error."""
        if type(error) in _LOGIN_DEPENDENT_ERRORS and self.user_login_hint not in error.hint:
            error.hint = f"{error.hint}; {self.user_login_hint}"
        return error

    def suggest_path_style(self, error: StorageError) -> StorageError:
        """Return the error with the host that was asked and a hint about path style, if that could help."""
        if self.bucket_host is None:
            return error
        why = f"{error.why}, for the host {self.bucket_host}"
        hint = f"{_PATH_STYLE_HINT}; otherwise {error.hint}"
        return type(error)(error.doing, why, hint=hint, details=error.details)

    def add_secrets(self, *secrets: str | None) -> None:
        """Register secrets to redact from all later errors. Values under four characters are ignored."""
        new_secrets = {secret for secret in secrets if secret and len(secret) > 3} - set(self._secrets)
        self._secrets += tuple(new_secrets)

    @contextmanager
    def translate_errors(self, verb: str, key: str = "") -> Iterator[None]:
        """Translate exceptions raised in the block. `verb` and `key` name the operation in the error."""
        try:
            yield
        except BaoBackupError, KeyboardInterrupt, SystemExit, GeneratorExit:
            raise
        except BaseException as error:  # noqa: BLE001 - a panic in the library is a BaseException
            raise self.translate(error, verb, key) from None

    def translate(self, error: BaseException, verb: str, key: str = "") -> BaoBackupError:
        """Return our error for an obstore exception, with the redacted message as its details.

        `verb` and `key` name the operation in the error. If the last login failed, the login's error is
        returned instead, because obstore keeps only its message.
        """
        if self.login_error is not None:
            return self.login_error.detached()
        doing = self.format_action(verb, key)
        text = str(error)
        details = self.redact(text)[:MAX_DETAILS_LENGTH]
        if not isinstance(error, tuple(BY_CLASS)) or isinstance(error, PROGRAMMING_ERRORS):
            return InternalError(
                doing, f"the storage library failed ({type(error).__name__})", details=details
            )
        response = _ErrorResponse(
            verb, _first_group(_STATUS_PATTERN, text), _first_group(_CODE_PATTERN, text), text, {}
        )
        meaning = self._refine_not_found(self._classify(error, response), response, key)
        translated = self._build_error(doing, meaning, response, details)
        translated.retries = int(_first_group(_RETRIES_PATTERN, text) or 0)
        return translated

    def response_error(
        self,
        status: int,
        text: str,
        verb: str,
        key: str = "",
        headers: Mapping[str, str] | None = None,
        *,
        creating: bool = False,
    ) -> StorageError:
        """Return the error for a failed request that was sent without obstore.

        Args:
            status: the HTTP status. 0 if there is none, as for one object in a bulk delete.
            text: the response body.
            verb: the action, for the error.
            key: the object. Empty for the bucket itself.
            headers: keyed by lowercase name. They contain the store's time and the bucket's region.
            creating: the request had the condition that the object does not exist.
        """
        code = _first_group(_CODE_PATTERN, text) or _first_group(_REASON_PATTERN, text)
        response = _ErrorResponse(verb, str(status or ""), code, text, headers or {})
        row = find_row(self._store.codes, code, text)
        meaning = row.meaning if row else _classify_status(response.status, code)
        if creating and meaning is CHANGED:
            meaning = EXISTS
        meaning = self._refine_not_found(meaning, response, key)
        return self._build_error(
            self.format_action(verb, key), meaning, response, self.redact(text)[:MAX_DETAILS_LENGTH]
        )

    @staticmethod
    def is_condition_unsupported(error: Exception) -> bool:
        """Return whether an error means that the store does not support conditional writes."""
        text = str(error)
        status = _first_group(_STATUS_PATTERN, text)
        message = _SIGNED_HEADERS.sub("", text)
        return status == "501" or (status == "400" and _CONDITION_PATTERN.search(message) is not None)

    def format_action(self, verb: str, key: str = "") -> str:
        """Format an operation and its object for errors, such as "read s3://bucket/key"."""
        return f"{verb} {self._location}/{key}" if key else f"{verb} {self._location}"

    def redact(self, text: str) -> str:
        """Return `text` with signatures, keys and tokens redacted."""
        text = _SECRET_QUERY.sub(r"\1=REDACTED", text)
        text = _SECRET_ELEMENT.sub(r"<\1>REDACTED</\1>", text)
        text = _SECRET_QUOTE.sub("REDACTED", text)
        for secret in self._secrets:
            text = text.replace(secret, "REDACTED")
        return text

    def _refine_not_found(self, meaning: ErrorMeaning, response: _ErrorResponse, key: str) -> ErrorMeaning:
        """Return `WRONG_ADDRESS` for a 404 that suggests a wrong endpoint or bucket, else `meaning`.

        A 404 keeps its meaning if the request read, inspected or deleted a single object, which may simply be
        missing, or if the store's table has its error code.
        """
        is_not_found = meaning in (NO_OBJECT, WITHOUT_BODY[404], UNKNOWN) and response.status == "404"
        if not is_not_found or (key and response.verb in _SINGLE_OBJECT_VERBS):
            return meaning
        return meaning if find_row(self._store.codes, response.code, response.text) else WRONG_ADDRESS

    def _classify(self, error: BaseException, response: _ErrorResponse) -> ErrorMeaning:
        """Classify an obstore exception by its error code, status, class or message."""
        if response.status and _HEAD_ERROR_MARKER in response.text:
            return WITHOUT_BODY.get(int(response.status)) or _classify_status(response.status)
        row = find_row(self._store.codes, response.code, response.text)
        if row is None and not response.status:
            by_phrase = (meaning for phrase, meaning in BY_PHRASE if phrase in response.text)
            return BY_CLASS.get(type(error)) or next(by_phrase, OTHER)
        meaning = row.meaning if row else _classify_status(response.status, response.code)
        # Creating an object that exists fails with a 304, or with the same response as a stale ETag. obstore
        # then raises AlreadyExistsError. That class alone proves nothing, because obstore also raises it for
        # every 409.
        precondition_failed = meaning is CHANGED or response.status == "304"
        if precondition_failed and isinstance(error, exceptions.AlreadyExistsError):
            return EXISTS
        return CHANGED if precondition_failed else meaning

    def _build_error(
        self, doing: str, meaning: ErrorMeaning, response: _ErrorResponse, details: str
    ) -> StorageError:
        """Build a StorageError from the type, reason and hint in `meaning`.

        Where one applies, a more specific cause is added: the clock skew, the bucket's region, the missing
        permission, or the proxy. The reason ends with the HTTP status and the store's error code.
        """
        error_type, why, hint = meaning
        clock_skew = format_skew(response.text, response.headers, datetime.now(UTC))
        if issubclass(error_type, StorageLoginError) and clock_skew:
            error_type = CLOCK_SKEW.type
            why = clock_skew
            hint = CLOCK_SKEW.hint
        elif meaning is WRONG_REGION and (region := parse_region(response.text, response.headers)):
            why = f"{why}: {region}"
        elif error_type is DENIED.type and hint is None:
            hint = self._permission_hint(response.text, response.verb)
        elif error_type is StorageKeyError and (permission := parse_missing_permission(response.text)):
            hint = hint or f"grant {permission} on the key, and check the key's state"
        elif self.proxy and not response.status and issubclass(error_type, _CONNECTION_ERRORS):
            why = f"{why}, through the proxy {self.proxy}"
            hint = add_proxy_hint(hint)
        codes = " ".join(part for part in (response.status, response.code) if part)
        why = f"{why} ({codes})" if codes else why
        error = self.add_user_login_hint(error_type(doing, why, hint=hint, details=details))
        return self.suggest_path_style(error) if meaning in BUCKET_HOST_FAILURES else error

    def _permission_hint(self, response_text: str, verb: str) -> str | None:
        """Return the hint for a denied request, or None if the missing permission is unknown."""
        permission = parse_missing_permission(response_text) or self._store.permissions.get(verb)
        if permission is None:
            return None
        # These credentials may lack it on purpose. Google also asks for it to overwrite an object.
        if verb == "delete" or permission == self._store.permissions.get("delete"):
            return f"this needs {permission}; if there is a prune Secret, use that, and let only that delete"
        return (
            f"grant these credentials {permission}; bao-backup policy store prints the whole policy, "
            "with --target-name for a secondary target, and with --for prune for a prune Secret"
        )


def _first_group(pattern: re.Pattern[str], text: str) -> str:
    match = pattern.search(text)
    return match.group(1) if match else ""


def _classify_status(status: str, code: str = "") -> ErrorMeaning:
    """Classify an error response by its HTTP status, for when the store's code table has no match.

    `code` is the unrecognized error code, or "" if the response has none. Such a code makes some statuses
    ambiguous: a 404 then only means a missing object if the code resembles NoSuchKey.
    """
    if not status:
        return UNKNOWN
    if (
        code
        and int(status) in WITH_UNKNOWN_CODE
        and not (status == "404" and NOT_FOUND_CODE_PATTERN.fullmatch(code))
    ):
        return WITH_UNKNOWN_CODE[int(status)]
    return BY_STATUS.get(int(status)) or (UNAVAILABLE if status >= "500" else OTHER)
