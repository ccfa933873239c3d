"""Writes the end of a run into the status."""

from __future__ import annotations

import re
from datetime import datetime, timedelta

from msgspec.structs import replace

from bao_backup.core.catalog.backups import KeysState
from bao_backup.core.catalog.selection import ENCRYPTION_STOPPED
from bao_backup.core.documents.slot_history import PastSlot, SlotState, with_slot
from bao_backup.core.documents.status import Attempt, LatestSnapshot, RunWarnings, SuccessfulBackup
from bao_backup.core.reconcile.backup.conditions import record_holds
from bao_backup.core.reconcile.backup.observed import Run
from bao_backup.core.reconcile.backup.round import Round
from bao_backup.core.run.outcome import Result, RetentionOutcome
from bao_backup.core.run.warnings import warnings_to_tell
from bao_backup.core.schedule.credential_expiry import after_run
from bao_backup.core.schedule.duration import format_duration
from bao_backup.core.targets.emptied import follow_holdings
from bao_backup.core.text import count_in_words, duration_in_words, size_in_words

FIRST_RETRY = timedelta(minutes=1)
LONGEST_RETRY = timedelta(minutes=15)
#: A slot has so long to succeed by a retry, before anybody is told. The first retry comes after a minute.
RETRY_GRACE = timedelta(minutes=2)
#: The OpenBao operator's limit for `latestSnapshot.size`.
LARGEST_SNAPSHOT = 8 * 2**30
#: The status keeps so many warnings of one run, with so many characters each.
MAX_WARNINGS, MAX_WARNING_LENGTH = 5, 400


def retry_delay(number: int) -> timedelta:
    """How long to wait after the failed attempt `number` (from 1): doubled each time, up to a limit."""
    doublings: int = 2 ** min(number - 1, 10)
    return min(FIRST_RETRY * doublings, LONGEST_RETRY)


def record_success(current: Round, attempt: Attempt, result: Result) -> None:
    """Record a run that stored a proven backup."""
    duration = format_duration(result.finished - result.started)
    done = PastSlot(attempt.slot, SlotState.DONE, size=result.size, duration=result.finished - result.started)
    deferred, before = current.status.deferred, current.status.last_successful_backup
    elsewhere = before is not None and before.target != attempt.target
    record_holdings(
        current, attempt.target, result, after_failure=elsewhere or current.status.consecutive_failures > 0
    )
    current.change(
        attempt=replace(attempt, settled=True),
        # A success resets the count of failures.
        deferred=replace(deferred, counted=False) if deferred else None,
        last_backup_time=result.finished,
        last_backup_size=result.size,
        last_backup_duration=duration,
        last_backup_name=result.key,
        last_attempt_time=result.started,
        consecutive_failures=0,
        history=with_slot(current.status.history, done),
        expiries=after_run(current.status.expiries, result.expiries, result.finished),
        successful_backups=current.status.successful_backups + 1,
        latest_snapshot=_latest_snapshot(result),
        last_successful_backup=SuccessfulBackup(
            time=result.finished,
            key=result.key,
            size=result.size,
            sha256=result.sha256,
            duration=duration,
            raft_index=result.raft_index,
            trigger=attempt.trigger,
            folder=attempt.folder,
            target=attempt.target,
        ),
    )
    message = f"{result.key} is stored" + (f" in the target {attempt.target}" if attempt.target else "")
    current.set_condition("BackupReady", "True", "BackupSucceeded", message, since=result.finished)
    size, took = size_in_words(result.size), duration_in_words(result.finished - result.started)
    current.report("BackupCompleted", "; ".join((f"{result.key}, {size} in {took}", *result.warnings)))
    record_checks(current, result)
    record_warnings(current, "backup", result)
    if result.encryption_stopped:
        current.set_condition(
            "EncryptionStopped", "True", "EncryptionStopped", ENCRYPTION_STOPPED, since=result.finished
        )
    elif not attempt.target:
        current.remove_condition("EncryptionStopped")
    record_holds(current, result, by_fallback=bool(attempt.target))
    if attempt.target:  # the other conditions are about the primary target
        return
    if before is not None and before.target:
        before = current.observed.status.last_primary_backup
    _record_move(current, result, before)
    _record_keys(current, result)
    _record_retention(current, result, before)


