"""The error codes of Amazon S3 and compatible stores, and of the services that issue their keys.

Sources: Amazon S3 API Reference, "Error responses" (XMinio..., kms:... are MinIO's own); Amazon S3 User
Guide, "Required permissions for Amazon S3 API operations"; AWS STS API Reference, "AssumeRoleWithWebIdentity"
(MinIO's codes are among them); Amazon EKS Auth API Reference, "AssumeRoleForPodIdentity"; Cloudflare R2
documentation, "Error codes". Backblaze B2 has no code for a lock: it returns AccessDenied.
"""

from bao_backup.adapters.storage.errors import identity
from bao_backup.adapters.storage.errors import patterns as m
from bao_backup.adapters.storage.errors.codes import CodeRow, StoreErrors, row, rows
from bao_backup.adapters.storage.errors.patterns import ErrorMeaning
from bao_backup.core.errors import storage as storage_errors
from bao_backup.core.errors.storage import (
    StorageDeniedError,
    StorageError,
    StorageLoginError,
    StorageUnavailableError,
)


class ChecksumRequiredError(StorageError):
    """The bucket locks new objects, and therefore rejects a write without a checksum."""


_OPTIONS_HINT = "correct spec.backup.target.s3"
_CHECKSUM_REQUIRED = ErrorMeaning(
    ChecksumRequiredError,
    "the bucket has object lock enabled, which requires a checksum on every upload",
    "set spec.backup.target.s3.checksum to SHA256, and make sure that no proxy strips the checksum header",
)
_UNKNOWN_ACCESS_KEY = ErrorMeaning(
    StorageLoginError,
    "the store does not recognize the access key",
    "correct the access key, or create a new one",
)
_WRONG_SECRET_KEY = ErrorMeaning(
    StorageLoginError, "the secret key does not match the access key", "correct the secret key"
)
_INVALID_BUCKET_NAME = ErrorMeaning(storage_errors.BucketNotFoundError, "the bucket name is invalid")
# AWS names only the first missing permission. Runs and prunes both read and write, so each needs both.
_KMS_DENIED = m.KEY_DENIED._replace(
    hint="grant kms:GenerateDataKey and kms:Decrypt on the key, also to the prune user if there is one, and "
    "check the key's state"
)

