"""Roles of auth methods: which can be restored, and how their fields are compared and written."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from bao_backup.core.barrier.mounts import Mount
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.secrets.item import Item, same_value
from bao_backup.core.secrets.location import Place, place_of

APPROLE, CERT, ROLE_ID = "approle", "cert", "role_id"
AUTH, CONFIG = "auth/", "config"
#: The type of an auth method -> the folder of its roles in the API.
ROLE_FOLDERS = {APPROLE: "role/", "kubernetes": "role/", "jwt": "role/", CERT: "certs/"}
#: The folders of revocation lists, and of the CEL roles that only OpenBao has.
CRLS, CEL_ROLES = "crls/", "cel/role/"
_OTHER_FOLDERS = {CERT: CRLS, "jwt": CEL_ROLES}
#: Servers return these beside their successors, `token_policies` and so on, if a role was written with them.
_ALIASES = frozenset({"policies", "ttl", "max_ttl", "period", "num_uses", "bound_cidrs", "bound_cidr_list"})
#: Fields that only one product has, and whose default is not empty.
DEFAULTS: Mapping[str, Any] = {"callback_mode": "client", "ocsp_max_retries": 4}
#: A server refuses this field for a role that exists.
_ONLY_AT_CREATION = "local_secret_ids"
_NEVER_RETURNED = "secret ids cannot be restored: no API returns them"
_BROWSE = "bao-backup browse can read anything that the API returns"


def is_auth(mount: Mount) -> bool:
    """Whether it is an auth method."""
    return mount.path.startswith(AUTH)


def kind_of(method: str) -> str:
    """The type of an auth method. "oidc" is another name of "jwt"."""
    return "jwt" if method == "oidc" else method


def names_config(mount: Mount, name: str) -> bool:
    """Whether a path in a mount is the restorable configuration of an auth method."""
    return is_auth(mount) and name == CONFIG and kind_of(mount.type) in ROLE_FOLDERS.keys() - {APPROLE}


def folder_of(mount: Mount, name: str) -> str:
    """The folder of the API that a path in an auth method is in; by default, that of its roles, or ""."""
    other = _OTHER_FOLDERS.get(kind := kind_of(mount.type))
    return other if other and f"{name}/".startswith(other) else ROLE_FOLDERS.get(kind, "")


def select_role(mount: Mount, name: str, *, recursive: bool) -> str:
    """The name in the path's `folder_of`; "" for all of them. Raises ConfigurationError."""
    doing, folder = f"restore {mount.full_path}{name}", folder_of(mount, name)
    if not folder:
        why = (
            f"the auth method is of type {mount.type}; only roles of {', '.join(ROLE_FOLDERS)} can be "
            "restored"
        )
        passwords = "; passwords cannot be restored: no API returns them" if mount.type == "userpass" else ""
        raise ConfigurationError(doing, why + passwords, hint=_BROWSE)
    if name in ("", folder, folder[:-1]):
        if not recursive:
            raise ConfigurationError(doing, "the path is a folder", hint="use --recursive")
        return ""
    if not name.startswith(folder):
        why = f"only the roles of an auth method can be restored, under {mount.full_path}{folder}"
        if other := _OTHER_FOLDERS.get(kind_of(mount.type)):
            why += f", {mount.full_path}{other}"
        why += f", and {mount.full_path}{CONFIG}" if names_config(mount, CONFIG) else ""
        raise ConfigurationError(doing, why, hint=_BROWSE)
    role, _, part = name.removeprefix(folder).partition("/")
    if part:
        why = _NEVER_RETURNED if "secret-id" in part.split("/") else "the path is part of a role"
        raise ConfigurationError(doing, why, hint=f"restore {mount.full_path}{folder}{role}")
    if recursive:
        raise ConfigurationError(doing, "the path is not a folder", hint="remove --recursive")
    return role if folder == CEL_ROLES else role.lower()  # as servers do


def place_of_roles(mount: Mount, role: str, into: str, namespace: str) -> Place:
    """As `place_of`. The place has the auth method's own namespace. Raises ConfigurationError."""
    folder = ROLE_FOLDERS[kind_of(mount.type)]
    place = place_of(mount, folder + role, recursive=not role, into=into, namespace=namespace)
    above, found, _ = f"/{place.folder}".partition(f"/{AUTH}")  # no namespace may have this name
    if not found:
        why = f"a role can only be restored under {AUTH}"
        raise ConfigurationError(f"restore into {into}", why, hint=f"use --into {AUTH}METHOD/{folder}")
    hint = f"enable an auth method of type {mount.type} at that path" if into else place.hint
    return place._replace(namespace=f"{above}/"[1:], name=place.name.lower(), hint=hint)


def beside_original(item: Item, original: str) -> Item:
    """The item for a copy of an AppRole that still exists: two roles cannot share a role id."""
    data = {name: value for name, value in item.data.items() if name != ROLE_ID}
    return Item(item.name, data, note=f"its role id is not restored, because {original} uses it")


def policies_of(role: Mapping[str, Any]) -> set[str] | None:
    """The names of the policies that a role gives its tokens. None if they are computed at each login."""
    if "cel_program" in role or role.get("token_policies_template_claims"):
        return None
    names = {name.strip().lower() for name in role.get("token_policies") or ()}  # as servers do
    return names if role.get("token_no_default_policy") else names | {"default"}


def differing_fields(backup: Mapping[str, Any], server: Mapping[str, Any]) -> list[str]:
    """The sorted names of the fields in which two roles differ. An empty field equals a missing one."""
    names = {*backup, *server} - _ALIASES - (set() if ROLE_ID in backup else {ROLE_ID})
    pairs = (
        (name, backup.get(name, DEFAULTS.get(name)), server.get(name, DEFAULTS.get(name))) for name in names
    )
    return sorted(name for name, ours, theirs in pairs if (ours or theirs) and not same_value(ours, theirs))


def write_warning(backup: Mapping[str, Any], server: Mapping[str, Any] | None) -> str:
    """What a write does not restore. `server` is the role that it replaces, which keeps its secret ids."""
    if server is None:
        return f"{_NEVER_RETURNED}; issue new ones" if backup.get("bind_secret_id") else ""
    if _ONLY_AT_CREATION in differing_fields(backup, server):
        return f"{_ONLY_AT_CREATION} cannot be restored while the role exists"
    return ""


def request_for(backup: Mapping[str, Any], server: Mapping[str, Any] | None) -> dict[str, Any]:
    """The body that makes the server's role the backup's. A server keeps each field that a write omits."""
    body = {name: value for name, value in backup.items() if value is not None}
    if server is not None:
        for name in differing_fields(backup, server):
            if name not in body:
                body[name] = DEFAULTS.get(name, type(server[name])())
        body.pop(_ONLY_AT_CREATION, None)
    return body
