"""Sorts the records that are no secrets, policies, keys or roles into areas, such as the users of a method.

Of an area, bao-backup knows only whether it changed. Records that a server rewrites by itself, or when it is
merely used, belong to none. Any record that is not listed here belongs to one, so nothing unknown is missed.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from typing import NamedTuple

import msgspec

from bao_backup.core.barrier.mounts import Mount
from bao_backup.core.secrets.kv import read_data
from bao_backup.core.secrets.snappy import decompress_snappy
from bao_backup.core.snapshot.protobuf import Fields, NotProtobufError, bytes_field, read_message


class Member(NamedTuple):
    """One thing in an area, without the fields that change by themselves."""

    content: bytes
    #: Whether a login made it. Then only its loss is a change.
    from_login: bool = False


def _whole(text: bytes) -> Iterable[Member]:
    return [Member(text)]


class Area(NamedTuple):
    """Records that are compared only as a whole."""

    #: In the API, below its mount, or below the namespace if it has no mount.
    path: str
    #: Such as "the groups".
    title: str
    members: Callable[[bytes], Iterable[Member]] = _whole


def _entities(text: bytes) -> Iterable[Member]:
    """Entity {1: aliases, 3: name, 4: metadata, 6: last update, 8: policies, 10: MFA, 11: disabled}."""
    for entity in read_bucket(text):
        aliases = [read_message(alias) for alias in entity.get(1, []) if isinstance(alias, bytes)]
        configured = entity.keys() & {4, 7, 8, 10, 11} or any(12 in alias for alias in aliases)
        # The alias of a local auth method is not in its entity.
        from_login = len(aliases) <= 1 and bytes_field(entity, 3).startswith(b"entity_") and not configured
        yield Member(b"".join([_without(entity, 1, 6), *sorted(map(_alias, aliases))]), from_login)


def _local_aliases(text: bytes) -> Iterable[Member]:
    """The aliases of local auth methods are stored apart from their entities: {1: aliases}."""
    for item in read_bucket(text):
        for alias in (read_message(alias) for alias in item.get(1, []) if isinstance(alias, bytes)):
            yield Member(_alias(alias), from_login=12 not in alias)


def _alias(alias: Fields) -> bytes:
    """Alias {3, 5: type and path of its mount, 6: the last login's metadata, 9: last update, 12: custom}."""
    return _without(alias, 3, 5, 6, 9)


def _groups(text: bytes) -> Iterable[Member]:
    """Group {5: entities, 8: last update, 9: revision, 11: alias, 12: type}. Logins fill external ones."""
    for group in read_bucket(text):
        by_login = (5,) if bytes_field(group, 12) == b"external" else ()
        yield Member(_without(group, 8, 9, 11, *by_login) + _alias(read_message(bytes_field(group, 11))))


def read_bucket(text: bytes) -> list[Fields]:
    """Bucket {2: Item {2: Any {2: the message}}} (`helper/storagepacker`)."""
    items = (item for item in read_message(decompress_snappy(text)).get(2, []) if isinstance(item, bytes))
    return [read_message(bytes_field(read_message(bytes_field(read_message(item), 2)), 2)) for item in items]


def _without(fields: Fields, *numbers: int) -> bytes:
    """The other fields, sorted: Go writes maps in any order."""
    kept = {number: sorted(map(repr, values)) for number, values in fields.items() if number not in numbers}
    return repr(sorted(kept.items())).encode()


def _signing_key(text: bytes) -> Iterable[Member]:
    """The settings of an OIDC key, which rotates by itself."""
    if (fields := read_data(text)) is None:
        return _whole(text)
    rotated = ("key_ring", "signing_key", "next_signing_key", "next_rotation")
    return _whole(msgspec.json.encode({name: fields[name] for name in fields if name not in rotated}))


def members_of(area: Area, text: bytes) -> list[Member]:
    """What a decrypted record holds. One of an unknown form counts as a whole."""
    try:
        return list(area.members(text))
    except NotProtobufError:
        return [Member(text)]


#: The beginning of a storage path -> its area, or None if it has none. The first match counts.
_Table = Mapping[str, Area | None]

_CONFIG = Area("config", "the configuration")
_MFA = Area("identity/mfa/", "the MFA methods and rules")
_OIDC = Area("oidc/", "the OIDC keys, roles, clients and providers")
_OF_EVERY_MOUNT: _Table = {"salt": None, "wal/": None, "config": _CONFIG}
_OF_ENGINES: Mapping[str, _Table] = {
    "identity": {
        "packer/buckets/": Area("entity/", "the entities and their aliases", _entities),
        "packer/local-aliases/": Area("entity-alias/", "the aliases of local auth methods", _local_aliases),
        "packer/group/": Area("group/", "the groups", _groups),
        "oidc_tokens/public_keys/": None,
        "oidc_tokens/named_keys/": _OIDC._replace(members=_signing_key),
        "oidc": _OIDC,
        "casesensitivity": None,
    },
    "cubbyhole": {"": None},
    "pki": {
        **dict.fromkeys(("certs/", "cert-metadata/", "crl", "delta-", "unified-", "cross-", "acme/")),
        **dict.fromkeys(("config/auto-tidy-last-run", "config/legacyMigrationBundleLog")),
        "revoked/": Area("certs/revoked", "the revocations"),
        "config/key/": Area("keys", "the keys of issuers"),
        "urls": _CONFIG,
    },
    # A key's archive and a CA's private key change with the item that they belong to.
    "transit": dict.fromkeys(("archive/", "policy/import/")),
    "ssh": dict.fromkeys(("otp/", "config/migrationLog", "config/ca_private_key")),
    **{kind: {"checkout/": None} for kind in ("ldap", "openldap", "ad")},
}
_OF_AUTH_METHODS: Mapping[str, _Table] = {
    "approle": dict.fromkeys(("accessor", "secret_id", "role_id/")),
    "aws": {"whitelist/identity/": None},
    "cert": {"crls/": Area("crls/", "the revocation lists")},
    **{kind: {"user/": Area("users/", "the users")} for kind in ("userpass", "ldap", "radius", "okta")},
}
#: The keys of the barrier and the seal, the state of the cluster, and the tables that are compared by entry.
_OF_CORE = (
    "keyring canary-keyring master root-key shamir-kek hsm/ seal- recovery- unseal-keys-backup upgrade/ "
    "index-header-hmac-key wrapping/ leader/ lock initialize-lock migration cluster/ raft/tls versions/ "
    "raft/autopilot/state login/ mounts local-mounts auth local-auth audit local-audit namespaces/"
)
_OF_NAMESPACE: _Table = {
    "sys/token/roles/": Area("auth/token/roles/", "the token roles"),
    **dict.fromkeys(("sys/token/", "sys/expire/", "sys/counters/", "sys/billing/", "sys/policy/")),
    "pki-certificate-counts": None,
    "sys/login-mfa/": _MFA,
    "sys/mfa/": _MFA,
    "sys/password_policy/": Area("sys/policies/password/", "the password policies"),
    "sys/quotas/": Area("sys/quotas/", "the quotas"),
    "sys/config/cors": Area("sys/config/cors", "the CORS settings"),
    "sys/audited-headers-config/": Area("sys/config/auditing/", "the audited headers"),
    "sys/ui": Area("sys/config/ui/", "the UI settings"),
    "core/plugin-": Area("sys/plugins/", "the registered plugins"),
    "core/raft/autopilot/configuration": Area("sys/storage/raft/autopilot/", "the autopilot settings"),
    **dict.fromkeys(f"core/{name}" for name in _OF_CORE.split()),
    # Salts of audit devices, Raft's own records, and what a disabled mount has not yet deleted.
    **dict.fromkeys(("audit/", "autopilot/", "raftchunking/", "logical/", "auth/")),
}
#: What every namespace starts with. These records may change, but nobody has created them.
PRESET = (
    "oidc_provider/assignment/allow_all",
    "oidc_provider/provider/default",
    "oidc_tokens/named_keys/default",
    "sys/quotas/default_rate_limit_exempt_paths_toggle",
)


def area_in_mount(mount: Mount, name: str) -> Area | None:
    """The area of a record that is no item, by its storage path below the mount's `folder`."""
    if mount.is_kv:
        return _CONFIG if name == "config" else None
    tables = _OF_AUTH_METHODS if mount.path.startswith("auth/") else _OF_ENGINES
    for table in (tables.get(mount.type, {}), _OF_EVERY_MOUNT):
        for prefix, area in table.items():
            if name.startswith(prefix):
                return area
    return Area("", f"the records of this {mount.type} mount")


def area_in_namespace(name: str) -> Area | None:
    """The area of a record outside all mounts, by its storage path below the namespace's folder."""
    for prefix, area in _OF_NAMESPACE.items():
        if name.startswith(prefix):
            return area
    folder = "/".join(name.split("/")[: 2 if name.startswith(("sys/", "core/")) else 1])
    return Area(f"sys/raw/{folder}", "records of an unknown kind")
