"""A finding, and the table of all codes. docs/reference/findings.md lists them."""

import re
from collections.abc import Callable, Iterable, Iterator
from datetime import UTC, datetime
from enum import StrEnum
from itertools import islice
from typing import NamedTuple

from msgspec.structs import replace

from bao_backup.core.catalog.names import extract_backup_names
from bao_backup.core.errors.base import one_line
from bao_backup.core.errors.drill import DAMAGE_REASONS, CanaryError
from bao_backup.core.errors.storage import ObjectNotFoundError
from bao_backup.core.health.remedies import (
    RESTORED,
    canary_remedy,
    damage_remedy,
    first_backup_name,
    remedy_for_reason,
)
from bao_backup.core.retention.continuity import RESTORE_CAUSE_PHRASE, fork_hint, loss_hint
from bao_backup.core.storage.facts import NO_DEFAULT_LOCK_HINT
from bao_backup.core.values import Moment, Value

_MAX_MESSAGE_LENGTH = 1000
_MAX_CAUSES = 20
_MAX_CAUSE_LENGTH = 200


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
    WATCH_STALLED = "WatchStalled"
    NO_DOCUMENTS = "NoDocuments"
    DOCUMENT_REMOVED = "DocumentRemoved"
    INVALID_DOCUMENT = "InvalidDocument"
    NOT_CONFIGURED = "NotConfigured"
    LOGIN_MISSING = "LoginMissing"
    BACKUP_OVERDUE = "BackupOverdue"
    BACKUP_ARCHIVED = "BackupArchived"
    BACKUP_FAILING = "BackupFailing"
    PRIMARY_TARGET_FAILING = "PrimaryTargetFailing"
    CREDENTIAL_EXPIRING = "CredentialExpiring"
    BACKUPS_MISSING = "BackupsMissing"
    CLUSTER_FORKED = "ClusterForked"
    INVENTORY_DROPPED = "InventoryDropped"
    ENCRYPTION_STOPPED = "EncryptionStopped"
    PIN_NOT_EXEMPT = "PinNotExempt"
    LOCK_MISSING = "LockMissing"
    SUSPENDED = "Suspended"
    KEYS_NOT_PROVEN = "KeysNotProven"
    SAFE_OUTDATED = "SafeOutdated"
    CHECK_FAILED = "CheckFailed"
    RETENTION_FAILED = "RetentionFailed"
    SCRUB_FAILED = "ScrubFailed"
    SCRUB_OVERDUE = "ScrubOverdue"
    VERIFY_FAILED = "VerifyFailed"
    DRILL_FAILED = "DrillFailed"
    DRILL_OVERDUE = "DrillOverdue"
    DRILLS_IMPOSSIBLE = "DrillsImpossible"
    COPY_FAILED = "CopyFailed"
    COPY_OVERDUE = "CopyOverdue"
    PRUNE_FAILED = "PruneFailed"
    PRUNE_OVERDUE = "PruneOverdue"
    PROBABLE_MISTAKE = "ProbableMistake"
    STATE_LOST = "StateLost"
    RECEIVER_FAILING = "ReceiverFailing"
    RECEIVER_UNKNOWN = "ReceiverUnknown"
    CLUSTER_RESTORED = "ClusterRestored"
    RESTORE_FAILED = "RestoreFailed"
    RESTORE_UNFINISHED = "RestoreUnfinished"
    STALE_STANDBYS = "StaleStandbys"
    RUN_WARNING = "RunWarning"


class CodeFacts(NamedTuple):
    """What all findings of a code have in common."""

    #: The possible severities, the default first.
    severities: tuple[Severity, ...]
    remedy: str


_WARNING = (Severity.WARNING,)
_CRITICAL = (Severity.CRITICAL,)
_EITHER = _WARNING + _CRITICAL