def record_holdings(current: Round, target: str, result: Result, *, after_failure: bool) -> None:
    """Record what a backup or a copy found in its target, and report that the earlier backups are gone."""
    known, backup = current.status.holdings, current.document.spec.backup if current.document else None
    kept = [entry for entry in known if backup is None or entry.target in {"", *backup.target_names}]
    holdings = follow_holdings(kept, target, result.holdings, result.finished, after_failure=after_failure)
    current.change(holdings=holdings)
    for entry in holdings:
        if entry.lost_at is not None and entry not in known:
            current.report("BackupsMissing", entry.describe_loss(), warning=True)


def record_warnings(current: Round, work: str, result: Result | None) -> None:
    """Keep the run's warnings for the receivers, in place of those of its predecessor. None: forget them."""
    kept = [entry for entry in current.status.run_warnings if entry.work != work]
    if result is not None and (warnings := warnings_to_tell(result)):
        lines = tuple(warning[:MAX_WARNING_LENGTH] for warning in warnings[:MAX_WARNINGS])
        kept.append(RunWarnings(work=work, time=result.finished, warnings=lines))
    current.change(run_warnings=tuple(kept))


def record_checks(current: Round, result: Result) -> None:
    """Record the last verification and drill that a run knows of. The future never counts."""

    def latest(*times: datetime | None) -> datetime | None:
        return max((min(each, current.now) for each in times if each), default=None)

    current.change(
        last_verified_time=latest(current.status.last_verified_time, result.last_verified),
        last_drill_time=latest(current.status.last_drill_time, result.last_drilled),
    )


def _record_move(current: Round, result: Result, before: SuccessfulBackup | None) -> None:
    """Warn once if the backup went to another place than the last one. Only the manager knows both."""
    location, count = current.status.last_backup_location, current.status.stored_backups
    current.change(last_backup_location=result.location, stored_backups=result.stored)
    folder = before.key.rpartition("/")[0] if before else ""
    other_store = bool(location and result.location) and location != result.location
    if folder and (other_store or folder != result.key.rpartition("/")[0]):
        some = count_in_words(count, "backup") if count else "the backups"
        message = (
            f"the target was changed, so runs no longer prune or check {some} in "
            f"{location or 'the former target'}/{folder}: you can still read them with --target; "
            "move them with bao-backup copy, or delete them with bao-backup prune --target"
        )
        current.report("BackupsLeftBehind", message, warning=True)


def _latest_snapshot(result: Result) -> LatestSnapshot | None:
    """None unless it fits the OpenBao operator's schema: the API server would refuse the whole status."""
    fits = (
        re.fullmatch("[0-9a-f]{64}", result.sha256)
        and 0 < len(result.cluster_id) <= 128
        and 0 < len(result.server_version) <= 64
        and 0 < result.size <= LARGEST_SNAPSHOT
    )
    if not fits:
        return None
    return LatestSnapshot(
        digest=f"sha256:{result.sha256}",
        cluster_id=result.cluster_id,
        version=result.server_version,
        size=result.size,
    )


#: State of the keys -> status and reason of the condition, and what it means.
_KEYS = {
    KeysState.COVERED: ("True", "KeysCovered", "the keys that opened {key} also open the newest backup"),
    KeysState.REKEYED: (
        "False",
        "KeysChanged",
        "the unseal keys changed after {key} was opened: with the new keys, run bao-backup prove latest",
    ),
    KeysState.UNREADABLE: (
        "False",
        "RecordsUnreadable",
        "the keys opened {key}, but not all of its records: run bao-backup prove on a newer backup",
    ),
}


