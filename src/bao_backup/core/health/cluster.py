"""The findings of one cluster, from its document, its status and the time.

The findings about the backups themselves: their age, their failures, and what their runs reported.

The findings about scrubs, drills, copies and prunes: they failed, or did not succeed in time.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from datetime import datetime, timedelta
from typing import NamedTuple

from msgspec.structs import replace

from bao_backup.core.catalog.backups import Trigger
from bao_backup.core.catalog.names import Task
from bao_backup.core.documents.backup import BackupSpec
from bao_backup.core.documents.cluster import OpenBaoCluster
from bao_backup.core.documents.secondary_targets import COPY
from bao_backup.core.documents.status import BackupStatus, UpkeepStatus
from bao_backup.core.errors.configuration import Problem
from bao_backup.core.errors.rewording import for_cluster_document
from bao_backup.core.health.finding import Code, Finding, failure, found, needs_repair, worst_first
from bao_backup.core.health.objectives import (
    SUBJECT_OF_TASK,
    UPKEEP_GRACE,
    Deadline,
    Objective,
    Subject,
    judge_objectives,
    schedule_of,
    upkeep_deadline,
)
from bao_backup.core.health.remedies import backup_named_in, remedy_of_damage
from bao_backup.core.reconcile.backup.conditions import CLUSTER_FORKED, INVENTORY_DROPPED
from bao_backup.core.reconcile.backup.fallback import PRIMARY_WORKS
from bao_backup.core.reconcile.backup.maintenance_kinds import Upkeep, kinds_of
from bao_backup.core.reconcile.backup.preflight import describe_problems, is_of_server, obstacle_of
from bao_backup.core.reconcile.backup.run_status import FIRST_RETRY, RETRY_GRACE
from bao_backup.core.schedule.credential_expiry import NOTICE, Expiry, warn_from
from bao_backup.core.schedule.cron import Schedule
from bao_backup.core.targets.emptied import KnownHoldings
from bao_backup.core.text import count_in_words, time_in_words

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

#: So many failed slots in a row are critical.
CRITICAL_FAILURES = 3
#: In place of `RETRY_GRACE`, while a run is under way whose result will replace an outdated verdict.
RUNNING_GRACE = timedelta(minutes=5)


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


def overdue(status: BackupStatus, deadline: Deadline) -> Finding:
    """The finding that holds from the end of the deadline."""
    start, end = time_in_words(deadline.start), time_in_words(deadline.end)
    message = f"no backup has succeeded yet; the first one was expected by {end}"
    if status.last_backup_time:
        message = f"the last good backup was taken at {start}; the next one was expected by {end}"
    return found(Code.BACKUP_OVERDUE, deadline.end, message)


def quiet_until(expiry: Expiry, schedule: Schedule, now: datetime) -> datetime | None:
    """A time before which the credential raises no finding. None if it may have one now.

    Most end in months or years. The slots that far ahead are slow to find, and these here are cached.
    """
    if expiry.renewed is not None or expiry.time - NOTICE <= now:
        return None
    slot = schedule.next_after(now)
    return min(slot, expiry.time - NOTICE) if schedule.next_after(slot) < expiry.time else None


def expiry_findings(
    expiries: Iterable[Expiry], schedule: Schedule, first_seen: datetime | None, now: datetime
) -> Iterator[Finding]:
    """For each credential that ends: a warning, and then a critical finding. Each holds from its `since`."""
    for expiry in expiries:
        warned = warn_from(expiry, schedule)
        if warned is None:
            continue
        message = f"{expiry.name} is valid until {time_in_words(expiry.time)}"
        # After the last slot before the end, no scheduled backup can succeed.
        last_slot = schedule.latest_between(warned, expiry.time) or warned
        # It began no earlier than the manager knew of it. A clock that was ahead must not delay it.
        known = [each for each in (expiry.seen, first_seen) if each is not None and each <= now]
        for since, critical in ((warned, False), (last_slot, True)):
            yield found(
                Code.CREDENTIAL_EXPIRING,
                max((since, *known)),
                message,
                critical=critical,
                remedy=expiry.remedy,
                subject=expiry.subject,
            )


def backup_findings(backup: BackupSpec | None, status: BackupStatus, begun: datetime) -> Iterator[Finding]:
    """What runs and checks reported. `backup` is None if the document is not valid."""
    yield from _failing(status, begun)
    for condition in status.conditions:
        code, _, target = condition.type.partition("-")
        if code in {INVENTORY_DROPPED, CLUSTER_FORKED} and condition.status == "True":
            since, causes = condition.last_transition_time, (backup_named_in(condition.message),)
            yield found(Code(code), since, condition.message, subject=target, causes=causes)
    if (stopped := status.condition("EncryptionStopped")) is not None and stopped.status == "True":
        yield found(Code.ENCRYPTION_STOPPED, stopped.last_transition_time, stopped.message)
    targets = {"", *backup.target_names} if backup else None
    losses = list(
        loss_findings(entry for entry in status.holdings if targets is None or entry.target in targets)
    )
    yield from losses
    for condition in status.conditions:
        if condition.status != "False":
            continue
        since, message = condition.last_transition_time, condition.message
        if condition.type == "KeysProven":
            yield found(Code.KEYS_NOT_PROVEN, since, message)
        elif condition.type == PRIMARY_WORKS:
            yield found(Code.PRIMARY_TARGET_FAILING, since, message, reason=condition.reason)
        # A backup that succeeded later has proven the configuration, and no check would say so.
        elif condition.type == "ConfigurationProven" and (status.last_backup_time or since) <= since:
            yield found(Code.CHECK_FAILED, since, f"{condition.reason}: {message}", reason=condition.reason)
        # The condition stays when the retention is removed, or moves to `prune`.
        elif condition.type == "RetentionEnforced" and (backup is None or backup.run_policy is not None):
            if condition.reason != "BackupsMissing":
                yield found(Code.RETENTION_FAILED, since, message)
            elif all(loss.subject for loss in losses):  # an older executor reports no holdings
                yield found(Code.BACKUPS_MISSING, since, message)


def loss_findings(
    holdings: Iterable[KnownHoldings], unnamed: str = "the primary target"
) -> Iterator[Finding]:
    """A finding for each target that has lost all its backups."""
    for known in holdings:
        if known.lost_at is not None:
            yield found(
                Code.BACKUPS_MISSING, known.lost_at, known.describe_loss(unnamed), subject=known.target
            )


def _failing(status: BackupStatus, begun: datetime) -> Iterator[Finding]:
    ready, waiting, failures = status.condition("BackupReady"), status.waiting, status.consecutive_failures
    since = ready.last_transition_time if ready is not None and ready.status == "False" else None
    if failures:
        why = f"{status.last_failure_reason}: {status.last_failure_message}"
        yield found(
            Code.BACKUP_FAILING,
            since or status.last_failure_time or begun,
            f"{count_in_words(failures, 'backup')} failed; {why}",
            critical=failures >= CRITICAL_FAILURES,
            reason=status.last_failure_reason,
        )
    elif obstacle := obstacle_of(status):
        still = waiting is not None and waiting.reason == obstacle.reason
        what = "is due and cannot start" if still else "could not start, and none has succeeded since"
        message = f"a backup {what}; {obstacle.reason}: {obstacle.message}"
        yield found(Code.BACKUP_FAILING, obstacle.last_transition_time, message, reason=obstacle.reason)


def awaits_retry(finding: Finding, status: BackupStatus, now: datetime) -> bool:
    """Whether the finding is one slot's first mishap, which the slot's own retry may yet repair in time."""
    if finding.code is not Code.BACKUP_FAILING or status.consecutive_failures > 1:
        return False
    attempt = status.deferred or status.attempt
    if attempt is not None and attempt.settled:
        attempt = None
    if status.consecutive_failures:
        since = status.last_failure_time or finding.since
        retried = (
            attempt is not None and attempt.counted and (attempt.retry_at or since) < since + RETRY_GRACE
        )
    else:
        since, due, following = finding.since, status.waiting or attempt, status.next_scheduled_backup
        scheduled = due is not None and due.trigger is Trigger.SCHEDULED
        retried = scheduled and following is not None and following > since + FIRST_RETRY
    outdated = not status.consecutive_failures or is_of_server(finding.reason)
    running = attempt is not None and attempt.under_way and status.waiting is None
    return retried and abs(now - since) < (RUNNING_GRACE if running and outdated else RETRY_GRACE)


class UpkeepFindings(NamedTuple):
    """The findings about all scheduled work beside the backups."""

    failed: list[Finding]
    #: Each holds from its `since`.
    overdue: list[Finding]


def upkeep_findings(
    backup: BackupSpec, status: BackupStatus, objectives: Mapping[Subject, Objective], begun: datetime
) -> UpkeepFindings:
    """The findings of each kind that has a schedule or an objective."""
    findings = UpkeepFindings([], [])
    for kind in kinds_of(backup, status):
        spec, known = kind.spec(backup), kind.status_in(status) or UpkeepStatus()
        condition = status.condition(kind.condition)
        if spec is not None and condition and condition.status == "False" and condition.reason != "Overdue":
            code = Code(f"{kind.event}Failed")
            since = condition.last_transition_time
            failed = failure(
                code, since, kind.words, condition.reason, condition.message, subject=kind.target
            )
            findings.failed.append(replace(failed, remedy=_remedy(failed, kind, backup, status)))
        if not kind.target and (subject := SUBJECT_OF_TASK.get(kind.task)) and subject in objectives:
            findings.overdue.append(_overdue(kind, subject, objectives[subject], scheduled=spec is not None))
        elif spec is not None:
            deadline = upkeep_deadline(spec, backup.time_zone, known, begun)
            if kind.task is Task.COPY and spec.every_successful_backups:
                if (stored := _uncopied_backup_time(status, known)) is None:
                    continue
                # A manual backup needs its copy, too, long before the next slot.
                deadline = deadline._replace(end=min(deadline.end, stored + UPKEEP_GRACE))
            expected = Objective(known.last_success_time, deadline)
            findings.overdue.append(_overdue(kind, kind.words, expected, scheduled=True))
    return findings


def _remedy(failed: Finding, kind: Upkeep, backup: BackupSpec, status: BackupStatus) -> str:
    """The remedy in the terms of the cluster's document, and for the targets that it has."""
    if not needs_repair(failed.code, failed.reason):
        return for_cluster_document(failed.remedy)
    last = status.last_successful_backup
    source = last.target if last and last.target != kind.target else ""
    target = source if kind.task is Task.COPY else kind.target
    # The copy that failed has left its own target without this backup.
    lacking = (kind.target or COPY) if kind.task is Task.COPY else ""
    others = [secondary.name for secondary in backup.secondaries if secondary.name != lacking]
    return remedy_of_damage(failed.message, target, others, backup)


def _uncopied_backup_time(status: BackupStatus, copy: UpkeepStatus) -> datetime | None:
    """The time of the last backup, unless there is none, or a copy that began after it has succeeded."""
    succeeded = copy.active is None and copy.last is not None and copy.last.outcome == "Passed"
    return (
        None if succeeded and copy.last_backup_count >= status.successful_backups else status.last_backup_time
    )


def _overdue(kind: Upkeep, what: str, objective: Objective, *, scheduled: bool) -> Finding:
    start, end = map(time_in_words, objective.deadline)
    message = f"no {what} has succeeded yet; the first one was expected by {end}"
    if objective.last:
        message = f"the last {what} succeeded at {start}; the next one was expected by {end}"
    if not scheduled:
        message += f"; the document has an objective for it, but schedules no {kind.task}"
    return found(Code(f"{kind.event}Overdue"), objective.deadline.end, message, subject=kind.target)
