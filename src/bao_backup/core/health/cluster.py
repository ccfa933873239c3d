"""Computes the findings of one cluster from its document, its status and the time.

They cover the document, the backups (their age, their failures and what their runs reported), credential
expiry, and maintenance (scrubs, drills, copies and prunes that failed or are overdue). Start with `assess`.
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from datetime import datetime, timedelta
from typing import NamedTuple

from msgspec.structs import replace

from bao_backup.core.catalog.backups import Trigger
from bao_backup.core.catalog.names import Task
from bao_backup.core.documents.backup import BackupSpec
from bao_backup.core.documents.cluster import OpenBaoCluster
from bao_backup.core.documents.secondary_targets import COPY, PRIMARY
from bao_backup.core.documents.status import SAFE_CURRENT, TARGET_LISTED, BackupStatus, MaintenanceStatus
from bao_backup.core.errors.base import error_type_for_reason
from bao_backup.core.errors.configuration import Problem
from bao_backup.core.errors.rewording import reword_for_cluster_document
from bao_backup.core.errors.storage import StorageFullError
from bao_backup.core.formatting import format_count, format_time
from bao_backup.core.health.finding import (
    Code,
    Finding,
    build_finding,
    failure_finding,
    needs_repair,
    observed_finding,
    worst_first,
)
from bao_backup.core.health.objectives import (
    MAINTENANCE_GRACE,
    SUBJECT_BY_TASK,
    Deadline,
    Objective,
    Subject,
    effective_schedule,
    evaluate_objectives,
    maintenance_deadline,
)
from bao_backup.core.health.remedies import damage_remedy
from bao_backup.core.reconcile.backup.fallback import PRIMARY_WORKS
from bao_backup.core.reconcile.backup.maintenance_kinds import MaintenanceKind, list_maintenance_kinds
from bao_backup.core.reconcile.backup.preflight import (
    describe_problems,
    find_blocking_condition,
    is_leader_problem,
)
from bao_backup.core.reconcile.backup.run_status import INITIAL_RETRY_DELAY, RETRY_GRACE
from bao_backup.core.run.full_target import full_target_hint
from bao_backup.core.run.observations import OBSERVED_CODES
from bao_backup.core.schedule.credential_expiry import MIN_EXPIRY_NOTICE, Expiry, warning_start
from bao_backup.core.schedule.cron import Schedule
from bao_backup.core.targets.emptied import KnownHoldings

_TRIGGER_COMMAND = "bao-backup trigger"
#: Findings that a backup resolves, or the work that a manual backup retries. The next slot may be far away,
#: so their remedy suggests a manual run.
RESOLVED_BY_RUN = frozenset(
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
        Code.ENCRYPTION_STOPPED,
        Code.PIN_NOT_EXEMPT,
        Code.LOCK_MISSING,
        Code.RETENTION_FAILED,
    }
)

#: The conditions that are a finding while they are False, with their message as it is.
_CODE_BY_CONDITION = {"KeysProven": Code.KEYS_NOT_PROVEN, SAFE_CURRENT: Code.SAFE_OUTDATED}

#: The number of consecutive failed slots at which the finding becomes critical.
CRITICAL_FAILURES = 3
#: Replaces `RETRY_GRACE` while a run is in progress whose result will supersede an outdated verdict.
RUNNING_GRACE = timedelta(minutes=5)


class Assessment(NamedTuple):
    """The health of a cluster at one moment."""

    #: Worst first. Empty: healthy.
    findings: tuple[Finding, ...]
    #: When the findings may next change through time alone. None: never.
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
    """Compute a cluster's findings, and when they may next change.

    Args:
        document: the valid document in effect, or None.
        status: `status.backup`.
        now: the current time.
        problems: the validation problems of the newest document. The status also has them, once written.
        known_since: when the document appeared; used if the status has no `firstSeen`. Default: now.
    """
    first_seen = status.first_seen or known_since or now
    backup = document.spec.backup if document else None
    current = list(_document_findings(document, status, problems, first_seen))
    deadline_findings: list[Finding] = []  # each applies from its `since`, which may be in the future
    change_times: list[datetime] = []
    deadline = None
    schedule = effective_schedule(document, status)
    objectives = evaluate_objectives(backup, schedule, status, first_seen)
    if schedule is not None:
        deadline = objectives[Subject.BACKUP].deadline
        # A token may have two expiries. The earlier one comes last, so that its finding wins.
        recheck_times = {
            expiry: no_expiry_warning_before(expiry, schedule, now) for expiry in reversed(status.expiries)
        }
        expiring_soon = (expiry for expiry, recheck_at in recheck_times.items() if recheck_at is None)
        deadline_findings.append(backup_overdue_finding(status, deadline))
        deadline_findings += expiry_findings(expiring_soon, schedule, status.first_seen, now)
        change_times += filter(None, recheck_times.values())
    if document is None or backup is not None:
        current += backup_findings(backup, status, first_seen)
    if backup is not None:
        maintenance = maintenance_findings(backup, status, objectives, first_seen)
        current = [_name_full_target(finding, backup) for finding in (*current, *maintenance.failed)]
        deadline_findings += maintenance.overdue
    # If two findings have the same code and subject, the later one wins.
    due = {(finding.code, finding.subject): finding for finding in deadline_findings if finding.since <= now}
    change_times += (finding.since for finding in deadline_findings if finding.since > now)
    findings = map(_add_trigger_hint, (*current, *due.values()))
    return Assessment(worst_first(findings), min(change_times, default=None), deadline)


def _name_full_target(finding: Finding, backup: BackupSpec) -> Finding:
    """If the finding is about a full target, and it is certain which one, name that target's retention."""
    error_type = error_type_for_reason(finding.reason)
    is_copy = finding.code is Code.COPY_FAILED
    # A fallback's copy also writes into the primary target, and a check writes into several targets.
    is_ambiguous = finding.code is Code.CHECK_FAILED or (is_copy and finding.subject in backup.fallback_names)
    if is_ambiguous or not issubclass(error_type, StorageFullError):
        return finding
    name = finding.subject or (COPY if is_copy else PRIMARY)
    return replace(finding, remedy=full_target_hint(error_type, name))


