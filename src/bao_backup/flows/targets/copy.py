"""Copies backups to another store under the same keys, where they count and verify like the originals."""

from __future__ import annotations

from collections.abc import Container, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress

from bao_backup.core.attestations.predicates import SignedReceipt
from bao_backup.core.attestations.statement import (
    MAXIMUM_ATTESTATION_SIZE,
    AttestationKind,
    PublicKey,
)
from bao_backup.core.catalog.backups import StoredBackup
from bao_backup.core.catalog.names import (
    beside,
    is_encrypted,
    named_statements,
    parse_attestation_key,
    plain_key,
    receipt_key,
)
from bao_backup.core.catalog.receipt import MAXIMUM_RECEIPT_SIZE, Receipt, decode_receipt, encode_receipt
from bao_backup.core.errors.base import InternalError
from bao_backup.core.errors.storage import (
    ObjectChangedError,
    ObjectExistsError,
    ObjectNotFoundError,
    StorageError,
)
from bao_backup.core.errors.verification import DecryptedDiffersError, StoredDiffersError, VerificationError
from bao_backup.core.retention.holds import MARKS
from bao_backup.core.snapshot.contents import Contents
from bao_backup.core.snapshot.reader import ArchiveReader
from bao_backup.core.storage.objects import Stored
from bao_backup.flows.attestations.signatures import signer_of
from bao_backup.flows.attestations.statements import read_statement, record_fallback, record_reading
from bao_backup.flows.retention.copy_continuity import Arrivals
from bao_backup.flows.retention.holds import breaks_of
from bao_backup.flows.retention.release import was_released
from bao_backup.flows.run_context import RunContext
from bao_backup.flows.storage.read import DECODING, compare, read_back, read_receipt, read_small
from bao_backup.flows.transfer.pipeline import Limit, Proven
from bao_backup.flows.transfer.writer import SnapshotWriter
from bao_backup.flows.verify.damage import (
    WRONG_BYTES,
    clear_damage,
    damage_inside,
    record_damage,
    recorded_damage,
    shares_damage,
    still_bad,
)
from bao_backup.flows.verify.reader import read_chunks, read_ciphertext
from bao_backup.flows.verify.source import Recorder, SnapshotSource
from bao_backup.flows.verify.verify import (
    VerifiedBackup,
    VerifyVerdict,
    failed_verdict,
    verdicts_of,
)
from bao_backup.ports import Store

#: Attestations about the stored bytes and their origin. They do not apply to a copy.
_OF_ONE_STORE: set[str] = {
    AttestationKind.VERIFIED,
    AttestationKind.DAMAGED,
    AttestationKind.FALLBACK,
    AttestationKind.RELAYED,
}
#: The kinds that are not added to an existing copy: a user may accept a mark in only one of the stores.
_NOT_AGAIN = _OF_ONE_STORE | MARKS


def _by_backup(copies: Iterable[StoredBackup]) -> dict[str, StoredBackup]:
    """Index the good copies by their keys without the encryption suffix."""
    return {plain_key(copy.key): copy for copy in copies if copy.proven}


def missing_statements(
    backups: Iterable[StoredBackup], copies: Iterable[StoredBackup]
) -> dict[str, tuple[str, ...]]:
    """Map each backup's key to the keys of its pins and attestations that its good copy is missing."""
    good_copies = _by_backup(copies)
    missing = {}
    for backup in backups:
        copy = good_copies.get(plain_key(backup.key))
        if not backup.good or copy is None:
            continue
        expected = (*_without(sorted(backup.attestations), _NOT_AGAIN), *sorted(backup.unknown))
        present = copy.attestations + copy.unknown
        missing[backup.key] = tuple(key for key in expected if beside(copy.key, key) not in present)
    return {backup_key: keys for backup_key, keys in missing.items() if keys}


def _without(names: Iterable[str], kinds: Container[str]) -> Iterator[str]:
    """Yield the attestation keys whose kind is not in `kinds`."""
    for key in names:
        parsed = parse_attestation_key(key)
        if parsed is not None and parsed.what not in kinds:
            yield key


def is_same_place(
    source: Store, copies: Store, backups: Sequence[StoredBackup], there: Sequence[StoredBackup]
) -> bool:
    """Whether the source and the destination are the same store, judging by location and listing.

    The location is not enough: different services may have buckets of the same name. Copies are stored later
    than their originals, so the listings are equal only if they show the same objects.
    """
    return source.location == copies.location and bool(backups) and tuple(backups) == tuple(there)


