"""Roles of auth methods: which can be restored, and how their fields are compared and written."""

from collections.abc import Mapping
from typing import Any

from bao_backup.core import shell
from bao_backup.core.barrier.mounts import Mount
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.secrets.item import Item, same_value
from bao_backup.core.secrets.location import RestoreLocation, resolve_location

APPROLE = "approle"
CERT = "cert"
ROLE_ID = "role_id"
AUTH = "auth/"
CONFIG = "config"
#: The type of an auth method -> the folder of its roles in the API.
ROLE_FOLDERS = {APPROLE: "role/", "kubernetes": "role/", "jwt": "role/", CERT: "certs/"}
#: The folders of revocation lists, and of the CEL roles that only OpenBao has.
CRLS = "crls/"
CEL_ROLES = "cel/role/"
_EXTRA_FOLDERS = {CERT: CRLS, "jwt": CEL_ROLES}
#: Deprecated names that servers return next to `token_policies` and so on, if a role was written with them.
_DEPRECATED_FIELDS = frozenset(
    {"policies", "ttl", "max_ttl", "period", "num_uses", "bound_cidrs", "bound_cidr_list"}
)
#: Fields that only one product has, and whose default is not empty.
DEFAULTS: Mapping[str, Any] = {"callback_mode": "client", "ocsp_max_retries": 4}
#: A server rejects this field when a role is updated.
_CREATE_ONLY_FIELD = "local_secret_ids"
_APPROLE_NOTE = "secret ids cannot be restored: no API returns them"
_BROWSE_HINT = "bao-backup browse can read anything that the API returns"


def is_auth(mount: Mount) -> bool:
    """Return whether a mount is an auth method."""
    return mount.path.startswith(AUTH)


def canonical_auth_type(auth_type: str) -> str:
    """Return the canonical type of an auth method: "oidc" is an alias of "jwt"."""
    return "jwt" if auth_type == "oidc" else auth_type


def is_auth_config(mount: Mount, name: str) -> bool:
    """Return whether a path in a mount is the restorable configuration of an auth method."""
    return (
        is_auth(mount)
        and name == CONFIG
        and canonical_auth_type(mount.type) in ROLE_FOLDERS.keys() - {APPROLE}
    )


def auth_folder(mount: Mount, name: str) -> str:
    """Return the API folder of an auth method that contains the path `name`.

    The default is the folder of its roles, or "" if the method's type is unsupported.
    """
    auth_type = canonical_auth_type(mount.type)
    extra_folder = _EXTRA_FOLDERS.get(auth_type)
    if extra_folder and f"{name}/".startswith(extra_folder):
        return extra_folder
    return ROLE_FOLDERS.get(auth_type, "")


def select_role(mount: Mount, name: str, *, recursive: bool) -> str:
    """Return the name of the role that a path in an auth method selects, such as "web" for "role/web".

    `name` is the path, relative to the auth method. Return "" if it selects a whole folder of roles. Raise
    ConfigurationError if the path cannot be restored, or does not agree with `recursive`.
    """
    doing = f"restore {mount.full_path}{name}"
    folder = auth_folder(mount, name)
    if not folder:
        why = (
            f"the auth method is of type {mount.type}; only roles of {', '.join(ROLE_FOLDERS)} can be "
            "restored"
        )
        passwords = "; passwords cannot be restored: no API returns them" if mount.type == "userpass" else ""
        raise ConfigurationError(doing, why + passwords, hint=_BROWSE_HINT)
    if name in ("", folder, folder[:-1]):
        if not recursive:
            raise ConfigurationError(doing, "the path is a folder", hint="use --recursive")
        return ""
    if not name.startswith(folder):
        why = f"only the roles of an auth method can be restored, under {mount.full_path}{folder}"
        if extra_folder := _EXTRA_FOLDERS.get(canonical_auth_type(mount.type)):
            why += f", {mount.full_path}{extra_folder}"
        if is_auth_config(mount, CONFIG):
            why += f", and {mount.full_path}{CONFIG}"
        raise ConfigurationError(doing, why, hint=_BROWSE_HINT)
    role, _, subpath = name.removeprefix(folder).partition("/")
    if subpath:
        why = _APPROLE_NOTE if "secret-id" in subpath.split("/") else "the path is part of a role"
        raise ConfigurationError(doing, why, hint=f"restore {mount.full_path}{folder}{role}")
    if recursive:
        raise ConfigurationError(doing, "the path is not a folder", hint="remove --recursive")
    return role if folder == CEL_ROLES else role.lower()  # as servers do


