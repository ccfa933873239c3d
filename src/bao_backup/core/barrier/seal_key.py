"""Implementations of the `SealKey` port: local keys (Shamir, static), and keys in a key service.

Also parses and validates the addresses of key services, such as the URL of a transit key.
"""

from collections.abc import Callable, Sequence
from functools import cache
from urllib.parse import urlsplit

from bao_backup.core.barrier.aes_gcm import AesGcm
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.plain_http import is_remote_plain_http
from bao_backup.core.server.connection import parse_address
from bao_backup.core.snapshot.seal_blob import SealBlob
from bao_backup.core.values import Value

#: Decrypts the data key of a blob. None if it is encrypted with another key.
Unwrap = Callable[[SealBlob], bytes | None]


class LocalSealKey:
    """A `SealKey` backed by local keys. Printing it shows none of them."""

    def __init__(self, keys: Sequence[bytes], aes: AesGcm) -> None:
        self._keys = tuple(keys)
        self._aes = aes

    def decrypt(self, blobs: Sequence[SealBlob]) -> bytes | None:
        """Return the plaintext of the first blob that one of the keys decrypts, or None."""
        for blob in blobs:
            for key in self._keys:
                plaintext = None if blob.wrapped_key else self._aes.decrypt(key, blob.ciphertext)
                if plaintext is not None:
                    return plaintext
        return None


class EnvelopeSealKey:
    """A `SealKey` backed by a key service, which decrypts the data key in the blob."""

    def __init__(self, unwrap: Unwrap, aes: AesGcm) -> None:
        self._unwrap = unwrap
        self._aes = aes

    def decrypt(self, blobs: Sequence[SealBlob]) -> bytes | None:
        """Return the plaintext of the first blob whose data key the service decrypts, or None."""
        for blob in blobs:
            data_key = self._unwrap(blob) if blob.wrapped_key else None
            plaintext = None if data_key is None else self._aes.decrypt(data_key, blob.ciphertext)
            if plaintext is not None:
                return plaintext
        return None


class AnySealKey:
    """A `SealKey` that tries several keys, as a server does that still knows its previous key."""

    def __init__(self, keys: Sequence[Callable[[Sequence[SealBlob]], bytes | None]]) -> None:
        """Combine several keys, given as their `decrypt` methods."""
        self._keys = tuple(keys)

    def decrypt(self, blobs: Sequence[SealBlob]) -> bytes | None:
        """Return the plaintext from the first key that decrypts one of the blobs, or None."""
        results = (decrypt(blobs) for decrypt in self._keys)
        return next((plaintext for plaintext in results if plaintext is not None), None)


class CachedSealKey:
    """A `SealKey` that asks another only once for the same blobs: backups share them until a rekey."""

    def __init__(self, decrypt: Callable[[Sequence[SealBlob]], bytes | None]) -> None:
        """Wrap a key, given as its `decrypt` method. A failure is not remembered."""
        self._decrypt = cache(decrypt)

    def decrypt(self, blobs: Sequence[SealBlob]) -> bytes | None:
        """Return what the wrapped key returned for these blobs."""
        return self._decrypt(tuple(blobs))


class TransitKey(Value, frozen=True, kw_only=True):
    """One key of a transit engine."""

    #: "https://bao.example:8200"
    address: str
    #: With the namespace, if there is one: "transit", "team/transit".
    mount: str
    name: str


def parse_transit_url(url: str) -> TransitKey:
    """Parse a URL such as "https://bao.example:8200/transit/autounseal". Raises ConfigurationError.

    Plain HTTP is only accepted for this machine: it would expose the token and the root key.
    """
    doing = "parse the URL of the transit key"
    hint = "use the form https://bao.example:8200/transit/KEY"
    try:
        parts = urlsplit(url)
    except ValueError:
        raise ConfigurationError(doing, "the value is not a URL", hint=hint) from None
    mount, _, name = parts.path.strip("/").rpartition("/")
    if not mount or not name or parts.query or parts.fragment:
        raise ConfigurationError(doing, "the URL does not end with the mount and the key name", hint=hint)
    address = require_secure_address(f"{parts.scheme}://{parts.netloc}")
    return TransitKey(address=address, mount=mount, name=name)


def require_secure_address(address: str) -> str:
    """Return a key service's normalised address. Raises ConfigurationError for plain HTTP to another host."""
    endpoint = parse_address(address)
    if is_remote_plain_http(endpoint.address):
        why = "plain HTTP would expose keys to anyone on the network path"
        raise ConfigurationError(f"use the key service at {address}", why, hint="use https")
    return endpoint.address