CODES = {
    Code.MANAGER_DOWN: CodeFacts(_CRITICAL, "start the manager, and check its log for why it stopped"),
    Code.WRITES_REFUSED: CodeFacts(_CRITICAL, "check the manager's Role, quotas and admission policies"),
    Code.DOCUMENTS_UNREADABLE: CodeFacts(_CRITICAL, "fix the file; the manager reloads it automatically"),
    Code.WATCH_STALLED: CodeFacts(_EITHER, "turn off response buffering in proxies to the API server"),
    Code.NO_DOCUMENTS: CodeFacts(
        _CRITICAL, "check --config, or create a document: bao-backup init --production"
    ),
    Code.DOCUMENT_REMOVED: CodeFacts(_EITHER, "restore the document; if intended, this clears in a day"),
    Code.INVALID_DOCUMENT: CodeFacts(_EITHER, "fix the listed fields"),
    Code.NOT_CONFIGURED: CodeFacts(_EITHER, "add spec.backup with a schedule and a target"),
    Code.LOGIN_MISSING: CodeFacts(_CRITICAL, "set spec.backup.auth, jwtAuthRole or tokenSecretRef"),
    Code.BACKUP_OVERDUE: CodeFacts(_CRITICAL, "resolve the other findings, then run bao-backup trigger"),
    Code.BACKUP_ARCHIVED: CodeFacts(_CRITICAL, "delay the bucket's archive rule, then take a backup"),
    Code.BACKUP_FAILING: CodeFacts(_EITHER, "run bao-backup check, and follow its advice"),
    Code.PRIMARY_TARGET_FAILING: CodeFacts(
        _WARNING, "repair the primary target, then run bao-backup trigger"
    ),
    Code.CREDENTIAL_EXPIRING: CodeFacts(_EITHER, "replace the credential, then run bao-backup trigger"),
    Code.BACKUPS_MISSING: CodeFacts(
        _WARNING,
        "check that the target's disk is mounted, then its lifecycle rules and delete permissions;"
        " if intended, this clears in a week",
    ),
    Code.CLUSTER_FORKED: CodeFacts(
        _WARNING,
        "if a restored clone writes to this target, give it its own target and back up the original; "
        "then run bao-backup accept, which pins the backup before the fork for 30 days",
    ),
    Code.INVENTORY_DROPPED: CodeFacts(
        _WARNING,
        "review the loss with bao-backup diff; if the cluster came back empty, restore the earlier backup; "
        "restore anything else that is missing, then run bao-backup accept",
    ),
    Code.ENCRYPTION_STOPPED: CodeFacts(
        _WARNING, "if intended, this clears in 30 days; otherwise turn encryption back on"
    ),
    Code.PIN_NOT_EXEMPT: CodeFacts(
        _WARNING,
        'remove the lifecycle rule, or follow "Keep pinned backups from a rule" in the manual, or download '
        "and unpin the backup",
    ),
    Code.LOCK_MISSING: CodeFacts(_WARNING, NO_DEFAULT_LOCK_HINT),
    Code.SUSPENDED: CodeFacts(_WARNING, "remove spec.backup.suspend or spec.paused to resume"),
    Code.KEYS_NOT_PROVEN: CodeFacts(
        _WARNING,
        "with the current unseal keys, run bao-backup prove latest --unseal-keys -; an automatic seal takes "
        "--static-key, --transit or --kms instead",
    ),
    Code.SAFE_OUTDATED: CodeFacts(_WARNING, "update the safe, and put it in place of every older copy"),
    Code.CHECK_FAILED: CodeFacts(_WARNING, "run bao-backup check, and follow its advice"),
    Code.RETENTION_FAILED: CodeFacts(
        _WARNING,
        "fix the cause in the message, such as a wrong clock or a denied deletion",
    ),
    Code.SCRUB_FAILED: CodeFacts(_EITHER, "run bao-backup scrub --verbose"),
    Code.SCRUB_OVERDUE: CodeFacts(_WARNING, "check spec.backup.scrub, and the cluster's events"),
    Code.VERIFY_FAILED: CodeFacts(_EITHER, "run bao-backup verify --verbose"),
    Code.DRILL_FAILED: CodeFacts(_EITHER, "run bao-backup drill --verbose"),
    Code.DRILL_OVERDUE: CodeFacts(_WARNING, "check spec.backup.restoreTest, and the cluster's events"),
    Code.DRILLS_IMPOSSIBLE: CodeFacts(
        _WARNING,
        "allow user namespaces for the service (on Ubuntu, with an AppArmor profile), then restart it",
    ),
    Code.COPY_FAILED: CodeFacts(_WARNING, "check the secondary target with bao-backup check"),
    Code.COPY_OVERDUE: CodeFacts(_WARNING, "check the secondary target, and the cluster's events"),
    Code.PRUNE_FAILED: CodeFacts(_WARNING, "check the credentials of spec.backup.prune"),
    Code.PRUNE_OVERDUE: CodeFacts(_WARNING, "check spec.backup.prune, and the cluster's events"),
    Code.PROBABLE_MISTAKE: CodeFacts(_WARNING, "fix or remove the listed fields"),
    Code.STATE_LOST: CodeFacts(_WARNING, "find out what deletes files in the state directory"),
    Code.RECEIVER_FAILING: CodeFacts(_WARNING, "check the receiver, then run bao-backup notify test"),
    Code.RECEIVER_UNKNOWN: CodeFacts(_WARNING, "fix the receiver's name, or add it to the manager"),
    Code.CLUSTER_RESTORED: CodeFacts(
        _WARNING,
        "if nobody planned it, find out who can restore; revocations and rotations since that backup are"
        " undone, so repeat them",
    ),
    Code.RESTORE_FAILED: CodeFacts(_EITHER, "read the restore's status before you restore again"),
    Code.RESTORE_UNFINISHED: CodeFacts(_CRITICAL, "follow the next step in the restore's status"),
    Code.STALE_STANDBYS: CodeFacts(
        _WARNING,
        "wait until every node is unsealed and has caught up with the leader, then restart the nodes that the"
        " restore's status lists, in that order; do not restore again",
    ),
    Code.RUN_WARNING: CodeFacts(_WARNING, "follow the advice in the warning; the run's log has the details"),
}
#: A manager cannot detect when these are resolved. They are notified once, and do not affect health.
ONE_TIME_CODES = frozenset(
    {
        Code.CLUSTER_RESTORED,
        Code.RESTORE_FAILED,
        Code.RESTORE_UNFINISHED,
        Code.STALE_STANDBYS,
        Code.RUN_WARNING,
    }
)
#: The findings of work that reads stored backups.
_READ_FAILURE_CODES = {Code.SCRUB_FAILED, Code.VERIFY_FAILED, Code.DRILL_FAILED, Code.COPY_FAILED}
_RANKS = {code: rank for rank, code in enumerate(Code)}