def resolve_role_location(mount: Mount, role: str, into: str, namespace: str) -> RestoreLocation:
    """Return the location to restore a role to, or all roles if `role` is empty. Raises ConfigurationError.

    `into` and `namespace` are as for `resolve_location`. The location's namespace is the one that contains
    the auth method.
    """
    folder = ROLE_FOLDERS[canonical_auth_type(mount.type)]
    location = resolve_location(mount, folder + role, recursive=not role, into=into, namespace=namespace)
    prefix, separator, _ = f"/{location.folder}".partition(f"/{AUTH}")  # no namespace may have this name
    if not separator:
        why = f"a role can only be restored under {AUTH}"
        hint = f"use --into {AUTH}METHOD/{shell.quote(folder)}"
        raise ConfigurationError(f"restore into {into}", why, hint=hint)
    hint = f"enable an auth method of type {mount.type} at that path" if into else location.hint
    return location._replace(namespace=f"{prefix}/"[1:], name=location.name.lower(), hint=hint)


def without_role_id(item: Item, original: str) -> Item:
    """Return an AppRole without its role ID, for a restore under a new name.

    Two roles cannot share a role ID. `original` is the path of the role on the server that still uses it.
    """
    data = {name: value for name, value in item.data.items() if name != ROLE_ID}
    return Item(item.name, data, note=f"its role id is not restored, because {original} uses it")


def role_policies(role: Mapping[str, Any]) -> set[str] | None:
    """Return the policy names that a role grants its tokens, or None if they are computed at each login."""
    if "cel_program" in role or role.get("token_policies_template_claims"):
        return None
    names = {name.strip().lower() for name in role.get("token_policies") or ()}  # as servers do
    return names if role.get("token_no_default_policy") else names | {"default"}


def differing_role_fields(backup: Mapping[str, Any], server: Mapping[str, Any]) -> list[str]:
    """Return the sorted names of the fields in which two roles differ. Empty and missing fields are equal."""
    names = {*backup, *server} - _DEPRECATED_FIELDS
    if ROLE_ID not in backup:
        names.discard(ROLE_ID)
    differences = []
    for name in names:
        backup_value = backup.get(name, DEFAULTS.get(name))
        server_value = server.get(name, DEFAULTS.get(name))
        if (backup_value or server_value) and not same_value(backup_value, server_value):
            differences.append(name)
    return sorted(differences)


def role_write_warning(backup: Mapping[str, Any], server: Mapping[str, Any] | None) -> str:
    """Return a warning about what writing a role does not restore, or "".

    `server` is the existing role, if any. An existing role keeps its secret IDs.
    """
    if server is None:
        remedy = "issue new ones, or write an application's own to the role's custom-secret-id"
        return f"{_APPROLE_NOTE}; {remedy}" if backup.get("bind_secret_id") else ""
    if _CREATE_ONLY_FIELD in differing_role_fields(backup, server):
        return f"{_CREATE_ONLY_FIELD} cannot be restored while the role exists"
    return ""


def build_role_body(backup: Mapping[str, Any], server: Mapping[str, Any] | None) -> dict[str, Any]:
    """Build the request body that makes the server's role equal to the backup's.

    A server keeps every field that a write omits, so fields that the backup does not set are reset
    explicitly.
    """
    body = {name: value for name, value in backup.items() if value is not None}
    if server is not None:
        for name in differing_role_fields(backup, server):
            if name not in body:
                body[name] = DEFAULTS.get(name, type(server[name])())
        body.pop(_CREATE_ONLY_FIELD, None)
    return body
