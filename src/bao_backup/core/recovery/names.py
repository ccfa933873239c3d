"""The API's paths of keys, CAs, connections and roles, told from their records without a server."""

from __future__ import annotations

from collections.abc import Mapping

from bao_backup.core.barrier.kv import read_data
from bao_backup.core.barrier.mounts import Mount
from bao_backup.core.recovery.roles import CERT, ROLE_FOLDERS, is_auth, kind_of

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
    """Whether `secrets list` and `history` know what a mount holds."""
    return mount.is_kv or mount.is_policies or bool(named_records(mount))


def api_name(mount: Mount, prefix: str, stored: str, text: bytes) -> str:
    """The path in the API of the opened record at `stored`, which begins with a key of `named_records`."""
    name = (read_data(text) or {}).get("name") if prefix == _ISSUERS else None
    return named_records(mount)[prefix] + (
        name if name and isinstance(name, str) else stored.removeprefix(prefix)
    )