_CODES: tuple[CodeRow, ...] = (
    CodeRow(403, "AccessDenied", m.LOCKED, "object lock"),
    CodeRow(400, "InvalidRequest", m.LOCKED, "WORM protected"),
    CodeRow(400, "InvalidRequest", _CHECKSUM_REQUIRED, "x-amz-checksum"),
    CodeRow(403, "AccessDenied", _KMS_DENIED, "perform: kms:"),
    CodeRow(403, "AccessDenied", m.EXPIRED, "Request has expired"),
    # Garage has no special codes for wrong keys.
    CodeRow(403, "AccessDenied", _UNKNOWN_ACCESS_KEY, "No such key"),
    CodeRow(403, "AccessDenied", _WRONG_SECRET_KEY, "Invalid signature"),
    *rows(400, m.LOCKED, "ObjectLocked"),
    *rows(403, m.LOCKED, "ObjectLockedByBucketPolicy"),
    *rows(403, m.DENIED, "AccessDenied", "AccessForbidden"),
    *rows(403, m.ACCOUNT_DISABLED, "AccountProblem", "AllAccessDisabled", "NotSignedUp"),
    row(
        405,
        "MethodNotAllowed",
        StorageDeniedError,
        "the store does not allow this operation on this object",
        "check whether the object was deleted",
    ),
    CodeRow(403, "SignatureDoesNotMatch", m.CLOCK_SKEW, "Signature expired"),
    CodeRow(403, "SignatureDoesNotMatch", m.CLOCK_SKEW, "Signature not yet current"),
    *rows(403, _WRONG_SECRET_KEY, "SignatureDoesNotMatch"),
    *rows(403, _UNKNOWN_ACCESS_KEY, "InvalidAccessKeyId"),
    *rows(400, m.LOGIN_REJECTED, "InvalidToken", "InvalidIdentityToken"),
    *rows(403, m.LOGIN_REJECTED, "InvalidClientTokenId", "InvalidSecurity"),
    *rows(400, m.EXPIRED, "ExpiredToken", "ExpiredTokenException", "TokenRefreshRequired"),
    *rows(403, m.CLOCK_SKEW, "RequestTimeTooSkewed"),
    CodeRow(400, "AuthorizationHeaderMalformed", m.WRONG_REGION, " region"),
    CodeRow(400, "AuthorizationHeaderMalformed", m.WRONG_REGION, "unexpected scope"),
    *rows(400, m.LOGIN_REJECTED, "AuthorizationHeaderMalformed"),
    *rows(400, m.WRONG_REGION, "IllegalLocationConstraintException", "InvalidRegion"),
    *rows(301, m.WRONG_REGION, "PermanentRedirect"),
    *rows(307, m.WRONG_REGION, "TemporaryRedirect"),
    *rows(404, m.NO_BUCKET, "NoSuchBucket"),
    *rows(400, _INVALID_BUCKET_NAME, "InvalidBucketName"),
    *rows(404, m.NO_OBJECT, "NoSuchKey", "NoSuchVersion"),
    *rows(404, m.UPLOAD_DISCARDED, "NoSuchUpload"),
    *rows(400, m.UPLOAD_DISCARDED, "InvalidPart", "InvalidPartOrder"),
    *rows(412, m.CHANGED, "PreconditionFailed"),
    *rows(416, m.CHANGED, "InvalidRange"),
    *rows(500, m.UNAVAILABLE, "InternalError"),
    *rows(409, m.UNAVAILABLE, "OperationAborted", "ConditionalRequestConflict"),
    *rows(400, m.UNAVAILABLE, "RequestTimeout", "RequestTimeoutException", "PriorRequestNotComplete"),
    *rows(400, m.UNAVAILABLE, "IncompleteBody", "ClientDisconnect"),
    *rows(503, m.UNAVAILABLE, "ServiceUnavailable", "XMinioServerNotInitialized", "XMinioBackendDown"),
    *rows(400, m.CORRUPTED, "BadDigest", "InvalidDigest", "XAmzContentSHA256Mismatch"),
    *rows(400, m.CORRUPTED, "XAmzContentChecksumMismatch"),  # MinIO
    *rows(503, m.THROTTLED, "SlowDown", "SlowDownRead", "SlowDownWrite", "RequestLimitExceeded"),
    *rows(400, m.THROTTLED, "Throttling", "ThrottlingException", "ThrottledException", "RequestThrottled"),
    *rows(400, m.THROTTLED, "RequestThrottledException", "BandwidthLimitExceeded", "KMS.ThrottlingException"),
    *rows(429, m.THROTTLED, "TooManyRequests", "TooManyRequestsException"),
    *rows(403, m.QUOTA, "QuotaExceeded"),
    *rows(400, m.QUOTA, "XMinioAdminBucketQuotaExceeded"),
    *rows(507, m.FULL, "XMinioStorageFull"),
    *rows(403, m.ARCHIVED, "InvalidObjectState"),
    *rows(
        400,
        m.KEY_UNAVAILABLE,
        "KMS.DisabledException",
        "KMS.NotFoundException",
        "KMS.KMSInvalidStateException",
    ),
    *rows(
        400,
        m.KEY_UNAVAILABLE,
        "KMS.InvalidKeyUsageException",
        "KMS.KeyUnavailableException",
        "kms:KeyNotFound",
    ),
    *rows(403, _KMS_DENIED, "KMSAccessDenied", "KMS.AccessDeniedException"),
    *rows(403, m.KEY_DENIED, "kms:NotAuthorized"),
    row(400, "InvalidTag", StorageError, "the store rejected the tags", _OPTIONS_HINT),
    row(
        400,
        "InvalidStorageClass",
        StorageError,
        "the store does not support this storage class",
        _OPTIONS_HINT,
    ),
    row(
        400,
        "InvalidEncryptionAlgorithmError",
        StorageError,
        "the store does not support this encryption algorithm",
        _OPTIONS_HINT,
    ),
    row(501, "NotImplemented", StorageError, "the store does not support this operation", _OPTIONS_HINT),
    row(400, "EntityTooSmall", StorageError, "a part is smaller than the store allows", m.PART_SIZE_HINT),
    *rows(400, m.TOO_LARGE, "EntityTooLarge"),
)

