"""Converts `snapshot.json`, the configuration of vault_raft_snapshot_agent (Lucretius).

Source: the agent's README, and the fields that its version 0.3 reads.
"""

from typing import Any

from bao_backup.core.convert.conversion import (
    ALWAYS_VERIFIED_REASON,
    FIXED_NAMES_REASON,
    TIMEOUT_REASON,
    Conversion,
    interval_schedule,
    parse_secret_value,
)
from bao_backup.core.convert.settings import Settings
from bao_backup.core.convert.targets import (
    TargetNames,
    bucket_target,
    folder_target,
    merge_storages,
    placeholder_target,
)
from bao_backup.core.server.auth_methods import AuthMethod
from bao_backup.core.storage.providers import Provider

_DEFAULT_INTERVAL_SECONDS = 3600
_DEFAULT_ADDRESS = "https://127.0.0.1:8200"
#: Section -> the names of its settings. Without a bucket there, the agent ignores it.
_BUCKETS = {
    "aws_storage": TargetNames(
        Provider.S3,
        {
            "bucket": "s3_bucket",
            "region": "s3_region",
            "endpoint": "s3_endpoint",
            "pathPrefix": "s3_key_prefix",
        },
        {"accessKeyId": "access_key_id", "secretAccessKey": "secret_access_key"},
        {"usePathStyle": ("s3_force_path_style", True), "s3.sse": ("s3_server_side_encryption", "AES256")},
    ),
    "azure_storage": TargetNames(
        Provider.AZURE,
        {"bucket": "container_name", "azure.storageAccount": "account_name"},
        {"accountKey": "account_key"},
    ),
    "google_storage": TargetNames(Provider.GCS, {"bucket": "bucket"}),
}
REQUIRED_STORAGE_SETTINGS = {
    **{kind: names.texts["bucket"] for kind, names in _BUCKETS.items()},
    "local_storage": "path",
}


def convert_legacy_agent(conversion: Conversion, settings: Settings, name: str) -> None:
    """Convert a vault_raft_snapshot_agent configuration, and add the result to `conversion`.

    `name` is the cluster's name. Each configured storage is first converted into its own document. These are
    then merged into one document, with a primary target and secondary targets.
    """
    servers = conversion.choose_addresses(settings.texts("addr"), _DEFAULT_ADDRESS)
    if servers[0].startswith("https:"):
        conversion.note(
            f"addr: the agent did not verify its certificate; {ALWAYS_VERIFIED_REASON}", "spec.connection"
        )
    login = _convert_login(conversion, settings, f"{name}-login")
    sections = {kind: settings.section(kind) for kind in REQUIRED_STORAGE_SETTINGS}
    kinds = [
        kind
        for kind, required_setting in REQUIRED_STORAGE_SETTINGS.items()
        if required_setting in sections[kind]
    ]
    interval = settings.seconds("frequency", _DEFAULT_INTERVAL_SECONDS)
    retain = settings.count("retain", 0)
    conversion.drop(settings, "snapshot_timeout", why=TIMEOUT_REASON)
    for kind in kinds or [""]:
        document_name = name if len(kinds) <= 1 else f"{name}-{kind.partition('_')[0]}"
        if kind:
            target = _convert_target(conversion, kind, sections[kind], f"{document_name}-store")
        else:
            target = placeholder_target(conversion, "the configuration names no storage")
        conversion.add_document(
            document_name,
            servers,
            login,
            target,
            schedule=interval_schedule(interval),
            retention={"maxCount": retain},
        )
    merge_storages(conversion, name, {kind.partition("_")[0]: interval for kind in kinds})
    conversion.drop_unread(settings)


def _convert_login(conversion: Conversion, settings: Settings, secret_name: str) -> dict[str, Any]:
    """Convert the login: Kubernetes auth if the agent is configured for it, else AppRole."""
    role = settings.text("k8s_auth_role") or settings.text("vault_auth_role")
    mount = settings.text("k8s_auth_path") or settings.text("vault_auth_path")
    if settings.text("vault_auth_method") in ("k8s", "kubernetes"):
        conversion.drop(
            settings, "role_id", "secret_id", "approle", why="the agent uses the Kubernetes auth method"
        )
        fields: dict[str, Any] = {"method": AuthMethod.KUBERNETES.value, "role": role}
    else:
        values = {key: parse_secret_value(settings.text(key)) for key in ("role_id", "secret_id")}
        fields = {"method": AuthMethod.APPROLE.value, "secretRef": conversion.add_secret(secret_name, values)}
        mount = settings.text("approle") or mount
    if mount:
        fields["mountPath"] = mount
    return {"auth": fields}


def _convert_target(
    conversion: Conversion, kind: str, settings: Settings, secret_name: str
) -> dict[str, Any]:
    if kind not in _BUCKETS:
        return folder_target(conversion, settings, "path")
    if kind == "aws_storage":
        conversion.drop(settings, "s3_static_snapshot_name", why=FIXED_NAMES_REASON)
    return bucket_target(conversion, settings, _BUCKETS[kind], secret_name)
