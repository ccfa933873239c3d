"""Evaluates one backup for the report, from its receipt and its attestations."""

from collections.abc import Iterator, Sequence
from datetime import datetime
from typing import Any, NamedTuple

from msgspec.structs import replace

from bao_backup.core.attestations.predicates import DamagedBackup, DrilledBackup, VerifiedPredicate
from bao_backup.core.attestations.statement import AttestationKind, PublicKey
from bao_backup.core.catalog.backups import StoredBackup, VerifyLevel
from bao_backup.core.catalog.doubts import find_doubt
from bao_backup.core.catalog.listing import is_broken
from bao_backup.core.catalog.names import (
    AttestationName,
    attestation_key,
    parse_attestation_key,
    parse_attestation_keys,
)
from bao_backup.core.catalog.receipt import Receipt
from bao_backup.core.errors.drill import DrillFailedError
from bao_backup.core.errors.keys import ArchiveForgedError, RecordsUnreadableError
from bao_backup.core.errors.storage import ObjectArchivedError, ObjectNotFoundError
from bao_backup.core.errors.verification import VerificationError
from bao_backup.core.report.report import (
    ONLY_RECEIPT_LEFT,
    RECEIPT_ARCHIVED,
    REPORTED_KINDS,
    RejectedAttestation,
    ReportedBackup,
    ReportedCheck,
)
from bao_backup.flows.attestations.key_proof import read_prove_result
from bao_backup.flows.attestations.signatures import verify_receipt_signature
from bao_backup.flows.attestations.statements import ValidAttestation, read_attestation
from bao_backup.flows.storage.read import Readable, read_receipt

#: Maps a damage reason to the check that detects it. Any verification detects the other reasons.
_CHECK_BY_DAMAGE_REASON = {
    ArchiveForgedError.reason: AttestationKind.OPENED,
    RecordsUnreadableError.reason: AttestationKind.OPENED,
    DrillFailedError.reason: AttestationKind.DRILLED,
}
#: The errors for which an attestation is rejected.
REJECTION_ERRORS = (VerificationError, ObjectNotFoundError, ObjectArchivedError)


class _Evaluation(NamedTuple):
    """Why a backup is not good (empty if it is), with its receipt and the key that signed it."""

    why: str
    receipt: Receipt | None = None
    signed_by: str = ""


