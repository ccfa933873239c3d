"""Groups records other than secrets, policies, keys and roles into areas, such as an auth method's users.

bao-backup can only detect whether an area changed. Records that a server rewrites on its own, or during
ordinary use, belong to no area. Every record that is not listed here gets a fallback area, so changes to
unknown records are never missed.
"""

from collections.abc import Callable, Iterable, Mapping
from typing import NamedTuple

import msgspec

from bao_backup.core.barrier.mounts import Mount
from bao_backup.core.secrets.kv import parse_json_object
from bao_backup.core.secrets.snappy import decompress_snappy
from bao_backup.core.snapshot.protobuf import Fields, NotProtobufError, bytes_field, read_message


class Member(NamedTuple):
    """One object in an area, without its volatile fields."""

    content: bytes
    #: Whether a login created it. If so, only its removal counts as a change.
    from_login: bool = False


def _as_single_member(plaintext: bytes) -> Iterable[Member]:
    return [Member(plaintext)]


class Area(NamedTuple):
    """Records that are compared only as a whole."""

    #: The API path, relative to the mount, or to the namespace if the area has no mount.
    path: str
    #: Such as "the groups".
    title: str
    members: Callable[[bytes], Iterable[Member]] = _as_single_member


def is_from_login(entity: Fields) -> bool:
    """Return whether a login created an entity, and nobody has configured it since.

    Such an entity has a generated name, at most one alias, and no field that an administrator would have set.

    Protobuf: Entity {3: name, 4: metadata, 8: policies, 10: MFA, 11: disabled}, Alias {12: custom metadata}.
    """
    aliases = _read_aliases(entity)
    configured = entity.keys() & {4, 7, 8, 10, 11} or any(12 in alias for alias in aliases)
    # The alias of a local auth method is not in its entity.
    return len(aliases) <= 1 and bytes_field(entity, 3).startswith(b"entity_") and not configured


def _read_aliases(message: Fields) -> list[Fields]:
    return [read_message(alias) for alias in message.get(1, []) if isinstance(alias, bytes)]


def _parse_entities(plaintext: bytes) -> Iterable[Member]:
    """Yield one member for each entity in a bucket, which is a record that holds many entities.

    Protobuf: Entity {1: aliases, 6: last update}.
    """
    for entity in read_bucket(plaintext):
        aliases = sorted(map(_normalize_alias, _read_aliases(entity)))
        yield Member(b"".join([_serialize_without(entity, 1, 6), *aliases]), is_from_login(entity))


def _parse_local_aliases(plaintext: bytes) -> Iterable[Member]:
    """Yield the aliases of local auth methods in a bucket.

    They are stored separately from their entities, as the protobuf message {1: aliases}.
    """
    for item in read_bucket(plaintext):
        for alias in _read_aliases(item):
            yield Member(_normalize_alias(alias), from_login=12 not in alias)


def _normalize_alias(alias: Fields) -> bytes:
    """Serialize an alias without its volatile fields.

    Protobuf: Alias {3, 5: type and path of its mount, 6: the last login's metadata, 9: last update, 12:
    custom metadata}.
    """
    return _serialize_without(alias, 3, 5, 6, 9)


def _parse_groups(plaintext: bytes) -> Iterable[Member]:
    """Yield the groups in a bucket, ignoring the members of external groups, which logins update.

    Protobuf: Group {5: entities, 8: last update, 9: revision, 11: alias, 12: type}.
    """
    for group in read_bucket(plaintext):
        login_fields = (5,) if bytes_field(group, 12) == b"external" else ()
        yield Member(
            _serialize_without(group, 8, 9, 11, *login_fields)
            + _normalize_alias(read_message(bytes_field(group, 11)))
        )


def read_bucket(plaintext: bytes) -> list[Fields]:
    """Decompress a `helper/storagepacker` bucket and return the messages in it.

    Protobuf: Bucket {2: Item {2: Any {2: the message}}}.
    """
    messages = []
    for item in read_message(decompress_snappy(plaintext)).get(2, []):
        if isinstance(item, bytes):
            wrapper = read_message(bytes_field(read_message(item), 2))
            messages.append(read_message(bytes_field(wrapper, 2)))
    return messages


def _serialize_without(fields: Fields, *excluded: int) -> bytes:
    """Serialize a protobuf message for comparison, without the fields whose numbers are in `excluded`.

    Fields and repeated values are sorted, because Go writes the entries of a map in random order.
    """
    kept = {number: sorted(map(repr, values)) for number, values in fields.items() if number not in excluded}
    return repr(sorted(kept.items())).encode()


