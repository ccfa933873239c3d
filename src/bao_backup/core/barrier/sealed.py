"""Collects the records that are needed to open a barrier (seal, seal blob, keyring), and opens it.

The root namespace has one barrier. A sealable namespace of OpenBao has its own below `namespaces/<uuid>/`.
Other namespaces use that of their parent.
"""

import re

from bao_backup.core.barrier.aes_gcm import AesGcm
from bao_backup.core.barrier.keyring import (
    KEYRING_PATH,
    Keyring,
    decrypt_keyring,
    open_keyring,
    parse_root_key,
)
from bao_backup.core.barrier.record_forms import RecordForm, classify_record
from bao_backup.core.errors.keys import KeysRefusedError, RecordsUnreadableError, SealUnsupportedError
from bao_backup.core.snapshot.contents import Seal
from bao_backup.core.snapshot.inventory import SEAL_BLOB_KEY, SEAL_CONFIG_KEY, parse_seal_config
from bao_backup.core.snapshot.seal_blob import SealBlob, read_seal_blobs
from bao_backup.core.values import Value

SEAL_WRAP_HINT = "the backup was not checked; to read it, restore it into Vault Enterprise with the same seal"
_UNKNOWN_HINT = (
    "the backup was not checked; a newer bao-backup may support the format, and a server can restore it"
)
_NAMESPACE = re.compile(rb"namespaces/[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}/")


def namespace_prefix(path: bytes) -> bytes:
    """Return the namespace folder of a storage path, such as `namespaces/<uuid>/`. Empty for the root."""
    match = _NAMESPACE.match(path)
    return match.group() if match else b""


class SealedBarrier(Value, frozen=True, kw_only=True):
    """One barrier as it is stored. Nothing in it is secret without the seal's key."""

    #: The folder of its namespace. Empty for the root namespace.
    prefix: bytes = b""
    #: Plain text for the root namespace. For any other namespace, it is encrypted by the parent's barrier.
    seal_config: bytes = b""
    #: The root key, encrypted by the seal. Its SHA-256 is the key generation.
    seal_blob: bytes = b""
    keyring: bytes = b""

    @property
    def seal(self) -> Seal | None:
        """The seal's type and shares. None if its configuration is missing or encrypted."""
        return parse_seal_config(self.seal_config)

    @property
    def blobs(self) -> tuple[SealBlob, ...]:
        """The root key, encrypted by each of the seals."""
        return read_seal_blobs(self.seal_blob)

    @property
    def is_complete(self) -> bool:
        """Whether it has all records that are needed to open it."""
        return bool(self.seal_blob and self.keyring)

    @property
    def wrong_keys_hint(self) -> str:
        """The hint for keys that do not open it. A rekey does not change the key of an automatic seal."""
        seal = self.seal
        is_automatic = seal is not None and seal.automatic
        return KeysRefusedError.automatic_seal_hint if is_automatic else KeysRefusedError.default_hint


class BarrierCollector:
    """Collects the barriers of the root namespace and of each sealable namespace from a stream of records."""

    def __init__(self) -> None:
        self._stored: dict[bytes, dict[bytes, bytes]] = {}

    def add(self, path: bytes, value: bytes) -> None:
        """Keep the value if it belongs to a barrier."""
        prefix = namespace_prefix(path)
        name = path[len(prefix) :]
        if name in {SEAL_CONFIG_KEY, SEAL_BLOB_KEY, KEYRING_PATH}:
            self._stored.setdefault(prefix, {})[name] = value

    @property
    def root(self) -> SealedBarrier:
        """The barrier of the root namespace, from the records so far."""
        return self.barriers.get(b"", SealedBarrier())

    @property
    def barriers(self) -> dict[bytes, SealedBarrier]:
        """Prefix of the namespace -> its barrier, for namespaces with a keyring."""
        return {
            prefix: SealedBarrier(
                prefix=prefix,
                seal_config=parts.get(SEAL_CONFIG_KEY, b""),
                seal_blob=parts.get(SEAL_BLOB_KEY, b""),
                keyring=parts.get(KEYRING_PATH, b""),
            )
            for prefix, parts in self._stored.items()
            if not prefix or KEYRING_PATH in parts
        }


def check_supported(barrier: SealedBarrier, doing: str) -> None:
    """Raise SealUnsupportedError if bao-backup cannot open this barrier, even with the right keys."""
    form = classify_record(KEYRING_PATH, barrier.keyring)
    if form is RecordForm.SEAL_WRAPPED:
        why = "the keyring uses Vault Enterprise's seal wrap, which is not supported"
        raise SealUnsupportedError(doing, why, hint=SEAL_WRAP_HINT)
    if not barrier.keyring:
        raise SealUnsupportedError(doing, "the backup has no keyring", hint=_UNKNOWN_HINT)
    if form is not RecordForm.BARRIER:
        raise SealUnsupportedError(doing, "the keyring has an unknown format", hint=_UNKNOWN_HINT)
    if not barrier.blobs:
        why = "the backup has no stored root key, which is typical of clusters initialised before Vault 1.3"
        hint = (
            "a server can still restore it: run restore --init without --unseal-keys, and restart the server"
            " once before you unseal it; after a rekey of the running cluster, its new backups can be opened;"
            " a backup of the development server cannot be opened"
        )
        raise SealUnsupportedError(doing, why, hint=hint)


def open_barrier(barrier: SealedBarrier, unsealed: bytes, aes: AesGcm) -> Keyring:
    """Open a barrier's keyring with `unsealed`, the decrypted seal blob.

    Raises RecordsUnreadableError if the keyring fails authentication, and SealUnsupportedError for an unknown
    format.
    """
    doing = "decrypt the backup"
    root_key = parse_root_key(unsealed)
    if root_key is None:
        raise SealUnsupportedError(doing, "the root key has an unknown format", hint=_UNKNOWN_HINT)
    keyring = open_keyring(barrier.keyring, root_key, aes, barrier.prefix)
    if keyring is not None:
        return keyring
    if decrypt_keyring(barrier.keyring, root_key, aes, barrier.prefix) is None:
        raise RecordsUnreadableError(doing, "the keys are correct, but the keyring fails authentication")
    raise SealUnsupportedError(doing, "the keyring has an unknown format", hint=_UNKNOWN_HINT)