#: Takes a text and a cluster's NAMESPACE/NAME. Returns the text with options added to its commands that
#: select the cluster and its manager.
CompleteCommands = Callable[[str, str], str]


def leave_commands_unchanged(text: str, _cluster: str) -> str:
    """Return the text unchanged: the `CompleteCommands` for programs without a command line."""
    return text


class Finding(Value, frozen=True, kw_only=True):
    """A problem that a user must act on. Create it with `build_finding`.

    Within a cluster, or the manager, `code` and `subject` identify it. No field depends on the current time,
    so a message never says "3 hours ago".
    """

    code: Code
    severity: Severity
    since: Moment
    message: str
    remedy: str
    #: Distinguishes findings with the same code, e.g. by credential or receiver. Usually empty.
    subject: str = ""
    #: Why the work failed or cannot start, as in docs/reference/errors.md. Empty for other findings.
    reason: str = ""
    #: The affected items, such as files or backups. A new cause triggers a new notification; without causes,
    #: a new reason does.
    causes: tuple[str, ...] = ()

    @property
    def critical(self) -> bool:
        """Whether the finding's severity is critical."""
        return self.severity is Severity.CRITICAL

    @property
    def message_without_remedy(self) -> str:
        """The message without its trailing hint, if the remedy repeats that hint."""
        clauses = self.message.split("; ")
        for count in range(1, len(clauses)):
            if self.remedy.startswith("; ".join(clauses[count:])):
                return "; ".join(clauses[:count])
        return self.message


def build_finding(
    code: Code,
    since: datetime,
    message: str,
    *,
    critical: bool = False,
    remedy: str = "",
    subject: str = "",
    reason: str = "",
    causes: Iterable[str] = (),
) -> Finding:
    """Build a finding. Severity and remedy default to those of its reason or code.

    Each text is reduced to one printable line.
    """
    facts = CODES[code]
    if code is Code.INVENTORY_DROPPED and RESTORE_CAUSE_PHRASE in message:
        reason = RESTORED
    return Finding(
        code=code,
        severity=Severity.CRITICAL if critical else facts.severities[0],
        since=since.astimezone(UTC).replace(microsecond=0),
        message=one_line(message[:_MAX_MESSAGE_LENGTH]),
        remedy=one_line(remedy) or _default_remedy(code, reason, message, subject),
        subject=one_line(subject),
        reason=one_line(reason),
        causes=tuple(one_line(cause[-_MAX_CAUSE_LENGTH:]) for cause in islice(causes, _MAX_CAUSES)),
    )


