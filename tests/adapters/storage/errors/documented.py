"""Documented error responses of stores and token services, with the reason and hint a user should see.

The expected texts are spelled out here; none is taken from the program's own tables. Sources: Amazon S3 API
Reference, "Error responses"; AWS STS API Reference, "AssumeRoleWithWebIdentity"; Amazon EKS API Reference,
"AssumeRoleForPodIdentity"; MinIO and Garage for codes of their own; Cloud Storage documentation, "HTTP status
and error codes" for JSON and for XML; Azure Storage REST API Reference, "Blob service error codes"; Microsoft
Entra, "Authentication and authorization error codes"; RFC 6749 and 8693.
"""

import re
from typing import NamedTuple

_ANSWER = re.compile(r"(\d{3}) ([A-Za-z.:0-9_]+?)(?:: (.*))?")


class Documented(NamedTuple):
    """A documented error response, with the expected reason and a part of the expected hint."""

    service: str
    status: int
    code: str
    message: str
    reason: str
    remedy: str

    def __str__(self) -> str:
        return f"{self.service}-{self.code}-{self.message[:20]}"


def _all(service: str, reason: str, remedy: str, *answers: str) -> tuple[Documented, ...]:
    """Parse responses that share a reason and a remedy. Each is "STATUS CODE" or "STATUS CODE: MESSAGE"."""
    found = []
    for answer in answers:
        match = _ANSWER.fullmatch(answer)
        assert match, answer
        found.append(Documented(service, int(match[1]), match[2], match[3] or "", reason, remedy))
    return tuple(found)


_REFUSED_KMS = "User: x is not authorized to perform: kms:GenerateDataKey on resource: y"

