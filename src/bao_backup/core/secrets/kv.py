"""Secrets of KV engines, from their opened records.

Version 1 stores a secret's JSON at its name. Version 2 stores the metadata of a name below `metadata/`, under
an encrypted name with the clear one inside, and each version below `versions/`, under a digest of salt, name
and number (`types.proto` of the engine).

Where a versioned KV engine stores the metadata of a name.

Each part of the name is encrypted by itself, always to the same text: with a key that is derived from the
parts before it (`EncryptedKeyStorageWrapper` and convergent encryption, version 3, of `sdk/helper/keysutil`).
"""

from __future__ import annotations

import hashlib
import hmac
import string
from base64 import b64encode
from datetime import UTC, datetime, timedelta
from enum import StrEnum
from typing import Any

import msgspec

from bao_backup.core.barrier.aes_gcm import KEY_SIZE, NONCE_SIZE, AesGcm
from bao_backup.core.snapshot.protobuf import (
    Fields,
    NotProtobufError,
    bytes_field,
    number_field,
    read_message,
)
from bao_backup.core.values import Value

METADATA = b"metadata/"
SALT = b"salt"
VERSIONS = b"versions/"
#: The known fields of a secret's metadata. Vault's 11 is its last author; OpenBao's 401 counts the writes.
_METADATA_FIELDS = frozenset({*range(1, 12), 400, 401})
_EPOCH = datetime(1970, 1, 1, tzinfo=UTC)
_NANOSECONDS = 1_000_000_000
#: Keeps fractions as they are written: a float would lose digits.
_FIELDS = msgspec.json.Decoder(dict[str, Any], float_hook=msgspec.Raw)

#: The record with the key of the names. It is stored before the metadata.
NAME_KEYS = b"archive/metadata"
_DIGITS = (string.digits + string.ascii_lowercase + string.ascii_uppercase).encode()


class VersionState(Value, frozen=True, kw_only=True, omit_defaults=False):
    """One version of a secret, without its value. Times are as the server prints them; empty for none."""

    version: int
    created_time: str
    #: A deleted version keeps its value until it is destroyed. In the future for a version that expires.
    deletion_time: str = ""
    destroyed: bool = False

    def is_deleted(self, now: datetime) -> bool:
        """Whether a server would count it as deleted at this time."""
        return bool(self.deletion_time) and datetime.fromisoformat(self.deletion_time) <= now

    def describe(self, now: datetime) -> str:
        """Whether the value is there, deleted or destroyed."""
        return "destroyed" if self.destroyed else "deleted" if self.is_deleted(now) else "there"


class Stock(StrEnum):
    """Whether a backup holds the value of a secret."""

    THERE = "there"
    MISSING = "no value"
    UNREADABLE = "unreadable"

    @classmethod
    def of(cls, value: object | None) -> Stock:
        """The stock of a record that exists, from its decrypted value."""
        return cls.UNREADABLE if value is None else cls.THERE

    def describe(self, state: VersionState | None, now: datetime) -> str:
        """The state of a version. It is "there" or "deleted" only if its value can be read."""
        return state.describe(now) if state and (state.destroyed or self is Stock.THERE) else self.value


class SecretMetadata(Value, frozen=True, kw_only=True):
    """The metadata of a secret in a versioned engine."""

    name: str
    current: int
    versions: tuple[VersionState, ...]
    custom: dict[str, str]
    max_versions: int = 0
    cas_required: bool = False
    #: In seconds.
    delete_version_after: int = 0
    #: Only OpenBao has it.
    metadata_cas_required: bool = False
    #: The stored fields that this program does not know.
    unknown: tuple[str, ...] = ()

    @property
    def settings(self) -> dict[str, Any]:
        """What people have set, as the API takes it. Defaults are left out."""
        settings = {
            "custom_metadata": self.custom,
            "max_versions": self.max_versions,
            "cas_required": self.cas_required,
            "delete_version_after": self.delete_version_after,
            "metadata_cas_required": self.metadata_cas_required,
        }
        return {name: value for name, value in settings.items() if value}

    def find(self, version: int) -> VersionState | None:
        """This version, or the current one for 0. None if it was deleted."""
        wanted = version or self.current
        return next((state for state in self.versions if state.version == wanted), None)


class Secret:
    """A secret's value and metadata. Printing it shows no value."""

    def __init__(
        self, data: dict[str, Any], state: VersionState | None = None, metadata: SecretMetadata | None = None
    ) -> None:
        """`state` and `metadata`: of a versioned engine only."""
        self.data = data
        self.state = state
        self.metadata = metadata
        self.settings = metadata.settings if metadata else {}

    @property
    def custom(self) -> dict[str, str] | None:
        """Its custom metadata, if it has any."""
        return self.settings.get("custom_metadata")