class Examiner:
    """Evaluates the backups in a store, or a deleted backup in the history.

    Args:
        store: has the receipts and the attestations.
        trusted: if not empty, only what one of these keys signed counts.
        since: the start of the report period. Earlier attestations are ignored.
        now: the time of the report.
        stored: False for the history. There a `damaged` mark needs a signature, too, since it no longer
            protects anybody.
        secondary: whether the store is known to be a secondary target.
    """

    def __init__(
        self,
        store: Readable,
        trusted: Sequence[PublicKey],
        since: datetime,
        now: datetime,
        *,
        stored: bool,
        secondary: bool,
    ) -> None:
        self._store = store
        self._trusted = trusted
        self._since = since
        self._now = now
        self._is_stored = stored
        self._is_secondary = secondary

    def is_relevant(self, backup: StoredBackup) -> bool:
        """Whether the backup was taken or checked in the report period, or is damaged or lost."""
        is_in_period = backup.real_time >= self._since
        return is_in_period or is_broken(backup) or any(self._attestations_in_period(backup))

    def _attestations_in_period(self, backup: StoredBackup) -> Iterator[AttestationName]:
        """Yield the names of the attestations of the backup's checks in the report period."""
        for key in backup.attestations:
            name = parse_attestation_key(key)
            if name is not None and name.kind in REPORTED_KINDS and name.moment >= self._since:
                yield name

    def _evaluate(self, backup: StoredBackup) -> _Evaluation:
        """Decide from its receipt whether the backup counts as good."""
        if backup.lost:  # its receipt still shows that it was taken, and after which backup
            evaluation = self._evaluate(replace(backup, lost=False, proven=True))
            return evaluation._replace(why=ONLY_RECEIPT_LEFT)
        if not backup.proven and not backup.damaged:
            return _Evaluation("it has no receipt")
        signed_by = ""
        try:
            receipt = read_receipt(self._store, backup.key)
            if self._trusted:
                signed_by = verify_receipt_signature(self._store, receipt, self._trusted)
        except ObjectArchivedError:
            return _Evaluation("it is marked as damaged" if backup.damaged else RECEIPT_ARCHIVED)
        except (ObjectNotFoundError, VerificationError) as error:
            return _Evaluation(error.why)
        doubt = find_doubt(backup, receipt, count_adopted=True)
        why = doubt.why if doubt else ""
        if backup.damaged:
            why = "its data is damaged"
        elif backup.misdated:
            why = "the time in its name is later than its upload"
        return _Evaluation(why, receipt, signed_by)

    def examine(self, backup: StoredBackup) -> tuple[ReportedBackup, list[RejectedAttestation]]:
        """Return the backup's report entry with its checks, and its rejected attestations."""
        damage_checks, rejected = self._checks_from_damage_marks(backup)
        if backup.damaged and not damage_checks and not self._is_stored:
            backup = replace(backup, damaged=False, proven=True)
        why, receipt, signed_by = self._evaluate(backup)
        checks: list[ReportedCheck] = []
        # A copy has its original's receipt, which says nothing about the bytes in this store.
        is_original = not self._is_secondary or backup.taken_by_fallback
        is_good_original = is_original and not why
        if is_good_original and receipt is not None and receipt.verification.level is VerifyLevel.FULL:
            time = receipt.verification.time
            checks.append(ReportedCheck(kind=AttestationKind.VERIFIED, time=time, signed_by=signed_by))
        for name in self._attestations_in_period(backup):
            try:
                checks.append(self._read_valid_check(name, receipt))
            except REJECTION_ERRORS as error:
                rejected.append(RejectedAttestation(key=attestation_key(*name), why=error.why))
        if backup.damaged and damage_checks and damage_checks[-1].kind is not AttestationKind.VERIFIED:
            why = "it is marked as damaged"
        # A failed drill or `prove` has both an attestation and a mark.
        attested_failures = {check.kind for check in checks if not check.passed}
        checks += (
            damage
            for damage in damage_checks
            if damage.time >= self._since and damage.kind not in attested_failures
        )
        reported = ReportedBackup(
            key=backup.key,
            taken=_data_time(backup, receipt),
            size=backup.size,
            sha256=receipt.sha256 if receipt else "",
            good=not why,
            why=why,
            signed_by=signed_by,
            findings=tuple(sorted(checks, key=lambda check: check.time)),
            cluster_id=receipt.cluster.id if receipt else "",
            servers=tuple(server.address for server in receipt.snapshot.servers) if receipt else (),
            locked_until=receipt.locked_until if receipt else None,
            archived=backup.archived or why == RECEIPT_ARCHIVED,
            previous=receipt.previous if receipt else None,
        )
        return reported, rejected

    def _checks_from_damage_marks(
        self, backup: StoredBackup
    ) -> tuple[list[ReportedCheck], list[RejectedAttestation]]:
        """Return a failed check for each `damaged` mark, and the marks that are rejected.

        The marks of a stored backup need no signature.
        """
        checks = []
        rejected = []
        trusted = () if self._is_stored else self._trusted
        for name in parse_attestation_keys(backup.attestations, (AttestationKind.DAMAGED,)):
            try:
                damaged = read_attestation(self._store, name, DamagedBackup, trusted).predicate
            except REJECTION_ERRORS as error:
                if not self._is_stored:  # a stored backup is still reported as damaged
                    rejected.append(RejectedAttestation(key=attestation_key(*name), why=error.why))
                continue
            kind = _CHECK_BY_DAMAGE_REASON.get(damaged.reason, AttestationKind.VERIFIED)
            checks.append(ReportedCheck(kind=kind, time=damaged.found, passed=False, message=damaged.message))
        return checks, rejected

    def _read_valid_check(self, name: AttestationName, receipt: Receipt | None) -> ReportedCheck:
        """Read the check that an attestation records. Raises VerificationError if it does not count."""
        if name.moment > self._now:
            raise VerificationError(
                f"read {attestation_key(*name)}", "the attestation is dated in the future"
            )
        check, sha256 = self._read_check(name)
        if receipt is not None and sha256 not in {receipt.sha256, receipt.plain.sha256}:
            raise VerificationError(
                f"read {attestation_key(*name)}", "the attestation's digest does not match the backup"
            )
        return check

    def _read_check(self, name: AttestationName) -> tuple[ReportedCheck, str]:
        """Return the check that an attestation records, and the SHA-256 of its subject."""
        kind = AttestationKind(name.kind)
        store = self._store
        trusted = self._trusted
        if kind is AttestationKind.DRILLED:
            drilled = read_attestation(store, name, DrilledBackup, trusted)
            drill = drilled.predicate
            check = ReportedCheck(
                kind=kind,
                time=drill.time,
                passed=drill.passed,
                signed_by=_first_signer(drilled),
                message=drill.message,
                drill=drill,
                decrypted=drilled.subject_is_encrypted,
            )
            return check, drilled.sha256
        if kind is AttestationKind.OPENED:
            opened = read_prove_result(store, name, trusted)
            passed = opened.predicate.succeeded
            unreadable = opened.predicate.records.unreadable
            check = ReportedCheck(
                kind=kind,
                time=opened.predicate.time,
                passed=passed,
                signed_by=_first_signer(opened),
                message="" if passed else f"{unreadable} records could not be decrypted",
                decrypted=opened.subject_is_encrypted,
            )
            return check, opened.sha256
        verified = read_attestation(store, name, VerifiedPredicate, trusted)
        check = ReportedCheck(
            kind=kind,
            time=name.moment,
            signed_by=_first_signer(verified),
            decrypted=verified.predicate.decrypted,
        )
        return check, verified.sha256


def _first_signer(attestation: ValidAttestation[Any]) -> str:
    """Return the id of the first trusted key that signed the attestation. Empty without trusted keys."""
    return next(iter(attestation.signed_by), "")


def _data_time(backup: StoredBackup, receipt: Receipt | None) -> datetime:
    """Return when the snapshot was taken according to the receipt, or else the backup's slot."""
    return (receipt.taken if receipt else None) or backup.taken
