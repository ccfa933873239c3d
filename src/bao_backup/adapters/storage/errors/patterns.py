"""Tables and patterns for interpreting a store's error responses. A test covers each table row.

The first match wins: the error code (in the provider's own table), a status without a body, the status, the
exception class, then a phrase in obstore's debug output. The functions extract details for the message: the
missing permission, the bucket's region, and the clock skew.
"""

import re
from collections.abc import Mapping
from datetime import datetime, timedelta
from email.utils import parsedate_to_datetime
from typing import NamedTuple

from obstore import exceptions

from bao_backup.adapters.storage.http import certificates
from bao_backup.adapters.storage.http.connection import BLACKHOLE_PROXY_URL
from bao_backup.core.bounds import assume_utc
from bao_backup.core.errors import storage as storage_errors
from bao_backup.core.errors.storage import StorageError

#: How Amazon and Google name a missing permission: "... is not authorized to perform: s3:PutObject on
#: resource ...", "... does not have storage.objects.create access to ...", "Permission 'storage.objects.get'
#: denied on ...".
_PERMISSION_PATTERNS = (
    re.compile(r"not authorized to perform: ([a-z0-9-]{2,40}:[A-Za-z]{2,60})"),
    re.compile(r"does not have ([a-z]{2,40}\.[A-Za-z.]{2,60}) access"),
    re.compile(r"Permission \\?'([a-z]{2,40}\.[A-Za-z.]{2,60})\\?' denied"),
)
#: The texts in which Amazon and MinIO name a bucket's region.
_REGION_PATTERNS = (
    re.compile(r"<Region>([a-z0-9-]{2,40})</Region>"),
    re.compile(r"expecting \\?'([a-z0-9-]{2,40})\\?'"),
    # The location constraint in this message is the bucket's region.
    re.compile(r"The ([a-z0-9-]{2,40}) location constraint is incompatible"),
    re.compile(r"<Endpoint>([A-Za-z0-9.:-]{4,255})</Endpoint>"),
)
_REGION_NAME_PATTERN = re.compile(r"[a-z0-9-]{2,40}")
#: A larger skew is reported as the cause of a rejected login. Stores allow at most 15 minutes, and this
#: leaves time for the response.
MAX_CLOCK_SKEW = timedelta(minutes=10)
#: The time of the request, by this machine's clock.
_REQUEST_TIME_PATTERN = re.compile(r"<RequestTime>([^<]{1,40})</RequestTime>")
#: The time of the server: an element, or at the end of the message.
_SERVER_TIME_PATTERN = re.compile(r"(?:<ServerTime>|\bTime:)([0-9T:.-]{10,40}Z)")


class ErrorMeaning(NamedTuple):
    """The error type, reason and hint that a code, status or phrase translates to."""

    type: type[StorageError]
    why: str
    hint: str | None = None


PART_SIZE_HINT = "change spec.backup.target.partSize"
_RETRY_HINT = "take another backup; if it fails again, check the network"

