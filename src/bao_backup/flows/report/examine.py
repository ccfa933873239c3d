"""Judges one backup for the report, by its receipt and its statements."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from datetime import datetime
from typing import Any, NamedTuple

from msgspec.structs import replace

from bao_backup.core.attestations.predicates import DamagedBackup, DrilledBackup, ReadBackup
from bao_backup.core.attestations.statement import AttestationKind, PublicKey
from bao_backup.core.catalog.backups import StoredBackup, VerifyLevel
from bao_backup.core.catalog.doubts import doubt_about
from bao_backup.core.catalog.names import (
    AttestationName,
    attestation_key,
    named_statements,
    parse_attestation_key,
)
from bao_backup.core.catalog.receipt import Receipt
from bao_backup.core.errors.drill import DrillFailedError
from bao_backup.core.errors.keys import ArchiveForgedError, RecordsUnreadableError
from bao_backup.core.errors.storage import ObjectArchivedError, ObjectNotFoundError
from bao_backup.core.errors.verification import VerificationError
from bao_backup.core.report.report import (
    RECEIPT_ARCHIVED,
    REPORTED_KINDS,
    Finding,
    RejectedStatement,
    ReportedBackup,
)
from bao_backup.flows.attestations.key_proof import read_opening
from bao_backup.flows.attestations.signatures import signer_of
from bao_backup.flows.attestations.statements import Statement, read_statement
from bao_backup.flows.storage.read import Readable, read_receipt

#: The check that finds each kind of damage. Any reading finds the others.
_CHECK_OF_REASON = {
    ArchiveForgedError.reason: AttestationKind.OPENED,
    RecordsUnreadableError.reason: AttestationKind.OPENED,
    DrillFailedError.reason: AttestationKind.DRILLED,
}
#: A statement with such an error does not count.
UNREADABLE = (VerificationError, ObjectNotFoundError, ObjectArchivedError)


class _Judged(NamedTuple):
    """Whether a backup counts: the reason why not, its receipt, and who signed that."""

    why: str
    receipt: Receipt | None = None
    signed_by: str = ""


class Examiner:
    """Judges the backups of a store, or one of the history.

    Args:
        store: has the receipts and the statements.
        trusted: with any key here, only what one of them signed counts.
        since: only statements from then on count.
        now: the time of the report.
        stored: False for the history. There, damage needs a signature, too: it protects nobody any more.
    """

    def __init__(
        self, store: Readable, trusted: Sequence[PublicKey], since: datetime, now: datetime, *, stored: bool
    ) -> None:
        self._store = store
        self._trusted = trusted
        self._since = since
        self._now = now
        self._stored = stored

    def concerns(self, backup: StoredBackup) -> bool:
        """Whether the backup was taken or checked in the report's time, or is damaged."""
        return backup.taken >= self._since or backup.damaged or any(self._statements(backup))

    def _statements(self, backup: StoredBackup) -> Iterator[AttestationName]:
        """The statements about the backup since the beginning of the report's time."""
        for key in backup.attestations:
            name = parse_attestation_key(key)
            if name is not None and name.what in REPORTED_KINDS and name.moment >= self._since:
                yield name

    def _judge(self, backup: StoredBackup) -> _Judged:
        if backup.lost:  # its receipt still tells that it was taken, and after which backup
            judged = self._judge(replace(backup, lost=False, proven=True))
            return judged._replace(why="it was deleted, and only its receipt remains")
        if not backup.proven and not backup.damaged:
            return _Judged("it has no receipt")
        signed_by = ""
        try:
            receipt = read_receipt(self._store, backup.key)
            if self._trusted:
                signed_by = signer_of(self._store, receipt, self._trusted)
        except ObjectArchivedError:
            return _Judged("it is marked as damaged" if backup.damaged else RECEIPT_ARCHIVED)
        except (ObjectNotFoundError, VerificationError) as error:
            return _Judged(error.why)
        doubt = doubt_about(backup, receipt, count_adopted=True)
        why = doubt.why if doubt else ""
        if backup.damaged:
            why = "its data is damaged"
        elif backup.misdated:
            why = "the time in its name is later than its upload"
        return _Judged(why, receipt, signed_by)

    def examine(self, backup: StoredBackup) -> tuple[ReportedBackup, list[RejectedStatement]]:
        """The backup with its checks, and the statements about it that do not count."""
        damages, rejected = self._damages(backup)
        if backup.damaged and not damages and not self._stored:
            backup = replace(backup, damaged=False, proven=True)
        why, receipt, signed_by = self._judge(backup)
        findings: list[Finding] = []
        if receipt is not None and receipt.verification.level is VerifyLevel.FULL and not why:
            time = receipt.verification.time
            findings.append(Finding(kind=AttestationKind.VERIFIED, time=time, signed_by=signed_by))
        for name in self._statements(backup):
            try:
                findings.append(self._finding(name, receipt))
            except UNREADABLE as error:
                rejected.append(RejectedStatement(key=attestation_key(*name), why=error.why))
        if backup.damaged and damages and damages[-1].kind is not AttestationKind.VERIFIED:
            why = "it is marked as damaged"
        for damage in damages:
            known = any(each.kind is damage.kind and not each.passed for each in findings)
            if damage.time >= self._since and not known:
                findings.append(damage)
        reported = ReportedBackup(
            key=backup.key,
            taken=_time_of(backup, receipt),
            size=backup.size,
            sha256=receipt.sha256 if receipt else "",
            good=not why,
            why=why,
            signed_by=signed_by,
            findings=tuple(sorted(findings, key=lambda finding: finding.time)),
            cluster_id=receipt.cluster.id if receipt else "",
            locked_until=receipt.locked_until if receipt else None,
            archived=backup.archived or why == RECEIPT_ARCHIVED,
            previous=receipt.previous if receipt else None,
        )
        return reported, rejected

    def _damages(self, backup: StoredBackup) -> tuple[list[Finding], list[RejectedStatement]]:
        """The failed checks behind the records of damage. Beside a stored backup, they need no signature."""
        findings, rejected = [], []
        trusted = () if self._stored else self._trusted
        for name in named_statements(backup.attestations, (AttestationKind.DAMAGED,)):
            try:
                damaged = read_statement(self._store, name, DamagedBackup, trusted).predicate
            except UNREADABLE as error:
                if not self._stored:  # a stored backup is still reported as damaged
                    rejected.append(RejectedStatement(key=attestation_key(*name), why=error.why))
                continue
            kind = _CHECK_OF_REASON.get(damaged.reason, AttestationKind.VERIFIED)
            findings.append(Finding(kind=kind, time=damaged.found, passed=False, message=damaged.message))
        return findings, rejected

    def _finding(self, name: AttestationName, receipt: Receipt | None) -> Finding:
        """Read one statement. Raises VerificationError if it does not count."""
        if name.moment > self._now:
            raise VerificationError(
                f"read {attestation_key(*name)}", "the attestation is dated in the future"
            )
        finding, sha256 = self._read(name)
        if receipt is not None and sha256 not in {receipt.sha256, receipt.plain.sha256}:
            raise VerificationError(
                f"read {attestation_key(*name)}", "the attestation's digest does not match the backup"
            )
        return finding

    def _read(self, name: AttestationName) -> tuple[Finding, str]:
        """The finding of a statement, and the SHA-256 of the backup that it is about."""
        kind, store, trusted = AttestationKind(name.what), self._store, self._trusted
        if kind is AttestationKind.DRILLED:
            drilled = read_statement(store, name, DrilledBackup, trusted)
            drill, signer = drilled.predicate, _signer_of(drilled)
            found = Finding(
                kind=kind,
                time=drill.time,
                passed=drill.passed,
                signed_by=signer,
                message=drill.message,
                drill=drill,
                decrypted=drilled.of_encrypted,
            )
            return found, drilled.sha256
        if kind is AttestationKind.OPENED:
            opened = read_opening(store, name, trusted)
            passed, unreadable = opened.predicate.succeeded, opened.predicate.records.unreadable
            found = Finding(
                kind=kind,
                time=opened.predicate.time,
                passed=passed,
                signed_by=_signer_of(opened),
                message="" if passed else f"{unreadable} records could not be decrypted",
                decrypted=opened.of_encrypted,
            )
            return found, opened.sha256
        read = read_statement(store, name, ReadBackup, trusted)
        return Finding(
            kind=kind, time=name.moment, signed_by=_signer_of(read), decrypted=read.predicate.decrypted
        ), read.sha256


def _signer_of(statement: Statement[Any]) -> str:
    """The first trusted key that signed it. Empty without trusted keys."""
    return next(iter(statement.signed_by), "")


def _time_of(backup: StoredBackup, receipt: Receipt | None) -> datetime:
    """The time of the data, or at least of the slot."""
    return (receipt.taken if receipt else None) or backup.taken
