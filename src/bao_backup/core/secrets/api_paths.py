"""Derives the API paths of keys, CAs, connections and roles from their storage records, offline."""

from __future__ import annotations

from collections.abc import Mapping

from bao_backup.core.barrier.mounts import Mount
from bao_backup.core.secrets.kv import read_data
from bao_backup.core.secrets.roles import CERT, ROLE_FOLDERS, is_auth, kind_of

#: Issuers are stored by ID. The name is inside the record.
_ISSUERS = "config/issuer/"
#: Engine type -> storage folder or path -> its equivalent in the API.
_ENGINES: Mapping[str, Mapping[str, str]] = {
    "transit": {"policy/": "keys/"},
    "ssh": {"config/ca_public_key": "config/ca", _ISSUERS: "issuer/", "roles/": "roles/"},
    "pki": {_ISSUERS: "issuer/", "role/": "roles/"},
    "database": {"config/": "config/", "role/": "roles/", "static-role/": "static-roles/"},
}
_METHODS: Mapping[str, Mapping[str, str]] = {
    kind: {"role/": folder} for kind, folder in ROLE_FOLDERS.items()
} | {CERT: {"cert/": ROLE_FOLDERS[CERT]}}


def named_records(mount: Mount) -> Mapping[str, str]:
    """Map the storage folders and paths of a mount's items to API paths. Empty for unsupported types."""
    return _METHODS.get(kind_of(mount.type), {}) if is_auth(mount) else _ENGINES.get(mount.type, {})


def has_names(mount: Mount) -> bool:
    """Return whether `secrets list`, `history` and `diff` can name the items in a mount."""
    return mount.is_kv or mount.is_policies or bool(named_records(mount))


def named_prefix(mount: Mount, path: bytes) -> str | None:
    """Return the key of `item_prefixes` that matches a storage path, or None if the record is not an item."""
    relative_path = _stored(mount, path)
    prefix = next(
        (candidate for candidate in named_records(mount) if relative_path.startswith(candidate)), None
    )
    # Nested records, such as transit's own key for imports, are not items.
    return None if prefix is None or "/" in relative_path[len(prefix) :] else prefix


def api_name(mount: Mount, prefix: str, path: bytes, text: bytes) -> str:
    """Return the API path of a decrypted record. `prefix` comes from `find_item_prefix`."""
    name = (read_data(text) or {}).get("name") if prefix == _ISSUERS else None
    api_prefix = named_records(mount)[prefix]
    if name and isinstance(name, str):
        return api_prefix + name
    return api_prefix + _stored(mount, path).removeprefix(prefix)


def _stored(mount: Mount, path: bytes) -> str:
    return path[len(mount.engine_folder) :].decode("utf-8", "replace")
