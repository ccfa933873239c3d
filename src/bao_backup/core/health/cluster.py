"""The findings of one cluster, from its document, its status and the time."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from datetime import datetime
from typing import NamedTuple

from msgspec.structs import replace

from bao_backup.core.documents.cluster import OpenBaoCluster
from bao_backup.core.documents.status import BackupStatus
from bao_backup.core.errors.configuration import Problem
from bao_backup.core.health.backups import backup_findings, expiry_findings, overdue, quiet_until
from bao_backup.core.health.deadlines import Deadline, schedule_of
from bao_backup.core.health.finding import Code, Finding, found, worst_first
from bao_backup.core.health.objectives import Subject, judge_objectives
from bao_backup.core.health.upkeep import upkeep_findings
from bao_backup.core.reconcile.backup.preflight import describe_problems

_TRIGGER = "bao-backup trigger"
#: These end with a backup, or with the work that a manual backup repeats. The next slot may be far away.
ENDED_BY_RUN = frozenset(
    {
        Code.BACKUP_FAILING,
        Code.CREDENTIAL_EXPIRING,
        Code.CLUSTER_FORKED,
        Code.INVENTORY_DROPPED,
        Code.KEYS_NOT_PROVEN,
        Code.PRIMARY_TARGET_FAILING,
        Code.CHECK_FAILED,
        Code.SCRUB_FAILED,
        Code.DRILL_FAILED,
        Code.COPY_FAILED,
        Code.PRUNE_FAILED,
    }
)


class Assessment(NamedTuple):
    """The health of a cluster at one moment."""

    #: Worst first. Empty: healthy.
    findings: tuple[Finding, ...]
    #: Until when the findings stay the same, if nothing happens. None: for ever.
    changes_at: datetime | None = None
    #: When the next backup is overdue. None without a schedule.
    deadline: Deadline | None = None


def assess(
    document: OpenBaoCluster | None,
    status: BackupStatus,
    now: datetime,
    *,
    problems: Sequence[Problem] = (),
    known_since: datetime | None = None,
) -> Assessment:
    """Find what is wrong with a cluster's backups.

    Args:
        document: the valid document that is in force. None if there is none.
        status: `status.backup`.
        now: the time.
        problems: those of the newest document. The status has them, too, once a manager wrote it.
        known_since: since when the document exists, for what the status has no time for. Default: now.
    """
    begun = status.first_seen or known_since or now
    backup = document.spec.backup if document else None
    present = list(_document_findings(document, status, problems, begun))
    timed: list[Finding] = []
    moments: list[datetime] = []
    deadline, schedule = None, schedule_of(document, status)
    objectives = judge_objectives(backup, schedule, status, begun)
    if schedule is not None:
        deadline = objectives[Subject.BACKUP].deadline
        quiet = {each: quiet_until(each, schedule, now) for each in status.expiries}
        near = (each for each, until in quiet.items() if until is None)
        timed += (overdue(status, deadline), *expiry_findings(near, schedule, status.first_seen, now))
        moments += filter(None, quiet.values())
    if document is None or backup is not None:
        present += backup_findings(backup, status, begun)
    if backup is not None:
        failed, late = upkeep_findings(backup, status, objectives, begun)
        present += failed
        timed += late
    # Of two findings about one subject, the later one replaces the earlier one.
    due = {(each.code, each.subject): each for each in timed if each.since <= now}
    moments += (each.since for each in timed if each.since > now)
    findings = map(_with_last_step, (*present, *due.values()))
    return Assessment(worst_first(findings), min(moments, default=None), deadline)


def _with_last_step(finding: Finding) -> Finding:
    """Add to the remedy how to make the manager look again."""
    if finding.code not in ENDED_BY_RUN or _TRIGGER in finding.remedy:
        return finding
    return replace(finding, remedy=f"{finding.remedy}; then run {_TRIGGER}")


def _document_findings(
    document: OpenBaoCluster | None, status: BackupStatus, problems: Sequence[Problem], begun: datetime
) -> Iterator[Finding]:
    valid = status.condition("DocumentValid")
    refused = valid if valid is not None and valid.status == "False" else None
    if problems or refused is not None or document is None:
        # Only the manager knows what the installer allows, so its verdict counts, too.
        ready = status.condition("BackupReady")
        stopped = document is None or (ready is not None and ready.reason == "InvalidDocument")
        message = describe_problems(problems) + (
            "" if stopped else "; the last valid version remains in effect"
        )
        if not problems:
            message = refused.message if refused else "the document is not valid"
        since = refused.last_transition_time if refused else begun
        yield found(Code.INVALID_DOCUMENT, since, message, critical=stopped)
    if document is None:
        return
    since = valid.last_transition_time if valid is not None and refused is None else begun
    mistakes = describe_problems(document.warnings)
    if document.spec.backup is None:
        meant = any("spec.backup" in each.expected for each in document.warnings)
        # A cluster of another operator may be meant to have no backups.
        if meant or not document.status.phase:
            message = "; ".join(
                filter(None, ("the document has no spec.backup: nothing is backed up", mistakes))
            )
            yield found(Code.NOT_CONFIGURED, since, message, critical=meant)
        return
    if mistakes:
        yield found(Code.PROBABLE_MISTAKE, since, mistakes)
    if document.login is None:
        yield found(Code.LOGIN_MISSING, begun, "no OpenBao login is configured, so no backup can start")
    if document.spec.paused or document.spec.backup.suspend:
        field = "spec.paused" if document.spec.paused else "spec.backup.suspend"
        suspended = status.condition("Suspended")
        since = suspended.last_transition_time if suspended and suspended.status == "True" else begun
        yield found(Code.SUSPENDED, since, f"{field} is true: no backup is scheduled")