# No hint here: `ErrorTranslator` names the missing permission.
DENIED = ErrorMeaning(storage_errors.StorageDeniedError, "the store denied access")
LOGIN_REJECTED = ErrorMeaning(storage_errors.StorageLoginError, "the store rejected the credentials")
EXPIRED = ErrorMeaning(storage_errors.StorageExpiredError, "the credentials have expired")
CLOCK_SKEW = ErrorMeaning(storage_errors.StorageClockError, "this machine's clock is wrong")
WRONG_REGION = ErrorMeaning(
    storage_errors.StorageRegionError, "the bucket is in another region or at another endpoint"
)
NO_BUCKET = ErrorMeaning(storage_errors.BucketNotFoundError, "the bucket does not exist")
NO_OBJECT = ErrorMeaning(storage_errors.ObjectNotFoundError, "the object does not exist")
#: The meaning of a 404 without a known code, unless the request was for a single object.
WRONG_ADDRESS = ErrorMeaning(
    storage_errors.StorageRegionError,
    "no bucket was found at this address",
    "check the endpoint, region and bucket in spec.backup.target or --target; the endpoint must be the "
    "address of the store's API",
)
EXISTS = ErrorMeaning(storage_errors.ObjectExistsError, "the object already exists")
CHANGED = ErrorMeaning(storage_errors.ObjectChangedError, "the object was replaced")
UNAVAILABLE = ErrorMeaning(storage_errors.StorageUnavailableError, "the store is unavailable")
THROTTLED = ErrorMeaning(storage_errors.StorageThrottledError, "the store is throttling requests")
FULL = ErrorMeaning(storage_errors.StorageFullError, "the store has no space left")
QUOTA = ErrorMeaning(storage_errors.StorageQuotaError, "the quota is exceeded")
LOCKED = ErrorMeaning(
    storage_errors.ObjectLockedError, "the object is protected by an object lock or a retention policy"
)
ACCOUNT_DISABLED = ErrorMeaning(
    storage_errors.StorageDeniedError,
    "the account is disabled or has a billing problem",
    "check the account and its billing",
)
UPLOAD_DISCARDED = ErrorMeaning(
    storage_errors.StorageUnavailableError, "the store discarded the upload", _RETRY_HINT
)
CORRUPTED = ErrorMeaning(
    storage_errors.StorageUnavailableError, "the data was corrupted in transit", _RETRY_HINT
)
TOO_LARGE = ErrorMeaning(StorageError, "the object is larger than the store allows", PART_SIZE_HINT)
ARCHIVED = ErrorMeaning(storage_errors.ObjectArchivedError, "the object is in an archive tier")
KEY_UNAVAILABLE = ErrorMeaning(
    storage_errors.StorageKeyError, "the encryption key is disabled or does not exist"
)
KEY_DENIED = ErrorMeaning(storage_errors.StorageKeyError, "access to the encryption key is denied")
_CONFLICT = ErrorMeaning(StorageError, "the request conflicts with the state of the bucket or object")

#: Exception classes of the library and of Python. None: the message decides.
BY_CLASS: Mapping[type[BaseException], ErrorMeaning | None] = {
    exceptions.AlreadyExistsError: EXISTS,
    exceptions.PreconditionError: CHANGED,
    exceptions.NotModifiedError: CHANGED,
    exceptions.PermissionDeniedError: DENIED,
    exceptions.UnauthenticatedError: LOGIN_REJECTED,
    exceptions.NotFoundError: NO_OBJECT,
    FileNotFoundError: NO_OBJECT,
    exceptions.NotSupportedError: ErrorMeaning(StorageError, "the store does not support this operation"),
    exceptions.GenericError: None,
    exceptions.BaseError: None,
    # The library was called with wrong arguments: a defect of this program.
    exceptions.InvalidPathError: None,
    exceptions.JoinError: None,
    exceptions.UnknownConfigurationKeyError: None,
}

PROGRAMMING_ERRORS = (
    exceptions.InvalidPathError,
    exceptions.JoinError,
    exceptions.UnknownConfigurationKeyError,
    NotImplementedError,
    TypeError,
    ValueError,
)

BY_STATUS: Mapping[int, ErrorMeaning] = {
    301: WRONG_REGION,
    307: WRONG_REGION,
    401: LOGIN_REJECTED,
    403: DENIED,
    404: NO_OBJECT,
    409: _CONFLICT,
    412: CHANGED,
    413: ErrorMeaning(
        StorageError,
        "the request is too large for the store, or for a proxy in front of it",
        "raise any proxy's body limit (client_max_body_size in nginx) above the target's partSize, which is "
        "10 MiB by default",
    ),
    416: CHANGED,
    408: UNAVAILABLE,
    429: THROTTLED,
    499: UNAVAILABLE,  # MinIO cancels the requests in flight when it shuts down
    500: UNAVAILABLE,
    501: ErrorMeaning(
        StorageError,
        "the store does not support this operation",
        "check that the store supports the options in spec.backup.target; bao-backup check tests each "
        "operation",
    ),
    502: UNAVAILABLE,
    503: UNAVAILABLE,
    504: UNAVAILABLE,
    507: FULL,
}

