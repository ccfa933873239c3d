"""Copies backups to another store under the same keys, where they count and verify like the originals."""

from collections.abc import Container, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress

from bao_backup.core.attestations.predicates import SignedReceipt
from bao_backup.core.attestations.statement import (
    MAX_ATTESTATION_BYTES,
    AttestationKind,
    PublicKey,
)
from bao_backup.core.catalog.backups import StoredBackup
from bao_backup.core.catalog.names import (
    companion_key_for,
    is_encrypted,
    parse_attestation_key,
    parse_attestation_keys,
    plain_key,
    receipt_key,
    twin_key,
)
from bao_backup.core.catalog.receipt import MAX_RECEIPT_BYTES, Receipt, decode_receipt, encode_receipt
from bao_backup.core.errors.base import InternalError
from bao_backup.core.errors.storage import (
    ObjectChangedError,
    ObjectExistsError,
    ObjectNotFoundError,
    StorageError,
)
from bao_backup.core.errors.verification import DecryptedDiffersError, StoredDiffersError, VerificationError
from bao_backup.core.retention.holds import MARK_KINDS, MARKS_BY_RELEASE, PINNED, pin_keys
from bao_backup.core.run.full_target import writing_to_target
from bao_backup.core.snapshot.contents import Contents
from bao_backup.core.snapshot.reader import ArchiveReader
from bao_backup.core.storage.objects import Stored
from bao_backup.flows.attestations.signatures import verify_receipt_signature
from bao_backup.flows.attestations.statements import read_attestation, record_fallback, record_verification
from bao_backup.flows.retention.copy_continuity import CopyContinuity
from bao_backup.flows.retention.holds import read_breaks
from bao_backup.flows.retention.release import copy_unless_present, was_released
from bao_backup.flows.run_context import RunContext
from bao_backup.flows.storage.read import (
    check_against_receipt,
    head_if_exists,
    read_fingerprint,
    read_receipt,
    read_small,
)
from bao_backup.flows.transfer.pipeline import Throttle, VerifiedStream
from bao_backup.flows.transfer.writer import SnapshotWriter
from bao_backup.flows.verify.damage import (
    CORRUPTION_ERRORS,
    clear_damage,
    content_damage_error,
    find_content_damage,
    read_damage_mark,
    record_damage,
    shares_damage,
)
from bao_backup.flows.verify.reader import read_chunks, read_ciphertext
from bao_backup.flows.verify.source import DamageRecorder, SnapshotSource
from bao_backup.flows.verify.verify import (
    VerifiedBackup,
    VerifyVerdict,
    failed_verdict,
    iter_verdicts,
)
from bao_backup.ports import Store

#: Attestations about the stored bytes and their origin. They do not apply to a copy.
_STORE_LOCAL_KINDS: set[str] = {
    AttestationKind.VERIFIED,
    AttestationKind.DAMAGED,
    AttestationKind.FALLBACK,
    AttestationKind.RELAYED,
}
#: The kinds that are not added to an existing copy: a user may accept a mark in only one of the stores.
_UNSYNCED_KINDS = _STORE_LOCAL_KINDS | MARK_KINDS
#: Holds and releases. Each target may have its own under the same name, which a copy leaves alone.
_HOLD_KINDS = {PINNED, *MARK_KINDS, *MARKS_BY_RELEASE}


def _good_copies_by_plain_key(copies: Iterable[StoredBackup]) -> dict[str, StoredBackup]:
    """Index the good copies by their keys without the encryption suffix."""
    return {plain_key(copy.key): copy for copy in copies if copy.proven}


def missing_attestations(
    backups: Iterable[StoredBackup], copies: Iterable[StoredBackup]
) -> dict[str, tuple[str, ...]]:
    """Map each backup's key to the keys of its pins and attestations that its good copy is missing.

    A backup that is not good passes on only its pins: the copy may be all that is left of it.
    """
    good_copies = _good_copies_by_plain_key(copies)
    missing = {}
    for backup in backups:
        copy = good_copies.get(plain_key(backup.key))
        if copy is None:
            continue
        if backup.good:
            expected = [
                *_exclude_kinds(sorted(backup.attestations), _UNSYNCED_KINDS),
                *sorted(backup.unknown),
            ]
        else:
            expected = pin_keys(backup.attestations)
        present = copy.attestations + copy.unknown
        missing[backup.key] = tuple(
            key for key in expected if companion_key_for(copy.key, key) not in present
        )
    return {backup_key: keys for backup_key, keys in missing.items() if keys}


