"""Parses the decrypted records of KV engines, and computes their storage paths.

Version 1 stores a secret's JSON under its name. Version 2 stores each version below `versions/`, under a
digest of salt, name and number. It stores the metadata below `metadata/`, under an encrypted name, with the
plaintext name inside the record (`types.proto` of the engine).

Each segment of that name is encrypted separately and deterministically, with a key derived from the preceding
segments (`EncryptedKeyStorageWrapper` and convergent encryption, version 3, of `sdk/helper/keysutil`).
"""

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
_NANOSECONDS_PER_SECOND = 1_000_000_000
#: Keeps fractions as they are written: a float would lose digits.
_JSON_OBJECT_DECODER = msgspec.json.Decoder(dict[str, Any], float_hook=msgspec.Raw)

#: The record with the key that encrypts names. It is stored before the metadata.
NAME_KEYS = b"archive/metadata"
_BASE62_DIGITS = (string.digits + string.ascii_lowercase + string.ascii_uppercase).encode()


class VersionState(Value, frozen=True, kw_only=True, omit_defaults=False):
    """One version of a secret, without its value. Times are as the server prints them; empty for none."""

    version: int
    created_time: str
    #: A deleted version keeps its value until it is destroyed. In the future for a version that expires.
    deletion_time: str = ""
    destroyed: bool = False

    def is_deleted(self, now: datetime) -> bool:
        """Return whether a server would count it as deleted at this time."""
        return bool(self.deletion_time) and datetime.fromisoformat(self.deletion_time) <= now

    def describe(self, now: datetime) -> str:
        """Return "there", "deleted" or "destroyed"."""
        if self.destroyed:
            return "destroyed"
        return "deleted" if self.is_deleted(now) else "there"


class ValueStatus(StrEnum):
    """Whether a backup holds the value of a secret."""

    PRESENT = "there"
    MISSING = "no value"
    UNREADABLE = "unreadable"

    @classmethod
    def from_value(cls, value: object | None) -> ValueStatus:
        """Return the status of an existing record, given its decrypted value or None."""
        return cls.UNREADABLE if value is None else cls.PRESENT

    def describe(self, state: VersionState | None, now: datetime) -> str:
        """Describe the state of a version. It is "there" or "deleted" only if its value can be read."""
        if state and (state.destroyed or self is ValueStatus.PRESENT):
            return state.describe(now)
        return self.value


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
        """The user-defined settings, in the API's format. Defaults are omitted."""
        settings = {
            "custom_metadata": self.custom,
            "max_versions": self.max_versions,
            "cas_required": self.cas_required,
            "delete_version_after": self.delete_version_after,
            "metadata_cas_required": self.metadata_cas_required,
        }
        return {name: value for name, value in settings.items() if value}

    def find_version(self, version: int) -> VersionState | None:
        """Return this version (0 means the current one), or None if the metadata does not list it."""
        wanted = version or self.current
        return next((state for state in self.versions if state.version == wanted), None)


class Secret:
    """A secret's value and metadata. Printing it shows no value."""

    def __init__(
        self, data: dict[str, Any], state: VersionState | None = None, metadata: SecretMetadata | None = None
    ) -> None:
        """Create a secret. Only versioned engines have `state` and `metadata`."""
        self.data = data
        self.state = state
        self.metadata = metadata
        self.settings = metadata.settings if metadata else {}

    @property
    def custom(self) -> dict[str, str] | None:
        """Its custom metadata, if it has any."""
        return self.settings.get("custom_metadata")


def read_metadata(plaintext: bytes) -> SecretMetadata | None:
    """Parse a decrypted record below `metadata/`. Return None if it has another format."""
    try:
        fields = read_message(plaintext)
        name = bytes_field(fields, 1).decode()
        versions = [_parse_version_state(read_message(entry)) for entry in _repeated_messages(fields, 2)]
        custom = {
            bytes_field(pair, 1).decode(): bytes_field(pair, 2).decode()
            for pair in map(read_message, _repeated_messages(fields, 10))
        }
        lifetime = number_field(read_message(bytes_field(fields, 9)), 1) if 9 in fields else 0
    except NotProtobufError, UnicodeDecodeError:
        return None
    if not name:
        return None
    sorted_versions = tuple(sorted(versions, key=lambda state: state.version))
    return SecretMetadata(
        name=name,
        current=number_field(fields, 3),
        versions=sorted_versions,
        custom=custom,
        max_versions=number_field(fields, 7),
        cas_required=bool(number_field(fields, 8)),
        delete_version_after=lifetime,
        metadata_cas_required=bool(number_field(fields, 400)),
        unknown=tuple(f"metadata field {number}" for number in fields.keys() - _METADATA_FIELDS),
    )


