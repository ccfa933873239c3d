"""The findings about the backups themselves: their age, their failures, and what their runs reported."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from datetime import datetime, timedelta

from bao_backup.core.catalog.backups import Trigger
from bao_backup.core.catalog.holdings import KnownHoldings
from bao_backup.core.documents.backup import BackupSpec
from bao_backup.core.documents.status import BackupStatus
from bao_backup.core.health.deadlines import Deadline
from bao_backup.core.health.finding import Code, Finding, found
from bao_backup.core.health.remedies import backup_named_in
from bao_backup.core.reconcile.backup.fallback import PRIMARY_WORKS
from bao_backup.core.reconcile.backup.holds import CLUSTER_FORKED, INVENTORY_DROPPED
from bao_backup.core.reconcile.backup.preflight import is_of_server, obstacle_of
from bao_backup.core.reconcile.backup.run_status import FIRST_RETRY, RETRY_GRACE
from bao_backup.core.schedule.cron import Schedule
from bao_backup.core.schedule.expiry import NOTICE, Expiry, warn_from
from bao_backup.core.text import count_in_words, time_in_words

#: So many failed slots in a row are critical.
CRITICAL_FAILURES = 3
#: In place of `RETRY_GRACE`, while a run is under way whose result will replace an outdated verdict.
RUNNING_GRACE = timedelta(minutes=5)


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
