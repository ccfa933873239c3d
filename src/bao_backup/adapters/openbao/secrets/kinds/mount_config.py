"""The configuration of KV engines and auth methods, which --enable restores before secrets and roles."""

from collections.abc import Mapping
from typing import Any

from msgspec.structs import replace

from bao_backup.adapters.openbao.secrets.engine_parts import ConfigPart
from bao_backup.adapters.openbao.secrets.session import Session
from bao_backup.adapters.openbao.secrets.write_errors import KnownError
from bao_backup.core.barrier.mounts import Mount
from bao_backup.core.secrets.item import Item
from bao_backup.core.secrets.plan import Comparison, Presence
from bao_backup.core.secrets.roles import CERT, canonical_auth_type, is_auth
from bao_backup.core.secrets.stored_items import check_engine_config, parse_engine_config

_REVIEWER_JWT_FIELD = "token_reviewer_jwt"


class KvConfig(ConfigPart):
    """The limits of a versioned engine."""

    all_or_nothing = False

    def decode(self, plaintext: bytes) -> dict[str, Any] | None:
        """Decode the record, which is a protobuf message."""
        fields = parse_engine_config(plaintext) if plaintext else {}
        if fields:
            check_engine_config(plaintext)
        return fields

    def compare(self, item: Item) -> Comparison:
        """Compare the engine's limits, such as `max_versions`, with the server's.

        If the server has only defaults, the limits count as missing only while the engine is empty. Otherwise
        they count as different and need `--overwrite`, because they would also apply to the existing secrets.
        """
        comparison = super().compare(item)
        if comparison.presence is Presence.MISSING and self._session.list(f"{self._engine}metadata/"):
            note = "the server has no such settings, and they would also apply to its other secrets"
            return replace(comparison, presence=Presence.DIFFERENT, note=note)
        return comparison


class KubernetesAuthConfig(ConfigPart):
    """The configuration of Kubernetes auth: the cluster that reviews login tokens."""

    def changed_fields(self, item: Item, fields: Mapping[str, Any]) -> list[str]:
        """Return the names of the fields that differ on the server.

        Servers never return the reviewer JWT, but newer ones report whether it is set. It counts as changed
        if only one side has it.
        """
        backup_has_jwt = bool(item.data.get(_REVIEWER_JWT_FIELD))
        changed = super().changed_fields(item, fields)
        if fields.get(f"{_REVIEWER_JWT_FIELD}_set", backup_has_jwt) != backup_has_jwt:
            changed.append(_REVIEWER_JWT_FIELD)
        return changed


class JwtAuthConfig(ConfigPart):
    """The configuration of JWT and OIDC auth. The server contacts the provider before storing it."""

    known_errors = tuple(
        KnownError(
            f"error checking {label}",
            f"the server cannot fetch its {field}; try again when that URL responds",
        )
        for label, field in (("oidc discovery URL", "oidc_discovery_url"), ("jwks URL", "jwks_url"))
    )


class CertAuthConfig(ConfigPart):
    """The configuration of cert auth. The options that only Vault has are not restrictions."""

    all_or_nothing = False
    defaults: Mapping[str, Any] = {"role_cache_size": 200}


def mount_config_part(session: Session, mount: Mount, engine: str = "") -> ConfigPart | None:
    """Return the part that restores a mount's configuration, if any. `engine` overrides the mount's path."""
    engine = engine or mount.full_path
    auth_type = canonical_auth_type(mount.type) if is_auth(mount) else ""
    if mount.is_kv and mount.version == 2:
        return KvConfig(session, engine, "config")
    if auth_type == "kubernetes":
        renamed = {"host": "kubernetes_host", "ca_cert": "kubernetes_ca_cert"}
        return KubernetesAuthConfig(session, engine, "config", renamed=renamed, hidden=[_REVIEWER_JWT_FIELD])
    if auth_type == "jwt":
        return JwtAuthConfig(session, engine, "config", hidden=["oidc_client_secret", "provider_config"])
    return CertAuthConfig(session, engine, "config") if auth_type == CERT else None
