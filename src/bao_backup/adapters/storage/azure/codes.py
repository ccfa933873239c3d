"""The error codes of Azure Blob Storage, and of Microsoft Entra ID.

Sources: Azure Storage REST API Reference, "Blob service error codes", "Permissions for Blob service
operations" and "Create an account SAS"; Microsoft identity platform documentation, "Microsoft Entra
authentication and authorization error codes"; RFC 6749, section 5.2.
"""

from bao_backup.adapters.storage.errors import identity
from bao_backup.adapters.storage.errors import patterns as m
from bao_backup.adapters.storage.errors.codes import CodeRow, StoreErrors, row, rows
from bao_backup.adapters.storage.errors.patterns import ErrorMeaning
from bao_backup.core.errors import storage as storage_errors
from bao_backup.core.errors.storage import StorageDeniedError, StorageError, StorageLoginError

_FIREWALL_HINT = "check the account's firewall and the identity's role"
_LEASED = ErrorMeaning(StorageDeniedError, "the blob has an active lease", "release or break the lease")
_NETWORK_DENIED = ErrorMeaning(
    StorageDeniedError,
    "the storage account denies access to this identity or network",
    _FIREWALL_HINT,
)
_CREDENTIALS_REJECTED = ErrorMeaning(
    StorageLoginError,
    "the store rejected the credentials, or they have expired",
    "check the key, signature or token, and this machine's clock",
)
_TENANT_HINT = "set clientId and tenantId to an application in the storage account's tenant"

_CODES: tuple[CodeRow, ...] = (
    CodeRow(403, "AuthenticationFailed", m.EXPIRED, "not valid in the specified time frame"),
    CodeRow(403, "AuthenticationFailed", m.CLOCK_SKEW, "date header too old"),
    CodeRow(403, "AuthenticationFailed", m.CLOCK_SKEW, "Date header in the request is incorrect"),
    CodeRow(
        403,
        "AuthenticationFailed",
        ErrorMeaning(
            StorageLoginError, "the SAS token is incomplete", "copy the whole token, from sv= to sig="
        ),
        "not well formed",
    ),
    *rows(403, _CREDENTIALS_REJECTED, "AuthenticationFailed"),
    # Azurite's code for wrong keys and expired signatures.
    CodeRow(403, "AuthorizationFailure", _CREDENTIALS_REJECTED, "failed to authenticate"),
    CodeRow(401, "InvalidAuthenticationInfo", m.EXPIRED, " expired"),
    CodeRow(401, "InvalidAuthenticationInfo", m.EXPIRED, "Lifetime validation failed"),
    CodeRow(
        401,
        "InvalidAuthenticationInfo",
        ErrorMeaning(StorageLoginError, "the token belongs to another tenant", _TENANT_HINT),
        "Issuer validation failed",
    ),
    *rows(401, m.LOGIN_REJECTED, "InvalidAuthenticationInfo", "NoAuthenticationInformation"),
    *rows(409, m.LOGIN_REJECTED, "PublicAccessNotPermitted"),
    *rows(403, m.DENIED, "AuthorizationPermissionMismatch", "AuthorizationResourceTypeMismatch"),
    *rows(403, m.DENIED, "AuthorizationServiceMismatch", "InsufficientAccountPermissions"),
    *rows(403, m.DENIED, "UnauthorizedBlobOverwrite"),
    *rows(403, _NETWORK_DENIED, "AuthorizationFailure", "AuthorizationSourceIPMismatch"),
    *rows(403, _NETWORK_DENIED, "AuthorizationProtocolMismatch"),
    *rows(403, m.ACCOUNT_DISABLED, "AccountIsDisabled"),
    row(
        403,
        "KeyBasedAuthenticationNotPermitted",
        StorageDeniedError,
        "the storage account does not allow shared keys, or SAS tokens signed with them",
        "use a workload identity, a managed identity or a client secret",
    ),
    *rows(403, m.KEY_UNAVAILABLE, "KeyVaultEncryptionKeyNotFound"),
    *rows(409, m.LOCKED, "BlobImmutableDueToPolicy", "BlobImmutableDueToLegalHold"),
    *rows(412, _LEASED, "LeaseIdMissing"),
    *rows(409, m.EXISTS, "BlobAlreadyExists"),
    *rows(409, m.ARCHIVED, "BlobArchived"),
    row(
        409,
        "BlobBeingRehydrated",
        storage_errors.ObjectArchivedError,
        "the blob is being rehydrated from the archive tier",
        "try again later",
    ),
    *rows(404, m.NO_OBJECT, "BlobNotFound", "ResourceNotFound"),
    *rows(404, m.NO_BUCKET, "ContainerNotFound"),
    *rows(409, m.NO_BUCKET, "ContainerBeingDeleted", "ContainerDisabled"),
    row(
        400,
        "InvalidResourceName",
        storage_errors.BucketNotFoundError,
        "the container name is invalid",
    ),
    *rows(412, m.CHANGED, "ConditionNotMet"),
    *rows(416, m.CHANGED, "InvalidRange"),
    *rows(400, m.UPLOAD_DISCARDED, "InvalidBlockList"),
    *rows(400, m.CORRUPTED, "Md5Mismatch"),
    *rows(500, m.UNAVAILABLE, "InternalError", "OperationTimedOut"),
    *rows(503, m.THROTTLED, "ServerBusy"),
    row(
        413,
        "RequestBodyTooLarge",
        StorageError,
        "a part is larger than the store allows",
        "lower partSize",
    ),
    row(
        409,
        "BlockCountExceedsLimit",
        StorageError,
        "the upload has more parts than the store allows",
        m.PART_SIZE_HINT,
    ),
    row(
        409,
        "InvalidBlobType",
        StorageError,
        "a blob of another type already has this name",
        "remove that blob, or use another pathPrefix",
    ),
    row(
        409,
        "SnapshotsPresent",
        StorageError,
        "the blob has Azure snapshots",
        "delete the blob's snapshots first",
    ),
)