def _record_keys(current: Round, result: Result) -> None:
    """Set the condition KeysProven, if a backup was opened with its keys."""
    if result.keys is None:
        return
    status, reason, message = _KEYS[result.keys.state]
    message = message.format(key=result.keys.key or "the last backup")
    current.set_condition("KeysProven", status, reason, message, since=result.finished)


def _record_retention(current: Round, result: Result, before: SuccessfulBackup | None) -> None:
    """The condition RetentionEnforced. `before` is the last good backup before this one."""
    retention = result.retention
    if retention is None:
        return
    if before is not None and _is_alone(result, retention, before):
        message = (
            f"{before.key} and all other earlier backups are gone: unless the target was "
            "changed, something else is deleting them, such as a bucket lifecycle rule"
        )
        current.set_condition("RetentionEnforced", "False", "BackupsMissing", message, since=result.finished)
        if not any(entry.lost_at and not entry.target for entry in current.status.holdings):
            current.report("BackupsMissing", message, warning=True)
        return
    if retention.failed_count == 0:
        message = f"{retention.kept} kept, {retention.dropped_count} dropped"
        current.set_condition("RetentionEnforced", "True", "RetentionApplied", message, since=result.finished)
        if retention.dropped_count:
            current.report("RetentionApplied", message)
        return
    # The result may be too short to name them.
    message = ": ".join((f"{retention.failed_count} not dropped", *retention.failed[:1]))
    current.set_condition("RetentionEnforced", "False", "RetentionFailed", message, since=result.finished)
    current.report("RetentionFailed", message, warning=True)


def _is_alone(result: Result, retention: RetentionOutcome, before: SuccessfulBackup) -> bool:
    """Whether the run found no backup besides its own, although `before` was stored in the same folder."""
    found = (retention.kept, retention.dropped_count, retention.failed_count)
    same_folder = before.key.rpartition("/")[0] == result.key.rpartition("/")[0]
    return found == (1, 0, 0) and same_folder and before.key != result.key


def record_failed_run(current: Round, attempt: Attempt, run: Run, give_up_at: datetime | None) -> None:
    """Record a run that did not store a proven backup.

    The slot is tried again after a while, unless that would be at or after `give_up_at` (None: never).
    `consecutiveFailures` counts slots: further failures of the same slot do not add to it.
    """
    result, now = run.result, current.now
    reason = result.reason if result else "NoResult"
    message = result.message if result else f"the run {run.name} ended without a result"
    ended = result.finished if result else now
    # The executor's clock may have been ahead.
    retry_at = max(min(ended, now) + retry_delay(attempt.number), now)
    again = give_up_at is not None and retry_at < give_up_at
    current.change(
        attempt=replace(attempt, counted=True, retry_at=retry_at if again else None, settled=not again),
        last_attempt_time=result.started if result else attempt.accepted,
    )
    failed = PastSlot(attempt.slot, SlotState.FAILED)
    record_failure(current, failed, reason, message, slots=not attempt.counted, since=ended)
    outlook = f"; retrying at {retry_at:%H:%M:%S} UTC" if again else ""
    current.report("BackupFailed", f"{reason}: {message}{outlook}", warning=True)


def record_failure(
    current: Round, past: PastSlot, reason: str, message: str, *, slots: int, since: datetime | None = None
) -> None:
    """Record a failure in the status.

    Args:
        current: the round.
        past: the slot, for the history.
        reason: for machines.
        message: for people.
        slots: how many slots have failed by it that were not counted yet.
        since: when it failed, by default now.
    """
    moment = since or current.now
    current.change(
        consecutive_failures=current.status.consecutive_failures + slots,
        history=with_slot(current.status.history, past),
        last_failure_reason=reason,
        last_failure_message=message,
        last_failure_time=moment,
    )
    current.set_condition("BackupReady", "False", reason, message, since=moment)
