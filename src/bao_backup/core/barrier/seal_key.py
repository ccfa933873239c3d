"""Keys of seals: local ones (Shamir, static), and those in key services.

The location of a transit seal's key: the server, the mount of its transit engine, and the key's name.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from urllib.parse import urlsplit

from bao_backup.core.barrier.aes_gcm import AesGcm
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.plain_http import is_exposed
from bao_backup.core.server.connection import parse_address
from bao_backup.core.snapshot.seal_blob import SealBlob
from bao_backup.core.values import Value

#: Decrypts the data key of a blob. None if it is encrypted with another key.
Unwrap = Callable[[SealBlob], bytes | None]


class LocalSealKey:
    """The port `SealKey`, with local keys. Printing it shows none of them."""

    def __init__(self, keys: Sequence[bytes], aes: AesGcm) -> None:
        self._keys = tuple(keys)
        self._aes = aes

    def decrypt(self, blobs: Sequence[SealBlob]) -> bytes | None:
        """The plain text of the first blob that one of the keys decrypts."""
        for blob in blobs:
            for key in self._keys:
                text = None if blob.wrapped_key else self._aes.decrypt(key, blob.ciphertext)
                if text is not None:
                    return text
        return None


class EnvelopeSealKey:
    """The port `SealKey`, with a key service, which decrypts the data key in the blob."""

    def __init__(self, unwrap: Unwrap, aes: AesGcm) -> None:
        self._unwrap = unwrap
        self._aes = aes

    def decrypt(self, blobs: Sequence[SealBlob]) -> bytes | None:
        """The plain text of the first blob whose data key the service decrypts."""
        for blob in blobs:
            key = self._unwrap(blob) if blob.wrapped_key else None
            text = None if key is None else self._aes.decrypt(key, blob.ciphertext)
            if text is not None:
                return text
        return None


class AnySealKey:
    """The port `SealKey`, with several keys: a server that got a new key still knows the former one."""

    def __init__(self, keys: Sequence[Callable[[Sequence[SealBlob]], bytes | None]]) -> None:
        """`keys`: the method `decrypt` of each."""
        self._keys = tuple(keys)

    def decrypt(self, blobs: Sequence[SealBlob]) -> bytes | None:
        """The plain text from the first key that decrypts one of the blobs."""
        texts = (decrypt(blobs) for decrypt in self._keys)
        return next((text for text in texts if text is not None), None)


class TransitKey(Value, frozen=True, kw_only=True):
    """One key of a transit engine."""

    #: "https://bao.example:8200"
    address: str
    #: With the namespace, if there is one: "transit", "team/transit".
    mount: str
    name: str


def parse_transit_url(url: str) -> TransitKey:
    """Read "https://bao.example:8200/transit/autounseal". Raises ConfigurationError.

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
    address = check_confidential(f"{parts.scheme}://{parts.netloc}")
    return TransitKey(address=address, mount=mount, name=name)


def check_confidential(address: str) -> str:
    """Check the address of a key service. Raises ConfigurationError for plain HTTP to another machine."""
    endpoint = parse_address(address)
    if is_exposed(endpoint.address):
        why = "plain HTTP would expose keys to anyone on the network path"
        raise ConfigurationError(f"use the key service at {address}", why, hint="use https")
    return endpoint.address