def _parse_oidc_key(plaintext: bytes) -> Iterable[Member]:
    """Return the settings of an OIDC key, without the fields that automatic rotation changes."""
    if (fields := parse_json_object(plaintext)) is None:
        return _as_single_member(plaintext)
    rotated = ("key_ring", "signing_key", "next_signing_key", "next_rotation")
    return _as_single_member(
        msgspec.json.encode({name: fields[name] for name in fields if name not in rotated})
    )


def parse_members(area: Area, plaintext: bytes) -> list[Member]:
    """Split a decrypted record into members. A record in an unknown format counts as one member."""
    try:
        return list(area.members(plaintext))
    except NotProtobufError:
        return [Member(plaintext)]


#: Storage path prefix -> its area, or None if the records are ignored. The first match wins.
_AreaTable = Mapping[str, Area | None]

_CONFIG = Area("config", "the configuration")
_MFA = Area("identity/mfa/", "the MFA methods and rules")
_OIDC = Area("oidc/", "the OIDC keys, roles, clients and providers")
_COMMON_MOUNT_AREAS: _AreaTable = {"salt": None, "wal/": None, "config": _CONFIG}
_ENGINE_AREAS: Mapping[str, _AreaTable] = {
    "identity": {
        "packer/buckets/": Area("entity/", "the entities and their aliases", _parse_entities),
        "packer/local-aliases/": Area(
            "entity-alias/", "the aliases of local auth methods", _parse_local_aliases
        ),
        "packer/group/": Area("group/", "the groups", _parse_groups),
        "oidc_tokens/public_keys/": None,
        "oidc_tokens/named_keys/": _OIDC._replace(members=_parse_oidc_key),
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
_AUTH_METHOD_AREAS: Mapping[str, _AreaTable] = {
    "approle": dict.fromkeys(("accessor", "secret_id", "role_id/")),
    "aws": {"whitelist/identity/": None},
    "cert": {"crls/": Area("crls/", "the revocation lists")},
    **{kind: {"user/": Area("users/", "the users")} for kind in ("userpass", "ldap", "radius", "okta")},
}
#: The keys of the barrier and the seal, the state of the cluster, and the tables that are compared by entry.
_IGNORED_CORE_PREFIXES = (
    "keyring canary-keyring master root-key shamir-kek hsm/ seal- recovery- unseal-keys-backup upgrade/ "
    "index-header-hmac-key wrapping/ leader/ lock initialize-lock migration cluster/ raft/tls versions/ "
    "raft/autopilot/state login/ mounts local-mounts auth local-auth audit local-audit namespaces/"
)
_NAMESPACE_AREAS: _AreaTable = {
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
    **dict.fromkeys(f"core/{name}" for name in _IGNORED_CORE_PREFIXES.split()),
    # Salts of audit devices, Raft's own records, and what a disabled mount has not yet deleted.
    **dict.fromkeys(("audit/", "autopilot/", "raftchunking/", "logical/", "auth/")),
}
#: Records that every namespace starts with. They may change, but no user created them.
BUILT_IN_RECORDS = (
    "oidc_provider/assignment/allow_all",
    "oidc_provider/provider/default",
    "oidc_tokens/named_keys/default",
    "sys/quotas/default_rate_limit_exempt_paths_toggle",
)


def area_in_mount(mount: Mount, name: str) -> Area | None:
    """Return the area that a record of a mount belongs to, or None if changes to the record are ignored.

    `name` is the record's storage path, relative to `mount.folder`. Use this only for records that are not
    compared individually, as secrets and roles are.
    """
    if mount.is_kv:
        return _CONFIG if name == "config" else None
    tables = _AUTH_METHOD_AREAS if mount.path.startswith("auth/") else _ENGINE_AREAS
    for table in (tables.get(mount.type, {}), _COMMON_MOUNT_AREAS):
        for prefix, area in table.items():
            if name.startswith(prefix):
                return area
    return Area("", f"the records of this {mount.type} mount")


def area_in_namespace(name: str) -> Area | None:
    """Return the area of a record outside all mounts, or None if changes to the record are ignored.

    `name` is the record's storage path, relative to its namespace. Unknown records are grouped by folder.
    """
    for prefix, area in _NAMESPACE_AREAS.items():
        if name.startswith(prefix):
            return area
    depth = 2 if name.startswith(("sys/", "core/")) else 1
    folder = "/".join(name.split("/")[:depth])
    return Area(f"sys/raw/{folder}", "records of an unknown kind")