S3 = (
    *_all(
        *("s3", "ObjectLocked", "wait until the object's retention period ends"),
        "403 AccessDenied: Access Denied because object protected by object lock.",
        "400 InvalidRequest: Object is WORM protected and cannot be overwritten",
        *("400 ObjectLocked", "403 ObjectLockedByBucketPolicy", "409 ObjectLockedByBucketPolicy"),
    ),
    *_all("s3", "StorageDenied", "grant these credentials", "403 AccessDenied", "403 AccessForbidden"),
    *_all(
        *("s3", "StorageDenied", "check the account and its billing"),
        *("403 AccountProblem", "403 AllAccessDisabled", "403 NotSignedUp"),
    ),
    *_all("s3", "StorageDenied", "check whether the object was deleted", "405 MethodNotAllowed"),
    *_all(
        *("s3", "StorageLoginFailed", "the secret key does not match the access key"),
        "403 SignatureDoesNotMatch",
        "403 AccessDenied: Forbidden: Invalid signature",
    ),
    *_all(
        *("s3", "StorageLoginFailed", "the store does not recognize the access key"),
        "403 InvalidAccessKeyId",
        "403 AccessDenied: Forbidden: No such key: GK31c2f218a2e44f485b94239e",
    ),
    *_all(
        *("s3", "StorageLoginFailed", "check the credentials"),
        *("400 InvalidToken", "400 InvalidIdentityToken", "403 InvalidClientTokenId", "403 InvalidSecurity"),
        "400 AuthorizationHeaderMalformed: The authorization header that you provided is not valid.",
    ),
    *_all(
        *("s3", "StorageLoginExpired", "provide new credentials"),
        *("400 ExpiredToken", "400 ExpiredTokenException", "400 TokenRefreshRequired"),
        "403 AccessDenied: Request has expired",
    ),
    *_all(
        *("s3", "StorageClockSkewed", "synchronize this machine's clock"),
        "403 RequestTimeTooSkewed",
        "403 SignatureDoesNotMatch: Signature expired: 20261126T020000Z is now earlier than 20261126T021500Z",
        "403 SignatureDoesNotMatch: Signature not yet current: 20261126T020000Z is still later",
    ),
    *_all(
        *("s3", "StorageWrongRegion", "correct the region and endpoint in spec.backup.target"),
        "400 AuthorizationHeaderMalformed: the region 'us-east-1' is wrong; expecting 'eu-west-1'",
        "400 AuthorizationHeaderMalformed: unexpected scope: 20261126/us-east-1/s3/aws4_request",
        *("400 IllegalLocationConstraintException", "400 InvalidRegion"),
        *("301 PermanentRedirect", "307 TemporaryRedirect"),
    ),
    *_all("s3", "BucketNotFound", "create it", "404 NoSuchBucket", "400 InvalidBucketName"),
    *_all("s3", "ObjectNotFound", "bao-backup list", "404 NoSuchKey", "404 NoSuchVersion"),
    *_all(
        *("s3", "StorageUnavailable", "take another backup"),
        *("404 NoSuchUpload", "400 InvalidPart", "400 InvalidPartOrder"),
        *("400 BadDigest", "400 InvalidDigest", "400 XAmzContentSHA256Mismatch"),
        "400 XAmzContentChecksumMismatch",
    ),
    *_all(
        *("s3", "StorageUnavailable", "try again later"),
        *("500 InternalError", "409 OperationAborted", "409 ConditionalRequestConflict"),
        *("400 RequestTimeout", "503 ServiceUnavailable"),
        *("400 RequestTimeoutException", "400 PriorRequestNotComplete"),
        *("400 IncompleteBody", "400 ClientDisconnect"),
        *("503 XMinioServerNotInitialized", "503 XMinioBackendDown"),
    ),
    *_all("s3", "ObjectChanged", "try again", "412 PreconditionFailed", "416 InvalidRange"),
    *_all(
        *("s3", "StorageThrottled", "raise the store's rate limits"),
        *("503 SlowDown", "503 SlowDownRead", "503 SlowDownWrite", "503 RequestLimitExceeded"),
        *("400 Throttling", "400 ThrottlingException", "429 TooManyRequests"),
        *("400 ThrottledException", "400 RequestThrottled", "400 RequestThrottledException"),
        *("400 BandwidthLimitExceeded", "400 KMS.ThrottlingException", "429 TooManyRequestsException"),
    ),
    *_all(
        "s3",
        "StorageQuotaReached",
        "raise the quota",
        "403 QuotaExceeded",
        "400 XMinioAdminBucketQuotaExceeded",
    ),
    *_all("s3", "StorageFull", "free up or add space", "507 XMinioStorageFull"),
    *_all("s3", "ObjectArchived", "restore the object from the archive tier", "403 InvalidObjectState"),
    *_all(
        *("s3", "StorageKeyUnusable", "check the key's state and permissions"),
        *("400 KMS.DisabledException", "400 KMS.NotFoundException", "400 KMS.KMSInvalidStateException"),
        *("400 KMS.InvalidKeyUsageException", "400 KMS.KeyUnavailableException", "400 kms:KeyNotFound"),
        "403 kms:NotAuthorized",
    ),
    *_all(
        "s3",
        "StorageKeyUnusable",
        "grant kms:GenerateDataKey and kms:Decrypt on the key, also to the prune user",
        *("403 KMSAccessDenied", "403 KMS.AccessDeniedException"),
        "403 AccessDenied: not authorized to perform: kms:Decrypt on resource: y",
        f"403 AccessDenied: {_REFUSED_KMS}",
    ),
    *_all(
        *("s3", "StorageFailed", "set spec.backup.target.s3.checksum to SHA256"),
        "400 InvalidRequest: Content-MD5 OR x-amz-checksum- header is required with Object Lock parameters",
    ),
    *_all(
        *("s3", "StorageFailed", "correct spec.backup.target.s3"),
        *("400 InvalidTag", "400 InvalidStorageClass", "400 InvalidEncryptionAlgorithmError"),
        "501 NotImplemented",
    ),
    *_all("s3", "StorageFailed", "spec.backup.target.partSize", "400 EntityTooSmall", "400 EntityTooLarge"),
)

