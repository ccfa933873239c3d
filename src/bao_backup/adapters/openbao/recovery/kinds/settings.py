"""The configuration of KV engines and auth methods, which --enable restores before secrets and roles."""

from __future__ import annotations

from typing import Any

from msgspec.structs import replace

from bao_backup.adapters.openbao.recovery.kind import Setting
from bao_backup.adapters.openbao.recovery.session import Session
from bao_backup.core.barrier.mounts import Mount
from bao_backup.core.recovery.item import Item
from bao_backup.core.recovery.plan import Found, Presence
from bao_backup.core.recovery.roles import CERT, is_auth, kind_of
from bao_backup.core.recovery.stored import engine_config


class KvSetting(Setting):
    """The limits of a versioned engine."""

    def decode(self, text: bytes) -> dict[str, Any] | None:
        """The record is a protobuf message."""
        return engine_config(text) if text else {}

    def look(self, item: Item) -> Found:
        """The limits rule all secrets, so they are missing only in an engine that has none."""
        found = super().look(item)
        if found.presence is Presence.MISSING and self._session.list(f"{self._engine}metadata/"):
            note = "the server has none, and they would rule its other secrets, too"
            return replace(found, presence=Presence.DIFFERENT, note=note)
        return found


def setting_of(session: Session, mount: Mount) -> Setting | None:
    """The configuration of this mount at the server. None if it has none that is known."""
    engine, kind = mount.full_path, kind_of(mount.type) if is_auth(mount) else ""
    if mount.is_kv and mount.version == 2:
        return KvSetting(session, engine, "config")
    if kind == "kubernetes":
        renamed = {"host": "kubernetes_host", "ca_cert": "kubernetes_ca_cert"}
        return Setting(session, engine, "config", renamed=renamed, hidden=["token_reviewer_jwt"])
    if kind == "jwt":
        return Setting(session, engine, "config", hidden=["oidc_client_secret", "provider_config"])
    return Setting(session, engine, "config") if kind == CERT else None
