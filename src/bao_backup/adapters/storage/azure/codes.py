"""The error codes of Azure Blob Storage, and of Microsoft Entra ID.

Sources: Azure Storage REST API Reference, "Blob service error codes", "Permissions for Blob service
operations" and "Create an account SAS"; Microsoft identity platform documentation, "Microsoft Entra
authentication and authorization error codes"; RFC 6749, section 5.2.
"""

from __future__ import annotations

from bao_backup.adapters.storage.errors import identity
from bao_backup.adapters.storage.errors import signs as m
from bao_backup.adapters.storage.errors.codes import CodeRow, StoreErrors, row, rows
from bao_backup.adapters.storage.errors.signs import SignMeaning
from bao_backup.core.errors import storage as storage_errors
from bao_backup.core.errors.storage import StorageDeniedError, StorageError, StorageLoginError

_FIREWALL = "check the account's firewall and the identity's role"
_LEASED = SignMeaning(StorageDeniedError, "it has an active lease", "end the lease")
_NETWORK = SignMeaning(
    StorageDeniedError,
    "the account denies this identity or this network",
    _FIREWALL,
)
_NOT_ACCEPTED = SignMeaning(
    StorageLoginError,
    "the store does not accept the credentials, or they have expired",
    "check the key, signature or token, and this machine's clock",
)
_TENANT = "correct clientId and tenantId: the account's own tenant"

_CODES: tuple[CodeRow, ...] = (
    CodeRow(403, "AuthenticationFailed", m.EXPIRED, "not valid in the specified time frame"),
    CodeRow(403, "AuthenticationFailed", m.CLOCK, "date header too old"),
    CodeRow(403, "AuthenticationFailed", m.CLOCK, "Date header in the request is incorrect"),
    CodeRow(
        403,
        "AuthenticationFailed",
        SignMeaning(
            StorageLoginError, "the signature (SAS) is incomplete", "copy it whole, from sv= to sig="
        ),
        "not well formed",
    ),
    *rows(403, _NOT_ACCEPTED, "AuthenticationFailed"),
    # Azurite's code for wrong keys and for signatures that have ended.
    CodeRow(403, "AuthorizationFailure", _NOT_ACCEPTED, "failed to authenticate"),
    CodeRow(401, "InvalidAuthenticationInfo", m.EXPIRED, "expired"),
    CodeRow(401, "InvalidAuthenticationInfo", m.EXPIRED, "Lifetime validation failed"),
    CodeRow(
        401,
        "InvalidAuthenticationInfo",
        SignMeaning(StorageLoginError, "the token belongs to another tenant", _TENANT),
        "Issuer validation failed",
    ),
    *rows(401, m.LOGIN, "InvalidAuthenticationInfo", "NoAuthenticationInformation"),
    *rows(409, m.LOGIN, "PublicAccessNotPermitted"),
    *rows(403, m.DENIED, "AuthorizationPermissionMismatch", "AuthorizationResourceTypeMismatch"),
    *rows(403, m.DENIED, "AuthorizationServiceMismatch", "InsufficientAccountPermissions"),
    *rows(403, m.DENIED, "UnauthorizedBlobOverwrite"),
    *rows(403, _NETWORK, "AuthorizationFailure", "AuthorizationSourceIPMismatch"),
    *rows(403, _NETWORK, "AuthorizationProtocolMismatch"),
    *rows(403, m.ACCOUNT, "AccountIsDisabled"),
    row(
        403,
        "KeyBasedAuthenticationNotPermitted",
        StorageDeniedError,
        "the account allows no shared keys and no signatures made with them",
        "use a workload identity, a managed identity or a client's secret",
    ),
    *rows(403, m.KEY, "KeyVaultEncryptionKeyNotFound"),
    *rows(409, m.LOCKED, "BlobImmutableDueToPolicy", "BlobImmutableDueToLegalHold"),
    *rows(412, _LEASED, "LeaseIdMissing"),
    *rows(409, m.EXISTS, "BlobAlreadyExists"),
    *rows(409, m.ARCHIVED, "BlobArchived"),
    row(
        409,
        "BlobBeingRehydrated",
        storage_errors.ObjectArchivedError,
        "it is being restored from the archive tier",
        "try again later",
    ),
    *rows(404, m.NO_OBJECT, "BlobNotFound", "ResourceNotFound"),
    *rows(404, m.NO_BUCKET, "ContainerNotFound"),
    *rows(409, m.NO_BUCKET, "ContainerBeingDeleted", "ContainerDisabled"),
    row(
        400,
        "InvalidResourceName",
        storage_errors.BucketNotFoundError,
        "the container's name is invalid",
    ),
    *rows(412, m.CHANGED, "ConditionNotMet"),
    *rows(416, m.CHANGED, "InvalidRange"),
    *rows(400, m.DROPPED, "InvalidBlockList"),
    *rows(400, m.GARBLED, "Md5Mismatch"),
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
        "it has more parts than the store allows",
        m.PART_SIZE,
    ),
    row(
        409,
        "InvalidBlobType",
        StorageError,
        "a blob of another type has this name",
        "remove it, or use another pathPrefix",
    ),
    row(409, "SnapshotsPresent", StorageError, "it has Azure snapshots", "remove those first"),
)

