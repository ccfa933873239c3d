"""The error codes of Google Cloud Storage, and of Google's token services.

Sources: Cloud Storage documentation, "HTTP status and error codes" of the XML and of the JSON API, and "IAM
permissions for JSON methods"; Google Cloud documentation, "Security Token Service" and "Service Account
Credentials API". The JSON API is only used for uploads, so its "not found" means the bucket.
"""

from bao_backup.adapters.storage.errors import identity
from bao_backup.adapters.storage.errors import patterns as m
from bao_backup.adapters.storage.errors.codes import CodeRow, StoreErrors, row, rows
from bao_backup.adapters.storage.errors.patterns import ErrorMeaning
from bao_backup.adapters.storage.s3.codes import STORE_ERRORS as S3_STORE
from bao_backup.core.errors import storage as storage_errors
from bao_backup.core.errors.storage import StorageDeniedError, StorageLoginError

_HELD = ErrorMeaning(
    storage_errors.ObjectLockedError,
    "the object is protected by a hold",
    "release the hold, which requires the storage.objects.update permission",
)
_REQUESTER_PAYS = ErrorMeaning(
    StorageDeniedError,
    "the bucket uses Requester Pays, and the billing project is missing, not allowed, or has billing "
    "disabled",
    "turn off Requester Pays for the bucket, or check the project's billing",
)
# No role can lift this limit. Source: Compute Engine documentation, "Service accounts".
_SCOPE_TOO_NARROW = ErrorMeaning(
    StorageDeniedError,
    "the token's access scopes do not allow this, and a VM's default scope for storage is read-only",
    "give the VM or node pool the access scope devstorage.read_write, or devstorage.full_control for holds",
)

_CODES: tuple[CodeRow, ...] = (
    CodeRow(401, "authError", m.EXPIRED, " expired"),
    CodeRow(400, "required", _REQUESTER_PAYS, "requester pays"),
    *rows(401, m.LOGIN_REJECTED, "authError", "required", "AuthenticationRequired"),
    CodeRow(403, "AccessDenied", m.LOCKED, "retention policy"),
    CodeRow(403, "AccessDenied", _HELD, "is under active"),
    CodeRow(403, "AccessDenied", m.KEY_DENIED, "Cloud KMS key"),
    CodeRow(403, "forbidden", m.KEY_DENIED, "Cloud KMS key"),
    CodeRow(403, "forbidden", m.ACCOUNT_DISABLED, "billing account"),
    CodeRow(403, "AccessDenied", _SCOPE_TOO_NARROW, "Provided scope(s) are not authorized"),
    CodeRow(403, "forbidden", _SCOPE_TOO_NARROW, "Provided scope(s) are not authorized"),
    CodeRow(403, "insufficientPermissions", _SCOPE_TOO_NARROW, "insufficient authentication scopes"),
    *rows(403, m.DENIED, "forbidden", "insufficientPermissions"),
    row(
        403,
        "accessNotConfigured",
        StorageDeniedError,
        "the project's storage API is disabled",
        "enable the Cloud Storage API in the project",
    ),
    *rows(403, m.ACCOUNT_DISABLED, "accountDisabled"),
    *rows(403, m.LOCKED, "retentionPolicyNotMet", "RetentionPolicyNotMet"),
    *rows(403, _HELD, "objectUnderActiveHold", "ObjectUnderActiveHold"),
    *rows(403, _REQUESTER_PAYS, "UserProjectAccountProblem", "UserProjectAccessDenied"),
    *rows(400, _REQUESTER_PAYS, "UserProjectMissing", "userProjectMissing", "UserProjectInvalid"),
    CodeRow(404, "notFound", m.NO_OBJECT, phrase="No such object"),
    *rows(404, m.NO_BUCKET, "notFound"),
    *rows(412, m.CHANGED, "conditionNotMet"),
    row(
        412,
        "orgPolicyConstraintFailed",
        StorageDeniedError,
        "an organization policy forbids the request",
        "check the constraints of the organization policy",
    ),
    *rows(500, m.UNAVAILABLE, "internalError"),
    *rows(503, m.UNAVAILABLE, "backendError"),
    *rows(408, m.UNAVAILABLE, "uploadBrokenConnection"),
    *rows(429, m.THROTTLED, "rateLimitExceeded", "userRateLimitExceeded"),
    *rows(403, m.QUOTA, "quotaExceeded"),
    *rows(400, m.KEY_UNAVAILABLE, "cloudKmsDisabledKey", "cloudKmsBadKey", "cloudKmsKeyLocationNotAllowed"),
    *rows(400, m.KEY_UNAVAILABLE, "cloudKmsEncryptionKeyNotFound", "cloudKmsDecryptionKeyNotFound"),
    *rows(413, m.TOO_LARGE, "uploadTooLarge"),
)

STORE_ERRORS = StoreErrors(
    # The XML API also uses codes of Amazon.
    (*_CODES, *S3_STORE.codes),
    {
        "upload": "storage.objects.create",
        "create": "storage.objects.create",
        "read": "storage.objects.get",
        "inspect": "storage.objects.get",
        "list": "storage.objects.list",
        "delete": "storage.objects.delete",
        "hold": "storage.objects.update",
    },
)

_POOL_HINT = (
    "check the workload identity pool's provider and attribute condition, and who may impersonate the "
    "service account"
)
TOKEN_DENIED = ErrorMeaning(StorageLoginError, "the token request was denied", _POOL_HINT)

TOKEN_SERVICE_CODES: tuple[CodeRow, ...] = (
    CodeRow(400, "invalid_grant", identity.EXPIRED, "expired"),
    CodeRow(400, "invalid_grant", identity.EXPIRED, "stale"),
    row(400, "invalid_grant", StorageLoginError, "the token was rejected", _POOL_HINT),
    row(
        400,
        "invalid_target",
        StorageLoginError,
        "the workload identity pool or its provider is disabled, deleted or invalid",
        "correct the audience in credentials.json, or enable the provider",
    ),
    row(
        403,
        "unauthorized_client",
        StorageLoginError,
        "the token does not meet the provider's attribute condition",
        _POOL_HINT,
    ),
    *rows(403, TOKEN_DENIED, "access_denied"),
    *rows(400, TOKEN_DENIED, "invalid_request"),
    *rows(401, TOKEN_DENIED, "UNAUTHENTICATED"),
    row(
        403,
        "PERMISSION_DENIED",
        StorageLoginError,
        "this identity is not allowed to impersonate the service account",
        "grant this identity roles/iam.workloadIdentityUser on the service account; "
        f"{identity.RESTORE_ACCOUNT_HINT}",
    ),
    row(
        404, "NOT_FOUND", StorageLoginError, "the service account does not exist", "correct credentials.json"
    ),
    *rows(429, identity.THROTTLED, "RESOURCE_EXHAUSTED"),
)
