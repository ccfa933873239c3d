"""The meaning of status codes and phrases in a store's answer, as tables. A test covers each row.

The first match counts: the code (in the provider's own table), a status without a body, the status, the
class, then a phrase in the library's debug output.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import NamedTuple

from obstore import exceptions

from bao_backup.adapters.storage.http.connection import NOWHERE
from bao_backup.core.errors import storage as storage_errors
from bao_backup.core.errors.storage import StorageError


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