_BLOB_ACTION_PREFIX = "Microsoft.Storage/storageAccounts/blobServices/containers/blobs"
_TAGS_WRITE = "tags/write, which the role Storage Blob Data Contributor lacks"

STORE_ERRORS = StoreErrors(
    _CODES,
    {
        "upload": f"{_BLOB_ACTION_PREFIX}/write (SAS permissions: c and w)",
        "create": f"{_BLOB_ACTION_PREFIX}/write (SAS permissions: c and w)",
        "read": f"{_BLOB_ACTION_PREFIX}/read (SAS permissions: r)",
        "inspect": f"{_BLOB_ACTION_PREFIX}/read (SAS permissions: r)",
        "list": f"{_BLOB_ACTION_PREFIX}/read (SAS permissions: l)",
        "delete": f"{_BLOB_ACTION_PREFIX}/delete (SAS permissions: d)",
        "tag": f"{_BLOB_ACTION_PREFIX}/tags/read and {_TAGS_WRITE} (SAS permissions: t)",
        "lock": f"{_BLOB_ACTION_PREFIX}/immutableStorage/runAsSuperUser/action (SAS permissions: i)",
    },
)
_TAGGED_WRITE = f"{_BLOB_ACTION_PREFIX}/write and {_TAGS_WRITE} (SAS permissions: c, w and t)"
#: For a target with `tags`. They are part of each upload, and a denial does not say which action is missing.
TAGGED_STORE_ERRORS = StoreErrors(
    _CODES, {**STORE_ERRORS.permissions, "upload": _TAGGED_WRITE, "create": _TAGGED_WRITE}
)

_FEDERATION_HINT = (
    "check the application's secrets, or the issuer, subject and audience of its federated credential"
)
_IDS_HINT = "correct clientId and tenantId"
SECRET_REJECTED = ErrorMeaning(StorageLoginError, "the secret or token was rejected", _FEDERATION_HINT)
_UNKNOWN_TENANT = ErrorMeaning(
    StorageLoginError, "the tenant was not found", "check tenantId and AZURE_AUTHORITY_HOST"
)
_UNKNOWN_APPLICATION = ErrorMeaning(
    StorageLoginError, "the application was not found in the tenant", _IDS_HINT
)
_NO_FEDERATED_CREDENTIAL = ErrorMeaning(
    StorageLoginError,
    "no federated credential of the application matches this token",
    f"{_FEDERATION_HINT}; {identity.RESTORE_ACCOUNT_HINT}",
)
_ISSUER_UNREACHABLE = ErrorMeaning(
    StorageLoginError,
    "Entra ID cannot fetch the keys of the token's OIDC issuer",
    "check that the cluster's OIDC issuer is reachable from the internet",
)

ENTRA_CODES: tuple[CodeRow, ...] = (
    row(
        401,
        "AADSTS7000222",
        storage_errors.StorageExpiredError,
        "the client secret has expired",
        "create a new client secret and update the credentials",
    ),
    row(
        401,
        "AADSTS7000215",
        StorageLoginError,
        "the client secret is wrong",
        "use the secret's value, not its ID",
    ),
    *rows(401, identity.EXPIRED, "AADSTS700024"),
    *rows(400, identity.EXPIRED, "AADSTS50013"),
    *rows(400, _NO_FEDERATED_CREDENTIAL, "AADSTS70021", "AADSTS700211", "AADSTS700212", "AADSTS700213"),
    *rows(400, _ISSUER_UNREACHABLE, "AADSTS50166", "AADSTS501661", "AADSTS90061"),
    *rows(400, _UNKNOWN_APPLICATION, "AADSTS700016", "unauthorized_client"),
    *rows(400, _UNKNOWN_TENANT, "AADSTS90002", "AADSTS900023", "AADSTS900021"),
    row(
        401,
        "AADSTS7000112",
        StorageLoginError,
        "the application is disabled",
        "enable the application in its tenant",
    ),
    row(
        400,
        "AADSTS53003",
        StorageLoginError,
        "a conditional access policy blocks the login",
        "check the tenant's conditional access policies",
    ),
    *rows(503, identity.UNAVAILABLE, "AADSTS90033", "temporarily_unavailable"),
    *rows(500, identity.UNAVAILABLE, "AADSTS50196", "server_error"),
    *rows(401, SECRET_REJECTED, "invalid_client"),
    *rows(400, SECRET_REJECTED, "invalid_grant"),
    row(400, "invalid_request", StorageLoginError, "the tenant or application was not found", _IDS_HINT),
    row(400, "invalid_resource", StorageLoginError, "the storage resource was not found in the tenant"),
)
