"""A finding, and the table of all codes. docs/reference/findings.md lists them."""

from __future__ import annotations

from collections.abc import Iterable
from datetime import UTC, datetime
from enum import StrEnum
from typing import NamedTuple

from bao_backup.core.errors.base import one_line
from bao_backup.core.values import Moment, Value

_LONGEST_MESSAGE = 1000


class Severity(StrEnum):
    """How soon somebody must act."""

    #: Act this week.
    WARNING = "warning"
    #: There is no usable recent backup, or soon there will be none.
    CRITICAL = "critical"


class Code(StrEnum):
    """What a finding is about. Of equally severe findings, the first one here is shown first."""

    MANAGER_DOWN = "ManagerDown"
    WRITES_REFUSED = "WritesRefused"
    DOCUMENTS_UNREADABLE = "DocumentsUnreadable"
    NO_DOCUMENTS = "NoDocuments"
    INVALID_DOCUMENT = "InvalidDocument"
    NOT_CONFIGURED = "NotConfigured"
    LOGIN_MISSING = "LoginMissing"
    BACKUP_OVERDUE = "BackupOverdue"
    BACKUP_ARCHIVED = "BackupArchived"
    BACKUP_FAILING = "BackupFailing"
    CREDENTIAL_EXPIRING = "CredentialExpiring"
    BACKUPS_MISSING = "BackupsMissing"
    INVENTORY_DROPPED = "InventoryDropped"
    SUSPENDED = "Suspended"
    KEYS_NOT_PROVEN = "KeysNotProven"
    CHECK_FAILED = "CheckFailed"
    RETENTION_FAILED = "RetentionFailed"
    SCRUB_FAILED = "ScrubFailed"
    SCRUB_OVERDUE = "ScrubOverdue"
    DRILL_FAILED = "DrillFailed"
    DRILL_OVERDUE = "DrillOverdue"
    COPY_FAILED = "CopyFailed"
    COPY_OVERDUE = "CopyOverdue"
    PRUNE_FAILED = "PruneFailed"
    PRUNE_OVERDUE = "PruneOverdue"
    PROBABLE_MISTAKE = "ProbableMistake"
    RECEIVER_FAILING = "ReceiverFailing"
    RECEIVER_UNKNOWN = "ReceiverUnknown"


class CodeFacts(NamedTuple):
    """What all findings of a code have in common."""

    #: The severities that they may have, the usual one first.
    severities: tuple[Severity, ...]
    remedy: str


_WARNING, _CRITICAL = (Severity.WARNING,), (Severity.CRITICAL,)
_EITHER = _WARNING + _CRITICAL
_SEE_REASON = "look the reason up in docs/reference/errors.md"

