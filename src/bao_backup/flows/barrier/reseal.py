"""Streams a copy of a stored backup with a new Shamir seal."""

from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from types import MappingProxyType
from typing import NamedTuple

from msgspec.structs import replace

from bao_backup import __version__
from bao_backup.core.attestations.opened import OpenedRecords
from bao_backup.core.attestations.predicates import ResealedBackup
from bao_backup.core.attestations.statement import AttestationKind, SigningKey
from bao_backup.core.barrier.reseal import ShamirSeal, apply_replacements
from bao_backup.core.barrier.sealed import SEAL_WRAP_HINT
from bao_backup.core.catalog.backups import VerifyLevel
from bao_backup.core.catalog.names import (
    BREAK_GLASS_KIND,
    BackupName,
    backup_key,
    is_encrypted,
    plain_key,
    receipt_key,
    stored_key,
)
from bao_backup.core.catalog.plaintext import PlaintextRule
from bao_backup.core.catalog.receipt import (
    Receipt,
    Verification,
    adopted_receipt,
    build_cluster_identity,
    encode_receipt,
    stored_fingerprint,
)
from bao_backup.core.errors.base import BaoBackupError
from bao_backup.core.errors.configuration import ConfigurationError, Problem
from bao_backup.core.errors.keys import KeysRefusedError, SealUnsupportedError
from bao_backup.core.errors.storage import ObjectExistsError, ObjectNotFoundError, StorageError
from bao_backup.core.errors.verification import StoredDiffersError
from bao_backup.core.formatting import format_count
from bao_backup.core.snapshot.contents import Contents, SnapshotMeta
from bao_backup.core.snapshot.entries import Entry
from bao_backup.core.snapshot.reader import ArchiveReader
from bao_backup.core.snapshot.writer import build_archive
from bao_backup.core.storage.objects import Stored
from bao_backup.flows.attestations.statements import attest
from bao_backup.flows.barrier.entries import RecordStream
from bao_backup.flows.barrier.prove import ProvenBackup, prove, raise_if_unreadable
from bao_backup.flows.barrier.unseal import Unsealed
from bao_backup.flows.storage.read import read_fingerprint
from bao_backup.flows.targets.recipients import confirmed_recipients, find_one_off_refusal
from bao_backup.flows.transfer.age import can_decrypt
from bao_backup.flows.transfer.pipeline import VerifiedStream
from bao_backup.flows.transfer.writer import SnapshotWriter
from bao_backup.flows.verify.source import SnapshotSource
from bao_backup.ports import Detail, Store

#: Encrypted values cannot be compressed. Since OpenBao 2.6, servers do not compress snapshots either.
_NO_COMPRESSION = 0


class ResealedArchive(NamedTuple):
    """A verified backup, and its copy with the new seal."""

    key: str
    original: Contents
    #: Builds the copy, with the same bytes each time.
    build: Callable[[], Iterator[bytes]]
    #: The results of decrypting the original's records.
    records: OpenedRecords

    @property
    def chunks(self) -> Iterator[bytes]:
        """A new stream of the copy."""
        return self.build()


def reseal(
    source: SnapshotSource,
    unsealed: Unsealed,
    seal: ShamirSeal,
    overrides: Mapping[bytes, bytes | None] = MappingProxyType({}),
) -> ResealedArchive:
    """Verify the backup, and return a copy with the new seal, which is built on demand.

    Building the copy reads the backup twice more. `overrides` maps a storage path to its value in the copy,
    or to None to leave the record out. Records of unknown format are copied unchanged.

    Raises ArchiveForgedError or RecordsUnreadableError, since a copy would hide these problems, and
    SealUnsupportedError if the copy would still need the former seal.
    """
    proven = prove_all_readable(source, unsealed)
    if proven.records.seal_wrapped:
        count = format_count(proven.records.seal_wrapped, "record")
        why = f"Vault Enterprise's seal wrap, which is not supported, protects {count}"
        raise SealUnsupportedError(f"reseal {source.stored.key}", why, hint=SEAL_WRAP_HINT)
    build = partial(_build_copy, source, unsealed, seal, proven.contents.meta, overrides)
    return ResealedArchive(source.stored.key, proven.contents, build, proven.records)


def _build_copy(
    source: SnapshotSource,
    unsealed: Unsealed,
    seal: ShamirSeal,
    meta: SnapshotMeta,
    overrides: Mapping[bytes, bytes | None],
) -> Iterator[bytes]:
    root_key_blob = unsealed.seal_key.decrypt(unsealed.barrier.blobs)
    if root_key_blob is None:
        why = "the seal's key no longer opens the backup"
        raise KeysRefusedError(f"open {source.stored.key}", why, hint=unsealed.barrier.wrong_keys_hint)
    replacements = {
        **seal.replacements(unsealed.barrier, root_key_blob, unsealed.keyrings.root),
        **overrides,
    }

    def records() -> Iterator[Entry]:
        batches = RecordStream(source)
        return apply_replacements((entry for batch in batches for entry in batch), replacements)

    source.context.reporter.report(Detail("writing the copy under the new seal"))
    yield from build_archive(
        records,
        index=meta.index,
        term=meta.term,
        servers=meta.servers,
        configuration_index=meta.configuration_index,
        sealed=seal.seal_sums,
        level=_NO_COMPRESSION,
    )


