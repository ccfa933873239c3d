"""Stores the snapshot of one copy: byte for byte, encrypted or decrypted. Its receipt is written later."""

from collections.abc import Callable, Container, Sequence
from dataclasses import dataclass
from functools import partial
from typing import NamedTuple

from bao_backup.core.attestations.predicates import SignedReceipt
from bao_backup.core.attestations.statement import (
    AttestationKind,
    PublicKey,
)
from bao_backup.core.catalog.backups import StoredBackup
from bao_backup.core.catalog.names import (
    parse_attestation_keys,
    receipt_key,
)
from bao_backup.core.catalog.receipt import MAX_RECEIPT_BYTES, Receipt, decode_receipt, encode_receipt
from bao_backup.core.errors.storage import (
    ObjectChangedError,
    ObjectExistsError,
    ObjectNotFoundError,
)
from bao_backup.core.errors.verification import DecryptedDiffersError, VerificationError
from bao_backup.core.snapshot.contents import Contents
from bao_backup.core.storage.objects import Stored
from bao_backup.flows.attestations.signatures import verify_receipt_signature
from bao_backup.flows.attestations.statements import read_attestation, record_fallback, record_verification
from bao_backup.flows.run_context import RunContext
from bao_backup.flows.storage.read import (
    check_against_receipt,
    head_if_exists,
    read_fingerprint,
    read_receipt,
    read_small,
)
from bao_backup.flows.transfer.chunk_queue import threaded_reader
from bao_backup.flows.transfer.pipeline import Throttle, VerifiedStream
from bao_backup.flows.transfer.writer import SnapshotWriter
from bao_backup.flows.verify.damage import (
    CORRUPTION_ERRORS,
    clear_damage,
    content_damage_error,
    find_content_damage,
    read_damage_mark,
)
from bao_backup.flows.verify.many import DeferredError
from bao_backup.flows.verify.reader import read_chunks, read_ciphertext
from bao_backup.flows.verify.source import DamageRecorder, SnapshotSource
from bao_backup.ports import Store


class Upload(NamedTuple):
    """A copy whose snapshot is stored."""

    #: The receipt in the source.
    original: Receipt
    #: The copy's receipt.
    receipt: Receipt
    #: Writes that receipt, which makes the copy count. It may be called again after a failure.
    write_receipt: Callable[[], None]