CODES = {
    Code.MANAGER_DOWN: CodeFacts(_CRITICAL, "start the manager, and read its last log to see why it ended"),
    Code.WRITES_REFUSED: CodeFacts(_CRITICAL, "check the manager's Role, the quotas and admission policies"),
    Code.DOCUMENTS_UNREADABLE: CodeFacts(_CRITICAL, "correct the file; the manager reads it again by itself"),
    Code.NO_DOCUMENTS: CodeFacts(_CRITICAL, "correct --config, or write a document: bao-backup init"),
    Code.INVALID_DOCUMENT: CodeFacts(_EITHER, "correct the named fields"),
    Code.NOT_CONFIGURED: CodeFacts(_EITHER, "add spec.backup with a schedule and a target"),
    Code.LOGIN_MISSING: CodeFacts(_CRITICAL, "set spec.backup.auth, jwtAuthRole or tokenSecretRef"),
    Code.BACKUP_OVERDUE: CodeFacts(_CRITICAL, "resolve the other findings, then run bao-backup trigger"),
    Code.BACKUP_ARCHIVED: CodeFacts(_CRITICAL, "let the bucket's rule archive later, then take a backup"),
    Code.BACKUP_FAILING: CodeFacts(_EITHER, f"{_SEE_REASON}, or run bao-backup check"),
    Code.CREDENTIAL_EXPIRING: CodeFacts(_EITHER, "replace the credential, then run bao-backup trigger"),
    Code.BACKUPS_MISSING: CodeFacts(_WARNING, "check the bucket's lifecycle rules, and who may delete"),
    Code.INVENTORY_DROPPED: CodeFacts(_WARNING, "see the loss with bao-backup diff; restore, or accept it"),
    Code.SUSPENDED: CodeFacts(_WARNING, "remove spec.backup.suspend or spec.paused to resume"),
    Code.KEYS_NOT_PROVEN: CodeFacts(_WARNING, "run bao-backup prove on the newest backup"),
    Code.CHECK_FAILED: CodeFacts(_WARNING, "run bao-backup check, and follow its advice"),
    Code.RETENTION_FAILED: CodeFacts(_WARNING, "allow the runs to delete, or set spec.backup.prune"),
    Code.SCRUB_FAILED: CodeFacts(_EITHER, f"{_SEE_REASON}; bao-backup list shows damaged backups"),
    Code.SCRUB_OVERDUE: CodeFacts(_WARNING, "check spec.backup.scrub, and the cluster's events"),
    Code.DRILL_FAILED: CodeFacts(_EITHER, f"{_SEE_REASON}, or run bao-backup drill --verbose"),
    Code.DRILL_OVERDUE: CodeFacts(_WARNING, "check spec.backup.restoreTest, and the cluster's events"),
    Code.COPY_FAILED: CodeFacts(_WARNING, f"{_SEE_REASON}, and check spec.backup.copy.target"),
    Code.COPY_OVERDUE: CodeFacts(_WARNING, "check spec.backup.copy, and the cluster's events"),
    Code.PRUNE_FAILED: CodeFacts(_WARNING, f"{_SEE_REASON}, and check the credentials of spec.backup.prune"),
    Code.PRUNE_OVERDUE: CodeFacts(_WARNING, "check spec.backup.prune, and the cluster's events"),
    Code.PROBABLE_MISTAKE: CodeFacts(_WARNING, "correct or remove the named fields"),
    Code.RECEIVER_FAILING: CodeFacts(_WARNING, "check the receiver, then run bao-backup notify test"),
    Code.RECEIVER_UNKNOWN: CodeFacts(_WARNING, "name a receiver that the manager has, or add it there"),
}
_RANKS = {code: rank for rank, code in enumerate(Code)}


class Finding(Value, frozen=True, kw_only=True):
    """Something that a person must act on. Create it with `found`.

    Within a cluster, or the manager, `code` and `subject` identify it. No field changes by time alone, so
    a message never says "3 hours ago".
    """

    code: Code
    severity: Severity
    since: Moment
    message: str
    remedy: str
    #: Tells findings of one code apart: the credential, the receiver. Usually empty.
    subject: str = ""

    @property
    def critical(self) -> bool:
        """Whether it is critical."""
        return self.severity is Severity.CRITICAL


def found(
    code: Code, since: datetime, message: str, *, critical: bool = False, remedy: str = "", subject: str = ""
) -> Finding:
    """A finding with the code's usual severity and remedy. Its texts become one printable line each."""
    facts = CODES[code]
    return Finding(
        code=code,
        severity=Severity.CRITICAL if critical else facts.severities[0],
        since=since.astimezone(UTC).replace(microsecond=0),
        message=one_line(message[:_LONGEST_MESSAGE]),
        remedy=one_line(remedy) or facts.remedy,
        subject=one_line(subject),
    )


def worst_first(findings: Iterable[Finding]) -> tuple[Finding, ...]:
    """The findings, critical ones first."""
    return tuple(sorted(findings, key=lambda each: (not each.critical, _RANKS[each.code], each.subject)))


def worst_of(findings: Iterable[Finding]) -> Severity | None:
    """The highest severity. None without findings: that is healthy."""
    severities = {each.severity for each in findings}
    return Severity.CRITICAL if Severity.CRITICAL in severities else next(iter(severities), None)