_LOOK_UP_HINT = "look up this code in the store's documentation"
UNKNOWN = ErrorMeaning(StorageError, "the store rejected the request", _LOOK_UP_HINT)
#: For responses with a code that no table has. With these statuses, the code could mean anything.
WITH_UNKNOWN_CODE: Mapping[int, ErrorMeaning] = {
    400: UNKNOWN,
    403: DENIED._replace(hint=f"{_LOOK_UP_HINT}, and check the permissions"),
    404: UNKNOWN,
    409: UNKNOWN,
    412: UNKNOWN,
    416: UNKNOWN,
}
#: The names that compatible stores have for NoSuchKey.
NOT_FOUND_CODE_PATTERN = re.compile(r"(?i)no_?such_?(key|object|file)|(key|object|file)?_?not_?found")

#: Responses without a body, such as those to HEAD: only their status is known.
WITHOUT_BODY: Mapping[int, ErrorMeaning] = {
    400: ErrorMeaning(
        StorageError,
        "the store rejected the request without giving a reason",
        "check the region, this machine's clock, and whether the credentials have expired",
    ),
    403: ErrorMeaning(
        storage_errors.StorageDeniedError,
        "access denied, invalid credentials or clock skew: the response has no body that says which",
    ),
    404: ErrorMeaning(storage_errors.ObjectNotFoundError, "the object or the bucket does not exist"),
}

OTHER = ErrorMeaning(StorageError, "the store rejected the request, or sent an invalid response")


def _untrusted(problem: certificates.Problem) -> ErrorMeaning:
    return ErrorMeaning(
        storage_errors.StorageUntrustedError, f"the store's certificate {problem.why}", problem.hint
    )


_WRONG_NAME = _untrusted(certificates.WRONG_NAME)
_UNRESOLVED = ErrorMeaning(storage_errors.StorageUnreachableError, "the host name does not resolve")
#: How a store fails that does not expect the bucket in the host name: in DNS, in TLS, or in its routing.
BUCKET_HOST_FAILURES = (_UNRESOLVED, _WRONG_NAME, NO_BUCKET, WRONG_ADDRESS)

#: Phrases in the debug output, in the order of the search: errors of Rust, hyper, reqwest and rustls.
BY_PHRASE: tuple[tuple[str, ErrorMeaning], ...] = (
    ("UnknownIssuer", _untrusted(certificates.UNKNOWN_CA)),
    ("BadSignature", _untrusted(certificates.OTHER_KEY)),
    ("CaUsedAsEndEntity", _untrusted(certificates.MARKED_AS_CA)),
    ("UnsupportedCertVersion", _untrusted(certificates.VERSION_1)),
    ("EkuError", _untrusted(certificates.WRONG_PURPOSE)),
    ("NotValidForName", _WRONG_NAME),
    ("ExpiredContext", _untrusted(certificates.EXPIRED)),
    ("NotValidYet", _untrusted(certificates.NOT_YET_VALID)),
    ("InvalidCertificate(", _untrusted(certificates.OTHER)),
    # The proxy that does not exist: see `adapters.storage.http.connection`.
    (
        BLACKHOLE_PROXY_URL.removeprefix("http://") + ",",
        ErrorMeaning(
            storage_errors.StorageRegionError,
            "the store redirected to another host, and bao-backup does not follow such redirects",
            "set the target's endpoint to the host that the store redirects to",
        ),
    ),
    # A redirect without a location, as from Amazon S3: the library keeps neither status nor body.
    ("BareRedirect", WRONG_REGION),
    (
        "InvalidContentType",
        ErrorMeaning(storage_errors.StorageUnreachableError, "the store does not use TLS on this port"),
    ),
    ("dns error", _UNRESOLVED),
    ("ConnectionRefused", ErrorMeaning(storage_errors.StorageUnreachableError, "the connection was refused")),
    ("NetworkUnreachable", ErrorMeaning(storage_errors.StorageUnreachableError, "no route to host")),
    ("HostUnreachable", ErrorMeaning(storage_errors.StorageUnreachableError, "no route to host")),
    ("TimedOut", ErrorMeaning(storage_errors.StorageUnavailableError, "the request timed out")),
    ("ConnectionReset", ErrorMeaning(storage_errors.StorageUnavailableError, "the connection was reset")),
    (
        "BrokenPipe",
        ErrorMeaning(storage_errors.StorageUnavailableError, "the connection closed unexpectedly"),
    ),
    (
        "IncompleteMessage",
        ErrorMeaning(storage_errors.StorageUnavailableError, "the connection closed unexpectedly"),
    ),
    (
        "UnexpectedEof",
        ErrorMeaning(storage_errors.StorageUnavailableError, "the connection closed unexpectedly"),
    ),
    (
        "response body error",
        ErrorMeaning(storage_errors.StorageUnavailableError, "the response was truncated"),
    ),
    ("error sending request", ErrorMeaning(storage_errors.StorageUnreachableError, "the connection failed")),
)


