"""Derives the API paths of keys, CAs, connections and roles from their storage records, offline."""

from collections.abc import Mapping

from bao_backup.core.barrier.mounts import Mount
from bao_backup.core.secrets.kv import parse_json_object
from bao_backup.core.secrets.roles import CERT, ROLE_FOLDERS, canonical_auth_type, is_auth

#: Issuers are stored by ID. The name is inside the record.
_ISSUER_FOLDER = "config/issuer/"
#: Engine type -> storage folder or path -> its equivalent in the API.
_ENGINE_PREFIXES: Mapping[str, Mapping[str, str]] = {
    "transit": {"policy/": "keys/"},
    "ssh": {"config/ca_public_key": "config/ca", _ISSUER_FOLDER: "issuer/", "roles/": "roles/"},
    "pki": {_ISSUER_FOLDER: "issuer/", "role/": "roles/"},
    "database": {"config/": "config/", "role/": "roles/", "static-role/": "static-roles/"},
}
_AUTH_METHOD_PREFIXES: Mapping[str, Mapping[str, str]] = {
    kind: {"role/": folder} for kind, folder in ROLE_FOLDERS.items()
} | {CERT: {"cert/": ROLE_FOLDERS[CERT]}}


def item_prefixes(mount: Mount) -> Mapping[str, str]:
    """Map the storage folders and paths of a mount's items to API paths. Empty for unsupported types."""
    return (
        _AUTH_METHOD_PREFIXES.get(canonical_auth_type(mount.type), {})
        if is_auth(mount)
        else _ENGINE_PREFIXES.get(mount.type, {})
    )


def has_named_items(mount: Mount) -> bool:
    """Return whether `secrets list`, `history` and `diff` can name the items in a mount."""
    return mount.is_kv or mount.is_policies or bool(item_prefixes(mount))


def find_item_prefix(mount: Mount, path: bytes) -> str | None:
    """Return the key of `item_prefixes` that matches a storage path, or None if the record is not an item."""
    relative_path = _relative_path(mount, path)
    prefix = next(
        (candidate for candidate in item_prefixes(mount) if relative_path.startswith(candidate)), None
    )
    # Nested records, such as transit's own key for imports, are not items.
    return None if prefix is None or "/" in relative_path[len(prefix) :] else prefix


def record_api_path(mount: Mount, prefix: str, path: bytes, plaintext: bytes) -> str:
    """Return the API path of a record, relative to its mount, such as "keys/app" for "policy/app".

    `path` is the record's storage path, and `prefix` is the result of `find_item_prefix` for that path. An
    issuer is stored under its ID, so its name, if it has one, is read from `plaintext`.
    """
    name = (parse_json_object(plaintext) or {}).get("name") if prefix == _ISSUER_FOLDER else None
    api_prefix = item_prefixes(mount)[prefix]
    if name and isinstance(name, str):
        return api_prefix + name
    return api_prefix + _relative_path(mount, path).removeprefix(prefix)


def _relative_path(mount: Mount, path: bytes) -> str:
    return path[len(mount.engine_folder) :].decode("utf-8", "replace")
