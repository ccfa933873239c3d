"""Converts `snapshot.json`, the configuration of vault_raft_snapshot_agent (Lucretius).

Source: the agent's README, and the fields that its version 0.3 reads.
"""

from __future__ import annotations

from typing import Any

from bao_backup.core.convert.conversion import (
    NAMES,
    NO_TIMEOUT,
    VERIFIED,
    Conversion,
    every,
    secret_value,
)
from bao_backup.core.convert.settings import Settings
from bao_backup.core.convert.targets import (
    TargetNames,
    bucket_target,
    folder_target,
    join_storages,
    unknown_target,
)
from bao_backup.core.server.auth_methods import AuthMethod
from bao_backup.core.storage.providers import Provider

_HOUR = 3600
_ADDRESS = "https://127.0.0.1:8200"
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
STORAGES = {**{kind: names.texts["bucket"] for kind, names in _BUCKETS.items()}, "local_storage": "path"}


def convert_older_agent(conversion: Conversion, settings: Settings, name: str) -> None:
    """Convert the configuration. Further storages become secondary targets."""
    servers = conversion.servers(settings.texts("addr"), _ADDRESS)
    if servers[0].startswith("https:"):
        conversion.note(f"addr: the agent did not verify its certificate; {VERIFIED}", "spec.connection")
    login = _login(conversion, settings, f"{name}-login")
    sections = {kind: settings.section(kind) for kind in STORAGES}
    kinds = [kind for kind, required_setting in STORAGES.items() if required_setting in sections[kind]]
    interval = settings.seconds("frequency", _HOUR)
    retain = settings.count("retain", 0)
    conversion.drop(settings, "snapshot_timeout", why=NO_TIMEOUT)
    for kind in kinds or [""]:
        document_name = name if len(kinds) <= 1 else f"{name}-{kind.partition('_')[0]}"
        if kind:
            target = _target(conversion, kind, sections[kind], f"{document_name}-store")
        else:
            target = unknown_target(conversion, "the configuration names no storage")
        conversion.add(
            document_name, servers, login, target, schedule=every(interval), retention={"maxCount": retain}
        )
    join_storages(conversion, name, {kind.partition("_")[0]: interval for kind in kinds})
    conversion.drop_unread(settings)


def _login(conversion: Conversion, settings: Settings, secret: str) -> dict[str, Any]:
    """Convert the login: Kubernetes auth if the agent is configured for it, else AppRole."""
    role = settings.text("k8s_auth_role") or settings.text("vault_auth_role")
    mount = settings.text("k8s_auth_path") or settings.text("vault_auth_path")
    if settings.text("vault_auth_method") in ("k8s", "kubernetes"):
        conversion.drop(
            settings, "role_id", "secret_id", "approle", why="the agent uses the Kubernetes auth method"
        )
        fields: dict[str, Any] = {"method": AuthMethod.KUBERNETES.value, "role": role}
    else:
        values = {key: secret_value(settings.text(key)) for key in ("role_id", "secret_id")}
        fields = {"method": AuthMethod.APPROLE.value, "secretRef": conversion.secret(secret, values)}
        mount = settings.text("approle") or mount
    if mount:
        fields["mountPath"] = mount
    return {"auth": fields}


def _target(conversion: Conversion, kind: str, settings: Settings, secret: str) -> dict[str, Any]:
    if kind not in _BUCKETS:
        return folder_target(conversion, settings, "path")
    if kind == "aws_storage":
        conversion.drop(settings, "s3_static_snapshot_name", why=NAMES)
    return bucket_target(conversion, settings, _BUCKETS[kind], secret)
