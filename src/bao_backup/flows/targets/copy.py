"""Copies backups into another store, under the same keys: there they count, and can be verified, as here."""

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

#: Statements about the stored bytes, and about how they came there. They do not hold for a copy.
_OF_ONE_STORE: set[str] = {
    AttestationKind.VERIFIED,
    AttestationKind.DAMAGED,
    AttestationKind.FALLBACK,
    AttestationKind.RELAYED,
}
#: Statements that each store has of its own, once the backup is there: somebody may accept it in one of them.
_NOT_AGAIN = _OF_ONE_STORE | MARKS


def _by_backup(copies: Iterable[StoredBackup]) -> dict[str, StoredBackup]:
    """The good copies, by their keys without the suffix for encryption."""
    return {plain_key(copy.key): copy for copy in copies if copy.proven}


def missing_statements(
    backups: Iterable[StoredBackup], copies: Iterable[StoredBackup]
) -> dict[str, tuple[str, ...]]:
    """By the backup's key, the keys of pins and other statements that are newer than its good copy."""
    there = _by_backup(copies)
    late = {
        backup.key: tuple(
            name
            for name in (*_without(sorted(backup.attestations), _NOT_AGAIN), *sorted(backup.unknown))
            if beside(copy.key, name) not in (*copy.attestations, *copy.unknown)
        )
        for backup in backups
        if backup.good and (copy := there.get(plain_key(backup.key)))
    }
    return {key: names for key, names in late.items() if names}


def _without(names: Iterable[str], kinds: Container[str]) -> Iterator[str]:
    """The keys of the statements that are of none of these kinds."""
    for name in names:
        parsed = parse_attestation_key(name)
        if parsed is not None and parsed.what not in kinds:
            yield name


def is_same_place(
    source: Store, copies: Store, backups: Sequence[StoredBackup], there: Sequence[StoredBackup]
) -> bool:
    """Whether two stores are one, by what they list. Buckets of one name may be at different services.

    Copies are younger than the backups, so they are equal only if they are the same objects.
    """
    return source.location == copies.location and bool(backups) and tuple(backups) == tuple(there)