def _add_trigger_hint(finding: Finding) -> Finding:
    """Append "then run bao-backup trigger" to the remedy if a run resolves the finding."""
    if finding.code not in RESOLVED_BY_RUN or _TRIGGER_COMMAND in finding.remedy:
        return finding
    return replace(finding, remedy=f"{finding.remedy}; then run {_TRIGGER_COMMAND}")


def _document_findings(
    document: OpenBaoCluster | None, status: BackupStatus, problems: Sequence[Problem], first_seen: datetime
) -> Iterator[Finding]:
    """Yield the findings about a document that is invalid, incomplete, suspicious or suspended."""
    validity = status.condition("DocumentValid")
    rejection = validity if validity is not None and validity.status == "False" else None
    if problems or rejection is not None or document is None:
        # Only the manager knows what the installer allows, so its verdict counts, too.
        ready = status.condition("BackupReady")
        backups_stopped = document is None or (ready is not None and ready.reason == "InvalidDocument")
        if rejection and (document or not problems):
            message = rejection.message  # it also says which target gets no backups
        elif problems:
            note = "" if backups_stopped else "; the last valid version remains in effect"
            message = describe_problems(problems) + note
        else:
            message = "the document is not valid"
        since = rejection.last_transition_time if rejection else first_seen
        yield build_finding(Code.INVALID_DOCUMENT, since, message, critical=backups_stopped)
    if document is None:
        return
    since = validity.last_transition_time if validity is not None and rejection is None else first_seen
    mistakes = describe_problems(document.warnings)
    if document.spec.backup is None:
        backups_intended = any("spec.backup" in warning.expected for warning in document.warnings)
        # A cluster of another operator may deliberately have no backups.
        if backups_intended or not document.status.phase:
            message = "; ".join(
                filter(None, ("the document has no spec.backup: nothing is backed up", mistakes))
            )
            yield build_finding(Code.NOT_CONFIGURED, since, message, critical=backups_intended)
        return
    if mistakes:
        yield build_finding(Code.PROBABLE_MISTAKE, since, mistakes)
    if document.login is None:
        yield build_finding(
            Code.LOGIN_MISSING, first_seen, "no OpenBao login is configured, so no backup can start"
        )
    if document.spec.paused or document.spec.backup.suspend:
        field = "spec.paused" if document.spec.paused else "spec.backup.suspend"
        suspended = status.condition("Suspended")
        since = suspended.last_transition_time if suspended and suspended.status == "True" else first_seen
        yield build_finding(Code.SUSPENDED, since, f"{field} is true: no backup is scheduled")


