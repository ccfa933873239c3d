"""The error codes of Amazon S3 and compatible stores, and of the services that issue their keys.

Sources: Amazon S3 API Reference, "Error responses" (XMinio..., kms:... are MinIO's own); Amazon S3 User
Guide, "Required permissions for Amazon S3 API operations"; AWS STS API Reference, "AssumeRoleWithWebIdentity"
(MinIO's codes are among them); Amazon EKS Auth API Reference, "AssumeRoleForPodIdentity"; Cloudflare R2
documentation, "Error codes". Backblaze B2 has no code for a lock: it returns AccessDenied.
"""

from __future__ import annotations

from bao_backup.adapters.storage.errors import identity
from bao_backup.adapters.storage.errors import patterns as m
from bao_backup.adapters.storage.errors.codes import CodeRow, StoreErrors, row, rows
from bao_backup.adapters.storage.errors.patterns import SignMeaning
from bao_backup.core.errors import storage as storage_errors
from bao_backup.core.errors.storage import (
    StorageDeniedError,
    StorageError,
    StorageLoginError,
    StorageUnavailableError,
)


class ChecksumRequiredError(StorageError):
    """The bucket locks new objects, and therefore rejects a write without a checksum."""


_OPTIONS = "correct spec.backup.target.s3"
_CHECKSUM = SignMeaning(
    ChecksumRequiredError,
    "the bucket has object lock enabled, which requires a checksum on every upload",
    "set spec.backup.target.s3.checksum to SHA256, and make sure that no proxy strips the checksum header",
)
_ACCESS_KEY = SignMeaning(
    StorageLoginError,
    "the store does not recognize the access key",
    "correct the access key, or create a new one",
)
_SECRET_KEY = SignMeaning(
    StorageLoginError, "the secret key does not match the access key", "correct the secret key"
)
_NO_BUCKET_NAMED = SignMeaning(storage_errors.BucketNotFoundError, "the bucket name is invalid")

_CODES: tuple[CodeRow, ...] = (
    CodeRow(403, "AccessDenied", m.LOCKED, "object lock"),
    CodeRow(400, "InvalidRequest", m.LOCKED, "WORM protected"),
    CodeRow(400, "InvalidRequest", _CHECKSUM, "x-amz-checksum"),
    CodeRow(403, "AccessDenied", m.KEY_DENIED, "perform: kms:"),
    CodeRow(403, "AccessDenied", m.EXPIRED, "Request has expired"),
    # Garage has no special codes for wrong keys.
    CodeRow(403, "AccessDenied", _ACCESS_KEY, "No such key"),
    CodeRow(403, "AccessDenied", _SECRET_KEY, "Invalid signature"),
    *rows(400, m.LOCKED, "ObjectLocked"),
    *rows(403, m.LOCKED, "ObjectLockedByBucketPolicy"),
    *rows(403, m.DENIED, "AccessDenied", "AccessForbidden"),
    *rows(403, m.ACCOUNT, "AccountProblem", "AllAccessDisabled", "NotSignedUp"),
    row(
        405,
        "MethodNotAllowed",
        StorageDeniedError,
        "the store does not allow this operation on this object",
        "check whether the object was deleted",
    ),
    CodeRow(403, "SignatureDoesNotMatch", m.CLOCK, "Signature expired"),
    CodeRow(403, "SignatureDoesNotMatch", m.CLOCK, "Signature not yet current"),
    *rows(403, _SECRET_KEY, "SignatureDoesNotMatch"),
    *rows(403, _ACCESS_KEY, "InvalidAccessKeyId"),
    *rows(400, m.LOGIN, "InvalidToken", "InvalidIdentityToken"),
    *rows(403, m.LOGIN, "InvalidClientTokenId", "InvalidSecurity"),
    *rows(400, m.EXPIRED, "ExpiredToken", "ExpiredTokenException", "TokenRefreshRequired"),
    *rows(403, m.CLOCK, "RequestTimeTooSkewed"),
    CodeRow(400, "AuthorizationHeaderMalformed", m.ELSEWHERE, "region"),
    CodeRow(400, "AuthorizationHeaderMalformed", m.ELSEWHERE, "unexpected scope"),
    *rows(400, m.LOGIN, "AuthorizationHeaderMalformed"),
    *rows(400, m.ELSEWHERE, "IllegalLocationConstraintException", "InvalidRegion"),
    *rows(301, m.ELSEWHERE, "PermanentRedirect"),
    *rows(307, m.ELSEWHERE, "TemporaryRedirect"),
    *rows(404, m.NO_BUCKET, "NoSuchBucket"),
    *rows(400, _NO_BUCKET_NAMED, "InvalidBucketName"),
    *rows(404, m.NO_OBJECT, "NoSuchKey", "NoSuchVersion"),
    *rows(404, m.DROPPED, "NoSuchUpload"),
    *rows(400, m.DROPPED, "InvalidPart", "InvalidPartOrder"),
    *rows(412, m.CHANGED, "PreconditionFailed"),
    *rows(416, m.CHANGED, "InvalidRange"),
    *rows(500, m.UNAVAILABLE, "InternalError"),
    *rows(409, m.UNAVAILABLE, "OperationAborted", "ConditionalRequestConflict"),
    *rows(400, m.UNAVAILABLE, "RequestTimeout", "RequestTimeoutException", "PriorRequestNotComplete"),
    *rows(400, m.UNAVAILABLE, "IncompleteBody", "ClientDisconnect"),
    *rows(503, m.UNAVAILABLE, "ServiceUnavailable", "XMinioServerNotInitialized", "XMinioBackendDown"),
    *rows(400, m.GARBLED, "BadDigest", "InvalidDigest", "XAmzContentSHA256Mismatch"),
    *rows(400, m.GARBLED, "XAmzContentChecksumMismatch"),  # MinIO
    *rows(503, m.THROTTLED, "SlowDown", "SlowDownRead", "SlowDownWrite", "RequestLimitExceeded"),
    *rows(400, m.THROTTLED, "Throttling", "ThrottlingException", "ThrottledException", "RequestThrottled"),
    *rows(400, m.THROTTLED, "RequestThrottledException", "BandwidthLimitExceeded", "KMS.ThrottlingException"),
    *rows(429, m.THROTTLED, "TooManyRequests", "TooManyRequestsException"),
    *rows(403, m.QUOTA, "QuotaExceeded"),
    *rows(400, m.QUOTA, "XMinioAdminBucketQuotaExceeded"),
    *rows(507, m.FULL, "XMinioStorageFull"),
    *rows(403, m.ARCHIVED, "InvalidObjectState"),
    *rows(400, m.KEY, "KMS.DisabledException", "KMS.NotFoundException", "KMS.KMSInvalidStateException"),
    *rows(400, m.KEY, "KMS.InvalidKeyUsageException", "KMS.KeyUnavailableException", "kms:KeyNotFound"),
    *rows(403, m.KEY_DENIED, "KMSAccessDenied", "KMS.AccessDeniedException", "kms:NotAuthorized"),
    row(400, "InvalidTag", StorageError, "the store rejected the tags", _OPTIONS),
    row(400, "InvalidStorageClass", StorageError, "the store does not support this storage class", _OPTIONS),
    row(
        400,
        "InvalidEncryptionAlgorithmError",
        StorageError,
        "the store does not support this encryption algorithm",
        _OPTIONS,
    ),
    row(501, "NotImplemented", StorageError, "the store does not support this operation", _OPTIONS),
    row(400, "EntityTooSmall", StorageError, "a part is smaller than the store allows", m.PART_SIZE),
    *rows(400, m.LARGE, "EntityTooLarge"),
)

