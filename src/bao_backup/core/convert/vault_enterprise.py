"""Converts Vault Enterprise's automated snapshots, as read from `sys/storage/raft/snapshot-auto/config/NAME`.

Source: HashiCorp's API documentation, "/sys/storage/raft/snapshot-auto", Vault 1.21.
"""

from collections.abc import Callable
from typing import Any

from bao_backup.core.convert.conversion import (
    FIXED_NAMES_REASON,
    TARGET_FIELD,
    Conversion,
    SecretValue,
    interval_schedule,
)
from bao_backup.core.convert.settings import Settings
from bao_backup.core.convert.targets import TargetNames, bucket_target, folder_target, placeholder_target
from bao_backup.core.storage.providers import Provider

_DEFAULT_INTERVAL_SECONDS = 24 * 3600
_S3 = TargetNames(
    Provider.S3,
    {
        "bucket": "aws_s3_bucket",
        "region": "aws_s3_region",
        "endpoint": "aws_s3_endpoint",
        "pathPrefix": "path_prefix",
    },
    {
        "accessKeyId": "aws_access_key_id",
        "secretAccessKey": "aws_secret_access_key",
        "sessionToken": "aws_session_token",
    },
    {
        "usePathStyle": ("aws_s3_force_path_style", True),
        "s3.sse": ("aws_s3_server_side_encryption", "AES256"),
    },
    no_tls="aws_s3_disable_tls",
)
_AZURE = TargetNames(
    Provider.AZURE,
    {
        "bucket": "azure_container_name",
        "azure.storageAccount": "azure_account_name",
        "endpoint": "azure_endpoint",
        "pathPrefix": "path_prefix",
    },
    {"accountKey": "azure_account_key"},
)
_GOOGLE = TargetNames(
    Provider.GCS,
    {"bucket": "google_gcs_bucket", "endpoint": "google_endpoint", "pathPrefix": "path_prefix"},
    {"credentials.json": "google_service_account_key"},
    no_tls="google_disable_tls",
)


def convert_vault_enterprise(conversion: Conversion, settings: Settings, name: str) -> None:
    """Convert a Vault Enterprise snapshot configuration, and add the document to `conversion`.

    `name` is the cluster's name. Vault took these snapshots itself, so the configuration has no server
    address and no login. The document refers to a token that the user must create.
    """
    build = _TARGET_BUILDERS.get(settings.text("storage_type"))
    if build is None:
        target = placeholder_target(
            conversion, f"storage_type: expected one of {', '.join(_TARGET_BUILDERS)}"
        )
    else:
        target = build(conversion, settings, f"{name}-store")
    token_secret_name = f"{name}-token"
    conversion.note(
        f"spec.backup.tokenSecretRef: Vault needed no login; create a token with the policy of"
        f" `bao-backup policy server`, and store it in the Secret {token_secret_name}",
        "spec.backup.tokenSecretRef",
    )
    conversion.drop(settings, "file_prefix", why=FIXED_NAMES_REASON)
    conversion.drop(
        settings, "autoload_enabled", why="`bao-backup secrets` reads individual secrets from a backup"
    )
    conversion.add_document(
        name,
        conversion.choose_addresses(()),
        {"tokenSecretRef": conversion.add_secret(token_secret_name, {"token": SecretValue()})},
        target,
        schedule=interval_schedule(settings.seconds("interval", _DEFAULT_INTERVAL_SECONDS)),
        retention={"maxCount": settings.count("retain", 1)},
    )
    settings.ignore("name")
    conversion.drop_unread(settings)


def _local_target(conversion: Conversion, settings: Settings, _: str) -> dict[str, Any]:
    why = "there is no size limit; spec.backup.retention limits the number of backups"
    conversion.drop(settings, "local_max_space", why=why)
    return folder_target(conversion, settings, "path_prefix")


def _s3_target(conversion: Conversion, settings: Settings, secret_name: str) -> dict[str, Any]:
    target = bucket_target(conversion, settings, _S3, secret_name)
    key = settings.text("aws_s3_kms_key")
    if settings.flag("aws_s3_enable_kms"):
        target["s3"] = {"sse": "aws:kms"}
        if key:
            target["s3"]["kmsKeyId"] = key
    return target


def _gcs_target(conversion: Conversion, settings: Settings, secret_name: str) -> dict[str, Any]:
    return bucket_target(conversion, settings, _GOOGLE, secret_name)


def _azure_target(conversion: Conversion, settings: Settings, secret_name: str) -> dict[str, Any]:
    target = bucket_target(conversion, settings, _AZURE, secret_name)
    if (
        settings.text("azure_blob_environment").lower() not in ("", "azurepubliccloud")
        and "endpoint" not in target
    ):
        why = f"{settings.full_path('azure_blob_environment')}: the account is not in the public cloud"
        target["endpoint"] = conversion.fill_in(why, f"{TARGET_FIELD}.endpoint")
    why = "runs use the identity of their machine or pod, or AZURE_CLIENT_ID"
    if settings.text("azure_auth_mode") not in ("", "shared"):
        conversion.drop(settings, "azure_auth_mode", why=why)
    conversion.drop(settings, "azure_client_id", why=why)
    return target


_TARGET_BUILDERS: dict[str, Callable[[Conversion, Settings, str], dict[str, Any]]] = {
    "local": _local_target,
    "aws-s3": _s3_target,
    "google-gcs": _gcs_target,
    "azure-blob": _azure_target,
}
