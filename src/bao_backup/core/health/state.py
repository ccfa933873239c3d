"""The state of a cluster in one word, and that of its last backup as a number.

The findings of a cluster as the condition `Ready`, which kubectl, Flux and Argo CD read.
"""

from __future__ import annotations

from collections.abc import Sequence
from datetime import datetime
from enum import IntEnum
from typing import NamedTuple

from bao_backup.core.documents.secondary_targets import COPY, PRIMARY
from bao_backup.core.documents.status import BackupStatus, Condition, TargetStatus
from bao_backup.core.health.finding import Code, Finding
from bao_backup.core.reconcile.backup.conditions import pending_pods
from bao_backup.core.text import time_in_words

#: While the manager has one of these, a status is only the last known one.
_STATUS_IS_STALE = frozenset({Code.MANAGER_DOWN, Code.WRITES_REFUSED})
_OF_TARGETS = frozenset(
    {
        Code.PRIMARY_TARGET_FAILING,
        Code.RETENTION_FAILED,
        *(Code(f"{work}{end}") for work in ("Copy", "Scrub", "Prune") for end in ("Failed", "Overdue")),
    }
)

READY = "Ready"
#: How the message begins. It tells our condition from another operator's, whose reasons may be the same.
MARK = "bao-backup: "


class LastBackup(IntEnum):
    """The values of the metric `openbao_backup_state`."""

    NONE = 0
    GOOD = 1
    FAILED = 2
    RUNNING = 3


def last_backup_of(status: BackupStatus) -> LastBackup:
    """How the last backup went."""
    if status.attempt is not None and status.attempt.under_way:
        return LastBackup.RUNNING
    if status.consecutive_failures:
        return LastBackup.FAILED
    return LastBackup.GOOD if status.last_backup_time else LastBackup.NONE


def state_of(status: BackupStatus, findings: Sequence[Finding], of_manager: Sequence[Finding]) -> str:
    """What the cluster does, or else how bad its findings are. Only one without findings is "Ready"."""
    attempt, waiting, codes = status.attempt, status.waiting, {each.code for each in findings}
    # If the attempt's own slot is waiting, its run could not be created yet.
    running = attempt is not None and attempt.under_way and (waiting is None or waiting.slot != attempt.slot)
    stuck = running and attempt is not None and pending_pods(status, attempt.name) is not None
    stale = any(each.code in _STATUS_IS_STALE for each in of_manager)
    states = {
        "Running": running and not stuck and not stale,
        "Blocked": waiting is not None or stuck,
        "Failing": Code.BACKUP_FAILING in codes or any(each.critical for each in findings),
        "Suspended": Code.SUSPENDED in codes,
        "Warning": bool(findings),
        "Unknown": stale,
        "Waiting": status.last_backup_time is None,
    }
    return next((state for state, applies in states.items() if applies), "Ready")


class TargetState(NamedTuple):
    """What a manager knows of one target."""

    work: TargetStatus
    #: When it last took a backup itself, as far as the status tells.
    backed_up: datetime | None
    findings: tuple[Finding, ...]


def targets_of(status: BackupStatus, findings: Sequence[Finding]) -> list[TargetState]:
    """Each target, the primary one first. Empty if none of `secondaryTargets` is known."""
    good = filter(None, (status.last_primary_backup, status.last_successful_backup))
    taken = {each.target or PRIMARY: each.time for each in good}
    works = {PRIMARY: TargetStatus(name=PRIMARY, scrub=status.scrub, prune=status.prune)}
    works |= {name: TargetStatus(name=name) for name in taken if name != PRIMARY}
    works |= {each.name: each for each in status.secondary_targets}
    if len(works) == 1:
        return []
    if status.copy is not None:
        works[COPY] = TargetStatus(name=COPY, copy=status.copy)

    def about(finding: Finding) -> str:
        if finding.code not in _OF_TARGETS:
            return ""
        return finding.subject or (COPY if finding.code.startswith("Copy") else PRIMARY)

    return [
        TargetState(work, taken.get(name), tuple(each for each in findings if about(each) == name))
        for name, work in works.items()
    ]


def ready_condition(findings: Sequence[Finding], status: BackupStatus, now: datetime) -> Condition | None:
    """False with the worst finding, or else True. None for a cluster that asks for no backups."""
    if findings:
        worst, *others = findings
        also = f" (also: {', '.join(dict.fromkeys(each.code for each in others))})" if others else ""
        verdict, reason, message = "False", worst.code.value, f"{worst.message}; {worst.remedy}{also}"
    elif status.schedule is None:
        return None
    elif status.last_backup_time is None:
        verdict, reason, message = "True", "AwaitingFirstBackup", "no findings, and no backup yet"
    else:
        verdict, reason = "True", "Healthy"
        message = f"no findings; the last good backup was taken at {time_in_words(status.last_backup_time)}"
    return Condition(
        type=READY,
        status=verdict,
        reason=reason,
        message=MARK + message,
        last_transition_time=now,
        observed_generation=status.observed_generation,
    )
