"""Compares a mount at the server with the request that enables it."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from bao_backup.core.recovery.fields import differing_fields

LIFETIMES = ("default_lease_ttl", "max_lease_ttl")
#: Tuning that only Vault knows -> the value that it has while nobody sets it.
_DEFAULTS: Mapping[str, Any] = {"identity_token_key": "default"}
#: Servers take these under another name, and return them as the type.
_ALIASES = ("type", "plugin_name")


def other_tuning(request: Mapping[str, Any], entry: Mapping[str, Any]) -> list[str]:
    """The sorted names of what the request sets, and the server's entry in its table has otherwise."""
    wanted = _flat(request)
    wanted |= {name: int(wanted[name].removesuffix("s")) for name in LIFETIMES if name in wanted}
    return differing_fields(wanted, _flat(entry), _DEFAULTS)


def _flat(mount: Mapping[str, Any]) -> dict[str, Any]:
    options = {f"options.{name}": value for name, value in (mount.get("options") or {}).items()}
    fields = {**mount, **(mount.get("config") or {}), **options}
    return {name: value for name, value in fields.items() if name not in (*_ALIASES, "config", "options")}
