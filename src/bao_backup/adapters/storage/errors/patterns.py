"""The meaning of status codes and phrases in a store's answer, as tables. A test covers each row.

The first match counts: the code (in the provider's own table), a status without a body, the status, the
class, then a phrase in the library's debug output.

Reads details from a store's error: the missing permission, the bucket's region, and the store's clock.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from datetime import UTC, datetime, timedelta
from email.utils import parsedate_to_datetime
from typing import NamedTuple

from obstore import exceptions

from bao_backup.adapters.storage.http.connection import NOWHERE
from bao_backup.core.errors import storage as storage_errors
from bao_backup.core.errors.storage import StorageError

#: How Amazon and Google name a missing permission: "... is not authorized to perform: s3:PutObject on
#: resource ...", "... does not have storage.objects.create access to ...", "Permission 'storage.objects.get'
#: denied on ...".
_PERMISSIONS = (
    re.compile(r"not authorized to perform: ([a-z0-9-]{2,40}:[A-Za-z]{2,60})"),
    re.compile(r"does not have ([a-z]{2,40}\.[A-Za-z.]{2,60}) access"),
    re.compile(r"Permission \\?'([a-z]{2,40}\.[A-Za-z.]{2,60})\\?' denied"),
)
#: The texts in which Amazon and MinIO name a bucket's region.
_REGIONS = (
    re.compile(r"<Region>([a-z0-9-]{2,40})</Region>"),
    re.compile(r"expecting \\?'([a-z0-9-]{2,40})\\?'"),
    # The location constraint in this message is the bucket's region.
    re.compile(r"The ([a-z0-9-]{2,40}) location constraint is incompatible"),
    re.compile(r"<Endpoint>([A-Za-z0-9.:-]{4,255})</Endpoint>"),
)
_REGION = re.compile(r"[a-z0-9-]{2,40}")
#: A larger difference between the clocks explains a refused login. Stores allow at most 15 minutes, and this
#: leaves time for the answer.
APART = timedelta(minutes=10)
#: The time of the request, by this machine's clock.
_OURS = re.compile(r"<RequestTime>([^<]{1,40})</RequestTime>")
#: The time of the server: an element, or at the end of the message.
_THEIRS = re.compile(r"(?:<ServerTime>|\bTime:)([0-9T:.-]{10,40}Z)")


class SignMeaning(NamedTuple):
    """The error type, the reason and the hint for one sign in an answer."""

    type: type[StorageError]
    why: str
    hint: str | None = None


_TRUST = (
    "add the store's CA certificate to the credentials as caCert, and use a host name that matches the "
    "store's certificate"
)
_CERTIFICATE = "renew the store's certificate, and check this machine's clock"
PART_SIZE = "change spec.backup.target.partSize"
_AGAIN = "take another backup; if it fails again, check the network"

# No hint here: `Translator` names the missing permission.
DENIED = SignMeaning(storage_errors.StorageDeniedError, "the store denied access")
LOGIN = SignMeaning(storage_errors.StorageLoginError, "the store rejected the credentials")
EXPIRED = SignMeaning(storage_errors.StorageExpiredError, "the credentials have expired")
CLOCK = SignMeaning(storage_errors.StorageClockError, "this machine's clock is wrong")
ELSEWHERE = SignMeaning(
    storage_errors.StorageRegionError, "the bucket is in another region or at another endpoint"
)
NO_BUCKET = SignMeaning(storage_errors.BucketNotFoundError, "the bucket does not exist")
NO_OBJECT = SignMeaning(storage_errors.ObjectNotFoundError, "the object does not exist")
#: A 404 without a known code to anything but a request for one object.
NO_ADDRESS = SignMeaning(
    storage_errors.StorageRegionError,
    "no bucket was found at this address",
    "check the endpoint, region and bucket in spec.backup.target or --target; the endpoint must be the "
    "address of the store's API",
)
EXISTS = SignMeaning(storage_errors.ObjectExistsError, "the object already exists")
CHANGED = SignMeaning(storage_errors.ObjectChangedError, "the object was replaced")
UNAVAILABLE = SignMeaning(storage_errors.StorageUnavailableError, "the store is unavailable")
THROTTLED = SignMeaning(storage_errors.StorageThrottledError, "the store is throttling requests")
FULL = SignMeaning(storage_errors.StorageFullError, "the store has no space left")
QUOTA = SignMeaning(storage_errors.StorageQuotaError, "the quota is exceeded")
LOCKED = SignMeaning(
    storage_errors.ObjectLockedError, "the object is protected by an object lock or a retention policy"
)
ACCOUNT = SignMeaning(
    storage_errors.StorageDeniedError,
    "the account is disabled or has a billing problem",
    "check the account and its billing",
)
DROPPED = SignMeaning(storage_errors.StorageUnavailableError, "the store discarded the upload", _AGAIN)
GARBLED = SignMeaning(storage_errors.StorageUnavailableError, "the data was corrupted in transit", _AGAIN)
LARGE = SignMeaning(StorageError, "the object is larger than the store allows", PART_SIZE)
ARCHIVED = SignMeaning(storage_errors.ObjectArchivedError, "the object is in an archive tier")
KEY = SignMeaning(storage_errors.StorageKeyError, "the encryption key is disabled or does not exist")
KEY_DENIED = SignMeaning(storage_errors.StorageKeyError, "access to the encryption key is denied")
_CONFLICT = SignMeaning(StorageError, "the request conflicts with the state of the bucket or object")

#: Exception classes of the library and of Python. None: the message decides.
BY_CLASS: Mapping[type[BaseException], SignMeaning | None] = {
    exceptions.AlreadyExistsError: EXISTS,
    exceptions.PreconditionError: CHANGED,
    exceptions.NotModifiedError: CHANGED,
    exceptions.PermissionDeniedError: DENIED,
    exceptions.UnauthenticatedError: LOGIN,
    exceptions.NotFoundError: NO_OBJECT,
    FileNotFoundError: NO_OBJECT,
    exceptions.NotSupportedError: SignMeaning(StorageError, "the store does not support this operation"),
    exceptions.GenericError: None,
    exceptions.BaseError: None,
    # The library was called with wrong arguments: a defect of this program.
    exceptions.InvalidPathError: None,
    exceptions.JoinError: None,
    exceptions.UnknownConfigurationKeyError: None,
}

DEFECTS = (
    exceptions.InvalidPathError,
    exceptions.JoinError,
    exceptions.UnknownConfigurationKeyError,
    NotImplementedError,
    TypeError,
    ValueError,
)

BY_STATUS: Mapping[int, SignMeaning] = {
    301: ELSEWHERE,
    307: ELSEWHERE,
    401: LOGIN,
    403: DENIED,
    404: NO_OBJECT,
    409: _CONFLICT,
    412: CHANGED,
    416: CHANGED,
    408: UNAVAILABLE,
    429: THROTTLED,
    500: UNAVAILABLE,
    501: SignMeaning(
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

_LOOK_UP = "look up this code in the store's documentation"
UNKNOWN = SignMeaning(StorageError, "the store rejected the request", _LOOK_UP)
#: For answers with a code that no table has. With these statuses, the code could mean anything.
WITH_UNKNOWN_CODE: Mapping[int, SignMeaning] = {
    400: UNKNOWN,
    403: DENIED._replace(hint=f"{_LOOK_UP}, and check the permissions"),
    404: UNKNOWN,
    409: UNKNOWN,
    412: UNKNOWN,
    416: UNKNOWN,
}
#: The names that compatible stores have for NoSuchKey.
MISSING = re.compile(r"(?i)no_?such_?(key|object|file)|(key|object|file)?_?not_?found")

#: Answers without a body, such as those to HEAD: only their status is known.
WITHOUT_BODY: Mapping[int, SignMeaning] = {
    400: SignMeaning(
        StorageError,
        "the store rejected the request without giving a reason",
        "check the region, this machine's clock, and whether the credentials have expired",
    ),
    403: SignMeaning(
        storage_errors.StorageDeniedError,
        "access denied, invalid credentials or clock skew: the response has no body that says which",
    ),
    404: SignMeaning(storage_errors.ObjectNotFoundError, "the object or the bucket does not exist"),
}

OTHER = SignMeaning(StorageError, "the store rejected the request, or sent an invalid response")

_UNTRUSTED = SignMeaning(
    storage_errors.StorageUntrustedError, "the store's certificate failed verification", _TRUST
)

#: Phrases in the debug output, in the order of the search: errors of Rust, hyper, reqwest and rustls.
BY_WORDS: tuple[tuple[str, SignMeaning], ...] = (
    (
        "UnknownIssuer",
        SignMeaning(
            storage_errors.StorageUntrustedError, "the store's certificate is signed by an unknown CA", _TRUST
        ),
    ),
    (
        "NotValidForName",
        SignMeaning(
            storage_errors.StorageUntrustedError,
            "the store's certificate does not match the host name",
            _TRUST,
        ),
    ),
    (
        "certificate expired",
        SignMeaning(
            storage_errors.StorageUntrustedError, "the store's certificate has expired", _CERTIFICATE
        ),
    ),
    ("InvalidCertificate(", _UNTRUSTED),
    # The proxy that does not exist: see `adapters.storage.http.connection`.
    (
        NOWHERE.removeprefix("http://") + ",",
        SignMeaning(
            storage_errors.StorageRegionError,
            "the store redirected to another host, and bao-backup does not follow such redirects",
            "set the target's endpoint to the host that the store redirects to",
        ),
    ),
    # A redirect without a location, as from Amazon S3: the library keeps neither status nor body.
    ("BareRedirect", ELSEWHERE),
    (
        "InvalidContentType",
        SignMeaning(storage_errors.StorageUnreachableError, "the store does not use TLS on this port"),
    ),
    ("dns error", SignMeaning(storage_errors.StorageUnreachableError, "the host name does not resolve")),
    ("ConnectionRefused", SignMeaning(storage_errors.StorageUnreachableError, "the connection was refused")),
    ("NetworkUnreachable", SignMeaning(storage_errors.StorageUnreachableError, "no route to host")),
    ("HostUnreachable", SignMeaning(storage_errors.StorageUnreachableError, "no route to host")),
    ("TimedOut", SignMeaning(storage_errors.StorageUnavailableError, "the request timed out")),
    ("ConnectionReset", SignMeaning(storage_errors.StorageUnavailableError, "the connection was reset")),
    ("BrokenPipe", SignMeaning(storage_errors.StorageUnavailableError, "the connection closed unexpectedly")),
    (
        "IncompleteMessage",
        SignMeaning(storage_errors.StorageUnavailableError, "the connection closed unexpectedly"),
    ),
    (
        "UnexpectedEof",
        SignMeaning(storage_errors.StorageUnavailableError, "the connection closed unexpectedly"),
    ),
    (
        "response body error",
        SignMeaning(storage_errors.StorageUnavailableError, "the response was truncated"),
    ),
    ("error sending request", SignMeaning(storage_errors.StorageUnreachableError, "the connection failed")),
)


def permission_of(text: str) -> str:
    """The missing permission, if the answer names it. Otherwise empty."""
    return next((match[1] for pattern in _PERMISSIONS if (match := pattern.search(text))), "")


def region_of(text: str, headers: Mapping[str, str]) -> str:
    """The region or endpoint of the bucket, if the answer names it. Otherwise empty."""
    header = headers.get("x-amz-bucket-region", "")
    if _REGION.fullmatch(header):
        return header
    return next((match[1] for pattern in _REGIONS if (match := pattern.search(text))), "")


def clock_difference(text: str, headers: Mapping[str, str], now: datetime) -> timedelta | None:
    """How far this machine's clock is ahead of the store's. Negative if behind, None if unknown.

    Args:
        text: the answer's body.
        headers: the answer's, by their names in lower case.
        now: by our clock, when the answer came.
    """
    theirs = _moment(_THEIRS, text) or _date(headers.get("date", ""))
    return None if theirs is None else (_moment(_OURS, text) or now) - theirs


def clock_words(text: str, headers: Mapping[str, str], now: datetime) -> str:
    """Describe the error of this machine's clock, if it caused a refused login. Otherwise empty.

    As "this machine's clock is 20 min ahead of the store's"; for the arguments see `clock_difference`.
    """
    apart = clock_difference(text, headers, now)
    if apart is None or abs(apart) <= APART:
        return ""
    minutes = abs(apart.total_seconds()) / 60
    amount = f"{minutes:.0f} min"
    if minutes >= 120:
        amount = f"{minutes / 60:.1f} h" if minutes < 48 * 60 else f"{minutes / 60 / 24:.0f} days"
    return f"this machine's clock is {amount} {'ahead of' if apart > timedelta() else 'behind'} the store's"


def _moment(pattern: re.Pattern[str], text: str) -> datetime | None:
    match = pattern.search(text)
    if match is None:
        return None
    try:
        moment = datetime.fromisoformat(match[1])
    except ValueError:
        return None
    return moment if moment.tzinfo else moment.replace(tzinfo=UTC)


def _date(text: str) -> datetime | None:
    try:
        moment = parsedate_to_datetime(text)
    except ValueError:
        return None
    return moment if moment.tzinfo else moment.replace(tzinfo=UTC)