GOOGLE = (
    *_all("gs", "StorageLoginExpired", "provide new credentials", "401 authError: Token has expired"),
    *_all(
        *("gs", "StorageLoginFailed", "check the credentials"),
        "401 authError: Invalid Credentials",
        "401 required: Login Required",
        "401 AuthenticationRequired: Authentication required.",
    ),
    *_all(
        *("gs", "StorageDenied", "check the project's billing"),
        "400 required: Bucket is a requester pays bucket but no user project provided.",
        *("403 UserProjectAccountProblem", "403 UserProjectAccessDenied"),
        *("400 UserProjectMissing", "400 userProjectMissing", "400 UserProjectInvalid"),
    ),
    *_all(
        *("gs", "ObjectLocked", "wait until the object's retention period ends"),
        "403 AccessDenied: Object 'x' is subject to bucket's retention policy and cannot be deleted",
        *("403 retentionPolicyNotMet", "403 RetentionPolicyNotMet"),
    ),
    *_all(
        *("gs", "ObjectLocked", "release the hold"),
        "403 AccessDenied: Object 'x' is under active Temporary hold and cannot be deleted",
        *("403 objectUnderActiveHold", "403 ObjectUnderActiveHold"),
    ),
    *_all(
        *("gs", "StorageKeyUnusable", "check the key's state and permissions"),
        "403 AccessDenied: Permission denied on Cloud KMS key. Please ensure that",
        "403 forbidden: Permission denied on Cloud KMS key. Please ensure that",
        *("400 cloudKmsDisabledKey", "400 cloudKmsBadKey", "400 cloudKmsKeyLocationNotAllowed"),
        *("400 cloudKmsEncryptionKeyNotFound", "400 cloudKmsDecryptionKeyNotFound"),
    ),
    *_all(
        *("gs", "StorageDenied", "check the account and its billing"),
        "403 forbidden: The billing account for the owning project is disabled in state absent",
        "403 accountDisabled",
    ),
    *_all(
        "gs",
        "StorageDenied",
        "grant these credentials",
        "403 forbidden: Forbidden",
        "403 insufficientPermissions",
    ),
    *_all(
        *("gs", "StorageDenied", "devstorage.read_write"),
        "403 AccessDenied: Provided scope(s) are not authorized",
        "403 forbidden: Provided scope(s) are not authorized",
        "403 insufficientPermissions: Request had insufficient authentication scopes.",
    ),
    *_all("gs", "StorageDenied", "enable the Cloud Storage API", "403 accessNotConfigured"),
    *_all("gs", "StorageDenied", "an organization policy", "412 orgPolicyConstraintFailed"),
    *_all("gs", "BucketNotFound", "create it", "404 notFound: The specified bucket does not exist."),
    *_all("gs", "ObjectNotFound", "bao-backup list", "404 notFound: No such object: bucket/key"),
    *_all("gs", "ObjectChanged", "try again", "412 conditionNotMet"),
    *_all(
        *("gs", "StorageUnavailable", "try again later"),
        *("500 internalError", "503 backendError", "408 uploadBrokenConnection"),
    ),
    *_all(
        "gs",
        "StorageThrottled",
        "raise the store's rate limits",
        "429 rateLimitExceeded",
        "429 userRateLimitExceeded",
    ),
    *_all("gs", "StorageQuotaReached", "raise the quota", "403 quotaExceeded"),
    *_all("gs", "StorageFailed", "spec.backup.target.partSize", "413 uploadTooLarge"),
)

