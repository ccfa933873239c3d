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
        """The record is a protobuf message."""
        if fields := engine_config(text) if text else {}:
            check_engine_config(text)
        return fields

    def look(self, item: Item) -> Found:
        """The limits rule all secrets, so they are missing only in an engine that has none."""
        found = super().look(item)
        if found.presence is Presence.MISSING and self._session.list(f"{self._engine}metadata/"):
            note = "the server has no such settings, and they would also apply to its other secrets"
            return replace(found, presence=Presence.DIFFERENT, note=note)
        return found


class KubernetesSetting(Setting):
    """The cluster that reviews the tokens of Kubernetes logins."""

    def differing(self, item: Item, fields: Mapping[str, Any]) -> list[str]:
        """Newer servers say whether they have a reviewer's token."""
        wanted = bool(item.data.get(_REVIEWER))
        is_other = fields.get(f"{_REVIEWER}_set", wanted) != wanted
        return super().differing(item, fields) + [_REVIEWER] * is_other


class JwtSetting(Setting):
    """The provider of JWT and OIDC logins. The server asks it before it stores the configuration."""

    reasons = tuple(
        Reason(
            f"error checking {what}", f"the server cannot fetch its {field}; try again when that URL responds"
        )
        for what, field in (("oidc discovery URL", "oidc_discovery_url"), ("jwks URL", "jwks_url"))
    )


class CertSetting(Setting):
    """The options of certificate logins. Those that only Vault has restrict nothing."""

    whole = False
    defaults: Mapping[str, Any] = {"role_cache_size": 200}


def setting_of(session: Session, mount: Mount, engine: str = "") -> Setting | None:
    """The configuration of this mount at the server, or of the like one at `engine`. None if it has none."""
    engine, kind = engine or mount.full_path, kind_of(mount.type) if is_auth(mount) else ""
    if mount.is_kv and mount.version == 2:
        return KvSetting(session, engine, "config")
    if kind == "kubernetes":
        renamed = {"host": "kubernetes_host", "ca_cert": "kubernetes_ca_cert"}
        return KubernetesSetting(session, engine, "config", renamed=renamed, hidden=[_REVIEWER])
    if kind == "jwt":
        return JwtSetting(session, engine, "config", hidden=["oidc_client_secret", "provider_config"])
    return CertSetting(session, engine, "config") if kind == CERT else None