def _exclude_kinds(keys: Iterable[str], kinds: Container[str]) -> Iterator[str]:
    """Yield the attestation keys whose kind is not in `kinds`."""
    for key in keys:
        parsed = parse_attestation_key(key)
        if parsed is not None and parsed.kind not in kinds:
            yield key


def is_same_store(
    source: Store,
    destination: Store,
    backups: Sequence[StoredBackup],
    destination_backups: Sequence[StoredBackup],
) -> bool:
    """Whether the source and the destination are the same store, judging by location and listing.

    The location is not enough: different services may have buckets of the same name. Copies are stored later
    than their originals, so the listings are equal only if they show the same objects.
    """
    return (
        source.location == destination.location
        and bool(backups)
        and tuple(backups) == tuple(destination_backups)
    )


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
        copies: the backups in the destination. A copy that becomes the twin of one of them gets its pins.
        destination_name: the destination's name in the document, for the hint if it is full.

    Attributes:
        may_have_copied_pin: whether it has tried to copy a pin. A failed write may still have stored it.
    """

    def __init__(  # noqa: PLR0913 - the last ones are optional
        self,
        source: Store,
        destination: Store,
        context: RunContext,
        trusted: Sequence[PublicKey] = (),
        limit: Throttle | None = None,
        recorder: DamageRecorder | None = None,
        recipients: tuple[str, ...] = (),
        continuity: CopyContinuity | None = None,
        *,
        decrypt_keys: Container[str] = (),
        copies: Iterable[StoredBackup] = (),
        destination_name: str | None = None,
    ) -> None:
        self._destination_name = destination_name
        self._attestations_by_copy = {copy.key: copy.attestations for copy in copies}
        self._keys_to_decrypt = decrypt_keys
        self._continuity = continuity
        self._writer = SnapshotWriter(destination, recipients, context, limit)
        self._source = source
        self._destination = destination
        self._context = context
        self._trusted = trusted
        self._recorder = recorder
        self.may_have_copied_pin = False

    def sweep(self, prefix: str) -> None:
        """Remove unfinished uploads of killed runs from the destination. A failure is only reported."""
        try:
            self._destination.sweep(prefix)
        except (StorageError, InternalError) as error:
            self._context.reporter.report(f"cannot remove unfinished uploads of killed runs: {error.why}")

    def find_size_mismatches(
        self, backups: Iterable[StoredBackup], copies: Iterable[StoredBackup]
    ) -> Iterator[VerifiedBackup]:
        """Yield a failed verdict for each backup whose listed size differs from its good copy's."""
        copy_sizes = {copy.key: copy.size for copy in copies if copy.proven}
        for backup in backups:
            key = backup.key
            size = copy_sizes.get(key, backup.size)
            if backup.good and size != backup.size and not self._is_separately_encrypted(backup, size):
                why = f"the backup has {backup.size} bytes and its copy has {size}: one of them was modified"
                hint = "run bao-backup verify in both targets, then copy the good one over the damaged one"
                yield failed_verdict(key, StoredDiffersError(f"match {key} with its copy", why, hint=hint))

    def _is_separately_encrypted(self, backup: StoredBackup, copy_size: int) -> bool:
        """Whether a backup and its copy are different encryptions of the same snapshot.

        No two encryptions are identical, so the sizes may differ. Each must match its own receipt.
        """
        if is_encrypted(backup.key):
            with suppress(ObjectNotFoundError, VerificationError):
                original = read_receipt(self._source, backup.key)
                copy = read_receipt(self._destination, backup.key)
                return (
                    original.size == backup.size and copy.size == copy_size and original.plain == copy.plain
                )
        return False

    def copy_all(self, backups: Sequence[StoredBackup]) -> Iterator[VerifiedBackup]:
        """Copy the backups, and yield a verdict for each, except those that retention deleted meanwhile."""

        def copy(backup: StoredBackup) -> VerifiedBackup:
            with writing_to_target(self._destination_name):
                return self.copy(backup)

        for verified in iter_verdicts(self._copy_order(backups), copy):
            if verified.reason != ObjectNotFoundError.reason or self._has_receipt(verified.key):
                yield verified

    def _copy_order(self, backups: Sequence[StoredBackup]) -> Sequence[StoredBackup]:
        """Return the backups, which are newest first, in the order in which to copy them.

        The newest usually goes first, since time may run out. If they span a loss or a fork, the oldest goes
        first, so that each copy is compared with its predecessor and the mark lands on the first backup after
        the break. Backups that a fallback target took always go oldest first, because its marks are not
        copied.
        """
        if len(backups) < 2 or self._continuity is None:
            return backups
        has_break = any(backup.marked or backup.taken_by_fallback for backup in backups)
        if not has_break:
            with suppress(StorageError, VerificationError):  # copying it fails again, and reports the error
                newest = read_receipt(self._source, backups[0].key)
                has_break = bool(self._continuity.missing_marks(newest))
        return backups[::-1] if has_break else backups

    def copy_attestations(
        self, missing: Mapping[str, Iterable[str]], copies: Iterable[StoredBackup] = ()
    ) -> Iterator[VerifiedBackup]:
        """Copy what `missing_attestations` found, except pins that a user released on the `copies`.

        Yields a verdict only for a backup with a failure.
        """
        good_copies = _good_copies_by_plain_key(copies)
        for key, names in missing.items():
            self._context.cancellation.raise_if_cancelled()
            copy = good_copies.get(plain_key(key))
            copy_key = copy.key if copy else key
            existing_keys = copy.attestations if copy else ()
            try:
                for name in names:
                    # An attestation may have been deleted since the LIST.
                    with suppress(ObjectNotFoundError), writing_to_target(self._destination_name):
                        if not was_released(self._source, self._destination, name, existing_keys):
                            self._copy_attestation(name, copy_key)
            except (StorageError, VerificationError) as error:
                yield failed_verdict(key, error)

    def propagate_damage(
        self, backups: Iterable[StoredBackup], copies: Iterable[StoredBackup]
    ) -> Iterator[VerifiedBackup]:
        """Mark good copies as damaged if `prove` or a drill found damage in their originals.

        Such damage is in the snapshot, and so in every copy of it. Corrupt bytes affect only one store, and
        are not propagated. Yields a failed verdict for each backup whose copy is affected or cannot be
        checked.
        """
        good_copies = _good_copies_by_plain_key(copies)
        for backup in backups:
            key = backup.key
            if not backup.damaged or plain_key(key) not in good_copies:
                continue
            self._context.cancellation.raise_if_cancelled()
            try:
                original = self._open(self._source, key)
                copy = self._open(self._destination, good_copies[plain_key(key)].key)
                damaged = find_content_damage(original)
            except (StorageError, VerificationError) as error:
                yield failed_verdict(key, error)
                continue
            if damaged and shares_damage(damaged, original.receipt, copy.receipt):
                yield failed_verdict(
                    key, record_damage(copy, content_damage_error(copy, damaged), damaged.reason)
                )

    def _open(self, store: Store, key: str) -> SnapshotSource:
        return SnapshotSource(store, store.head(key), self._context, read_receipt(store, key))

    def _copy_attestation(self, name: str, copy_key: str) -> None:
        self.may_have_copied_pin |= bool(pin_keys([name]))
        if parse_attestation_keys([name], _HOLD_KINDS):
            copy_unless_present(self._source, self._destination, name, copy_key)
        else:
            body = read_small(self._source, name, MAX_ATTESTATION_BYTES)
            self._write_small(companion_key_for(copy_key, name), body)

    def _has_receipt(self, key: str) -> bool:
        """Whether the backup's receipt is still in the source. Retention deletes the receipt first."""
        return head_if_exists(self._source, receipt_key(key)) is not None

    def copy(self, backup: StoredBackup) -> VerifiedBackup:
        """Copy one backup: the snapshot first, then its attestations, and its receipt last.

        Raises ArchiveError or StoredDiffersError if the backup does not match its receipt, which leaves no
        copy. Also raises UntrustedBackupError and StorageError.
        """
        key = backup.key
        body = read_small(self._source, receipt_key(key), MAX_RECEIPT_BYTES)
        receipt = decode_receipt(body, key)
        if self._trusted:
            verify_receipt_signature(self._source, receipt, self._trusted)
        if self._writer.recipients and not receipt.encryption:
            self._copy_encrypting(backup, receipt)
        elif key in self._keys_to_decrypt and not self._is_signed_encrypted(backup):
            self._copy_decrypting(backup, receipt)
        else:
            self._record_relay(backup, key, receipt)
            existing = head_if_exists(self._destination, key)
            if existing is None or not self._verify_copy(receipt, existing):
                self._upload(receipt)
                # The object that it replaced may be recorded as damaged.
                if existing is not None:
                    self._verify_upload(receipt)
            self._write_companions(backup, receipt)
            self._write_small(receipt_key(key), body)
        return VerifiedBackup(key=key, verdict=VerifyVerdict.COPIED, size=receipt.size, sha256=receipt.sha256)

    def _write_companions(self, backup: StoredBackup, receipt: Receipt) -> None:
        """Write the attestations and marks that a copy needs before its `receipt` makes it count."""
        # Write `relayed` again: during the upload, a prune may have deleted it as an orphan.
        self._record_relay(backup, receipt.key, receipt)
        # The twin's pins go first: an `unpin` of the broken file releases only the pins that no twin has.
        for name in pin_keys(self._attestations_by_copy.get(twin_key(receipt.key), ())):
            with suppress(ObjectNotFoundError):  # unpinned since the LIST
                copy_unless_present(self._destination, self._destination, name, receipt.key)
        for name in (*_exclude_kinds(backup.attestations, _STORE_LOCAL_KINDS), *backup.unknown):
            self._copy_attestation(name, receipt.key)
        if self._continuity is not None:
            self._continuity.admit(backup, receipt, read_breaks(self._source, backup))

    def _record_relay(self, backup: StoredBackup, key: str, receipt: Receipt) -> None:
        """Write the `relayed` attestation for the copy `key`, if it comes unsigned from a fallback target.

        A later copy from a fallback may replace only an object that has this attestation.
        """
        if backup.relayed:
            record_fallback(
                self._destination, AttestationKind.RELAYED, key, receipt, receipt.finished or backup.taken
            )

    def _upload(self, receipt: Receipt) -> tuple[Stored, Contents]:
        self._context.reporter.report(
            f"copying {self._source.location}/{receipt.key} to {self._destination.location}"
        )
        write = self._writer.write_ciphertext if receipt.encryption else self._writer.write
        return write(receipt.key, lambda: self._read_original(receipt))

    def _verify_upload(self, receipt: Receipt, *ruled_out: type[VerificationError]) -> None:
        """Read a new copy back with `_verify_copy`, and raise ObjectChangedError if it does not match."""
        if not self._verify_copy(receipt, self._destination.head(receipt.key), *ruled_out):
            raise ObjectChangedError(f"copy {receipt.key}", "the new copy differs from the uploaded data")

    def _copy_encrypting(self, backup: StoredBackup, original: Receipt) -> None:
        """Store an encrypted copy of a plain backup.

        No two encryptions are identical, so an existing object is replaced, together with its receipt.
        """
        key = self._writer.key_for(original.key)
        existing = head_if_exists(self._destination, key)
        existing_receipt = head_if_exists(self._destination, receipt_key(key))
        if existing_receipt is not None:
            if read_receipt(self._destination, key).before_encryption() != original:
                raise ObjectExistsError(
                    f"copy {original.key}", "the target has a different receipt for this backup"
                )
            if existing:
                copy = self._open(self._destination, key)
                damaged = find_content_damage(copy)
                if damaged and damaged.reason != DecryptedDiffersError.reason:
                    raise content_damage_error(copy, damaged)
        self._record_relay(backup, key, original)
        uploaded, contents = self._upload(original)
        receipt = original.of_object(contents)
        self._write_companions(backup, receipt)
        head = self._destination.head(key)
        if (
            head.etag != uploaded.etag
            and read_fingerprint(self._destination, head, self._context) != receipt.stored
        ):
            raise ObjectChangedError(f"copy {original.key}", "another run has replaced the new copy")
        # Check again: a concurrent run may have written a receipt.
        existing_receipt = head_if_exists(self._destination, receipt_key(key))
        if existing_receipt:
            self._destination.replace(existing_receipt, encode_receipt(receipt))
        else:
            self._write_small(receipt_key(key), encode_receipt(receipt))
        if existing or existing_receipt:
            self._verify_upload(receipt, DecryptedDiffersError)

    def _is_signed_encrypted(self, backup: StoredBackup) -> bool:
        """Whether the backup's signature covers the encrypted object, and so would not fit a plain copy."""
        names = parse_attestation_keys(backup.attestations, {AttestationKind.TAKEN})
        return any(read_attestation(self._source, name, SignedReceipt).subject_is_encrypted for name in names)

    def _copy_decrypting(self, backup: StoredBackup, encrypted: Receipt) -> None:
        """Store a plaintext copy of an encrypted backup. The destination may still have its receipt."""
        plain = encrypted.before_encryption()
        existing = head_if_exists(self._destination, plain.key)
        existing_receipt = head_if_exists(self._destination, receipt_key(plain.key))
        if existing_receipt is not None and read_receipt(self._destination, plain.key) != plain:
            raise ObjectExistsError(
                f"copy {encrypted.key}", "the target has a different receipt for this backup"
            )
        self._record_relay(backup, plain.key, plain)
        if existing is None or not self._verify_copy(plain, existing):
            origin = f"{self._source.location}/{encrypted.key}"
            self._context.reporter.report(f"decrypting {origin} into {self._destination.location}")
            self._writer.write(plain.key, lambda: self._read_snapshot(self._open_original(encrypted)))
            if existing or existing_receipt:  # it may be recorded as damaged
                self._verify_upload(plain)
        self._write_companions(backup, plain)
        if existing_receipt is None:
            self._write_small(receipt_key(plain.key), encode_receipt(plain))

    def _verify_copy(self, receipt: Receipt, stored: Stored, *ruled_out: type[VerificationError]) -> bool:
        """Read an object in the destination, and return whether it matches the receipt.

        A matching object may already exist if an earlier run was killed before it wrote the receipt. A match
        clears the copy's `damaged` marks for corrupt bytes, and for the errors in `ruled_out`. Raises
        VerificationError if another `damaged` mark remains.
        """
        try:
            check_against_receipt(receipt, read_fingerprint(self._destination, stored, self._context))
        except ObjectNotFoundError, VerificationError:
            return False
        copy = SnapshotSource(self._destination, stored, self._context, receipt)
        if damaged := clear_damage(copy, *CORRUPTION_ERRORS, *ruled_out):
            raise content_damage_error(copy, damaged)
        if read_damage_mark(copy):  # the credentials for copies may not delete the mark
            now = max(self._context.clock.now(), stored.modified)  # the store's clock may be ahead
            record_verification(self._destination, stored, receipt.sha256, now)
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
        stored = self._source.head(receipt.key)
        return SnapshotSource(self._source, stored, self._context, receipt, self._recorder)

    def _read_snapshot(self, source: SnapshotSource) -> VerifiedStream:
        reader = ArchiveReader(with_inventory=False)
        yield from read_chunks(source, reader)
        yield reader.finish()

    def _write_small(self, key: str, body: bytes) -> None:
        """Write a small object to the destination. An identical existing object is not an error."""
        try:
            self._destination.create(key, body)
        except ObjectExistsError:
            if read_small(self._destination, key, len(body)) != body:
                raise