def _default_remedy(code: Code, reason: str, message: str, subject: str) -> str:
    if needs_repair(code, reason):
        # A copy finds damage in its source, and its subject is the destination.
        return damage_remedy(message, "" if code is Code.COPY_FAILED else subject)
    if code is Code.INVENTORY_DROPPED:
        return loss_hint(message)
    if code is Code.CLUSTER_FORKED:
        return fork_hint(message)
    if reason == CanaryError.reason:
        return canary_remedy(message)
    return remedy_for_reason(reason) or CODES[code].remedy


def with_completed_commands(finding: Finding, cluster: str, complete: CompleteCommands) -> Finding:
    """Return the finding with commands that work when pasted. `cluster` is NAMESPACE/NAME, or empty."""
    return replace(
        finding, message=complete(finding.message, cluster), remedy=complete(finding.remedy, cluster)
    )


def observed_finding(code: str, since: datetime, message: str, subject: str, forks: Iterable[str]) -> Finding:
    """Build the finding for a problem that a run observed. A hold of another backup is notified again.

    `forks` are the messages about the unaccepted forks in all of the cluster's targets.
    """
    causes = extract_backup_names(message)[:1]
    remedy = loss_hint(message, *forks) if code == Code.INVENTORY_DROPPED else ""
    return build_finding(Code(code), since, message, remedy=remedy, subject=subject, causes=causes)


def failure_finding(
    code: Code,
    since: datetime,
    work: str,
    reason: str,
    message: str,
    *,
    urgent: bool = False,
    subject: str = "",
) -> Finding:
    """Build the finding for a failed run. `work` names the run in the message, such as "scrub".

    The finding is critical if the run found a damaged backup or `urgent` is set, unless findings with this
    `code` can only be warnings.
    """
    damaged = is_damage(code, reason)
    critical = (damaged or urgent) and Severity.CRITICAL in CODES[code].severities
    found_by = f" (found by the {work})" if subject else ""
    summary = f"a stored backup is damaged{found_by}" if damaged else f"the last {work} failed"
    causes = _damage_causes(message) if damaged else ()
    return build_finding(
        code,
        since,
        f"{summary}; {reason}: {message}",
        critical=critical,
        reason=reason,
        causes=causes,
        subject=subject,
    )


def _damage_causes(message: str) -> Iterator[str]:
    """Yield one entry of `Finding.causes` for each damaged backup that a failure message reports.

    The message names only the first backup, and may end with "; 2 more failed". The unnamed backups get the
    placeholders "backup 2" and "backup 3", so that a higher count triggers a new notification.
    """
    yield first_backup_name(message)
    match = re.search(r"; (\d{1,9}) more failed$", message)
    if match:
        for index in range(int(match[1])):
            yield f"backup {index + 2}"


def is_damage(code: str, reason: str) -> bool:
    """Whether this code and reason mean that a stored backup is damaged."""
    return code in _READ_FAILURE_CODES and reason in DAMAGE_REASONS


def needs_repair(code: str, reason: str) -> bool:
    """Whether this code and reason mean that a stored backup is damaged, or only its receipt is left."""
    lost = reason == ObjectNotFoundError.reason and code in {Code.SCRUB_FAILED, Code.VERIFY_FAILED}
    return lost or is_damage(code, reason)


def worst_first(findings: Iterable[Finding]) -> tuple[Finding, ...]:
    """Sort findings by severity, critical first, then by code and subject."""
    return tuple(
        sorted(findings, key=lambda finding: (not finding.critical, _RANKS[finding.code], finding.subject))
    )


def worst_severity(findings: Iterable[Finding]) -> Severity | None:
    """Return the highest severity, or None (healthy) if there are no findings."""
    severities = {finding.severity for finding in findings}
    return Severity.CRITICAL if Severity.CRITICAL in severities else next(iter(severities), None)
