"""Builds the requests that recreate a namespace, engine or auth method from its stored entry.

Also compares the tuning of an existing mount with the backup's.
"""

from collections.abc import Iterator, Mapping
from typing import Any

from msgspec.structs import replace

from bao_backup.core.barrier.mounts import Mount
from bao_backup.core.secrets.fields import (
    UnknownFieldsError,
    differing_fields,
    reject_unknown_fields,
    unknown_format_item,
)
from bao_backup.core.secrets.item import Item, Stage
from bao_backup.core.secrets.roles import is_auth

#: The stored number of a token type -> its name. 0 is the default.
_TOKEN_TYPES = {1: "service", 2: "batch", 3: "default-service", 4: "default-batch"}
_LOCKOUT = "user_lockout_config"
#: A stored field of the lockout -> its name when it is read by the API.
_LOCKOUT_FIELDS = {
    "lockout_threshold": "user_lockout_threshold",
    "lockout_duration": "user_lockout_duration",
    "lockout_counter_reset": "user_lockout_counter_reset_duration",
    "disable_lockout": "user_lockout_disable",
}
_NEW_AUTH_METHOD_NOTE = "its tokens stay revoked, and it gets a new accessor"
_NANOSECONDS_PER_SECOND = 10**9

TTL_FIELDS = ("default_lease_ttl", "max_lease_ttl")
#: Vault-only tuning fields -> their default values.
_DEFAULTS: Mapping[str, Any] = {"identity_token_key": "default"}
#: Servers take these under another name, and return them as the type.
_TYPE_FIELDS = ("type", "plugin_name")


def mount_item(mount: Mount, entry: Mapping[str, Any]) -> Item:
    """Return the item that enables a mount. Its name is the API path of that request."""
    config = {name: value for name, value in entry["config"].items() if value and name != _LOCKOUT}
    config |= {name: f"{value // _NANOSECONDS_PER_SECOND}s" for name, value in mount.lifetimes}
    if "token_type" in config:
        config["token_type"] = _TOKEN_TYPES.get(config["token_type"], config["token_type"])
    body = {name: value for name, value in entry.items() if value} | {"type": mount.type, "config": config}
    summary = (
        f"enables the {mount.type} {'auth method' if is_auth(mount) else 'engine'} with its original tuning"
    )
    if is_auth(mount):
        caveat = _NEW_AUTH_METHOD_NOTE
    elif mount.is_kv:
        caveat = ""
    else:
        caveat = "earlier leases are not restored"
    note = "; ".join(filter(None, (summary, caveat)))
    return Item(mount_api_path(mount), body, detail=note, stage=Stage.MOUNT, guards=mount.full_path)


def ttl_warnings(mount: Mount, path: str, config: Mapping[str, Any]) -> Iterator[str]:
    """Yield a warning for each lease TTL that differs between the backup's mount and the server's.

    `mount` comes from the backup. `path` and `config` are the path and the tuning of the mount on the server.
    """
    for name, value in mount.lifetimes:
        seconds = value // _NANOSECONDS_PER_SECOND
        if seconds != config.get(name, seconds):
            yield (
                f"warning: {path} lacks the backup's tuning {name}={seconds}s, so what it issues may have a "
                "different lifetime; tune it yourself: a restore never tunes an existing mount"
            )


def lockout_item(mount: Mount, entry: Mapping[str, Any]) -> Item | None:
    """Return the item that sets an auth method's user lockout, or None if it uses the server's default.

    The lockout can only be set by tuning the method after it is enabled.
    """
    stored = entry["config"].get(_LOCKOUT)
    if not stored:
        return None
    path = f"{mount_api_path(mount)}/tune"
    try:
        reject_unknown_fields(stored, _LOCKOUT_FIELDS)
    except UnknownFieldsError as error:
        return replace(unknown_format_item(path, error), stage=Stage.RESTRICTION, guards=mount.full_path)
    fields = {
        api_name: stored[stored_name]
        for stored_name, api_name in _LOCKOUT_FIELDS.items()
        if stored_name in stored
    }
    fields = {
        name: value // _NANOSECONDS_PER_SECOND if name.endswith("duration") else value
        for name, value in fields.items()
    }
    return Item(path, fields, stage=Stage.RESTRICTION, guards=mount.full_path)


def is_configured(config: Mapping[str, Any] | None) -> bool:
    """Return whether somebody has written a mount's `config`. A new LDAP method returns its defaults."""
    return config is not None and (config.get("url"), config.get("userdn")) != ("ldap://127.0.0.1", "")


def mount_api_path(mount: Mount) -> str:
    """Return the API path that enables a mount, including its namespace."""
    return f"{mount.namespace}sys/{'' if is_auth(mount) else 'mounts/'}{mount.path[:-1]}"


def namespace_item(path: str, metadata: Mapping[str, str]) -> Item:
    """Return the item that creates a namespace, such as "team/a/". Parents get an earlier stage."""
    parent, slash, name = path[:-1].rpartition("/")
    note = (
        "creates the namespace; its tokens, token roles, leases, entities, groups and MFA rules are not "
        "restored"
    )
    body = {"custom_metadata": dict(metadata)}
    depth = min(path.count("/"), Stage.MOUNT - 1)
    return Item(f"{parent}{slash}sys/namespaces/{name}", body, note=note, stage=depth, guards=path)


def differing_tuning(request: Mapping[str, Any], entry: Mapping[str, Any]) -> list[str]:
    """Return the sorted names of the request's settings that differ in the server's mount table entry."""
    wanted = _flatten_mount(request)
    wanted |= {name: int(wanted[name].removesuffix("s")) for name in TTL_FIELDS if name in wanted}
    return differing_fields(wanted, _flatten_mount(entry), _DEFAULTS)


def _flatten_mount(mount: Mapping[str, Any]) -> dict[str, Any]:
    """Merge a mount's `config` and `options` into its top-level fields, and drop its type."""
    options = {f"options.{name}": value for name, value in (mount.get("options") or {}).items()}
    fields = {**mount, **(mount.get("config") or {}), **options}
    return {name: value for name, value in fields.items() if name not in (*_TYPE_FIELDS, "config", "options")}