class CopyFlow:
    """Copies whole backups from one store into another, one after the other. It deletes nothing.

    Args:
        source: where the backups are.
        copies: the other store.
        context: of the run.
        trusted: with any key here, only a backup that one of them signed is copied.
        limit: of the bandwidth to the other store.
        recorder: records damage of a backup in `source`.
        recipients: plain backups are encrypted to them. Encrypted ones are copied byte for byte.
        arrivals: marks a copy that does not continue the backups in the other store.
        decrypted: the keys of encrypted backups that are stored plain, with the identities of the context.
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
        """Remove unfinished uploads of killed runs from the other store. A failure is only reported."""
        try:
            self._copies.sweep(prefix)
        except (StorageError, InternalError) as error:
            self._context.reporter.report(f"cannot remove unfinished uploads of killed runs: {error.why}")

    def changed(
        self, backups: Iterable[StoredBackup], copies: Iterable[StoredBackup]
    ) -> Iterator[VerifiedBackup]:
        """Yield a verdict for each backup that has another size than its good copy. The listings tell it."""
        sizes = {copy.key: copy.size for copy in copies if copy.proven}
        for backup in backups:
            key, size = backup.key, sizes.get(backup.key, backup.size)
            if backup.good and size != backup.size and not self._encrypted_apart(backup, size):
                why = f"the backup has {backup.size} bytes and its copy has {size}: one of them was modified"
                hint = "run bao-backup verify in both targets, then copy the good one over the damaged one"
                yield failed_verdict(key, StoredDiffersError(f"match {key} with its copy", why, hint=hint))

    def _encrypted_apart(self, backup: StoredBackup, size: int) -> bool:
        """Whether both are as long as their receipts say, and hold one snapshot. No two encryptions agree."""
        if is_encrypted(backup.key):
            with suppress(ObjectNotFoundError, VerificationError):
                ours, theirs = (read_receipt(each, backup.key) for each in (self._source, self._copies))
                return (ours.size, theirs.size, ours.plain) == (backup.size, size, theirs.plain)
        return False

    def copy_all(self, backups: Sequence[StoredBackup]) -> Iterator[VerifiedBackup]:
        """Yield a verdict for each backup, as `verdicts_of`, but none for one that retention has deleted."""
        for verified in verdicts_of(self._in_order(backups), self.copy):
            if verified.reason != ObjectNotFoundError.reason or self._has_receipt(verified.key):
                yield verified

    def _in_order(self, backups: Sequence[StoredBackup]) -> Sequence[StoredBackup]:
        """The newest first, since time may run out. Across a loss or a fork, the oldest first.

        Then the mark is on the first backup after the break, and every later one finds its predecessor. A
        fallback's marks stay there, so its backups always go oldest first.
        """
        if len(backups) < 2 or self._arrivals is None:
            return backups
        has_break = any(backup.marked or backup.taken_by_fallback for backup in backups)
        with suppress(StorageError, VerificationError):  # its copy meets the error again, and reports it
            has_break = has_break or bool(
                self._arrivals.missing_marks(read_receipt(self._source, backups[0].key))
            )
        return backups[::-1] if has_break else backups

    def copy_statements(
        self, late: Mapping[str, Iterable[str]], copies: Iterable[StoredBackup] = ()
    ) -> Iterator[VerifiedBackup]:
        """Copy what `missing_statements` found, but no pin that somebody ended among the `copies`.

        Yields a verdict only for a backup with a failure.
        """
        there = _by_backup(copies)
        for key, names in late.items():
            self._context.cancellation.raise_if_cancelled()
            copy = there.get(plain_key(key))
            try:
                for name in names:
                    with suppress(ObjectNotFoundError):  # deleted since the LIST
                        if not was_released(
                            self._source, self._copies, name, copy.attestations if copy else ()
                        ):
                            self._copy_statement(name, copy.key if copy else key)
            except (StorageError, VerificationError) as error:
                yield failed_verdict(key, error)

    def copy_damage(
        self, backups: Iterable[StoredBackup], copies: Iterable[StoredBackup]
    ) -> Iterator[VerifiedBackup]:
        """Record for good copies what `prove` or a drill found in their originals. Yields their verdicts.

        Wrong bytes concern one store only. Any other damage is in the snapshot, and so in each copy of it.
        """
        there = _by_backup(copies)
        for key in (backup.key for backup in backups if backup.damaged and plain_key(backup.key) in there):
            self._context.cancellation.raise_if_cancelled()
            try:
                original, copy = (
                    self._open(self._source, key),
                    self._open(self._copies, there[plain_key(key)].key),
                )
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
        """Whether the backup is still there. Retention deletes the receipt first."""
        try:
            self._source.head(receipt_key(key))
        except ObjectNotFoundError:
            return False
        return True

    def copy(self, backup: StoredBackup) -> VerifiedBackup:
        """Copy one backup, then the statements about it, and its receipt last.

        Only a backup that equals its receipt is copied. Raises ArchiveError or StoredDiffersError for another
        one, UntrustedBackupError, and StorageError.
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
            there = self._head_of_copy(key)
            if there is None or not self._confirm(receipt, there):
                self._send(receipt)
                # The object that it replaced may be recorded as damaged.
                if there is not None:
                    self._confirm_sent(receipt)
            self._accompany(backup, receipt)
            self._write(receipt_key(key), body)
        return VerifiedBackup(key=key, verdict=VerifyVerdict.COPIED, size=receipt.size, sha256=receipt.sha256)

    def _accompany(self, backup: StoredBackup, receipt: Receipt) -> None:
        """Write all that must be beside a copy before its `receipt` makes it count."""
        # Again: during the upload, a prune may have deleted it as an orphan.
        self._record_relay(backup, receipt.key, receipt)
        for name in (*_without(backup.attestations, _OF_ONE_STORE), *backup.unknown):
            self._copy_statement(name, receipt.key)
        if self._arrivals is not None:
            self._arrivals.admit(backup, receipt, breaks_of(self._source, backup))

    def _record_relay(self, backup: StoredBackup, key: str, receipt: Receipt) -> None:
        """Say where an unsigned backup of a fallback came from. Only then may a later copy replace it."""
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
        """No two encryptions are alike. So an object that is there is replaced, and its receipt with it."""
        key = self._writer.key_for(original.key)
        there, earlier = self._head_of_copy(key), self._head_of_copy(receipt_key(key))
        if earlier is not None:
            if read_receipt(self._copies, key).before_encryption() != original:
                raise ObjectExistsError(
                    f"copy {original.key}", "the target has a different receipt for this backup"
                )
            copy = self._open(self._copies, key) if there else None
            if copy and (damaged := damage_inside(copy)) and damaged.reason != DecryptedDiffersError.reason:
                raise still_bad(copy, damaged)
        self._record_relay(backup, key, original)
        sent, contents = self._send(original)
        own = original.of_object(contents)
        self._accompany(backup, own)
        head = self._copies.head(key)
        if head.etag != sent.etag and read_back(self._copies, head, self._context) != own.stored:
            raise ObjectChangedError(f"copy {original.key}", "another run has replaced the new copy")
        if earlier := self._head_of_copy(receipt_key(key)):  # also that of a run beside this one
            self._copies.replace(earlier, encode_receipt(own))
        else:
            self._write(receipt_key(key), encode_receipt(own))
        if there or earlier:
            self._confirm_sent(own, DecryptedDiffersError)

    def _is_signed_encrypted(self, backup: StoredBackup) -> bool:
        """Whether a run encrypted and signed it. Its signature would not hold for a plain copy."""
        names = named_statements(backup.attestations, {AttestationKind.TAKEN})
        return any(read_statement(self._source, name, SignedReceipt).of_encrypted for name in names)

    def _decrypt(self, backup: StoredBackup, encrypted: Receipt) -> None:
        """Store the plain original of an encrypted copy. Its receipt may still be there."""
        plain = encrypted.before_encryption()
        there, earlier = self._head_of_copy(plain.key), self._head_of_copy(receipt_key(plain.key))
        if earlier is not None and read_receipt(self._copies, plain.key) != plain:
            raise ObjectExistsError(
                f"copy {encrypted.key}", "the target has a different receipt for this backup"
            )
        self._record_relay(backup, plain.key, plain)
        if there is None or not self._confirm(plain, there):
            origin = f"{self._source.location}/{encrypted.key}"
            self._context.reporter.report(f"decrypting {origin} into {self._copies.location}")
            self._writer.write(plain.key, lambda: self._read_snapshot(self._source_of(encrypted)))
            if there or earlier:  # it may be recorded as damaged
                self._confirm_sent(plain)
        self._accompany(backup, plain)
        if earlier is None:
            self._write(receipt_key(plain.key), encode_receipt(plain))

    def _head_of_copy(self, key: str) -> Stored | None:
        try:
            return self._copies.head(key)
        except ObjectNotFoundError:
            return None

    def _confirm(self, receipt: Receipt, stored: Stored, *ruled_out: type[VerificationError]) -> bool:
        """Whether the copy has the receipt's bytes, as after a run that was killed before the receipt.

        Then a record of wrong bytes there ends. Raises VerificationError if other damage is recorded.
        """
        try:
            compare(receipt, read_back(self._copies, stored, self._context))
        except (ObjectNotFoundError, VerificationError):
            return False
        copy = SnapshotSource(self._copies, stored, self._context, receipt)
        if damaged := clear_damage(copy, *WRONG_BYTES, *ruled_out):
            raise still_bad(copy, damaged)
        if recorded_damage(copy):  # a copy has no right to delete the record
            now = max(self._context.clock.now(), stored.modified)  # the store's clock may be ahead
            record_reading(self._copies, stored, receipt.sha256, now)
        return True

    def _read(self, receipt: Receipt) -> Proven:
        """Yield the backup's chunks. Only if they equal the receipt does the upload complete."""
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
        """Write a small object. The same one may be there already."""
        try:
            self._copies.create(name, body)
        except ObjectExistsError:
            if read_small(self._copies, name, len(body)) != body:
                raise