@dataclass(frozen=True)
class CopyUploader:
    """Reads, verifies and uploads the snapshots of copies. `CopyFlow` describes the fields."""

    source: Store
    destination: Store
    context: RunContext
    recorder: DamageRecorder | None
    trusted: Sequence[PublicKey]
    limit: Throttle | None
    recipients: tuple[str, ...]
    decrypt_keys: Container[str]
    #: The keys of the backups that the destination had when the run began.
    listed_keys: Container[str]
    #: See `Attempt`.
    is_ahead: bool = False

    @property
    def _writer(self) -> SnapshotWriter:
        return SnapshotWriter(self.destination, self.recipients, self.context, self.limit)

    def upload(self, backup: StoredBackup) -> Upload:
        """Store the backup's snapshot in the destination.

        Raises ArchiveError or StoredDiffersError if the backup does not match its receipt, which leaves no
        copy. Also raises UntrustedBackupError and StorageError.
        """
        key = backup.key
        body = read_small(self.source, receipt_key(key), MAX_RECEIPT_BYTES)
        receipt = decode_receipt(body, key)
        if self.trusted:
            verify_receipt_signature(self.source, receipt, self.trusted)
        if self.recipients and not receipt.encryption:
            return self._upload_encrypting(backup, receipt)
        if key in self.decrypt_keys and not self._is_signed_encrypted(backup):
            return self._upload_decrypting(backup, receipt)
        record_relay(self.destination, backup, key, receipt)
        existing = head_if_exists(self.destination, key)
        if existing is None or not self._verify_copy(receipt, existing):
            self._transfer(receipt)
            # The object that it replaced may be recorded as damaged.
            if existing is not None:
                self._verify_upload(receipt)
        return Upload(receipt, receipt, partial(write_small, self.destination, receipt_key(key), body))

    def _transfer(self, receipt: Receipt) -> tuple[Stored, Contents]:
        write = self._writer.write_ciphertext if receipt.encryption else self._writer.write
        return write(receipt.key, lambda: self._read_original(receipt))

    def _verify_upload(self, receipt: Receipt, *ruled_out: type[VerificationError]) -> None:
        """Read a new copy back with `_verify_copy`, and raise ObjectChangedError if it does not match."""
        if not self._verify_copy(receipt, self.destination.head(receipt.key), *ruled_out):
            raise ObjectChangedError(f"copy {receipt.key}", "the new copy differs from the uploaded data")

    def _upload_encrypting(self, backup: StoredBackup, original: Receipt) -> Upload:
        """Store an encrypted copy of a plain backup.

        No two encryptions are identical, so an existing object is replaced, together with its receipt. A
        kill between the two leaves a copy that only a read with an identity accepts. So that is never done
        for many backups at once, nor to a good copy that another run has just made.
        """
        key = self._writer.key_for(original.key)
        existing = head_if_exists(self.destination, key)
        if existing and self.is_ahead:
            raise DeferredError
        if head_if_exists(self.destination, receipt_key(key)) is not None:
            stored_receipt = read_receipt(self.destination, key)
            if stored_receipt.before_encryption() != original:
                raise ObjectExistsError(
                    f"copy {original.key}", "the target has a different receipt for this backup"
                )
            if existing:
                copy = open_backup(self.destination, key, self.context)
                damaged = find_content_damage(copy)
                if damaged and damaged.reason != DecryptedDiffersError.reason:
                    raise content_damage_error(copy, damaged)
                if key not in self.listed_keys and self._verify_copy(stored_receipt, existing):
                    return Upload(original, stored_receipt, lambda: None)
        record_relay(self.destination, backup, key, original)
        uploaded, contents = self._transfer(original)
        receipt = original.of_object(contents)

        def write_receipt() -> None:
            head = self.destination.head(key)
            if (
                head.etag != uploaded.etag
                and read_fingerprint(self.destination, head, self.context) != receipt.stored
            ):
                raise ObjectChangedError(f"copy {original.key}", "another run has replaced the new copy")
            # Check again: a concurrent run may have written a receipt.
            existing_receipt = head_if_exists(self.destination, receipt_key(key))
            if existing_receipt:
                self.destination.replace(existing_receipt, encode_receipt(receipt))
            else:
                write_small(self.destination, receipt_key(key), encode_receipt(receipt))
            if existing or existing_receipt:
                self._verify_upload(receipt, DecryptedDiffersError)

        return Upload(original, receipt, write_receipt)

    def _is_signed_encrypted(self, backup: StoredBackup) -> bool:
        """Whether the backup's signature covers the encrypted object, and so would not fit a plain copy."""
        names = parse_attestation_keys(backup.attestations, {AttestationKind.TAKEN})
        return any(read_attestation(self.source, name, SignedReceipt).subject_is_encrypted for name in names)

    def _upload_decrypting(self, backup: StoredBackup, encrypted: Receipt) -> Upload:
        """Store a plaintext copy of an encrypted backup. The destination may still have its receipt."""
        plain = encrypted.before_encryption()
        existing = head_if_exists(self.destination, plain.key)
        existing_receipt = head_if_exists(self.destination, receipt_key(plain.key))
        if existing_receipt is not None and read_receipt(self.destination, plain.key) != plain:
            raise ObjectExistsError(
                f"copy {encrypted.key}", "the target has a different receipt for this backup"
            )
        record_relay(self.destination, backup, plain.key, plain)
        if existing is None or not self._verify_copy(plain, existing):
            origin = f"{self.source.location}/{encrypted.key}"
            self.context.reporter.report(f"decrypting {origin} into {self.destination.location}")
            self._writer.write(plain.key, lambda: self._read_snapshot(self._open_original(encrypted)))
            if existing or existing_receipt:  # it may be recorded as damaged
                self._verify_upload(plain)

        def write_receipt() -> None:
            if existing_receipt is None:
                write_small(self.destination, receipt_key(plain.key), encode_receipt(plain))

        return Upload(encrypted, plain, write_receipt)

    def _verify_copy(self, receipt: Receipt, stored: Stored, *ruled_out: type[VerificationError]) -> bool:
        """Read an object in the destination, and return whether it matches the receipt.

        A matching object may already exist if an earlier run was killed before it wrote the receipt. A match
        clears the copy's `damaged` marks for corrupt bytes, and for the errors in `ruled_out`. Raises
        VerificationError if another `damaged` mark remains.
        """
        try:
            check_against_receipt(receipt, read_fingerprint(self.destination, stored, self.context))
        except ObjectNotFoundError, VerificationError:
            return False
        copy = SnapshotSource(self.destination, stored, self.context, receipt)
        if damaged := clear_damage(copy, *CORRUPTION_ERRORS, *ruled_out):
            raise content_damage_error(copy, damaged)
        if read_damage_mark(copy):  # the credentials for copies may not delete the mark
            now = max(self.context.clock.now(), stored.modified)  # the store's clock may be ahead
            record_verification(self.destination, stored, receipt.sha256, now)
        return True

    def _read_original(self, receipt: Receipt) -> VerifiedStream:
        """Yield the stored bytes of a backup in the source, and finally its `Contents`.

        If the bytes do not match the receipt, this raises before the last item, so the upload never
        completes.
        """
        source = self._open_original(receipt)
        if receipt.encryption:
            yield from read_ciphertext(source)
            size, sha256 = receipt.plain
            yield Contents(
                size=size,
                sha256=sha256,
                meta=receipt.snapshot,
                members=receipt.members,
                inventory=receipt.inventory,
            )
        else:
            yield from self._read_snapshot(source)

    def _open_original(self, receipt: Receipt) -> SnapshotSource:
        stored = self.source.head(receipt.key)
        return SnapshotSource(self.source, stored, self.context, receipt, self.recorder)

    def _read_snapshot(self, source: SnapshotSource) -> VerifiedStream:
        with threaded_reader(with_inventory=False) as reader:
            yield from read_chunks(source, reader)
            yield reader.finish()


def open_backup(store: Store, key: str, context: RunContext) -> SnapshotSource:
    """Open a backup that must have a receipt. Raises like `read_receipt`."""
    return SnapshotSource(store, store.head(key), context, read_receipt(store, key))


def record_relay(destination: Store, backup: StoredBackup, key: str, receipt: Receipt) -> None:
    """Write the `relayed` attestation for the copy `key`, if it comes unsigned from a fallback target.

    A later copy from a fallback may replace only an object that has this attestation.
    """
    if backup.relayed:
        record_fallback(destination, AttestationKind.RELAYED, key, receipt, receipt.finished or backup.taken)


def write_small(destination: Store, key: str, body: bytes) -> None:
    """Write a small object. An identical existing object is not an error."""
    try:
        destination.create(key, body)
    except ObjectExistsError:
        if read_small(destination, key, len(body)) != body:
            raise