_LOOK = (
    "s3:GetObject, and s3:ListBucket on the bucket (without it, a missing object is reported as access "
    "denied)"
)

STORE = StoreErrors(
    _CODES,
    {
        "upload": "s3:PutObject",
        "create": "s3:PutObject",
        "read": _LOOK,
        "inspect": _LOOK,
        "list": "s3:ListBucket on the bucket",
        "delete": "s3:DeleteObject",
        "clean up": "s3:ListBucketMultipartUploads on the bucket, s3:ListMultipartUploadParts"
        " and s3:AbortMultipartUpload",
        "lock": "s3:PutObjectRetention, on a bucket created with object lock",
    },
)

_TRUST_POLICY = "the role's trust policy must allow this token's issuer, audience and subject"
ROLE = SignMeaning(StorageLoginError, "permission to assume the role was denied", _TRUST_POLICY)
PARAMETER = SignMeaning(
    StorageLoginError, "the role or the token was rejected", f"correct roleArn; {_TRUST_POLICY}"
)
_TOKEN = SignMeaning(StorageLoginError, "the token was rejected", _TRUST_POLICY)

TOKEN_SERVICE: tuple[CodeRow, ...] = (
    CodeRow(400, "InvalidIdentityToken", identity.EXPIRED, "expired"),
    *rows(403, ROLE, "AccessDenied"),
    *rows(400, identity.EXPIRED, "ExpiredToken", "ExpiredTokenException"),
    *rows(403, _TOKEN, "IDPRejectedClaim", "InvalidClientTokenId"),
    *rows(400, _TOKEN, "InvalidIdentityToken"),
    *rows(400, PARAMETER, "InvalidParameterValue"),
    row(400, "ValidationError", StorageLoginError, "the role name is invalid", "correct roleArn"),
    row(
        403,
        "RegionDisabledException",
        StorageError,
        "the token service is disabled in this region",
        "set s3.stsEndpoint or region",
    ),
    row(
        400,
        "IDPCommunicationError",
        StorageUnavailableError,
        "the token service cannot reach the token's issuer",
    ),
    *rows(500, identity.UNAVAILABLE, "InternalError", "InternalFailure"),
    *rows(503, identity.UNAVAILABLE, "ServiceUnavailable", "STSNotInitialized"),
    *rows(503, identity.BUSY, "RequestLimitExceeded"),
    *rows(400, identity.BUSY, "Throttling", "ThrottlingException"),
)

_ASSOCIATION = "check the pod identity association of this ServiceAccount, and its role's trust policy"
POD_ROLE = SignMeaning(
    StorageLoginError, "the container has no role, or its token was rejected", _ASSOCIATION
)

POD_IDENTITY: tuple[CodeRow, ...] = (
    *rows(400, POD_ROLE, "AccessDeniedException", "InvalidTokenException", "InvalidRequestException"),
    row(
        404,
        "ResourceNotFoundException",
        StorageLoginError,
        "the pod's ServiceAccount is not associated with a role",
        _ASSOCIATION,
    ),
    *rows(400, identity.EXPIRED, "ExpiredTokenException"),
    *rows(500, identity.UNAVAILABLE, "InternalServerException"),
    *rows(503, identity.UNAVAILABLE, "ServiceUnavailableException"),
    *rows(429, identity.BUSY, "ThrottlingException"),
)
