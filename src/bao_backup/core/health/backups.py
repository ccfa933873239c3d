"""The findings about the backups themselves: their age, their failures, and what their runs reported."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from datetime import datetime

from bao_backup.core.documents.backup import BackupSpec
from bao_backup.core.documents.status import BackupStatus
from bao_backup.core.health.deadlines import Deadline
from bao_backup.core.health.finding import Code, Finding, found
from bao_backup.core.schedule.cron import Schedule
from bao_backup.core.schedule.expiry import NOTICE, Expiry, warn_from
from bao_backup.core.text import count_in_words, time_in_words

#: So many failed slots in a row are critical.
CRITICAL_FAILURES = 3
#: Reasons to wait that pass by themselves. A slot that is missed for one of them counts as failed.
_ROUTINE = frozenset(
    {"BackupRunning", "TooManyRuns", "ManagerStopping", "UpgradeInProgress", "RestoreInProgress"}
)
#: Reasons to wait that are findings about the document.
_OF_THE_DOCUMENT = frozenset({"InvalidDocument", "NotConfigured", "AuthenticationRequired", "Paused"})


def overdue(status: BackupStatus, deadline: Deadline) -> Finding:
    """The finding that holds from the end of the deadline."""
    start, end = time_in_words(deadline.start), time_in_words(deadline.end)
    message = f"no backup has succeeded yet; the first one was expected by {end}"
    if status.last_backup_time:
        message = f"the last good backup is of {start}; the next one was expected by {end}"
    return found(Code.BACKUP_OVERDUE, deadline.end, message)


def quiet_until(expiry: Expiry, schedule: Schedule, now: datetime) -> datetime | None:
    """A time before which the credential raises no finding. None if it may have one now.

    Most end in months or years. The slots that far ahead are slow to find, and these here are cached.
    """
    if expiry.renewed is not None or expiry.time - NOTICE <= now:
        return None
    slot = schedule.next_after(now)
    return min(slot, expiry.time - NOTICE) if schedule.next_after(slot) < expiry.time else None


def expiry_findings(expiries: Iterable[Expiry], schedule: Schedule) -> Iterator[Finding]:
    """For each credential that ends: a warning, and then a critical finding. Each holds from its `since`."""
    for expiry in expiries:
        warned = warn_from(expiry, schedule)
        if warned is None:
            continue
        message = f"{expiry.name} is valid until {time_in_words(expiry.time)}"
        # After the last slot before the end, no scheduled backup can succeed.
        last_slot = schedule.latest_between(warned, expiry.time) or warned
        for since, critical in ((warned, False), (last_slot, True)):
            yield found(
                Code.CREDENTIAL_EXPIRING,
                since,
                message,
                critical=critical,
                remedy=expiry.remedy,
                subject=expiry.subject,
            )


def backup_findings(backup: BackupSpec | None, status: BackupStatus, begun: datetime) -> Iterator[Finding]:
    """What runs and checks reported. `backup` is None if the document is not valid."""
    yield from _failing(status, begun)
    dropped = status.condition("InventoryDropped")
    if dropped is not None and dropped.status == "True":
        yield found(Code.INVENTORY_DROPPED, dropped.last_transition_time, dropped.message)
    for condition in status.conditions:
        if condition.status != "False":
            continue
        since, message = condition.last_transition_time, condition.message
        if condition.type == "KeysProven":
            yield found(Code.KEYS_NOT_PROVEN, since, message)
        # A backup that succeeded later has proven the configuration, and no check would say so.
        elif condition.type == "ConfigurationProven" and (status.last_backup_time or since) <= since:
            yield found(Code.CHECK_FAILED, since, f"{condition.reason}: {message}", reason=condition.reason)
        # The condition stays when the retention is removed, or moves to `prune`.
        elif condition.type == "RetentionEnforced" and (backup is None or backup.run_policy is not None):
            missing = condition.reason == "BackupsMissing"
            yield found(Code.BACKUPS_MISSING if missing else Code.RETENTION_FAILED, since, message)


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
    elif waiting is not None and waiting.reason not in _ROUTINE | _OF_THE_DOCUMENT:
        message = f"a backup is due and cannot start; {waiting.reason}: {waiting.message}"
        yield found(Code.BACKUP_FAILING, since or waiting.slot, message, reason=waiting.reason)
