"""The barrier's keys: reads the root key and the keyring, and decrypts the values of records.

A value behind the barrier is: term of its key (4 bytes), version (1 byte), nonce, cipher text, tag. From
version 2 on, the storage path is the associated data, so that values cannot be exchanged
(`vault/barrier/aes_gcm.go` of OpenBao, `vault/barrier_aes_gcm.go` of Vault).
"""

from base64 import b64decode
from binascii import Error as Base64Error
from collections.abc import Sequence

import msgspec

from bao_backup.core.barrier.aes_gcm import KEY_SIZE, NONCE_SIZE, AesGcm, Cipher
from bao_backup.core.barrier.record_forms import strip_seal_wrap

KEYRING_PATH = b"core/keyring"
#: Term and version, before the nonce.
HEADER_SIZE = 5
TERM_SIZE = 4
_VERSION_WITHOUT_PATH = b"\1"
_VERSION_WITH_PATH = b"\2"


class _Key(msgspec.Struct, rename="pascal"):
    """A key of the keyring, as Go encodes it."""

    term: int
    value: str


class _Keyring(msgspec.Struct, rename="pascal"):
    """The decrypted `core/keyring`."""

    master_key: str
    keys: list[_Key]


class Keyring:
    """Decrypts the values of one barrier. Printing it shows no key."""

    def __init__(self, keys: dict[int, bytes], aes: AesGcm, prefix: bytes = b"") -> None:
        """Create a keyring from `keys` by term. `prefix` is its namespace's folder, empty for the root."""
        self.prefix = prefix
        self.aes = aes
        ciphers = {term.to_bytes(TERM_SIZE, "big"): aes.cipher(key) for term, key in keys.items()}
        self._v2_ciphers = {term + _VERSION_WITH_PATH: cipher for term, cipher in ciphers.items()}
        self._v1_ciphers = {term + _VERSION_WITHOUT_PATH: cipher for term, cipher in ciphers.items()}
        self._newest_term = max(ciphers, default=b"")
        self._decrypt_errors = (aes.tag_error, ValueError)  # ValueError: the value is shorter than a nonce

    def decrypt(self, path: bytes, value: bytes) -> bytes | None:
        """Decrypt the value of the record at `path`. Returns None if none of the keys decrypts it."""
        cipher: Cipher | None = self._v2_ciphers.get(value[:HEADER_SIZE])
        associated_data: bytes | None = path
        if cipher is None:
            cipher = self._v1_ciphers.get(value[:HEADER_SIZE])
            associated_data = None
            if cipher is None:
                return None
        try:
            return cipher.decrypt(
                value[HEADER_SIZE : HEADER_SIZE + NONCE_SIZE],
                value[HEADER_SIZE + NONCE_SIZE :],
                associated_data,
            )
        except self._decrypt_errors:
            return None

    def encrypt(self, path: bytes, nonce: bytes, plaintext: bytes) -> bytes:
        """Encrypt a value for `path` with the newest key. Never reuse a nonce."""
        header = self._newest_term + _VERSION_WITH_PATH
        return header + nonce + self._v2_ciphers[header].encrypt(nonce, plaintext, path)


class Keyrings:
    """All open keyrings of a snapshot: the root namespace's, and those of sealable namespaces."""

    def __init__(self, keyrings: Sequence[Keyring]) -> None:
        """Combine `keyrings`, of which the first must be the root namespace's."""
        self._keyrings = tuple(keyrings)
        self.root = self._keyrings[0]
        self.aes = self.root.aes
        #: The keyring of the last record. It is tried first, since records of a namespace are adjacent.
        self.current = self._keyrings[0]
        self.prefixes = frozenset(keyring.prefix for keyring in self._keyrings)

    def decrypt(self, path: bytes, value: bytes) -> bytes | None:
        """Decrypt a value with the first keyring that fits. Returns None if none does."""
        plaintext = self.current.decrypt(path, value)
        if plaintext is not None:
            return plaintext
        value = strip_seal_wrap(value)
        for keyring in self._keyrings:
            plaintext = keyring.decrypt(path, value)
            if plaintext is not None:
                self.current = keyring
                return plaintext
        return None


def parse_root_key(unsealed: bytes) -> bytes | None:
    """Parse the root key from the decrypted seal blob, a JSON list of one base64 string. None if invalid."""
    try:
        (encoded,) = msgspec.json.decode(unsealed, type=list[str])
    except ValueError, RecursionError:
        return None
    return _decode_key(encoded)


def decrypt_keyring(value: bytes, root_key: bytes, aes: AesGcm, prefix: bytes = b"") -> bytes | None:
    """Decrypt the stored keyring of the namespace at `prefix`. Returns None if authentication fails."""
    value = strip_seal_wrap(value)
    associated_data = prefix + KEYRING_PATH if value[TERM_SIZE:HEADER_SIZE] == _VERSION_WITH_PATH else None
    return aes.decrypt(root_key, value[HEADER_SIZE:], associated_data)


def open_keyring(value: bytes, root_key: bytes, aes: AesGcm, prefix: bytes = b"") -> Keyring | None:
    """Decrypt and parse the keyring of the namespace at `prefix`. Returns None if either step fails."""
    plaintext = decrypt_keyring(value, root_key, aes, prefix)
    if plaintext is None:
        return None
    try:
        stored = msgspec.json.decode(plaintext, type=_Keyring)
    except ValueError, RecursionError:
        return None
    keys = {key.term: _decode_key(key.value) for key in stored.keys if 0 <= key.term < 1 << 32}
    valid_keys = {term: key for term, key in keys.items() if key is not None}
    if not valid_keys or len(valid_keys) != len(stored.keys) or _decode_key(stored.master_key) != root_key:
        return None
    return Keyring(valid_keys, aes, prefix)


def _decode_key(text: str) -> bytes | None:
    try:
        key = b64decode(text, validate=True)
    except Base64Error, ValueError:
        return None
    return key if len(key) == KEY_SIZE else None