def backup_overdue_finding(status: BackupStatus, deadline: Deadline) -> Finding:
    """Build the `BackupOverdue` finding, which applies from the end of the deadline."""
    start = format_time(deadline.start)
    end = format_time(deadline.end)
    message = f"no backup has succeeded yet; the first one was expected by {end}"
    if status.last_backup_time:
        message = f"the last good backup was taken at {start}; the next one was expected by {end}"
    return build_finding(Code.BACKUP_OVERDUE, deadline.end, message)


def no_expiry_warning_before(expiry: Expiry, schedule: Schedule, now: datetime) -> datetime | None:
    """Return a time until which a credential needs no expiry warning, or None if it may need one now.

    This lets callers skip `expiry_findings`, which is slow for a credential that expires in months or years:
    it searches for the slots just before the expiry. This function only needs the next two slots, which are
    cached.
    """
    if expiry.renewed is not None or expiry.time - MIN_EXPIRY_NOTICE <= now:
        return None
    slot = schedule.next_after(now)
    return min(slot, expiry.time - MIN_EXPIRY_NOTICE) if schedule.next_after(slot) < expiry.time else None


def expiry_findings(
    expiries: Iterable[Expiry], schedule: Schedule, first_seen: datetime | None, now: datetime
) -> Iterator[Finding]:
    """Yield two `CredentialExpiring` findings for each credential: a warning, then a critical one.

    Each finding applies from its `since`, which may be in the future. The critical one begins at the last
    slot before the expiry. `first_seen` is when the manager first saw the cluster's `spec.backup`.
    """
    for expiry in expiries:
        warn_at = warning_start(expiry, schedule)
        if warn_at is None:
            continue
        message = f"{expiry.name} is valid until {format_time(expiry.time)}"
        # After the last slot before the expiry, no scheduled backup can succeed.
        last_slot = schedule.latest_between(warn_at, expiry.time) or warn_at
        # The finding begins no earlier than the manager learned of the expiry. Future times are ignored, so
        # that a clock that was ahead does not delay it.
        seen_times = [time for time in (expiry.seen, first_seen) if time is not None and time <= now]
        for since, critical in ((warn_at, False), (last_slot, True)):
            yield build_finding(
                Code.CREDENTIAL_EXPIRING,
                max((since, *seen_times)),
                message,
                critical=critical,
                remedy=expiry.remedy,
                subject=expiry.subject,
            )


def backup_findings(
    backup: BackupSpec | None, status: BackupStatus, first_seen: datetime
) -> Iterator[Finding]:
    """Yield the findings that backup runs and checks reported. `backup` is None for an invalid document."""
    yield from _backup_failing_findings(status, first_seen)
    forks = [condition.message for condition in status.conditions if condition.reason == Code.CLUSTER_FORKED]
    for condition in status.conditions:
        code, _, target = condition.type.partition("-")
        if code in OBSERVED_CODES and condition.status == "True":
            yield observed_finding(code, condition.last_transition_time, condition.message, target, forks)
    targets = {"", *backup.target_names} if backup else None
    yield from loss_findings(entry for entry in status.holdings if targets is None or entry.target in targets)
    for condition in status.conditions:
        if condition.status != "False":
            continue
        since = condition.last_transition_time
        message = condition.message
        if code_of_type := _CODE_BY_CONDITION.get(condition.type):
            yield build_finding(code_of_type, since, message)
        elif condition.type in {PRIMARY_WORKS, TARGET_LISTED}:
            yield build_finding(Code.PRIMARY_TARGET_FAILING, since, message, reason=condition.reason)
        # A later successful backup ends the finding. The condition waits for the repeated check.
        elif condition.type == "ConfigurationProven" and (status.last_own_backup_time or since) <= since:
            yield build_finding(
                Code.CHECK_FAILED, since, f"{condition.reason}: {message}", reason=condition.reason
            )
        # The condition stays when the retention is removed, or moves to `prune`.
        elif condition.reason == "RetentionFailed" and (backup is None or backup.run_policy is not None):
            yield build_finding(Code.RETENTION_FAILED, since, message)