AZURE = (
    *_all(
        *("azure", "StorageLoginExpired", "provide new credentials"),
        "403 AuthenticationFailed: Signature not valid in the specified time frame: Start - Expiry",
        "401 InvalidAuthenticationInfo: Lifetime validation failed. The token is not valid any more.",
        "401 InvalidAuthenticationInfo: The access token has expired.",
    ),
    *_all(
        *("azure", "StorageClockSkewed", "synchronize this machine's clock"),
        "403 AuthenticationFailed: Request date header too old: 'x'",
        "403 AuthenticationFailed: The Date header in the request is incorrect.",
    ),
    *_all(
        *("azure", "StorageLoginFailed", "copy the whole token, from sv= to sig="),
        "403 AuthenticationFailed: Signature fields not well formed.",
    ),
    *_all(
        *("azure", "StorageLoginFailed", "check the key, signature or token"),
        "403 AuthenticationFailed: Signature did not match.",
        "403 AuthorizationFailure: Server failed to authenticate the request.",
    ),
    *_all(
        *("azure", "StorageLoginFailed", "the storage account's tenant"),
        "401 InvalidAuthenticationInfo: Issuer validation failed. Issuer did not match.",
    ),
    *_all(
        *("azure", "StorageLoginFailed", "check the credentials"),
        *("401 InvalidAuthenticationInfo", "401 NoAuthenticationInformation", "409 PublicAccessNotPermitted"),
    ),
    *_all(
        *("azure", "StorageDenied", "grant these credentials"),
        *("403 AuthorizationPermissionMismatch", "403 AuthorizationResourceTypeMismatch"),
        *("403 AuthorizationServiceMismatch", "403 InsufficientAccountPermissions"),
        "403 UnauthorizedBlobOverwrite",
    ),
    *_all(
        *("azure", "StorageDenied", "check the account's firewall"),
        "403 AuthorizationFailure: This request is not authorized to perform this operation.",
        *("403 AuthorizationSourceIPMismatch", "403 AuthorizationProtocolMismatch"),
    ),
    *_all("azure", "StorageDenied", "check the account and its billing", "403 AccountIsDisabled"),
    *_all("azure", "StorageDenied", "use a workload identity", "403 KeyBasedAuthenticationNotPermitted"),
    *_all("azure", "StorageDenied", "release or break the lease", "412 LeaseIdMissing"),
    *_all("azure", "StorageKeyUnusable", "check the key", "403 KeyVaultEncryptionKeyNotFound"),
    *_all(
        *("azure", "ObjectLocked", "wait until the object's retention period ends"),
        *("409 BlobImmutableDueToPolicy", "409 BlobImmutableDueToLegalHold"),
    ),
    *_all("azure", "ObjectExists", "nothing was overwritten", "409 BlobAlreadyExists"),
    *_all("azure", "ObjectArchived", "restore the object from the archive tier", "409 BlobArchived"),
    *_all("azure", "ObjectArchived", "try again later", "409 BlobBeingRehydrated"),
    *_all("azure", "ObjectNotFound", "bao-backup list", "404 BlobNotFound", "404 ResourceNotFound"),
    *_all(
        *("azure", "BucketNotFound", "create it"),
        *("404 ContainerNotFound", "409 ContainerBeingDeleted", "409 ContainerDisabled"),
        "400 InvalidResourceName",
    ),
    *_all("azure", "ObjectChanged", "try again", "412 ConditionNotMet", "416 InvalidRange"),
    *_all(
        *("azure", "StorageUnavailable", "take another backup"),
        *("400 InvalidBlockList", "400 Md5Mismatch"),
    ),
    *_all(
        *("azure", "StorageUnavailable", "try again later"),
        *("500 InternalError", "500 OperationTimedOut"),
    ),
    *_all("azure", "StorageThrottled", "raise the store's rate limits", "503 ServerBusy"),
    *_all("azure", "StorageFailed", "lower partSize", "413 RequestBodyTooLarge"),
    *_all("azure", "StorageFailed", "change spec.backup.target.partSize", "409 BlockCountExceedsLimit"),
    *_all("azure", "StorageFailed", "use another pathPrefix", "409 InvalidBlobType"),
    *_all("azure", "StorageFailed", "delete the blob's snapshots first", "409 SnapshotsPresent"),
)

STORES = (*S3, *GOOGLE, *AZURE)