class CopyFlow:
    """Copies whole backups from one store into another, one after the other. It deletes nothing.

    Args:
        source: where the backups are.
        destination: the store that receives the copies.
        context: the run's context.
        trusted: if not empty, only a backup that one of these keys signed is copied.
        limit: the bandwidth limit for uploads to the destination.
        recorder: records damage of a backup in `source`.
        recipients: plain backups are encrypted to them. Encrypted ones are copied byte for byte.
        continuity: marks a copy that does not continue the backups in the destination.
        decrypt_keys: the keys of encrypted backups to store in plaintext, using the context's identities.
    """

    def __init__(  # noqa: PLR0913 - the last ones are optional
        self,
        source: Store,
        copies: Store,
        context: RunContext,
        trusted: Sequence[PublicKey] = (),
        limit: Limit | None = None,
        recorder: Recorder | None = None,
        recipients: tuple[str, ...] = (),
        arrivals: Arrivals | None = None,
        *,
        decrypted: Container[str] = (),
    ) -> None:
        self._decrypted = decrypted
        self._arrivals = arrivals
        self._writer = SnapshotWriter(copies, recipients, context, limit)
        self._source = source
        self._copies = copies
        self._context = context
        self._trusted = trusted
        self._recorder = recorder

    def sweep(self, prefix: str) -> None:
        """Remove unfinished uploads of killed runs from the destination. A failure is only reported."""
        try:
            self._copies.sweep(prefix)
        except (StorageError, InternalError) as error:
            self._context.reporter.report(f"cannot remove unfinished uploads of killed runs: {error.why}")

    def changed(
        self, backups: Iterable[StoredBackup], copies: Iterable[StoredBackup]
    ) -> Iterator[VerifiedBackup]:
        """Yield a failed verdict for each backup whose listed size differs from its good copy's."""
        copy_sizes = {copy.key: copy.size for copy in copies if copy.proven}
        for backup in backups:
            key = backup.key
            size = copy_sizes.get(key, backup.size)
            if backup.good and size != backup.size and not self._encrypted_apart(backup, size):
                why = f"the backup has {backup.size} bytes and its copy has {size}: one of them was modified"
                hint = "run bao-backup verify in both targets, then copy the good one over the damaged one"
                yield failed_verdict(key, StoredDiffersError(f"match {key} with its copy", why, hint=hint))

    def _encrypted_apart(self, backup: StoredBackup, size: int) -> bool:
        """Whether a backup and its copy are different encryptions of the same snapshot.

        No two encryptions are identical, so the sizes may differ. Each must match its own receipt.
        """
        if is_encrypted(backup.key):
            with suppress(ObjectNotFoundError, VerificationError):
                original = read_receipt(self._source, backup.key)
                copy = read_receipt(self._copies, backup.key)
                return original.size == backup.size and copy.size == size and original.plain == copy.plain
        return False

    def copy_all(self, backups: Sequence[StoredBackup]) -> Iterator[VerifiedBackup]:
        """Copy the backups, and yield a verdict for each, except those that retention deleted meanwhile."""
        for verified in verdicts_of(self._in_order(backups), self.copy):
            if verified.reason != ObjectNotFoundError.reason or self._has_receipt(verified.key):
                yield verified

    def _in_order(self, backups: Sequence[StoredBackup]) -> Sequence[StoredBackup]:
        """Order the backups newest first, since time may run out, but oldest first across a loss or fork.

        The mark then lands on the first backup after the break, and every later one finds its predecessor. A
        fallback's marks are not copied, so its backups always go oldest first.
        """
        if len(backups) < 2 or self._arrivals is None:
            return backups
        has_break = any(backup.marked or backup.taken_by_fallback for backup in backups)
        if not has_break:
            with suppress(StorageError, VerificationError):  # copying it fails again, and reports the error
                newest = read_receipt(self._source, backups[0].key)
                has_break = bool(self._arrivals.missing_marks(newest))
        return backups[::-1] if has_break else backups

    def copy_statements(
        self, late: Mapping[str, Iterable[str]], copies: Iterable[StoredBackup] = ()
    ) -> Iterator[VerifiedBackup]:
        """Copy what `missing_attestations` found, except pins that a user released on the `copies`.

        Yields a verdict only for a backup with a failure.
        """
        good_copies = _by_backup(copies)
        for key, names in late.items():
            self._context.cancellation.raise_if_cancelled()
            copy = good_copies.get(plain_key(key))
            copy_key = copy.key if copy else key
            existing_keys = copy.attestations if copy else ()
            try:
                for name in names:
                    with suppress(ObjectNotFoundError):  # deleted since the LIST
                        if not was_released(self._source, self._copies, name, existing_keys):
                            self._copy_statement(name, copy_key)
            except (StorageError, VerificationError) as error:
                yield failed_verdict(key, error)

    def copy_damage(
        self, backups: Iterable[StoredBackup], copies: Iterable[StoredBackup]
    ) -> Iterator[VerifiedBackup]:
        """Mark good copies with the damage that `prove` or a drill found in their originals.

        Yields their verdicts. Corrupt bytes affect only one store. Any other damage is in the snapshot, and
        so in every copy of it.
        """
        good_copies = _by_backup(copies)
        for backup in backups:
            key = backup.key
            if not backup.damaged or plain_key(key) not in good_copies:
                continue
            self._context.cancellation.raise_if_cancelled()
            try:
                original = self._open(self._source, key)
                copy = self._open(self._copies, good_copies[plain_key(key)].key)
                damaged = damage_inside(original)
            except (StorageError, VerificationError) as error:
                yield failed_verdict(key, error)
                continue
            if damaged and shares_damage(damaged, original.receipt, copy.receipt):
                yield failed_verdict(key, record_damage(copy, still_bad(copy, damaged), damaged.reason))

    def _open(self, store: Store, key: str) -> SnapshotSource:
        return SnapshotSource(store, store.head(key), self._context, read_receipt(store, key))

    def _copy_statement(self, name: str, copy: str) -> None:
        self._write(beside(copy, name), read_small(self._source, name, MAXIMUM_ATTESTATION_SIZE))

    def _has_receipt(self, key: str) -> bool:
        """Whether the backup's receipt is still in the source. Retention deletes the receipt first."""
        try:
            self._source.head(receipt_key(key))
        except ObjectNotFoundError:
            return False
        return True

    def copy(self, backup: StoredBackup) -> VerifiedBackup:
        """Copy one backup: the snapshot first, then its attestations, and its receipt last.

        Raises ArchiveError or StoredDiffersError if the backup does not match its receipt, which leaves no
        copy. Also raises UntrustedBackupError and StorageError.
        """
        key = backup.key
        body = read_small(self._source, receipt_key(key), MAXIMUM_RECEIPT_SIZE)
        with DECODING:
            receipt = decode_receipt(body, key)
        if self._trusted:
            signer_of(self._source, receipt, self._trusted)
        if self._writer.recipients and not receipt.encryption:
            self._encrypt(backup, receipt)
        elif key in self._decrypted and not self._is_signed_encrypted(backup):
            self._decrypt(backup, receipt)
        else:
            self._record_relay(backup, key, receipt)
            existing = self._head_of_copy(key)
            if existing is None or not self._confirm(receipt, existing):
                self._send(receipt)
                # The object that it replaced may be recorded as damaged.
                if existing is not None:
                    self._confirm_sent(receipt)
            self._accompany(backup, receipt)
            self._write(receipt_key(key), body)
        return VerifiedBackup(key=key, verdict=VerifyVerdict.COPIED, size=receipt.size, sha256=receipt.sha256)

    def _accompany(self, backup: StoredBackup, receipt: Receipt) -> None:
        """Write the attestations and marks that a copy needs before its `receipt` makes it count."""
        # Write `relayed` again: during the upload, a prune may have deleted it as an orphan.
        self._record_relay(backup, receipt.key, receipt)
        for name in (*_without(backup.attestations, _OF_ONE_STORE), *backup.unknown):
            self._copy_statement(name, receipt.key)
        if self._arrivals is not None:
            self._arrivals.admit(backup, receipt, breaks_of(self._source, backup))

    def _record_relay(self, backup: StoredBackup, key: str, receipt: Receipt) -> None:
        """Attest that an unsigned backup came from a fallback. Only then may a later copy replace it."""
        if backup.relayed:
            record_fallback(
                self._copies, AttestationKind.RELAYED, key, receipt, receipt.finished or backup.taken
            )

    def _send(self, receipt: Receipt) -> tuple[Stored, Contents]:
        self._context.reporter.report(
            f"copying {self._source.location}/{receipt.key} to {self._copies.location}"
        )
        write = self._writer.write_ciphertext if receipt.encryption else self._writer.write
        return write(receipt.key, lambda: self._read(receipt))

    def _confirm_sent(self, receipt: Receipt, *ruled_out: type[VerificationError]) -> None:
        if not self._confirm(receipt, self._copies.head(receipt.key), *ruled_out):
            raise ObjectChangedError(f"copy {receipt.key}", "the new copy differs from the uploaded data")

    def _encrypt(self, backup: StoredBackup, original: Receipt) -> None:
        """Store an encrypted copy of a plain backup.

        No two encryptions are identical, so an existing object is replaced, together with its receipt.
        """
        key = self._writer.key_for(original.key)
        existing = self._head_of_copy(key)
        existing_receipt = self._head_of_copy(receipt_key(key))
        if existing_receipt is not None:
            if read_receipt(self._copies, key).before_encryption() != original:
                raise ObjectExistsError(
                    f"copy {original.key}", "the target has a different receipt for this backup"
                )
            if existing:
                copy = self._open(self._copies, key)
                damaged = damage_inside(copy)
                if damaged and damaged.reason != DecryptedDiffersError.reason:
                    raise still_bad(copy, damaged)
        self._record_relay(backup, key, original)
        uploaded, contents = self._send(original)
        receipt = original.of_object(contents)
        self._accompany(backup, receipt)
        head = self._copies.head(key)
        if head.etag != uploaded.etag and read_back(self._copies, head, self._context) != receipt.stored:
            raise ObjectChangedError(f"copy {original.key}", "another run has replaced the new copy")
        existing_receipt = self._head_of_copy(receipt_key(key))  # a concurrent run may have written one
        if existing_receipt:
            self._copies.replace(existing_receipt, encode_receipt(receipt))
        else:
            self._write(receipt_key(key), encode_receipt(receipt))
        if existing or existing_receipt:
            self._confirm_sent(receipt, DecryptedDiffersError)

    def _is_signed_encrypted(self, backup: StoredBackup) -> bool:
        """Whether the backup's signature covers the encrypted object, and so would not fit a plain copy."""
        names = named_statements(backup.attestations, {AttestationKind.TAKEN})
        return any(read_statement(self._source, name, SignedReceipt).of_encrypted for name in names)

    def _decrypt(self, backup: StoredBackup, encrypted: Receipt) -> None:
        """Store a plaintext copy of an encrypted backup. The destination may still have its receipt."""
        plain = encrypted.before_encryption()
        existing = self._head_of_copy(plain.key)
        existing_receipt = self._head_of_copy(receipt_key(plain.key))
        if existing_receipt is not None and read_receipt(self._copies, plain.key) != plain:
            raise ObjectExistsError(
                f"copy {encrypted.key}", "the target has a different receipt for this backup"
            )
        self._record_relay(backup, plain.key, plain)
        if existing is None or not self._confirm(plain, existing):
            origin = f"{self._source.location}/{encrypted.key}"
            self._context.reporter.report(f"decrypting {origin} into {self._copies.location}")
            self._writer.write(plain.key, lambda: self._read_snapshot(self._source_of(encrypted)))
            if existing or existing_receipt:  # it may be recorded as damaged
                self._confirm_sent(plain)
        self._accompany(backup, plain)
        if existing_receipt is None:
            self._write(receipt_key(plain.key), encode_receipt(plain))

    def _head_of_copy(self, key: str) -> Stored | None:
        try:
            return self._copies.head(key)
        except ObjectNotFoundError:
            return None

    def _confirm(self, receipt: Receipt, stored: Stored, *ruled_out: type[VerificationError]) -> bool:
        """Read the copy back, and return whether it matches the receipt.

        An existing copy may, if a run was killed before it wrote the receipt. A match clears `damaged` marks
        for corrupt bytes and for `ruled_out`. Raises VerificationError if other damage is recorded.
        """
        try:
            compare(receipt, read_back(self._copies, stored, self._context))
        except (ObjectNotFoundError, VerificationError):
            return False
        copy = SnapshotSource(self._copies, stored, self._context, receipt)
        if damaged := clear_damage(copy, *WRONG_BYTES, *ruled_out):
            raise still_bad(copy, damaged)
        if recorded_damage(copy):  # the credentials for copies may not delete the mark
            now = max(self._context.clock.now(), stored.modified)  # the store's clock may be ahead
            record_reading(self._copies, stored, receipt.sha256, now)
        return True

    def _read(self, receipt: Receipt) -> Proven:
        """Yield the backup's chunks, then its contents.

        The upload completes only if they match the receipt.
        """
        source = self._source_of(receipt)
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

    def _source_of(self, receipt: Receipt) -> SnapshotSource:
        stored = self._source.head(receipt.key)
        return SnapshotSource(self._source, stored, self._context, receipt, self._recorder)

    def _read_snapshot(self, source: SnapshotSource) -> Proven:
        reader = ArchiveReader(counted=False)
        yield from read_chunks(source, reader)
        yield reader.finish()

    def _write(self, name: str, body: bytes) -> None:
        """Write a small object to the destination. An identical existing object is not an error."""
        try:
            self._copies.create(name, body)
        except ObjectExistsError:
            if read_small(self._copies, name, len(body)) != body:
                raise
