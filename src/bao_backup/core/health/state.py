"""Summarises a cluster's status and findings for display.

The summaries are a one-word state, a metric value for the last backup, the state of each target, and the
`Ready` condition that kubectl, Flux and Argo CD read.
"""

from collections.abc import Sequence
from datetime import datetime
from enum import IntEnum
from typing import NamedTuple

from bao_backup.core.documents.secondary_targets import COPY, PRIMARY
from bao_backup.core.documents.status import BackupStatus, Condition, TargetStatus
from bao_backup.core.formatting import format_time
from bao_backup.core.health.finding import Code, Finding
from bao_backup.core.reconcile.backup.conditions import find_pending_pods_condition

#: While the manager has one of these findings, the clusters' statuses may be outdated.
_STALE_STATUS_CODES = frozenset({Code.MANAGER_DOWN, Code.WRITES_REFUSED})
_TARGET_CODES = frozenset(
    {
        Code.PRIMARY_TARGET_FAILING,
        Code.RETENTION_FAILED,
        *(Code(f"{work}{suffix}") for work in ("Copy", "Scrub", "Prune") for suffix in ("Failed", "Overdue")),
    }
)

READY = "Ready"
#: Distinguishes our condition from another operator's, whose reasons may be the same.
READY_MESSAGE_PREFIX = "bao-backup: "


class LastBackup(IntEnum):
    """The values of the metric `openbao_backup_state`."""

    NONE = 0
    GOOD = 1
    FAILED = 2
    RUNNING = 3


def last_backup_state(status: BackupStatus) -> LastBackup:
    """Return the state of the last backup."""
    if status.attempt is not None and status.attempt.under_way:
        return LastBackup.RUNNING
    if status.consecutive_failures:
        return LastBackup.FAILED
    return LastBackup.GOOD if status.restorable else LastBackup.NONE


def summarize_state(
    status: BackupStatus, findings: Sequence[Finding], manager_findings: Sequence[Finding]
) -> str:
    """Return the cluster's state in one word, such as "Running" or "Failing".

    If several states apply, the first in the table below wins. If none applies, the cluster is "Ready".
    """
    attempt = status.attempt
    waiting = status.waiting
    codes = {finding.code for finding in findings}
    # If the attempt's own slot is waiting, its run could not be created yet.
    running = attempt is not None and attempt.under_way and (waiting is None or waiting.slot != attempt.slot)
    stuck = running and attempt is not None and find_pending_pods_condition(status, attempt.name) is not None
    stale = any(finding.code in _STALE_STATUS_CODES for finding in manager_findings)
    states = {
        "Running": running and not stuck and not stale,
        "Blocked": waiting is not None or stuck,
        "Failing": Code.BACKUP_FAILING in codes or any(finding.critical for finding in findings),
        "Suspended": Code.SUSPENDED in codes,
        "Warning": bool(findings),
        "Unknown": stale,
        "Waiting": status.restorable is None,
    }
    return next((state for state, applies in states.items() if applies), "Ready")


class TargetState(NamedTuple):
    """What a manager knows of one target."""

    work: TargetStatus
    #: When a backup was last written directly to it, according to the status.
    backed_up: datetime | None
    findings: tuple[Finding, ...]


def target_states(status: BackupStatus, findings: Sequence[Finding]) -> list[TargetState]:
    """Return the state of each target, primary first, or [] if the status names no `secondaryTargets`."""
    last_backups = filter(None, (status.last_primary_backup, status.last_successful_backup))
    backup_times = {backup.target or PRIMARY: backup.time for backup in last_backups}
    if backup_times.keys() == {PRIMARY}:  # a move or a discard may have outdated the run's result
        backup_times = {PRIMARY: status.restorable.time} if status.restorable else {}
    statuses = {PRIMARY: TargetStatus(name=PRIMARY, scrub=status.scrub, prune=status.prune)}
    statuses |= {name: TargetStatus(name=name) for name in backup_times if name != PRIMARY}
    statuses |= {secondary.name: secondary for secondary in status.secondary_targets}
    if len(statuses) == 1:
        return []
    if status.copy is not None:
        statuses[COPY] = TargetStatus(name=COPY, copy=status.copy)

    states = []
    for name, target_status in statuses.items():
        target_findings = tuple(finding for finding in findings if _affected_target(finding) == name)
        states.append(TargetState(target_status, backup_times.get(name), target_findings))
    return states


def _affected_target(finding: Finding) -> str:
    """Return the name of the target that a finding is about, or "" if it is not about a target."""
    if finding.code not in _TARGET_CODES:
        return ""
    return finding.subject or (COPY if finding.code.startswith("Copy") else PRIMARY)


def ready_condition(
    findings: Sequence[Finding], status: BackupStatus, now: datetime, *, critical_only: bool
) -> Condition | None:
    """Build the `Ready` condition: False with the worst finding, or True if there are no findings.

    With `critical_only`, it stays True with a warning, which reason and message still name. Returns None for
    a cluster that has neither findings nor a backup schedule.
    """
    counted = [finding for finding in findings if finding.critical or not critical_only]
    if findings:
        worst, *others = findings
        other_codes = dict.fromkeys(finding.code for finding in others)
        suffix = f" (also: {', '.join(other_codes)})" if others else ""
        reason = worst.code.value
        message = f"{worst.message}; {worst.remedy}{suffix}"
    elif status.schedule is None:
        return None
    elif (backup := status.restorable) is None:
        reason = "AwaitingFirstBackup"
        message = "no findings, and no backup in the target yet"
    else:
        reason = "Healthy"
        message = f"no findings; the last good backup was taken at {format_time(backup.time)}"
    return Condition(
        type=READY,
        status="False" if counted else "True",
        reason=reason,
        message=READY_MESSAGE_PREFIX + message,
        last_transition_time=now,
        observed_generation=status.observed_generation,
    )