def read_metadata(text: bytes) -> SecretMetadata | None:
    """The metadata in a decrypted record below `metadata/`. None for other data."""
    try:
        fields = read_message(text)
        name = bytes_field(fields, 1).decode()
        versions = [_read_state(read_message(each)) for each in _messages(fields, 2)]
        custom = {
            bytes_field(pair, 1).decode(): bytes_field(pair, 2).decode()
            for pair in map(read_message, _messages(fields, 10))
        }
        lifetime = number_field(read_message(bytes_field(fields, 9)), 1) if 9 in fields else 0
    except (NotProtobufError, UnicodeDecodeError):
        return None
    if not name:
        return None
    in_order = tuple(sorted(versions, key=lambda state: state.version))
    return SecretMetadata(
        name=name,
        current=number_field(fields, 3),
        versions=in_order,
        custom=custom,
        max_versions=number_field(fields, 7),
        cas_required=bool(number_field(fields, 8)),
        delete_version_after=lifetime,
        metadata_cas_required=bool(number_field(fields, 400)),
        unknown=tuple(f"metadata field {number}" for number in fields.keys() - _METADATA_FIELDS),
    )


def version_path(salt: bytes, name: str, version: int) -> bytes:
    """The storage path of this version of a secret, below the engine's folder."""
    digest = hashlib.sha256(salt + f"{name}|{version}".encode()).hexdigest()
    return VERSIONS + f"{digest[:3]}/{digest[3:]}".encode()


def read_version(text: bytes) -> dict[str, Any] | None:
    """The value in a decrypted record below `versions/`. None for other data."""
    try:
        return read_data(bytes_field(read_message(text), 1))
    except NotProtobufError:
        return None


def read_data(text: bytes) -> dict[str, Any] | None:
    """The fields of a secret, from its JSON. None if it is not an object."""
    try:
        return _FIELDS.decode(text)
    except (ValueError, RecursionError):
        return None


def _read_state(pair: Fields) -> VersionState:
    """An entry of the map of versions {1: number, 2: {1: created, 2: deleted, 3: destroyed}}."""
    state = read_message(bytes_field(pair, 2))
    return VersionState(
        version=number_field(pair, 1),
        created_time=_read_time(bytes_field(state, 1)),
        deletion_time=_read_time(bytes_field(state, 2)),
        destroyed=bool(number_field(state, 3)),
    )


def _read_time(text: bytes) -> str:
    """A protobuf timestamp as Go prints it: RFC 3339 with nanoseconds, without zeros at the end."""
    fields = read_message(text)
    seconds, nanoseconds = number_field(fields, 1), number_field(fields, 2)
    if not seconds:
        return ""
    try:
        moment = (_EPOCH + timedelta(seconds=seconds)).replace(tzinfo=None).isoformat()
    except OverflowError:
        return ""
    fraction = f".{nanoseconds % _NANOSECONDS:09}".rstrip("0") if nanoseconds else ""
    return f"{moment}{fraction}Z"


def _messages(fields: Fields, number: int) -> list[bytes]:
    return [value for value in fields.get(number, []) if isinstance(value, bytes)]


class _Key(msgspec.Struct):
    key: bytes | None = None


class _Archive(msgspec.Struct):
    keys: list[_Key]


def read_name_key(text: bytes) -> bytes | None:
    """The key in the decrypted record `NAME_KEYS`. None for other data, and if the engine has several."""
    try:
        keys = [each.key for each in msgspec.json.decode(text, type=_Archive).keys if each.key]
    except (ValueError, RecursionError):
        return None
    return keys[0] if len(keys) == 1 else None


def metadata_path(aes: AesGcm, key: bytes, folder: bytes, name: str) -> bytes:
    """The storage path of a name's metadata in the engine with this folder. Names below it begin with it."""
    context, parts = folder.split(b"/")[-2] + b"/" + METADATA[:-1], []
    secret = hmac.digest(bytes(KEY_SIZE), key, "sha256")  # HKDF (RFC 5869), for two keys
    for part in name.encode().split(b"/"):
        first = hmac.digest(secret, context + b"\1", "sha256")
        second = hmac.digest(secret, first + context + b"\2", "sha256")
        sealed = aes.encrypt(first, hmac.digest(second, part, "sha256")[:NONCE_SIZE], part)
        parts.append(_base62(b"1:" + b64encode(sealed)))
        context += b"/" + part
    return folder + METADATA + b"/".join(parts)


def _base62(data: bytes) -> bytes:
    number, digits = int.from_bytes(data, "big"), bytearray()
    while number:
        number, digit = divmod(number, len(_DIGITS))
        digits.append(_DIGITS[digit])
    return bytes(reversed(digits))
