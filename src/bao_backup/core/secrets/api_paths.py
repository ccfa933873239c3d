"""The API's paths of keys, CAs, connections and roles, told from their records without a server."""

from __future__ import annotations

from collections.abc import Mapping

from bao_backup.core.barrier.mounts import Mount
from bao_backup.core.secrets.kv import read_data
from bao_backup.core.secrets.roles import CERT, ROLE_FOLDERS, is_auth, kind_of

#: Issuers are stored by their ids, and have their names in their records.
_ISSUERS = "config/issuer/"
#: The type of an engine -> a storage folder or path -> the same in the API.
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
    """The storage folders and paths of a mount's items -> those of the API. Empty for other types."""
    return _METHODS.get(kind_of(mount.type), {}) if is_auth(mount) else _ENGINES.get(mount.type, {})


def has_names(mount: Mount) -> bool:
    """Whether `secrets list`, `history` and `diff` know what a mount holds."""
    return mount.is_kv or mount.is_policies or bool(named_records(mount))


def named_prefix(mount: Mount, path: bytes) -> str | None:
    """The key of `named_records` that a storage path of the mount is an item of. None for other records."""
    stored = _stored(mount, path)
    prefix = next((each for each in named_records(mount) if stored.startswith(each)), None)
    # Deeper records are no items, such as transit's own key for imports.
    return None if prefix is None or "/" in stored[len(prefix) :] else prefix


def api_name(mount: Mount, prefix: str, path: bytes, text: bytes) -> str:
    """The path in the API of an opened record, given its `named_prefix`."""
    name = (read_data(text) or {}).get("name") if prefix == _ISSUERS else None
    return named_records(mount)[prefix] + (
        name if name and isinstance(name, str) else _stored(mount, path).removeprefix(prefix)
    )


def _stored(mount: Mount, path: bytes) -> str:
    return path[len(mount.engine_folder) :].decode("utf-8", "replace")