def parse_missing_permission(text: str) -> str:
    """Return the missing permission that a response names, or ""."""
    return _first_match(_PERMISSION_PATTERNS, text)


def parse_region(text: str, headers: Mapping[str, str]) -> str:
    """Return the bucket's region or endpoint if the response names it, or ""."""
    header = headers.get("x-amz-bucket-region", "")
    if _REGION_NAME_PATTERN.fullmatch(header):
        return header
    return _first_match(_REGION_PATTERNS, text)


def _first_match(patterns: tuple[re.Pattern[str], ...], text: str) -> str:
    """Return the group captured by the first pattern that matches, or ""."""
    for pattern in patterns:
        if match := pattern.search(text):
            return match[1]
    return ""


def measure_clock_skew(text: str, headers: Mapping[str, str], now: datetime) -> timedelta | None:
    """Return how far this machine's clock is ahead of the store's: negative if behind, None if unknown.

    Args:
        text: the response body.
        headers: the response headers, keyed by lowercase name.
        now: the local time at which the response arrived.
    """
    server_time = _find_timestamp(_SERVER_TIME_PATTERN, text) or _parse_http_date(headers.get("date", ""))
    if server_time is None:
        return None
    request_time = _find_timestamp(_REQUEST_TIME_PATTERN, text) or now
    return request_time - server_time


def format_skew(text: str, headers: Mapping[str, str], now: datetime) -> str:
    """Describe the clock skew if it is large enough to explain a rejected login. Otherwise return "".

    For example: "this machine's clock is 20 min ahead of the store's". The arguments are those of
    `measure_clock_skew`.
    """
    skew = measure_clock_skew(text, headers, now)
    if skew is None or abs(skew) <= MAX_CLOCK_SKEW:
        return ""
    minutes = abs(skew.total_seconds()) / 60
    amount = f"{minutes:.0f} min"
    if minutes >= 120:
        amount = f"{minutes / 60:.1f} h" if minutes < 48 * 60 else f"{minutes / 60 / 24:.0f} days"
    return f"this machine's clock is {amount} {'ahead of' if skew > timedelta() else 'behind'} the store's"


def _find_timestamp(pattern: re.Pattern[str], text: str) -> datetime | None:
    """Parse the ISO 8601 time that `pattern` captures, by default in UTC. None if absent or invalid."""
    match = pattern.search(text)
    if match is None:
        return None
    try:
        moment = datetime.fromisoformat(match[1])
    except ValueError:
        return None
    return assume_utc(moment)


def _parse_http_date(text: str) -> datetime | None:
    try:
        moment = parsedate_to_datetime(text)
    except ValueError:
        return None
    return assume_utc(moment)