def loss_findings(
    holdings: Iterable[KnownHoldings], primary_label: str = "the primary target"
) -> Iterator[Finding]:
    """Yield a finding for each target that has lost all its backups."""
    for entry in holdings:
        if entry.lost_at is not None:
            yield build_finding(
                Code.BACKUPS_MISSING, entry.lost_at, entry.describe_loss(primary_label), subject=entry.target
            )


def _backup_failing_findings(status: BackupStatus, first_seen: datetime) -> Iterator[Finding]:
    """Yield `BackupFailing` if the last backup failed, or a backup could not start."""
    ready = status.condition("BackupReady")
    waiting = status.waiting
    failures = status.consecutive_failures
    since = ready.last_transition_time if ready is not None and ready.status == "False" else None
    obstacle = find_blocking_condition(status)
    if failures:
        failed = f"{format_count(failures, 'backup')} failed"
        reason, message = status.last_failure_reason, status.last_failure_message
        if obstacle:  # the present cause
            failed += ", and the next could not start"
            reason, message = obstacle.reason, obstacle.message
        yield build_finding(
            Code.BACKUP_FAILING,
            since or status.last_failure_time or first_seen,
            f"{failed}; {reason}: {message}",
            critical=failures >= CRITICAL_FAILURES,
            reason=reason,
        )
    elif obstacle:
        is_still_blocked = waiting is not None and waiting.reason == obstacle.reason
        situation = (
            "is due and cannot start" if is_still_blocked else "could not start, and none has succeeded since"
        )
        message = f"a backup {situation}; {obstacle.reason}: {obstacle.message}"
        yield build_finding(
            Code.BACKUP_FAILING, obstacle.last_transition_time, message, reason=obstacle.reason
        )


def awaits_retry(finding: Finding, status: BackupStatus, now: datetime) -> bool:
    """Whether this is a first `BackupFailing` finding that an upcoming retry may still resolve.

    Such a finding is not notified yet. It covers both a run that failed and a scheduled backup that could not
    start. The wait lasts at most `RETRY_GRACE`. It lasts `RUNNING_GRACE` instead if a run is already in
    progress, and the problem was a blocked start or concerned the cluster's leader.
    """
    if finding.code is not Code.BACKUP_FAILING or status.consecutive_failures > 1:
        return False
    attempt = status.deferred or status.attempt
    if attempt is not None and attempt.settled:
        attempt = None
    if status.consecutive_failures:
        since = status.last_failure_time or finding.since
        retry_expected = (
            attempt is not None and attempt.counted and (attempt.retry_at or since) < since + RETRY_GRACE
        )
    else:
        since = finding.since
        pending = status.waiting or attempt
        next_slot = status.next_scheduled_backup
        is_scheduled = pending is not None and pending.trigger is Trigger.SCHEDULED
        retry_expected = is_scheduled and next_slot is not None and next_slot > since + INITIAL_RETRY_DELAY
    cause_may_be_gone = not status.consecutive_failures or is_leader_problem(finding.reason)
    is_running = attempt is not None and attempt.under_way and status.waiting is None
    grace = RUNNING_GRACE if is_running and cause_may_be_gone else RETRY_GRACE
    return retry_expected and abs(now - since) < grace


