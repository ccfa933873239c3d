"""The permissions of a run in an S3 bucket, as an IAM policy for AWS or MinIO.

Sources: AWS Service Authorization Reference, "Actions, resources, and condition keys for Amazon S3";
Amazon S3 User Guide, "Multipart upload API and permissions"; AWS KMS Developer Guide, "Condition keys".
Tests on MinIO remove each action in turn, to show that it is needed.
"""

import re
from collections.abc import Callable, Iterable
from typing import Any
from urllib.parse import urlsplit

from bao_backup.core.policies.request import Operation, Permissions, PolicyRequest, required_permissions
from bao_backup.core.storage.providers.s3 import DEFAULT_REGION

POLICY_VERSION = "2012-10-17"
#: With this annotation of a ServiceAccount, EKS gives its pods a token for the role.
IRSA_ANNOTATION = "eks.amazonaws.com/role-arn"
#: A region name's prefix -> the name and domain of its partition.
_PARTITIONS = {
    "cn-": ("aws-cn", "amazonaws.com.cn"),
    "eusc-": ("aws-eusc", "amazonaws.eu"),
    "us-gov-": ("aws-us-gov", "amazonaws.com"),
    "": ("aws", "amazonaws.com"),
}
#: Characters that a policy cannot contain (IAM API Reference, the pattern of PolicyDocument), and those that
#: must be escaped (IAM User Guide, "IAM policy elements: variables").
_UNSUPPORTED_CHARACTERS = re.compile(r"[^\x20-\xff]")
_SPECIAL_CHARACTERS = re.compile(r"[*?$]")
#: The actions on single objects. Setting a lock also requires reading it: the bucket's default may be longer.
_ACTIONS: Permissions = {
    "s3:PutObject": {Operation.UPLOAD, Operation.WRITE},
    "s3:GetObject": {Operation.READ},
    "s3:DeleteObject": {Operation.DELETE},
    "s3:AbortMultipartUpload": {Operation.UPLOAD},
    "s3:ListMultipartUploadParts": {Operation.UPLOAD},
    "s3:GetObjectTagging": {Operation.TAG},
    "s3:PutObjectTagging": {Operation.TAG},
    "s3:PutObjectRetention": {Operation.LOCK},
    "s3:GetObjectRetention": {Operation.LOCK, Operation.READ_LOCK},
    "s3:GetObjectLegalHold": {Operation.READ_LOCK},
}
#: Decrypt is also needed for multipart uploads: S3 reads the parts when it completes the upload.
_KMS_ACTIONS: Permissions = {
    "kms:GenerateDataKey": {Operation.UPLOAD, Operation.WRITE},
    "kms:Decrypt": {Operation.READ, Operation.UPLOAD},
}
#: For `check` and `pin`, which read the bucket's settings with the credentials of backups.
_SETTINGS_ACTIONS = (
    "s3:GetBucketVersioning",
    "s3:GetBucketObjectLockConfiguration",
    "s3:GetLifecycleConfiguration",
    "s3:GetEncryptionConfiguration",
)

Statement = dict[str, Any]


def is_amazon(request: PolicyRequest) -> bool:
    """Return whether the target is Amazon S3 rather than an S3-compatible store."""
    host = urlsplit(request.target.endpoint).hostname or ""
    return not host or host.endswith(tuple(f".{domain}" for _, domain in _PARTITIONS.values()))


def role_arn(request: PolicyRequest) -> str:
    """Return the role that runs assume by web identity, from the target or the IRSA annotation, or ""."""
    return request.target.role_arn or request.annotations.get(IRSA_ANNOTATION, "")


def arn_partition(request: PolicyRequest) -> str:
    """Return the AWS partition for ARNs, from the role if there is one, or else from the region."""
    parts = role_arn(request).split(":")
    if len(parts) > 2 and parts[0] == "arn" and parts[1].startswith("aws"):
        return parts[1]
    return find_partition(request.target.region)[0]


def find_partition(region: str) -> tuple[str, str]:
    """Return the name and the domain of a region's partition."""
    return next(
        name_and_domain for prefix, name_and_domain in _PARTITIONS.items() if region.startswith(prefix)
    )


def aws_policy(request: PolicyRequest) -> dict[str, Any]:
    """Build the least-privilege IAM policy for the runs' role or user on AWS."""
    statements = _bucket_statements(request, f"arn:{arn_partition(request)}:s3:::", _escape_for_aws)
    return _policy_document([*statements, *_kms_statements(request)])


