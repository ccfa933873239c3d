"""Keys of seals: local ones (Shamir, static), and those in key services."""

from __future__ import annotations

from collections.abc import Callable, Sequence

from bao_backup.core.barrier.aes_gcm import AesGcm
from bao_backup.core.snapshot.seal_blob import SealBlob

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
