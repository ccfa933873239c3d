"""Generates and loads Ed25519 keys, and signs and verifies with them, using `cryptography`.

A key's id is the beginning of the SHA-256 of its 32 public bytes. Only runs that use a key load the library.
"""

from base64 import b64encode
from datetime import datetime
from hashlib import sha256
from pathlib import Path
from typing import TYPE_CHECKING, NamedTuple

from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.user_input import read_text

if TYPE_CHECKING:
    from cryptography.hazmat.primitives.asymmetric import ed25519

_KEY_ID_DIGITS = 16
_PEM_TEMPLATE = "-----BEGIN PUBLIC KEY-----\n{}\n-----END PUBLIC KEY-----\n"
_EXPECTED_PRIVATE = "expected an Ed25519 private key in PEM format, as written by bao-backup key generate"
_EXPECTED_PUBLIC = "expected an Ed25519 public key in PEM format, as written by bao-backup key generate"


class KeyPair(NamedTuple):
    """A generated key pair in PEM format."""

    private: bytes
    public: bytes
    key_id: str


class Ed25519SigningKey:
    """Signs attestations."""

    def __init__(self, key: ed25519.Ed25519PrivateKey) -> None:
        self._key = key
        self.key_id = _key_id(key.public_key())

    def sign(self, data: bytes) -> bytes:
        return self._key.sign(data)


class Ed25519PublicKey:
    """Verifies the signatures of one key, which is trusted for a validity period."""

    def __init__(
        self,
        key: ed25519.Ed25519PublicKey,
        not_before: datetime | None = None,
        not_after: datetime | None = None,
    ) -> None:
        self._key = key
        self._not_before = not_before
        self._not_after = not_after
        self.key_id = _key_id(key)

    @property
    def encoded(self) -> str:
        """The key as `publicKey` in `spec.backup.trustedKeys`."""
        from cryptography.hazmat.primitives import serialization  # noqa: PLC0415

        der = self._key.public_bytes(
            serialization.Encoding.DER, serialization.PublicFormat.SubjectPublicKeyInfo
        )
        return b64encode(der).decode()

    def verify(self, data: bytes, signature: bytes) -> bool:
        from cryptography.exceptions import InvalidSignature  # noqa: PLC0415

        try:
            self._key.verify(signature, data)
        except InvalidSignature:
            return False
        return True

    def is_valid_at(self, moment: datetime) -> bool:
        has_started = self._not_before is None or self._not_before <= moment
        return has_started and (self._not_after is None or moment <= self._not_after)


def generate_key() -> KeyPair:
    """Generate a key pair."""
    from cryptography.hazmat.primitives import serialization  # noqa: PLC0415
    from cryptography.hazmat.primitives.asymmetric import ed25519  # noqa: PLC0415

    key = ed25519.Ed25519PrivateKey.generate()
    private = key.private_bytes(
        serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()
    )
    public = key.public_key().public_bytes(
        serialization.Encoding.PEM, serialization.PublicFormat.SubjectPublicKeyInfo
    )
    return KeyPair(private, public, _key_id(key.public_key()))


def read_signing_key(file: Path) -> Ed25519SigningKey:
    """Read a private key from a PEM file. Raises ConfigurationError, which never quotes the key."""
    from cryptography.exceptions import UnsupportedAlgorithm  # noqa: PLC0415
    from cryptography.hazmat.primitives.asymmetric import ed25519  # noqa: PLC0415
    from cryptography.hazmat.primitives.serialization import load_pem_private_key  # noqa: PLC0415

    doing = f"read the signing key {file}"
    pem = read_text(file, doing)
    try:
        key = load_pem_private_key(pem.encode(), password=None)
    except ValueError, TypeError, UnsupportedAlgorithm:  # their text may quote the key
        raise ConfigurationError(doing, _EXPECTED_PRIVATE) from None
    if not isinstance(key, ed25519.Ed25519PrivateKey):
        raise ConfigurationError(doing, _EXPECTED_PRIVATE)
    return Ed25519SigningKey(key)


def read_public_key(
    text: str, name: str, not_before: datetime | None = None, not_after: datetime | None = None
) -> Ed25519PublicKey:
    """Parse a trusted key from PEM, or from the bare base64 body of a PEM block.

    `name` identifies the key in errors. Raises ConfigurationError.
    """
    from cryptography.exceptions import UnsupportedAlgorithm  # noqa: PLC0415
    from cryptography.hazmat.primitives.asymmetric import ed25519  # noqa: PLC0415
    from cryptography.hazmat.primitives.serialization import load_pem_public_key  # noqa: PLC0415

    doing = f"read the trusted key {name}"
    try:
        pem = text if text.startswith("-----") else _PEM_TEMPLATE.format(text)
        key = load_pem_public_key(pem.encode())
    except (ValueError, UnsupportedAlgorithm) as error:
        raise ConfigurationError(doing, _EXPECTED_PUBLIC) from error
    if not isinstance(key, ed25519.Ed25519PublicKey):
        raise ConfigurationError(doing, _EXPECTED_PUBLIC)
    return Ed25519PublicKey(key, not_before, not_after)


def _key_id(key: ed25519.Ed25519PublicKey) -> str:
    return sha256(key.public_bytes_raw()).hexdigest()[:_KEY_ID_DIGITS]
