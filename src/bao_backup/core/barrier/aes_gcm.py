"""The interface of AES-GCM, which a library implements."""

from collections.abc import Callable
from typing import NamedTuple, Protocol

NONCE_SIZE = 12
TAG_SIZE = 16
KEY_SIZE = 32


class Cipher(Protocol):
    """AES-GCM with one key. The tag is appended to the ciphertext."""

    def decrypt(self, nonce: bytes, data: bytes, associated_data: bytes | None, /) -> bytes:
        """Return the plaintext. Raises `AesGcm.tag_error` if the tag does not match."""
        ...

    def encrypt(self, nonce: bytes, data: bytes, associated_data: bytes | None, /) -> bytes:
        """Return the ciphertext with its tag."""
        ...


class AesGcm(NamedTuple):
    """A library's implementation of AES-GCM."""

    #: Creates the cipher for a key of 16, 24 or 32 bytes.
    cipher: Callable[[bytes], Cipher]
    #: The exception that its ciphers raise if the tag does not match.
    tag_error: type[Exception]

    def decrypt(self, key: bytes, sealed: bytes, associated_data: bytes | None = None) -> bytes | None:
        """Decrypt `sealed`, which is nonce, ciphertext and tag. Returns None for a wrong key."""
        if len(sealed) < NONCE_SIZE + TAG_SIZE or len(key) != KEY_SIZE:
            return None
        try:
            return self.cipher(key).decrypt(sealed[:NONCE_SIZE], sealed[NONCE_SIZE:], associated_data)
        except self.tag_error:
            return None

    def encrypt(
        self, key: bytes, nonce: bytes, plaintext: bytes, associated_data: bytes | None = None
    ) -> bytes:
        """Encrypt, and return nonce, ciphertext and tag. Never reuse a nonce."""
        return nonce + self.cipher(key).encrypt(nonce, plaintext, associated_data)
