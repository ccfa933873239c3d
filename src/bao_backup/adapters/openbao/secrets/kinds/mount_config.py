"""The configuration of KV engines and auth methods, which --enable restores before secrets and roles."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from msgspec.structs import replace

from bao_backup.adapters.openbao.secrets.kind import Setting
from bao_backup.adapters.openbao.secrets.session import Session
from bao_backup.adapters.openbao.secrets.write_errors import Reason
from bao_backup.core.barrier.mounts import Mount
from bao_backup.core.secrets.item import Item
from bao_backup.core.secrets.plan import Found, Presence
from bao_backup.core.secrets.roles import CERT, is_auth, kind_of
from bao_backup.core.secrets.stored_items import check_engine_config, engine_config

_REVIEWER = "token_reviewer_jwt"


class KvSetting(Setting):
    """The limits of a versioned engine."""

    whole = False

    def decode(self, text: bytes) -> dict[str, Any] | None:
        """Decode the record, which is a protobuf message."""
        fields = engine_config(text) if text else {}
        if fields:
            check_engine_config(text)
        return fields

    def look(self, item: Item) -> Found:
        """Compare the limits. They apply to all secrets, so they count as missing only in an empty engine."""
        comparison = super().look(item)
        if comparison.presence is Presence.MISSING and self._session.list(f"{self._engine}metadata/"):
            note = "the server has no such settings, and they would also apply to its other secrets"
            return replace(comparison, presence=Presence.DIFFERENT, note=note)
        return comparison


class KubernetesSetting(Setting):
    """The configuration of Kubernetes auth: the cluster that reviews login tokens."""

    def differing(self, item: Item, fields: Mapping[str, Any]) -> list[str]:
        """Return the changed fields. Newer servers also report whether a reviewer JWT is set."""
        backup_has_jwt = bool(item.data.get(_REVIEWER))
        changed = super().differing(item, fields)
        if fields.get(f"{_REVIEWER}_set", backup_has_jwt) != backup_has_jwt:
            changed.append(_REVIEWER)
        return changed


class JwtSetting(Setting):
    """The configuration of JWT and OIDC auth. The server contacts the provider before storing it."""

    reasons = tuple(
        Reason(
            f"error checking {label}",
            f"the server cannot fetch its {field}; try again when that URL responds",
        )
        for label, field in (("oidc discovery URL", "oidc_discovery_url"), ("jwks URL", "jwks_url"))
    )


class CertSetting(Setting):
    """The configuration of cert auth. The options that only Vault has are not restrictions."""

    whole = False
    defaults: Mapping[str, Any] = {"role_cache_size": 200}


def setting_of(session: Session, mount: Mount, engine: str = "") -> Setting | None:
    """Return the part that restores a mount's configuration, if any. `engine` overrides the mount's path."""
    engine = engine or mount.full_path
    auth_type = kind_of(mount.type) if is_auth(mount) else ""
    if mount.is_kv and mount.version == 2:
        return KvSetting(session, engine, "config")
    if auth_type == "kubernetes":
        renamed = {"host": "kubernetes_host", "ca_cert": "kubernetes_ca_cert"}
        return KubernetesSetting(session, engine, "config", renamed=renamed, hidden=[_REVIEWER])
    if auth_type == "jwt":
        return JwtSetting(session, engine, "config", hidden=["oidc_client_secret", "provider_config"])
    return CertSetting(session, engine, "config") if auth_type == CERT else None
