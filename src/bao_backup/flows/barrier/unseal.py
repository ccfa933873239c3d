"""Opens the barrier of a stored backup with the given keys."""

from collections.abc import Callable, Iterable, Mapping, Sequence
from types import MappingProxyType
from typing import NamedTuple

from msgspec.structs import replace

from bao_backup.core.attestations.opened import KeyCheck
from bao_backup.core.barrier.aes_gcm import AesGcm
from bao_backup.core.barrier.keyring import KEYRING_PATH, Keyring, Keyrings
from bao_backup.core.barrier.mounts import MountCollector
from bao_backup.core.barrier.sealed import BarrierCollector, SealedBarrier, check_supported, open_barrier
from bao_backup.core.errors.keys import KeysRefusedError, RecordsUnreadableError, SecretNotInBackupError
from bao_backup.core.snapshot.inventory import SEAL_BLOB_KEY, SEAL_CONFIG_KEY
from bao_backup.flows.barrier.entries import END_OF_NAMESPACES, confirm_damage, read_until
from bao_backup.flows.verify.reader import verify_on_error
from bao_backup.flows.verify.source import SnapshotSource
from bao_backup.ports import SealKey

#: Returns the key for a barrier's seal, or None if none fits. It gets the barrier so that a prompt can
#: describe the seal.
FindSealKey = Callable[[SealedBarrier], SealKey | None]
#: All records of a barrier are stored before this path.
_END_OF_BARRIER_RECORDS = b"core/shamir-kek"


class OpenNamespace(NamedTuple):
    """A sealable namespace that its keys opened."""

    #: With the decrypted configuration of its seal.
    barrier: SealedBarrier
    seal_key: SealKey
    keyring: Keyring


class Unsealed:
    """An open barrier. Printing it shows no key."""

    def __init__(self, barrier: SealedBarrier, seal_key: SealKey, keyrings: Keyrings) -> None:
        self.barrier = barrier
        self.seal_key = seal_key
        self.keyrings = keyrings
        #: By path, such as "team/a/". Parents come first.
        self.namespaces: dict[str, OpenNamespace] = {}
        #: The result for each given key, where a seal has several.
        self.key_checks: tuple[KeyCheck, ...] = ()
        #: For a Shamir seal: as many valid unseal keys as a server needs.
        self.shares: tuple[bytes, ...] = ()


def read_barrier(source: SnapshotSource) -> SealedBarrier:
    """Read the stored barrier of the root namespace, from the beginning of the snapshot only."""
    collector = BarrierCollector()
    for path, value in read_until(source, _END_OF_BARRIER_RECORDS):
        collector.add(path, value)
    check_supported(collector.root, f"open {source.stored.key}")
    return collector.root


def unseal(
    source: SnapshotSource,
    find_seal_key: FindSealKey,
    aes: AesGcm,
    namespaces: Mapping[str, FindSealKey] = MappingProxyType({}),
) -> Unsealed:
    """Open the barrier of the root namespace, and the barriers of namespaces with their own seal.

    `find_seal_key` provides the key for the root namespace. `namespaces` maps the path of each other
    namespace to such a function. A namespace that the backup does not have is skipped; callers detect that
    with `check_namespaces`.

    Raises KeysRefusedError for wrong keys, SealUnsupportedError, and the errors of `confirm_damage` for a
    damaged keyring.
    """
    barrier = read_barrier(source)
    seal_key, keyring = _unseal_barrier(source, barrier, find_seal_key, aes, "its root key")
    keyrings = [keyring]
    opened = {}
    # Parents first: the data about their children is behind their barrier.
    for path in sorted(namespaces, key=lambda path: path.count("/")):
        child = _read_namespace_barrier(source, Keyrings(keyrings), path)
        if child is not None:
            key, keyring = _unseal_barrier(
                source, child, namespaces[path], aes, f"the root key of the namespace {path}"
            )
            keyrings.append(keyring)
            opened[path] = OpenNamespace(child, key, keyring)
    unsealed = Unsealed(barrier, seal_key, Keyrings(keyrings))
    unsealed.namespaces = opened
    return unsealed


def check_namespaces(
    sources: Sequence[SnapshotSource], opened: Sequence[Unsealed], namespaces: Iterable[str]
) -> None:
    """Raise SecretNotInBackupError if keys were given for a namespace that none of the backups has."""
    for path in namespaces:
        if not any(path in unsealed.namespaces for unsealed in opened):
            why = "no such namespace has its own seal, or the keys of its parent were not provided"
            hint = "to list the sealed namespaces, omit --namespace-keys and run bao-backup secrets list"
            with verify_on_error(sources[-1], SecretNotInBackupError):
                raise SecretNotInBackupError(f"open the namespace {path}", why, hint=hint)


def _unseal_barrier(
    source: SnapshotSource, barrier: SealedBarrier, find_seal_key: FindSealKey, aes: AesGcm, description: str
) -> tuple[SealKey, Keyring]:
    """Find a barrier's seal key, and open its keyring. `description` names its root key in errors."""
    seal_key = find_seal_key(barrier)
    plaintext = None if seal_key is None else seal_key.decrypt(barrier.blobs)
    if seal_key is None or plaintext is None:
        why = f"these keys do not open {description}"
        raise KeysRefusedError(f"open {source.stored.key}", why, hint=barrier.wrong_keys_hint)
    try:
        return seal_key, open_barrier(barrier, plaintext, aes)
    except RecordsUnreadableError as error:
        prefix = barrier.prefix
        records = {prefix + KEYRING_PATH: barrier.keyring, prefix + SEAL_BLOB_KEY: barrier.seal_blob}
        raise confirm_damage(source, records, error.why) from None


def _read_namespace_barrier(source: SnapshotSource, keyrings: Keyrings, path: str) -> SealedBarrier | None:
    """Read a sealable namespace's barrier, and decrypt its seal configuration. None if it has no barrier."""
    barriers = BarrierCollector()
    mounts = MountCollector()
    for storage_path, value in read_until(source, END_OF_NAMESPACES):
        barriers.add(storage_path, value)
        plaintext = keyrings.decrypt(storage_path, value) if mounts.wants(storage_path) else None
        if plaintext is not None:
            mounts.add(storage_path, plaintext)
    prefix = mounts.namespaces.get(path)
    barrier = None if prefix is None else barriers.barriers.get(prefix)
    if prefix is None or barrier is None or not barrier.is_complete:
        return None
    check_supported(barrier, f"open the namespace {path}")
    config = keyrings.decrypt(prefix + SEAL_CONFIG_KEY, barrier.seal_config)
    return replace(barrier, seal_config=config or b"")