_READ_PERMISSIONS = (
    "s3:GetObject, and s3:ListBucket on the bucket (without it, a missing object is reported as access "
    "denied)"
)

STORE_ERRORS = StoreErrors(
    _CODES,
    {
        "upload": "s3:PutObject",
        "create": "s3:PutObject",
        "read": _READ_PERMISSIONS,
        "inspect": _READ_PERMISSIONS,
        "list": "s3:ListBucket on the bucket",
        "delete": "s3:DeleteObject",
        "clean up": "s3:ListBucketMultipartUploads on the bucket, s3:ListMultipartUploadParts"
        " and s3:AbortMultipartUpload",
        "tag": "s3:GetObjectTagging and s3:PutObjectTagging",
        "lock": "s3:PutObjectRetention, on a bucket created with object lock",
    },
)

_TRUST_POLICY_HINT = "the role's trust policy must allow this token's issuer, audience and subject"
ROLE_DENIED = ErrorMeaning(
    StorageLoginError,
    "permission to assume the role was denied",
    f"{_TRUST_POLICY_HINT}; {identity.RESTORE_ACCOUNT_HINT}",
)
INVALID_PARAMETER = ErrorMeaning(
    StorageLoginError, "the role or the token was rejected", f"correct roleArn; {_TRUST_POLICY_HINT}"
)
_TOKEN_REJECTED = ErrorMeaning(StorageLoginError, "the token was rejected", _TRUST_POLICY_HINT)

TOKEN_SERVICE_CODES: tuple[CodeRow, ...] = (
    CodeRow(400, "InvalidIdentityToken", identity.EXPIRED, "expired"),
    *rows(403, ROLE_DENIED, "AccessDenied"),
    *rows(400, identity.EXPIRED, "ExpiredToken", "ExpiredTokenException"),
    *rows(403, _TOKEN_REJECTED, "IDPRejectedClaim", "InvalidClientTokenId"),
    *rows(400, _TOKEN_REJECTED, "InvalidIdentityToken"),
    *rows(400, INVALID_PARAMETER, "InvalidParameterValue"),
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
    *rows(503, identity.THROTTLED, "RequestLimitExceeded"),
    *rows(400, identity.THROTTLED, "Throttling", "ThrottlingException"),
)

_ASSOCIATION_HINT = (
    "check the pod identity association of this ServiceAccount, and its role's trust policy; "
    f"{identity.RESTORE_ACCOUNT_HINT}"
)
POD_ROLE_DENIED = ErrorMeaning(
    StorageLoginError, "the container has no role, or its token was rejected", _ASSOCIATION_HINT
)

POD_IDENTITY_CODES: tuple[CodeRow, ...] = (
    *rows(400, POD_ROLE_DENIED, "AccessDeniedException", "InvalidTokenException", "InvalidRequestException"),
    row(
        404,
        "ResourceNotFoundException",
        StorageLoginError,
        "the pod's ServiceAccount is not associated with a role",
        _ASSOCIATION_HINT,
    ),
    *rows(400, identity.EXPIRED, "ExpiredTokenException"),
    *rows(500, identity.UNAVAILABLE, "InternalServerException"),
    *rows(503, identity.UNAVAILABLE, "ServiceUnavailableException"),
    *rows(429, identity.THROTTLED, "ThrottlingException"),
)