class MaintenanceFindings(NamedTuple):
    """The findings about scrubs, drills, copies and prunes."""

    failed: list[Finding]
    #: Each applies from its `since`, which may be in the future.
    overdue: list[Finding]


def maintenance_findings(
    backup: BackupSpec, status: BackupStatus, objectives: Mapping[Subject, Objective], first_seen: datetime
) -> MaintenanceFindings:
    """Return the findings of each maintenance task that has a schedule or an objective."""
    findings = MaintenanceFindings([], [])
    for kind in list_maintenance_kinds(backup, status):
        spec = kind.spec(backup)
        task_status = kind.get_status(status) or MaintenanceStatus()
        condition = status.condition(kind.condition)
        if spec is not None and condition and condition.status == "False" and condition.reason != "Overdue":
            code = Code(f"{kind.event}Failed")
            since = condition.last_transition_time
            failed = failure_finding(
                code, since, kind.display_name, condition.reason, condition.message, subject=kind.target
            )
            findings.failed.append(replace(failed, remedy=_maintenance_remedy(failed, kind, backup, status)))
        subject = None if kind.target else SUBJECT_BY_TASK.get(kind.task)
        if subject and subject in objectives:
            findings.overdue.append(
                _maintenance_overdue_finding(kind, subject, objectives[subject], scheduled=spec is not None)
            )
        elif spec is not None:
            deadline = maintenance_deadline(spec, backup.time_zone, task_status, first_seen)
            if kind.task is Task.COPY and spec.every_successful_backups:
                if (backup_time := _uncopied_backup_time(status, task_status)) is None:
                    continue
                # A manual backup needs its copy, too, long before the next slot.
                # In a new target, that copy is due no earlier than the target was added.
                due = max(backup_time, task_status.schedule.since) if task_status.schedule else backup_time
                deadline = deadline._replace(end=min(deadline.end, due + MAINTENANCE_GRACE))
            objective = Objective(task_status.last_success_time, deadline)
            findings.overdue.append(
                _maintenance_overdue_finding(kind, kind.display_name, objective, scheduled=True)
            )
    return findings


def _maintenance_remedy(
    finding: Finding, kind: MaintenanceKind, backup: BackupSpec, status: BackupStatus
) -> str:
    """Return the remedy for a failed maintenance task, adapted to the cluster's document and targets."""
    if not needs_repair(finding.code, finding.reason):
        return reword_for_cluster_document(finding.remedy)
    last = status.last_successful_backup
    source = last.target if last and last.target != kind.target else ""
    damaged_target = source if kind.task is Task.COPY else kind.target
    # The destination of the failed copy does not have this backup.
    destination = (kind.target or COPY) if kind.task is Task.COPY else ""
    repair_sources = [secondary.name for secondary in backup.secondaries if secondary.name != destination]
    return damage_remedy(finding.message, damaged_target, repair_sources, backup)


def _uncopied_backup_time(status: BackupStatus, copy: MaintenanceStatus) -> datetime | None:
    """Return the time of the last backup if it still has to be copied, or else None.

    `copy` is the status of the copy task. The backup counts as copied if no copy run is active, and the last
    one started after the backup and passed.
    """
    succeeded = copy.active is None and copy.last is not None and copy.last.outcome == "Passed"
    if succeeded and copy.last_backup_count >= status.successful_backups:
        return None
    return status.last_own_backup_time


def _maintenance_overdue_finding(
    kind: MaintenanceKind, label: str, objective: Objective, *, scheduled: bool
) -> Finding:
    """Build the finding, such as `ScrubOverdue`, that applies once the objective's deadline has passed.

    `label` names the task in the message. `scheduled` is whether the document schedules the task at all.
    """
    start, end = map(format_time, objective.deadline)
    message = f"no {label} has succeeded yet; the first one was expected by {end}"
    if objective.last:
        message = f"the last {label} succeeded at {start}; the next one was expected by {end}"
    if not scheduled:
        message += f"; the document has an objective for it, but schedules no {kind.task}"
    return build_finding(Code(f"{kind.event}Overdue"), objective.deadline.end, message, subject=kind.target)
