"""Gives a snapshot a new Shamir seal: the root key and the data stay, and the unseal keys change.

A few records change: the seal's configuration, the root key under the seal, and the seal key behind the
barrier, which only a Shamir seal stores. Recovery keys and the copies of former keys are removed.
tests/servers/barrier restores such snapshots.
"""

from collections.abc import Iterable, Iterator, Mapping
from typing import Any

import msgspec

from bao_backup.core.barrier.aes_gcm import KEY_SIZE, NONCE_SIZE, AesGcm
from bao_backup.core.barrier.keyring import Keyring
from bao_backup.core.barrier.sealed import SealedBarrier
from bao_backup.core.barrier.shamir import split
from bao_backup.core.snapshot.entries import Entry
from bao_backup.core.snapshot.inventory import SEAL_BLOB_KEY, SEAL_CONFIG_KEY
from bao_backup.core.snapshot.writer import varint
from bao_backup.core.values import Value

#: The record with the seal key. Servers with a Shamir seal store it behind the barrier.
SHAMIR_KEY_PATH = b"core/shamir-kek"
#: Records about the former seal and its keys.
_OLD_SEAL_PATHS = (
    b"core/recovery-config",
    b"core/recovery-key",
    b"core/recovery-keys-backup",
    b"core/unseal-keys-backup",
    b"core/seal-gen-info",
)
#: Settings for the former keys. A server refuses a seal that has another number of PGP keys than of shares.
_OLD_KEY_SETTINGS = ("pgp_keys", "backup", "nonce")


class ShareScheme(Value, frozen=True, kw_only=True):
    """How many unseal keys to create, and how many of them are needed to unseal."""

    shares: int
    threshold: int

    @property
    def random_size(self) -> int:
        """The number of random bytes that a `ShamirSeal` needs."""
        return KEY_SIZE * self.threshold + 3 * NONCE_SIZE


class ShamirSeal:
    """A new seal key with its shares. Printing it shows neither."""

    def __init__(self, scheme: ShareScheme, random: bytes, aes: AesGcm) -> None:
        """Create the seal from `scheme.random_size` secret random bytes, which must not be reused."""
        self._scheme = scheme
        self._aes = aes
        self._key = random[:KEY_SIZE]
        nonces_start = KEY_SIZE * scheme.threshold
        coefficients = random[KEY_SIZE:nonces_start]
        nonces = random[nonces_start:]
        self._nonces = [nonces[start : start + NONCE_SIZE] for start in range(0, 3 * NONCE_SIZE, NONCE_SIZE)]
        #: In the format of `operator init`. With a threshold of 1, every share is the key itself.
        self.shares = (
            [self._key] * scheme.shares
            if scheme.threshold == 1
            else split(self._key, scheme.shares, scheme.threshold, coefficients)
        )

    def replacements(
        self, barrier: SealedBarrier, unsealed: bytes, keyring: Keyring
    ) -> Mapping[bytes, bytes | None]:
        """Return the changes that install this seal: storage path -> new value, or None to remove it.

        `unsealed` is the decrypted blob of the old seal.
        """
        config: dict[str, Any] = msgspec.json.decode(barrier.seal_config, type=dict[str, Any])
        config = {name: value for name, value in config.items() if name not in _OLD_KEY_SETTINGS} | {
            "type": "shamir",
            "secret_shares": self._scheme.shares,
            "secret_threshold": self._scheme.threshold,
        }
        return {
            SEAL_CONFIG_KEY: msgspec.json.encode(config),
            SEAL_BLOB_KEY: self._build_blob(self._nonces[0], unsealed),
            SHAMIR_KEY_PATH: keyring.encrypt(barrier.prefix + SHAMIR_KEY_PATH, self._nonces[1], self._key),
            **dict.fromkeys(_OLD_SEAL_PATHS),
        }

    def namespace_replacements(
        self, barrier: SealedBarrier, unsealed: bytes, keyring: Keyring, parent: Keyring
    ) -> Mapping[bytes, bytes | None]:
        """Return the changes that install this seal in a namespace that has its own seal.

        `unsealed` is the decrypted blob of the namespace's old seal. The seal configuration is encrypted with
        `parent`, the keyring of the parent namespace. Use a new `ShamirSeal` for each namespace, because its
        nonces must not be reused.
        """
        prefix = barrier.prefix
        records = self.replacements(barrier, unsealed, keyring)
        config = parent.encrypt(prefix + SEAL_CONFIG_KEY, self._nonces[2], records[SEAL_CONFIG_KEY] or b"")
        return {prefix + path: value for path, value in {**records, SEAL_CONFIG_KEY: config}.items()}

    def seal_sums(self, sums: bytes) -> bytes:
        """Encrypt `SHA256SUMS` into the new archive's `SHA256SUMS.sealed`."""
        return self._build_blob(self._nonces[2], sums)

    def _build_blob(self, nonce: bytes, plaintext: bytes) -> bytes:
        """Encrypt a value into a seal blob, as `core.snapshot.seal_blob` reads it."""
        sealed = self._aes.encrypt(self._key, nonce, plaintext)
        return b"\x0a" + varint(len(sealed)) + sealed


def apply_replacements(
    entries: Iterable[Entry], replacements: Mapping[bytes, bytes | None]
) -> Iterator[Entry]:
    """Yield the records with `replacements` applied, still sorted by storage path. None removes a record."""
    pending = sorted((path, value) for path, value in replacements.items() if value is not None)
    for entry in entries:
        while pending and pending[0][0] <= entry[0]:
            yield pending.pop(0)
        if entry[0] not in replacements:
            yield entry
    yield from pending
