"""Translates the enum fields of a transit key's record between Vault and OpenBao.

`transit/restore` validates none of them: a server interprets each number by its own table. The tables come
from `sdk/helper/keysutil/policy.go` in each product.
"""

from collections.abc import Mapping
from datetime import datetime

import msgspec

from bao_backup.core.products import OPENBAO, VAULT
from bao_backup.core.snapshot.inventory import version_sort_key

_COMMON_TYPES = (
    "aes256-gcm96",
    "ecdsa-p256",
    "ed25519",
    "rsa-2048",
    "rsa-4096",
    "chacha20-poly1305",
    "ecdsa-p384",
    "ecdsa-p521",
    "aes128-gcm96",
    "rsa-3072",
)
_ENTERPRISE_TYPES = (
    "aes128-cmac",
    "aes256-cmac",
    "ml-dsa",
    "hybrid",
    "aes192-cmac",
    "slh-dsa",
    "aes128-cbc",
    "aes256-cbc",
)
MLDSA_TYPES = ("mldsa-44", "mldsa-65", "mldsa-87")
#: Product -> stored number -> name. OpenBao removed `managed_key`, which shifted the later numbers.
KEY_TYPES: Mapping[str, Mapping[int, str]] = {
    VAULT: dict(enumerate((*_COMMON_TYPES, "managed_key", "hmac", *_ENTERPRISE_TYPES))),
    OPENBAO: dict(enumerate((*_COMMON_TYPES, "hmac", "xchacha20-poly1305", *MLDSA_TYPES)))
    | {10000: "external-key"},
}
#: The types that OpenBao has only from this version on. "-0" sorts before each of its previews.
_MIN_OPENBAO_VERSIONS = dict.fromkeys((*MLDSA_TYPES, "external-key"), "2.7.0-0")
#: Both products number these alike.
KDFS = {0: "hmac-sha256-counter", 1: "hkdf_sha256"}
#: -1 and 0 leave the choice to another field. OpenBao refuses to use the versions before the current one.
_LEGACY_CONVERGENT_VERSIONS = {1, 2}
_KNOWN_CONVERGENT_VERSIONS = {-1, 0, 1, 2, 3}


class KeyVersion(msgspec.Struct):
    """The fields of a key version that a restore checks."""

    time: datetime
    creation_time: int
    hmac_key: bytes | None = None
    convergent_version: int = 0

    @property
    def created(self) -> int:
        """The creation time, in seconds since 1970. Old versions have only `creation_time`."""
        return self.creation_time or int(self.time.timestamp())


class KeyRecord(msgspec.Struct):
    """The fields of a key's record that a restore checks. Servers call this record the key's policy."""

    type: int
    keys: dict[int, KeyVersion]
    latest_version: int
    archive_version: int
    min_available_version: int = 0
    auto_rotate_period: int = 0
    key_size: int = 0
    derived: bool = False
    kdf: int = 0
    convergent_encryption: bool = False
    convergent_version: int = 0
    #: Only OpenBao stores it.
    soft_deleted: bool | None = None

    @property
    def product(self) -> str:
        """The product that wrote this record: OpenBao or Vault.

        After an in-place migration from Vault, OpenBao's storage contains records of both products.
        """
        if self.soft_deleted is not None:
            return OPENBAO
        # OpenBao's first versions did not store `soft_deleted`. But only an HMAC key has a size, and HMAC is
        # type 10 in OpenBao and type 11 in Vault.
        return OPENBAO if (self.type, bool(self.key_size)) in ((10, True), (11, False)) else VAULT

    @property
    def type_name(self) -> str:
        """The API's name of the key type. Empty for an unknown number."""
        return KEY_TYPES[self.product].get(self.type, "")

    @property
    def convergent_versions(self) -> set[int]:
        """The convergent encryption schemes that the key and its versions use."""
        versions = {self.convergent_version, *(version.convergent_version for version in self.keys.values())}
        return versions if self.convergent_encryption else set()


def describe_unknown_enum(key: KeyRecord) -> str:
    """Describe the first field with an unknown number, such as "key type 99". Return "" if there is none."""
    if not key.type_name:
        return f"{key.product}'s key type {key.type}"
    if key.derived and key.kdf not in KDFS:
        return f"key derivation function {key.kdf}"
    unknown = key.convergent_versions - _KNOWN_CONVERGENT_VERSIONS
    return f"version {max(unknown)} of convergent encryption" if unknown else ""


def is_portable(key: KeyRecord) -> bool:
    """Return whether every server accepts the record unchanged."""
    old_scheme = key.convergent_versions & _LEGACY_CONVERGENT_VERSIONS
    return key.type_name in _COMMON_TYPES and not (key.soft_deleted or old_scheme)


def unsupported_reason(key: KeyRecord, product: str, version: str) -> str:
    """Return why a server would reject or misinterpret the key, or "" if it supports it."""
    name = key.type_name
    server = f"{product} {version}".strip()
    if not product:
        return (
            f"Vault and OpenBao store {name} keys differently, and sys/health does not show which product "
            "this server is"
        )
    too_old = product == OPENBAO and version_sort_key(version) < version_sort_key(
        _MIN_OPENBAO_VERSIONS.get(name, "")
    )
    if name not in KEY_TYPES[product].values() or too_old:
        return (
            f"{server} does not support keys of type {name}; restore it into a server like the one that made "
            "the backup"
        )
    if name in ("managed_key", *_ENTERPRISE_TYPES) and "+ent" not in version:
        return f"only Vault Enterprise supports keys of type {name}; restore it there"
    if key.soft_deleted and product == VAULT:
        return "the key is soft-deleted, but Vault would let clients use it; restore it into OpenBao"
    if product == OPENBAO and key.product != OPENBAO:
        legacy = key.convergent_versions & _LEGACY_CONVERGENT_VERSIONS
        if legacy:
            return (
                f"OpenBao rejects version {min(legacy)} of convergent encryption; restore the key into Vault"
            )
    return ""


def type_number(name: str, product: str) -> int:
    """Return the number under which `product` stores a key type that it supports."""
    return next(number for number, type_name in KEY_TYPES[product].items() if type_name == name)