_BLOBS = "Microsoft.Storage/storageAccounts/blobServices/containers/blobs"
_ROLE = "the role Storage Blob Data Contributor has it; in a SAS it is"

STORE = StoreErrors(
    _CODES,
    {
        "upload": f"{_BLOBS}/write ({_ROLE} c and w)",
        "create": f"{_BLOBS}/write ({_ROLE} c and w)",
        "read": f"{_BLOBS}/read ({_ROLE} r)",
        "look at": f"{_BLOBS}/read ({_ROLE} r)",
        "list": f"{_BLOBS}/read ({_ROLE} l)",
        "delete": f"{_BLOBS}/delete ({_ROLE} d)",
        "lock": f"{_BLOBS}/immutableStorage/runAsSuperUser/action (the role Storage Blob Data Owner"
        " has it; in a SAS it is i)",
    },
)

_FEDERATION = "check the application's secrets, or its federated credential: issuer, subject and audience"
_IDS = "correct clientId and tenantId"
SECRET = SignMeaning(StorageLoginError, "the secret or token is not accepted", _FEDERATION)
_UNKNOWN_TENANT = SignMeaning(
    StorageLoginError, "the tenant is not known", "correct tenantId, and AZURE_AUTHORITY_HOST"
)
_APPLICATION = SignMeaning(StorageLoginError, "the tenant has no such application", _IDS)
_CREDENTIAL = SignMeaning(
    StorageLoginError, "no federated credential of the application fits this token", _FEDERATION
)

ENTRA: tuple[CodeRow, ...] = (
    row(
        401,
        "AADSTS7000222",
        storage_errors.StorageExpiredError,
        "the client secret has expired",
        "create a new one, and use it",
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
    *rows(400, _CREDENTIAL, "AADSTS70021", "AADSTS700211", "AADSTS700212", "AADSTS700213"),
    *rows(400, _APPLICATION, "AADSTS700016", "unauthorized_client"),
    *rows(400, _UNKNOWN_TENANT, "AADSTS90002", "AADSTS900023", "AADSTS900021"),
    row(401, "AADSTS7000112", StorageLoginError, "the application is disabled", "enable it in its tenant"),
    row(
        400,
        "AADSTS53003",
        StorageLoginError,
        "conditional access forbids it",
        "check the tenant's conditional access policies",
    ),
    *rows(503, identity.UNAVAILABLE, "AADSTS90033", "temporarily_unavailable"),
    *rows(500, identity.UNAVAILABLE, "AADSTS50196", "server_error"),
    *rows(401, SECRET, "invalid_client"),
    *rows(400, SECRET, "invalid_grant"),
    row(400, "invalid_request", StorageLoginError, "the tenant or application is not known", _IDS),
    row(400, "invalid_resource", StorageLoginError, "the tenant has no storage of this kind"),
)