def version_path(salt: bytes, name: str, version: int) -> bytes:
    """Return the storage path of a secret's version, relative to the engine's folder."""
    digest = hashlib.sha256(salt + f"{name}|{version}".encode()).hexdigest()
    return VERSIONS + f"{digest[:3]}/{digest[3:]}".encode()


def read_version(plaintext: bytes) -> dict[str, Any] | None:
    """Parse the value in a decrypted record below `versions/`. Return None if it has another format."""
    try:
        return parse_json_object(bytes_field(read_message(plaintext), 1))
    except NotProtobufError:
        return None


def parse_json_object(plaintext: bytes) -> dict[str, Any] | None:
    """Parse a JSON object, such as a secret's fields. Return None for anything else."""
    try:
        return _JSON_OBJECT_DECODER.decode(plaintext)
    except ValueError, RecursionError:
        return None


def _parse_version_state(pair: Fields) -> VersionState:
    """Parse an entry of the version map {1: number, 2: {1: created, 2: deleted, 3: destroyed}}."""
    state = read_message(bytes_field(pair, 2))
    return VersionState(
        version=number_field(pair, 1),
        created_time=_format_timestamp(bytes_field(state, 1)),
        deletion_time=_format_timestamp(bytes_field(state, 2)),
        destroyed=bool(number_field(state, 3)),
    )


def _format_timestamp(message: bytes) -> str:
    """Format a protobuf timestamp as Go does: RFC 3339 with nanoseconds, without trailing zeros."""
    fields = read_message(message)
    seconds = number_field(fields, 1)
    nanoseconds = number_field(fields, 2)
    if not seconds:
        return ""
    try:
        moment = (_EPOCH + timedelta(seconds=seconds)).replace(tzinfo=None).isoformat()
    except OverflowError:
        return ""
    fraction = f".{nanoseconds % _NANOSECONDS_PER_SECOND:09}".rstrip("0") if nanoseconds else ""
    return f"{moment}{fraction}Z"


def _repeated_messages(fields: Fields, number: int) -> list[bytes]:
    return [value for value in fields.get(number, []) if isinstance(value, bytes)]


class _Key(msgspec.Struct):
    key: bytes | None = None


class _Archive(msgspec.Struct):
    keys: list[_Key]


def read_name_key(plaintext: bytes) -> bytes | None:
    """Return the key in the decrypted `NAME_KEYS` record, or None unless it holds exactly one."""
    try:
        keys = [entry.key for entry in msgspec.json.decode(plaintext, type=_Archive).keys if entry.key]
    except ValueError, RecursionError:
        return None
    return keys[0] if len(keys) == 1 else None


def metadata_path(aes: AesGcm, key: bytes, folder: bytes, name: str) -> bytes:
    """Return the storage path of the metadata of the secret `name`, in the engine stored at `folder`.

    KV version 2 encrypts each segment of the name deterministically, so the path can be computed from `key`,
    which comes from `read_name_key`. The path is also a prefix of the paths of all secrets below `name`.
    """
    context = folder.split(b"/")[-2] + b"/" + METADATA[:-1]
    parts = []
    pseudorandom_key = hmac.digest(bytes(KEY_SIZE), key, "sha256")  # HKDF (RFC 5869), for two keys
    for part in name.encode().split(b"/"):
        encryption_key = hmac.digest(pseudorandom_key, context + b"\1", "sha256")
        nonce_key = hmac.digest(pseudorandom_key, encryption_key + context + b"\2", "sha256")
        ciphertext = aes.encrypt(encryption_key, hmac.digest(nonce_key, part, "sha256")[:NONCE_SIZE], part)
        parts.append(_base62(b"1:" + b64encode(ciphertext)))
        context += b"/" + part
    return folder + METADATA + b"/".join(parts)


def _base62(data: bytes) -> bytes:
    number = int.from_bytes(data, "big")
    digits = bytearray()
    while number:
        number, digit = divmod(number, len(_BASE62_DIGITS))
        digits.append(_BASE62_DIGITS[digit])
    return bytes(reversed(digits))