def prove_all_readable(source: SnapshotSource, unsealed: Unsealed) -> ProvenBackup:
    """Decrypt the whole backup. Raises RecordsUnreadableError if some records cannot be decrypted."""
    proven = prove(source, unsealed, with_inventory=True)
    raise_if_unreadable(source, proven.records)
    return proven


def inherit_recipients(
    source: SnapshotSource, store: Store, prefix: str, rule: PlaintextRule, requests: Sequence[Problem]
) -> tuple[str, ...]:
    """Return the original backup's age recipients, for a copy in a target that configures none.

    Raises ConfigurationError if the copy would be unencrypted, although the backup is encrypted, or the
    target's `rule` or the `requests` for encryption forbid it.
    """
    if not is_encrypted(source.stored.key):
        if refusal := find_one_off_refusal(store, prefix, rule, requests):
            raise refusal
        return ()
    if recipients := confirmed_recipients(source.receipt, source.context.identities):
        return recipients
    why = "the backup is encrypted, but no receipt lists the recipients for its copy"
    hint = "pass the recipients with --encrypt-to, or use --file"
    raise ConfigurationError(f"reseal into {store.location}", why, hint=hint)


def store_copy(
    writer: SnapshotWriter,
    prefix: str,
    copy: ResealedArchive,
    backup: BackupName,
    prove_copy: Callable[[SnapshotSource], ProvenBackup],
    signing_key: SigningKey | None = None,
) -> Receipt:
    """Store a resealed copy below `prefix` as a break-glass backup, verify it, and return its receipt.

    The copy gets the time and id of `backup`, the original, and an attestation that names the original.
    `prove_copy` must open the copy with the new keys. If that fails, the copy is deleted. The receipt is
    written last, so that an unverified copy never counts as a backup.
    """
    store = writer.store
    context = writer.context
    key = writer.key_for(backup_key(prefix, backup.taken, backup.id, BREAK_GLASS_KIND))
    for encrypted in (False, True):
        existing_key = stored_key(key, encrypted=encrypted)
        with suppress(ObjectNotFoundError):
            store.head(existing_key)
            hint = "if the keys of that copy are lost, delete the copy and its receipt first"
            why = "this backup has already been resealed"
            raise ObjectExistsError(f"write {store.location}/{existing_key}", why, hint=hint)
    _, contents = writer.write(key, lambda: _with_contents(copy.chunks))
    try:
        proven = _verify_stored_copy(writer, store.head(key), copy, contents, prove_copy)
    except BaoBackupError:
        try:
            store.delete(key)
        except StorageError as error:  # such as an object lock; the failed verification matters more
            context.reporter.report(f"warning: {key} remains in the store without a receipt: {error.why}")
        raise
    namespace, cluster = prefix.split("/")[-2:]
    tool = f"bao-backup {__version__}"
    resealed = ResealedBackup(
        time=context.clock.now(), original=copy.key, original_sha256=copy.original.sha256, tool=tool
    )
    attest(store, AttestationKind.RESEALED, key, proven.contents.sha256, resealed, signing_key)
    receipt = adopted_receipt(
        key,
        contents if writer.recipients else proven.contents,
        build_cluster_identity(namespace, cluster, None),
        Verification(level=VerifyLevel.FULL, time=context.clock.now()),
        tool,
    )
    store.create(receipt_key(key), encode_receipt(receipt))
    return receipt


def _verify_stored_copy(
    writer: SnapshotWriter,
    stored: Stored,
    copy: ResealedArchive,
    sent: Contents,
    prove_copy: Callable[[SnapshotSource], ProvenBackup],
) -> ProvenBackup:
    """Verify that the new unseal keys open the stored copy. `sent` describes the uploaded archive.

    If the copy is encrypted with age and no provided identity decrypts it, the copy is built again and opened
    locally. The stored object is then only compared with the bytes that were sent.
    """
    store = writer.store
    context = writer.context
    if not writer.recipients or can_decrypt(context.identities, writer.recipients):
        return prove_copy(SnapshotSource(store, stored, context))
    rebuilt = _OnDemandCopy(replace(stored, key=plain_key(stored.key), size=sent.size), copy.build)
    proven = prove_copy(SnapshotSource(rebuilt, rebuilt.stored, context))
    if proven.contents.sha256 != sent.sha256 or read_fingerprint(
        store, stored, context
    ) != stored_fingerprint(sent):
        why = "the stored object differs from the copy that the new keys opened"
        raise StoredDiffersError(f"verify {store.location}/{stored.key}", why, hint="reseal the backup again")
    return proven


@dataclass(frozen=True)
class _OnDemandCopy:
    """A `Readable` that builds the copy for each read, so that no plain snapshot reaches a disk."""

    stored: Stored
    chunks: Callable[[], Iterator[bytes]]
    location: str = ""

    def get(self, key: str, *, etag: str | None = None) -> Iterator[bytes]:  # noqa: ARG002 - protocol
        return self.chunks()

    def head(self, key: str) -> Stored:  # noqa: ARG002 - protocol
        return self.stored

    def list(self, prefix: str) -> Iterator[Stored]:  # noqa: ARG002 - protocol
        yield self.stored


def _with_contents(chunks: Iterator[bytes]) -> VerifiedStream:
    """Yield the chunks while verifying them as an archive, and finally yield its contents."""
    archive = ArchiveReader()
    for chunk in chunks:
        archive.feed(chunk)
        yield chunk
    yield archive.finish()
