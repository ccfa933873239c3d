"""Streams a copy of a stored backup with a new Shamir seal."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from types import MappingProxyType
from typing import NamedTuple

from bao_backup import __version__
from bao_backup.core.barrier.reseal import ShamirSeal, with_replaced
from bao_backup.core.barrier.sealed import SEAL_WRAP_HINT
from bao_backup.core.catalog.attestation import AttestationKind, SigningKey
from bao_backup.core.catalog.backups import VerifyLevel
from bao_backup.core.catalog.evidence import ResealedBackup
from bao_backup.core.catalog.names import BREAK_GLASS_KIND, BackupName, backup_key, receipt_key, stored_key
from bao_backup.core.catalog.opened import OpenedRecords
from bao_backup.core.catalog.receipt import (
    Receipt,
    Verification,
    adopted_receipt,
    encode_receipt,
    identity_of,
)
from bao_backup.core.errors.base import BaoBackupError
from bao_backup.core.errors.keys import KeysRefusedError, SealUnsupportedError
from bao_backup.core.errors.storage import ObjectExistsError, ObjectNotFoundError, StorageError
from bao_backup.core.snapshot.contents import Contents, SnapshotMeta
from bao_backup.core.snapshot.entries import Entry
from bao_backup.core.snapshot.reader import ArchiveReader
from bao_backup.core.snapshot.writer import build_archive
from bao_backup.core.text import count_in_words
from bao_backup.flows.barrier.entries import SnapshotReading
from bao_backup.flows.barrier.prove import ProvenBackup, prove, raise_if_unreadable
from bao_backup.flows.barrier.unseal import Unsealed
from bao_backup.flows.catalog.attestations import attest
from bao_backup.flows.catalog.source import SnapshotSource
from bao_backup.flows.run_context import RunContext
from bao_backup.flows.transfer.age import encrypted
from bao_backup.flows.transfer.pipeline import Proven, transfer_with_restarts
from bao_backup.ports import Store

#: Encrypted values cannot be compressed. Since OpenBao 2.6, servers do not compress snapshots either.
_STORED = 0


class ResealedArchive(NamedTuple):
    """A verified backup, and its copy with the new seal."""

    key: str
    original: Contents
    chunks: Iterator[bytes]
    #: What the keys opened of the backup.
    records: OpenedRecords


def reseal(
    source: SnapshotSource,
    unsealed: Unsealed,
    seal: ShamirSeal,
    changed: Mapping[bytes, bytes | None] = MappingProxyType({}),
) -> ResealedArchive:
    """Verify the backup, and return its copy with the new seal. The copy reads the backup twice more.

    `changed`: storage path -> its value in the copy, or None to leave the record out.

    Raises ArchiveForgedError or RecordsUnreadableError, since a copy would hide these problems, and
    SealUnsupportedError if the copy would still need the former seal. Unknown records are copied unchanged.
    """
    proven = prove_all(source, unsealed)
    if proven.records.seal_wrapped:
        count = count_in_words(proven.records.seal_wrapped, "record")
        why = f"Vault Enterprise has wrapped {count} with the seal, and seal wrap is not supported"
        raise SealUnsupportedError(f"give {source.stored.key} a new seal", why, hint=SEAL_WRAP_HINT)
    chunks = _copy(source, unsealed, seal, proven.contents.meta, changed)
    return ResealedArchive(source.stored.key, proven.contents, chunks, proven.records)


def _copy(
    source: SnapshotSource,
    unsealed: Unsealed,
    seal: ShamirSeal,
    meta: SnapshotMeta,
    changed: Mapping[bytes, bytes | None],
) -> Iterator[bytes]:
    text = unsealed.seal_key.decrypt(unsealed.barrier.blobs)
    if text is None:
        raise KeysRefusedError(f"open {source.stored.key}", "the seal's key does not open it any more")
    replaced = {
        **seal.replace_records(unsealed.barrier, text, unsealed.keyrings.root),
        **changed,
    }

    def records() -> Iterator[Entry]:
        batches = SnapshotReading(source)
        return with_replaced((entry for batch in batches for entry in batch), replaced)

    source.context.reporter.report("writing the copy under the new seal")
    yield from build_archive(
        records,
        index=meta.index,
        term=meta.term,
        servers=meta.servers,
        configuration_index=meta.configuration_index,
        sealed=seal.seal_sums,
        level=_STORED,
    )


def prove_all(source: SnapshotSource, unsealed: Unsealed) -> ProvenBackup:
    """Decrypt the whole backup. Raises RecordsUnreadableError if some records cannot be decrypted."""
    proven = prove(source, unsealed, counted=True)
    raise_if_unreadable(source, proven.records)
    return proven


def store_copy(
    store: Store,
    prefix: str,
    make_copy: Callable[[], ResealedArchive],
    backup: BackupName,
    prove_copy: Callable[[SnapshotSource], ProvenBackup],
    context: RunContext,
    signing_key: SigningKey | None = None,
    recipients: tuple[str, ...] = (),
) -> Receipt:
    """Store a resealed copy below `prefix`, in its own class, and verify it there.

    The receipt is written last, so that a copy that cannot be opened never counts. Such a copy is deleted. A
    statement beside the copy names the original.
    """
    key = stored_key(
        backup_key(prefix, backup.taken, backup.id, BREAK_GLASS_KIND), encrypted=bool(recipients)
    )
    copies: list[ResealedArchive] = []

    def read() -> Proven:
        copies.append(make_copy())
        return encrypted(_with_contents(copies[-1].chunks), recipients)

    try:
        store.head(key)
    except ObjectNotFoundError:
        _, contents = transfer_with_restarts(store, key, read, context)
    else:
        hint = "delete that copy and its receipt first, if its keys are lost"
        raise ObjectExistsError(f"write {store.location}/{key}", "this backup was resealed before", hint=hint)
    try:
        proven = prove_copy(SnapshotSource(store, store.head(key), context))
    except BaoBackupError:
        try:
            store.delete(key)
        except StorageError as error:  # as a lock: the failed proof matters more
            context.reporter.report(f"warning: {key} stays, without a receipt: {error.why}")
        raise
    copy = copies[-1]
    namespace, cluster = prefix.split("/")[-2:]
    tool = f"bao-backup {__version__}"
    resealed = ResealedBackup(
        time=context.clock.now(), original=copy.key, original_sha256=copy.original.sha256, tool=tool
    )
    attest(store, AttestationKind.RESEALED, key, proven.contents.sha256, resealed, signing_key)
    receipt = adopted_receipt(
        key,
        contents if recipients else proven.contents,
        identity_of(namespace, cluster, None),
        Verification(level=VerifyLevel.FULL, time=context.clock.now()),
        tool,
    )
    store.create(receipt_key(key), encode_receipt(receipt))
    return receipt


def _with_contents(chunks: Iterator[bytes]) -> Proven:
    """Yield the chunks, and return their contents, which the archive reader verifies again."""
    archive = ArchiveReader()
    for chunk in chunks:
        archive.feed(chunk)
        yield chunk
    yield archive.finish()
