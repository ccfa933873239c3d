"""Parses the records of quotas (`vault/quotas`), which a server deletes with their mount or namespace."""

from typing import NamedTuple

from bao_backup.core.secrets.fields import is_set
from bao_backup.core.secrets.item import Item, Stage
from bao_backup.core.secrets.kv import parse_json_object

#: The path of quotas in storage and in the API, always in the root namespace.
QUOTAS = "sys/quotas/"
_DURATION_FIELDS = ("interval", "block_interval")
_STORAGE_ONLY_FIELDS = ("id", "type", "name", "namespace_path", "mount_path", "path_suffix")
_NANOSECONDS_PER_SECOND = 10**9


class Quota(NamedTuple):
    """A rate limit, or a lease count of Vault Enterprise."""

    #: The path of its mount or namespace.
    scope: str
    #: Its name is its path in the API.
    item: Item


def read_quota(path: str, plaintext: bytes) -> Quota | None:
    """Parse a quota record. Return None for any other record, and for a server-wide quota."""
    record = parse_json_object(plaintext) or {}
    namespace = record.get("namespace_path") or ""
    suffix = record.get("path_suffix") or ""
    scope = ("" if namespace == "root" else namespace) + (record.get("mount_path") or "")
    if not scope:
        return None
    fields = {
        name: value for name, value in record.items() if name not in _STORAGE_ONLY_FIELDS and is_set(value)
    }
    fields |= {name: fields[name] // _NANOSECONDS_PER_SECOND for name in _DURATION_FIELDS if name in fields}
    # A quota that would slow down or block the restore's own requests comes last.
    limits_only_logins = record.get("role") or ("auth/" in scope and suffix.startswith("login"))
    item = Item(
        path,
        fields | {"path": scope + suffix},
        note=f"the quota on {scope}{suffix}",
        stage=Stage.DEPENDENCY if limits_only_logins else Stage.LAST,
        blocks=False,
    )
    return Quota(scope, item)