def minio_policy(request: PolicyRequest) -> dict[str, Any]:
    """Build the least-privilege policy for MinIO. With a role, it only admits this ServiceAccount's tokens.

    MinIO manages access to its KMS separately.
    """
    statements = _bucket_statements(request, "arn:aws:s3:::", lambda text: text)
    if request.target.role_arn:
        for statement in statements:
            condition = statement.setdefault("Condition", {})
            condition["StringEquals"] = {"jwt:sub": request.token_subject}
    return _policy_document(statements)


def _bucket_statements(
    request: PolicyRequest, arn_prefix: str, escape: Callable[[str], str]
) -> list[Statement]:
    """Build the IAM statements for the objects below the cluster's prefix, and for their bucket.

    `arn_prefix` precedes the bucket's name in ARNs. `escape` escapes the cluster's prefix for a policy.
    """
    bucket_arn = f"{arn_prefix}{request.target.bucket}"
    prefix = escape(request.prefix)
    operations = request.operations
    statements = [
        _allow_statement(
            "Backups", required_permissions(_ACTIONS, operations.unrestricted), f"{bucket_arn}/{prefix}/*"
        )
    ]
    if operations.restricted:
        writable_arns = [f"{bucket_arn}/{prefix}/{pattern}" for pattern in operations.restricted_patterns]
        statements.append(
            _allow_statement(
                "Receipts", required_permissions(_ACTIONS, operations.restricted), *writable_arns
            )
        )
    if operations.deletable_patterns:
        deletable_arns = [f"{bucket_arn}/{prefix}/{pattern}" for pattern in operations.deletable_patterns]
        statements.append(
            _allow_statement("Holds", required_permissions(_ACTIONS, {Operation.DELETE}), *deletable_arns)
        )
    listing = _allow_statement("List", ["s3:ListBucket"], bucket_arn)
    # Amazon also requires this permission, with the key as the prefix, to report a missing key.
    listing["Condition"] = {"StringLike": {"s3:prefix": [f"{prefix}/*"]}}
    statements.append(listing)
    if Operation.UPLOAD in operations.unrestricted:
        # This applies to the whole bucket: MinIO does not honour the permission on a folder.
        statements.append(_allow_statement("Leftovers", ["s3:ListBucketMultipartUploads"], bucket_arn))
        statements.append(_allow_statement("Settings", _SETTINGS_ACTIONS, bucket_arn))
    return statements


def _kms_statements(request: PolicyRequest) -> Iterable[Statement]:
    """Yield the statement for a customer managed KMS key, if any. Amazon's own key for S3 needs none."""
    key = request.target.kms_key
    if not key:
        return
    # us-east-1 may be only the default, which a region in the credentials overrides. Allow any region then.
    region = "*" if request.target.region in {"", DEFAULT_REGION} else request.target.region
    # The service name ends in amazonaws.com in every partition, unlike the endpoint.
    condition: dict[str, Any] = {"StringLike": {"kms:ViaService": f"s3.{region}.amazonaws.com"}}
    resource = f"arn:{arn_partition(request)}:kms:{region}:*:key/{key}"
    if key.startswith("arn:") and ":alias/" not in key:
        resource = key
    elif "alias/" in key:
        alias = key[key.index("alias/") :]
        resource = f"arn:{arn_partition(request)}:kms:{region}:*:key/*"
        condition["ForAnyValue:StringEquals"] = {"kms:ResourceAliases": alias}
    actions = required_permissions(_KMS_ACTIONS, request.operations.all)
    yield _allow_statement("Encryption", actions, resource) | {"Condition": condition}


def _allow_statement(sid: str, actions: Iterable[str], *resources: str) -> Statement:
    resource = list(resources) if len(resources) > 1 else resources[0]
    return {"Sid": sid, "Effect": "Allow", "Action": list(actions), "Resource": resource}


def _policy_document(statements: list[Statement]) -> dict[str, Any]:
    return {"Version": POLICY_VERSION, "Statement": statements}


def _escape_for_aws(text: str) -> str:
    """Escape the text for AWS. A character that no policy can hold becomes a wildcard for one character."""
    return _UNSUPPORTED_CHARACTERS.sub("?", _SPECIAL_CHARACTERS.sub(lambda match: f"${{{match[0]}}}", text))
