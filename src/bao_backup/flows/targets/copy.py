"""Copies backups to another store under the same keys, where they count and verify like the originals."""

from collections.abc import Container, Iterable, Iterator, Mapping, Sequence
from contextlib import closing, suppress
from dataclasses import replace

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
from bao_backup.core.catalog.receipt import Receipt
from bao_backup.core.errors.base import InternalError, InterruptedRunError
from bao_backup.core.errors.storage import (
    ObjectNotFoundError,
    StorageError,
)
from bao_backup.core.errors.verification import StoredDiffersError, VerificationError
from bao_backup.core.retention.holds import MARK_KINDS, MARKS_BY_RELEASE, PINNED, pin_keys
from bao_backup.core.run.full_target import writing_to_target
from bao_backup.flows.retention.copy_continuity import CopyContinuity
from bao_backup.flows.retention.holds import read_breaks
from bao_backup.flows.retention.release import copy_unless_present, was_released
from bao_backup.flows.run_context import RunContext
from bao_backup.flows.storage.read import (
    CONCURRENCY,
    head_if_exists,
    read_receipt,
    read_small,
)
from bao_backup.flows.targets.copy_upload import CopyUploader, Upload, open_backup, record_relay, write_small
from bao_backup.flows.targets.turns import Turn, line_up
from bao_backup.flows.transfer.pipeline import ABORT_GRACE_SECONDS, Throttle
from bao_backup.flows.verify.damage import (
    content_damage_error,
    find_content_damage,
    record_damage,
    shares_damage,
)
from bao_backup.flows.verify.many import Attempt, ManyBackups
from bao_backup.flows.verify.source import DamageRecorder
from bao_backup.flows.verify.verdicts import VerifiedBackup, VerifyVerdict, failed_verdict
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
#: Each copy has one request in flight, in one of two stores.
_MAX_COPIES = 2 * CONCURRENCY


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
    """Copies whole backups from one store into another, small ones concurrently. It deletes nothing.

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
        recipients_by_key: the key of each backup that it has copied, with the recipients of its copy.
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
        self._continuity = continuity
        self._source = source
        self._destination = destination
        self._context = context
        self._attempt = Attempt(context, recorder or DamageRecorder())
        self._uploader = CopyUploader(
            source,
            destination,
            context,
            recorder,
            trusted,
            limit,
            recipients,
            decrypt_keys,
            self._attestations_by_copy,
        )
        #: The snapshots that are stored, but have no receipt yet. A second attempt does not upload them
        #: again: the target may have locked them.
        self._uploads: dict[str, Upload] = {}
        #: The verdicts of the copies that were completed before their turn.
        self._unreported: dict[str, VerifiedBackup] = {}
        self.may_have_copied_pin = False
        self.recipients_by_key: dict[str, tuple[str, ...]] = {}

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
        ordered = self._copy_order(backups)
        turns = line_up(backup.key for backup in ordered)

        def copy(backup: StoredBackup, attempt: Attempt) -> VerifiedBackup:
            return self._copy(backup, attempt, turns[backup.key])

        many = ManyBackups(
            copy, self._attempt, self._announce, self._goes_alone, _MAX_COPIES, ABORT_GRACE_SECONDS
        )
        try:
            for verified in many.verdicts(ordered):
                turns[verified.key].pass_on()  # a backup that has failed for good holds up no other
                self._unreported.pop(verified.key, None)
                if verified.reason != ObjectNotFoundError.reason or self._has_receipt(verified.key):
                    yield verified
        except InterruptedRunError:
            yield from tuple(self._unreported.values())
            raise

    def _goes_alone(self, backup: StoredBackup) -> bool:
        """Whether the backup has a hold, or an earlier copy."""
        has_copy = not self._attestations_by_copy.keys().isdisjoint((backup.key, twin_key(backup.key)))
        has_hold = bool(parse_attestation_keys(backup.attestations, _HOLD_KINDS))
        return has_copy or has_hold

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
                original = open_backup(self._source, key, self._context)
                copy = open_backup(self._destination, good_copies[plain_key(key)].key, self._context)
                damaged = find_content_damage(original)
            except (StorageError, VerificationError) as error:
                yield failed_verdict(key, error)
                continue
            if damaged and shares_damage(damaged, original.receipt, copy.receipt):
                yield failed_verdict(
                    key, record_damage(copy, content_damage_error(copy, damaged), damaged.reason)
                )

    def _copy_attestation(self, name: str, copy_key: str) -> None:
        self.may_have_copied_pin |= bool(pin_keys([name]))
        if parse_attestation_keys([name], _HOLD_KINDS):
            copy_unless_present(self._source, self._destination, name, copy_key)
        else:
            body = read_small(self._source, name, MAX_ATTESTATION_BYTES)
            write_small(self._destination, companion_key_for(copy_key, name), body)

    def _has_receipt(self, key: str) -> bool:
        """Whether the backup's receipt is still in the source. Retention deletes the receipt first."""
        return head_if_exists(self._source, receipt_key(key)) is not None

    def copy(self, backup: StoredBackup) -> VerifiedBackup:
        """Copy one backup: the snapshot first, then its attestations, and its receipt last.

        Raises like `CopyUploader.upload`.
        """
        self._context.reporter.report(self._announce(backup.key))
        return self._copy(backup, self._attempt, Turn(None))

    def _announce(self, key: str) -> str:
        return f"copying {self._source.location}/{key} to {self._destination.location}"

    def _copy(self, backup: StoredBackup, attempt: Attempt, turn: Turn) -> VerifiedBackup:
        """Make one attempt at a copy. Only its comparison with the other copies waits for its `turn`."""
        key = backup.key
        with closing(turn), writing_to_target(self._destination_name):
            if key not in self._uploads:
                uploader = replace(
                    self._uploader,
                    context=attempt.context,
                    recorder=attempt.recorder,
                    is_ahead=attempt.is_ahead,
                )
                self._uploads[key] = uploader.upload(backup)
            original, receipt, write_receipt = self._uploads[key]
            self._write_companions(backup, receipt)
            turn.wait()
            is_marked = self._continuity is not None and self._continuity.admit(
                backup, receipt, read_breaks(self._source, backup)
            )
            if not is_marked:  # otherwise, no later copy may count before this one
                turn.pass_on()
            write_receipt()
            turn.pass_on()
        del self._uploads[key]
        self.recipients_by_key[key] = receipt.recipients
        verdict = VerifiedBackup(
            key=key, verdict=VerifyVerdict.COPIED, size=original.size, sha256=original.sha256
        )
        self._unreported[key] = verdict
        return verdict

    def _write_companions(self, backup: StoredBackup, receipt: Receipt) -> None:
        """Write the attestations that a copy needs before its `receipt` makes it count."""
        # Write `relayed` again: during the upload, a prune may have deleted it as an orphan.
        record_relay(self._destination, backup, receipt.key, receipt)
        # The twin's pins go first: an `unpin` of the broken file releases only the pins that no twin has.
        for name in pin_keys(self._attestations_by_copy.get(twin_key(receipt.key), ())):
            with suppress(ObjectNotFoundError):  # unpinned since the LIST
                copy_unless_present(self._destination, self._destination, name, receipt.key)
        for name in (*_exclude_kinds(backup.attestations, _STORE_LOCAL_KINDS), *backup.unknown):
            self._copy_attestation(name, receipt.key)
