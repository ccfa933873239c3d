"""Reads the receipts and the statements of a cluster's backups, for the report to an auditor."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from datetime import datetime
from typing import Any, NamedTuple

from bao_backup.core.catalog.attestation import AttestationKind, PublicKey
from bao_backup.core.catalog.backups import StoredBackup, VerifyLevel
from bao_backup.core.catalog.doubts import doubt_about
from bao_backup.core.catalog.evidence import DamagedBackup, DrilledBackup, ReadBackup
from bao_backup.core.catalog.holds import RELEASES, Release
from bao_backup.core.catalog.names import (
    KINDS_BY_NAME,
    AttestationName,
    attestation_key,
    named_statements,
    parse_attestation_key,
)
from bao_backup.core.catalog.receipt import Receipt
from bao_backup.core.catalog.report import (
    RECEIPT_ARCHIVED,
    REPORTED_KINDS,
    Finding,
    RejectedStatement,
    Report,
    ReportedBackup,
    recovery_point,
    recovery_time,
    totals,
)
from bao_backup.core.errors.drill import DrillFailedError
from bao_backup.core.errors.keys import ArchiveForgedError, RecordsUnreadableError
from bao_backup.core.errors.storage import ObjectArchivedError, ObjectNotFoundError
from bao_backup.core.errors.verification import VerificationError
from bao_backup.flows.catalog.attestations import Statement, read_statement
from bao_backup.flows.catalog.concurrent import concurrently
from bao_backup.flows.catalog.holds.read import holds_of, read_release
from bao_backup.flows.catalog.key_proof import read_opening
from bao_backup.flows.catalog.read import Readable, read_receipt
from bao_backup.flows.catalog.signatures import signer_of

#: The check that finds each kind of damage. Any reading finds the others.
_CHECK_OF_REASON = {
    ArchiveForgedError.reason: AttestationKind.OPENED,
    RecordsUnreadableError.reason: AttestationKind.OPENED,
    DrillFailedError.reason: AttestationKind.DRILLED,
}
#: A statement with such an error does not count.
_UNREADABLE = (VerificationError, ObjectNotFoundError, ObjectArchivedError)


class _Judged(NamedTuple):
    """Whether a backup counts: the reason why not, its receipt, and who signed that."""

    why: str
    receipt: Receipt | None = None
    signed_by: str = ""


class ReportFlow:
    """Makes the report about one cluster.

    Args:
        store: where the backups are.
        trusted: with any key here, only what one of them signed counts.
        since: the report is about backups and statements from then on.
        now: the time of the report.
    """

    def __init__(self, store: Readable, trusted: Sequence[PublicKey], since: datetime, now: datetime) -> None:
        self._store = store
        self._trusted = trusted
        self._since = since
        self._now = now

    def make(self, prefix: str, backups: Sequence[StoredBackup]) -> Report:
        """Examine the backups below `prefix`, which are sorted, the newest first. Raises StorageError."""
        by_key = {
            b.key: b for b in backups if b.taken >= self._since or b.damaged or any(self._statements(b))
        }
        examined = concurrently(lambda key: self._examine(by_key[key]), list(by_key))
        reported = [backup for backup, _ in examined.values()]
        restore_points = [b.taken for b in reported if b.good and by_key[b.key].kind not in KINDS_BY_NAME]
        releases, invalid = self._releases(prefix)
        return Report(
            location=self._store.location,
            prefix=prefix,
            since=self._since,
            until=self._now,
            trusted_keys=tuple(key.key_id for key in self._trusted),
            totals=totals(reported, self._since),
            recovery_point=recovery_point(
                [*restore_points, *self._last_before(backups)], self._since, self._now
            ),
            recovery_time=recovery_time(reported),
            backups=tuple(reported),
            rejected=(*(each for _, rejected in examined.values() for each in rejected), *invalid),
            older=len(backups) - len(reported),
            holds=tuple(hold for backup in backups for hold in holds_of(self._store, backup, self._now)),
            releases=tuple(releases),
        )

    def _releases(self, prefix: str) -> tuple[list[Release], list[RejectedStatement]]:
        """What people accepted and unpinned, the newest first. It outlives backups, so it needs a LIST."""
        releases, rejected = [], []
        for name in reversed(named_statements((stored.key for stored in self._store.list(prefix)), RELEASES)):
            if name.moment >= self._since and name.backup.rpartition("/")[0] == prefix:
                try:
                    releases.append(read_release(self._store, name, self._trusted))
                except _UNREADABLE as error:
                    rejected.append(RejectedStatement(key=attestation_key(*name), why=error.why))
        return releases, rejected

    def _statements(self, backup: StoredBackup) -> Iterator[AttestationName]:
        """The statements about the backup since the beginning of the report's time."""
        for key in backup.attestations:
            name = parse_attestation_key(key)
            if name is not None and name.what in REPORTED_KINDS and name.moment >= self._since:
                yield name

    def _last_before(self, backups: Sequence[StoredBackup]) -> tuple[datetime, ...]:
        """The time of the last good backup before the report's time: the first gap begins there."""
        for backup in backups:
            if backup.taken < self._since and backup.good and backup.kind not in KINDS_BY_NAME:
                judged = self._judge(backup)
                if not judged.why:
                    return (_time_of(backup, judged.receipt),)
        return ()

    def _judge(self, backup: StoredBackup) -> _Judged:
        if backup.lost:
            return _Judged("somebody deleted it, and left its receipt")
        if not backup.proven and not backup.damaged:
            return _Judged("it has no receipt")
        signed_by = ""
        try:
            receipt = read_receipt(self._store, backup.key)
            if self._trusted:
                signed_by = signer_of(self._store, receipt, self._trusted)
        except ObjectArchivedError:
            return _Judged("it is recorded as damaged" if backup.damaged else RECEIPT_ARCHIVED)
        except (ObjectNotFoundError, VerificationError) as error:
            return _Judged(error.why)
        doubt = doubt_about(backup, receipt, count_adopted=True)
        why = doubt.why if doubt else ""
        if backup.damaged:
            why = "its bytes are damaged"
        elif backup.misdated:
            why = "its name has a later time than the object"
        return _Judged(why, receipt, signed_by)

    def _examine(self, backup: StoredBackup) -> tuple[ReportedBackup, tuple[RejectedStatement, ...]]:
        why, receipt, signed_by = self._judge(backup)
        findings: list[Finding] = []
        rejected: list[RejectedStatement] = []
        if receipt is not None and receipt.verification.level is VerifyLevel.FULL and not why:
            time = receipt.verification.time
            findings.append(Finding(kind=AttestationKind.VERIFIED, time=time, signed_by=signed_by))
        for name in self._statements(backup):
            try:
                findings.append(self._finding(name, receipt))
            except _UNREADABLE as error:
                rejected.append(RejectedStatement(key=attestation_key(*name), why=error.why))
        if damage := self._damage(backup):
            why = why if damage.kind is AttestationKind.VERIFIED else "it is recorded as damaged"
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
        )
        return reported, tuple(rejected)

    def _damage(self, backup: StoredBackup) -> Finding | None:
        """The failed check behind the newest record of damage. Such a record counts without a signature."""
        names = named_statements(backup.attestations, (AttestationKind.DAMAGED,))
        if not backup.damaged or not names:
            return None
        try:
            damaged = read_statement(self._store, names[-1], DamagedBackup).predicate
        except _UNREADABLE:
            return None  # the backup is still reported as damaged
        kind = _CHECK_OF_REASON.get(damaged.reason, AttestationKind.VERIFIED)
        return Finding(kind=kind, time=damaged.found, passed=False, message=damaged.message)

    def _finding(self, name: AttestationName, receipt: Receipt | None) -> Finding:
        """Read one statement. Raises VerificationError if it does not count."""
        if name.moment > self._now:
            raise VerificationError(f"read {attestation_key(*name)}", "its time is in the future")
        finding, sha256 = self._read(name)
        if receipt is not None and sha256 != receipt.sha256:
            raise VerificationError(f"read {attestation_key(*name)}", "it is about other bytes")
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
            )
            return found, opened.sha256
        read = read_statement(store, name, ReadBackup, trusted)
        return Finding(kind=kind, time=name.moment, signed_by=_signer_of(read)), read.sha256


def _signer_of(statement: Statement[Any]) -> str:
    """The first trusted key that signed it. Empty without trusted keys."""
    return next(iter(statement.signed_by), "")


def _time_of(backup: StoredBackup, receipt: Receipt | None) -> datetime:
    """The time of the data, or at least of the slot."""
    return (receipt.taken if receipt else None) or backup.taken