_TRUST = "the role's trust policy must allow"
_STS = (
    *_all(
        *("sts", "StorageLoginExpired", "why the token file is not renewed"),
        "400 InvalidIdentityToken: Token is expired",
        *("400 ExpiredToken", "400 ExpiredTokenException"),
    ),
    *_all(
        *("sts", "StorageLoginFailed", _TRUST),
        *("403 AccessDenied", "403 IDPRejectedClaim", "403 InvalidClientTokenId", "400 InvalidIdentityToken"),
        "400 InvalidParameterValue",
    ),
    *_all("sts", "StorageLoginFailed", "correct roleArn", "400 ValidationError"),
    *_all("sts", "StorageFailed", "set s3.stsEndpoint or region", "403 RegionDisabledException"),
    *_all(
        *("sts", "StorageUnavailable", "try again later"),
        *("400 IDPCommunicationError", "500 InternalError", "500 InternalFailure", "503 ServiceUnavailable"),
        "503 STSNotInitialized",
    ),
    *_all(
        *("sts", "StorageThrottled", "raise the store's rate limits"),
        *("503 RequestLimitExceeded", "400 Throttling", "400 ThrottlingException"),
    ),
)
_POD = (
    *_all(
        *("pod", "StorageLoginFailed", "check the pod identity association of this ServiceAccount"),
        *("400 AccessDeniedException", "400 InvalidTokenException", "400 InvalidRequestException"),
        "404 ResourceNotFoundException",
    ),
    *_all("pod", "StorageLoginExpired", "why the token file is not renewed", "400 ExpiredTokenException"),
    *_all(
        *("pod", "StorageUnavailable", "try again later"),
        *("500 InternalServerException", "503 ServiceUnavailableException"),
    ),
    *_all("pod", "StorageThrottled", "raise the store's rate limits", "429 ThrottlingException"),
)
_ENTRA = (
    *_all("entra", "StorageLoginExpired", "create a new client secret", "401 AADSTS7000222"),
    *_all(
        *("entra", "StorageLoginExpired", "why the token file is not renewed"),
        *("401 AADSTS700024", "400 AADSTS50013"),
    ),
    *_all("entra", "StorageLoginFailed", "use the secret's value, not its ID", "401 AADSTS7000215"),
    *_all(
        *("entra", "StorageLoginFailed", "issuer, subject and audience of its federated credential"),
        *("400 AADSTS70021", "400 AADSTS700211", "400 AADSTS700212", "400 AADSTS700213"),
        *("401 invalid_client", "400 invalid_grant"),
    ),
    *_all(
        *("entra", "StorageLoginFailed", "correct clientId and tenantId"),
        *("400 AADSTS700016", "400 unauthorized_client", "400 invalid_request"),
    ),
    *_all(
        *("entra", "StorageLoginFailed", "check tenantId and AZURE_AUTHORITY_HOST"),
        *("400 AADSTS90002", "400 AADSTS900023", "400 AADSTS900021"),
    ),
    *_all(
        *("entra", "StorageLoginFailed", "OIDC issuer is reachable from the internet"),
        *("400 AADSTS50166", "400 AADSTS501661", "400 AADSTS90061"),
    ),
    *_all("entra", "StorageLoginFailed", "enable the application in its tenant", "401 AADSTS7000112"),
    *_all("entra", "StorageLoginFailed", "check the tenant's conditional access policies", "400 AADSTS53003"),
    *_all("entra", "StorageLoginFailed", "the storage resource was not found", "400 invalid_resource"),
    *_all(
        *("entra", "StorageUnavailable", "try again later"),
        *("503 AADSTS90033", "500 AADSTS50196", "500 server_error", "503 temporarily_unavailable"),
    ),
)
_POOL = "pool's provider and attribute condition"
_GOOGLE = (
    *_all(
        *("google", "StorageLoginExpired", "why the token file is not renewed"),
        "400 invalid_grant: The token has expired",
        "400 invalid_grant: ID Token issued at 1 is stale to sign-in.",
    ),
    *_all(
        *("google", "StorageLoginFailed", _POOL),
        *("400 invalid_grant", "403 unauthorized_client", "403 access_denied", "400 invalid_request"),
        "401 UNAUTHENTICATED",
    ),
    *_all("google", "StorageLoginFailed", "correct the audience in credentials.json", "400 invalid_target"),
    *_all("google", "StorageLoginFailed", "roles/iam.workloadIdentityUser", "403 PERMISSION_DENIED"),
    *_all("google", "StorageLoginFailed", "correct credentials.json", "404 NOT_FOUND"),
    *_all("google", "StorageThrottled", "raise the store's rate limits", "429 RESOURCE_EXHAUSTED"),
)
IDENTITIES = (*_STS, *_POD, *_ENTRA, *_GOOGLE)
