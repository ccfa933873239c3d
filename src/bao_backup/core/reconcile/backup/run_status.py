"""Records the result of a run in the status."""

import re
from collections.abc import Sequence
from datetime import datetime, timedelta

from msgspec.structs import replace

from bao_backup.core.catalog.backups import KeysState
from bao_backup.core.documents.slot_history import PastSlot, SlotState, with_slot
from bao_backup.core.documents.status import (
    ANNOUNCED_RESTORES,
    TARGET_LISTED,
    Attempt,
    LatestSnapshot,
    RunWarnings,
    SuccessfulBackup,
)
from bao_backup.core.formatting import format_count, format_size, humanize_duration
from bao_backup.core.reconcile.backup.conditions import record_observations
from bao_backup.core.reconcile.backup.context import ReconcileContext
from bao_backup.core.reconcile.backup.observed import Run
from bao_backup.core.restore.records import ANNOUNCED_WITHIN
from bao_backup.core.run.observations import has_listed_target
from bao_backup.core.run.outcome import Result
from bao_backup.core.run.warnings import warnings_to_notify
from bao_backup.core.schedule.credential_expiry import merge_expiries
from bao_backup.core.schedule.duration import format_duration
from bao_backup.core.targets.emptied import is_primary_emptied, update_known_holdings

INITIAL_RETRY_DELAY = timedelta(minutes=1)
MAX_RETRY_DELAY = timedelta(minutes=15)
#: The time a slot gets to succeed on a retry before users are notified. The first retry is after a minute.
RETRY_GRACE = timedelta(minutes=2)
#: The OpenBao operator's limit for `latestSnapshot.size`.
MAX_LATEST_SNAPSHOT_BYTES = 8 * 2**30
#: Limits on the number and length of the warnings that the status keeps for one run.
MAX_WARNINGS = 5
MAX_WARNING_LENGTH = 400


def retry_delay(attempt_number: int) -> timedelta:
    """Return the capped exponential backoff after a failed attempt. Attempts are numbered from 1."""
    factor: int = 2 ** min(attempt_number - 1, 10)
    return min(INITIAL_RETRY_DELAY * factor, MAX_RETRY_DELAY)


def record_success(context: ReconcileContext, attempt: Attempt, result: Result) -> None:
    """Record a successful backup in the status, the conditions and the events."""
    duration = format_duration(result.finished - result.started)
    past_slot = PastSlot(
        attempt.slot, SlotState.DONE, size=result.size, duration=result.finished - result.started
    )
    deferred = context.status.deferred
    previous_backup = context.status.last_successful_backup
    target_changed = previous_backup is not None and previous_backup.target != attempt.target
    record_holdings(
        context,
        attempt.target,
        result,
        after_failure=target_changed or context.status.consecutive_failures > 0,
    )
    context.update_status(
        attempt=replace(attempt, settled=True),
        # A success resets the count of failures.
        deferred=replace(deferred, counted=False) if deferred else None,
        last_backup_time=result.finished,
        last_backup_size=result.size,
        last_backup_duration=duration,
        last_backup_name=result.key,
        last_backup_place="",  # `report_target_move` derives it from `lastSuccessfulBackup`
        listing=None,
        last_attempt_time=result.started,
        consecutive_failures=0,
        history=with_slot(context.status.history, past_slot),
        successful_backups=context.status.successful_backups + 1,
        latest_snapshot=_build_latest_snapshot(result),
        last_successful_backup=SuccessfulBackup(
            time=result.finished,
            key=result.key,
            size=result.size,
            sha256=result.sha256,
            duration=duration,
            raft_index=result.raft_index,
            trigger=attempt.trigger,
            folder=attempt.folder,
            place=attempt.place,
            target=attempt.target,
        ),
    )
    message = f"{result.key} is stored"
    if attempt.target:
        message += f" in the target {attempt.target}"
    context.set_condition("BackupReady", "True", "BackupSucceeded", message, since=result.finished)
    size = format_size(result.size)
    elapsed = humanize_duration(result.finished - result.started)
    context.add_event("BackupCompleted", "; ".join((f"{result.key}, {size} in {elapsed}", *result.warnings)))
    context.remove_condition(TARGET_LISTED)
    record_check_times(context, result)
    record_warnings(context, "backup", result)
    _record_restores(context, result)
    record_observations(context, result, attempt.target or None)
    # A run that was interrupted before its listing has not looked at its credentials either.
    if result.expiries or has_listed_target(result):
        context.update_status(
            expiries=merge_expiries(context.status.expiries, result.expiries, result.finished)
        )
    if attempt.target:  # the other conditions are about the primary target
        return
    if previous_backup is not None and previous_backup.target:
        previous_backup = context.observed.status.last_primary_backup
    _record_location(context, result, previous_backup)
    _record_keys(context, result)
    _record_retention(context, result)


def record_holdings(context: ReconcileContext, target: str, result: Result, *, after_failure: bool) -> None:
    """Record which backups a backup or copy run found in its target, and warn if earlier ones are gone.

    An empty `target` means the primary target. `after_failure` says that the previous run failed to write to
    this target; see `update_known_holdings`.
    """
    previous = context.status.holdings
    backup = context.backup_spec
    configured = [entry for entry in previous if backup is None or entry.target in {"", *backup.target_names}]
    holdings = update_known_holdings(
        configured, target, result.holdings, result.finished, after_failure=after_failure
    )
    context.update_status(holdings=holdings)
    for entry in holdings:
        if entry.lost_at is not None and entry not in previous:
            context.add_event("BackupsMissing", entry.describe_loss(), warning=True)


def record_warnings(context: ReconcileContext, work: str, result: Result | None) -> None:
    """Store a run's warnings in the status, so that notifications can be sent for them.

    `work` names the kind of run, such as "backup" or "scrub". The earlier warnings of that kind are replaced,
    or just removed if `result` is None.
    """
    _replace_warnings(context, work, result, warnings_to_notify(result) if result else ())


def _record_restores(context: ReconcileContext, result: Result) -> None:
    """Store the restores that a backup announces. They outlast the next backups: a receiver may be down."""
    saved = [run.time for run in context.status.run_warnings if run.work == ANNOUNCED_RESTORES]
    if result.restores or any(result.finished - time > ANNOUNCED_WITHIN for time in saved):
        _replace_warnings(context, ANNOUNCED_RESTORES, result, result.restores)


def _replace_warnings(
    context: ReconcileContext, work: str, result: Result | None, warnings: Sequence[str]
) -> None:
    entries = [entry for entry in context.status.run_warnings if entry.work != work]
    if result is not None and warnings:
        lines = tuple(warning[:MAX_WARNING_LENGTH] for warning in warnings[:MAX_WARNINGS])
        entries.append(RunWarnings(work=work, time=result.finished, warnings=lines))
    context.update_status(run_warnings=tuple(entries))


def record_check_times(context: ReconcileContext, result: Result) -> None:
    """Record the latest verification and drill times that a run reports, clamped to now."""

    def latest(*times: datetime | None) -> datetime | None:
        return max((min(time, context.now) for time in times if time), default=None)

    context.update_status(
        last_verified_time=latest(context.status.last_verified_time, result.last_verified),
        last_drill_time=latest(context.status.last_drill_time, result.last_drilled),
    )


def _record_location(
    context: ReconcileContext, result: Result, previous_backup: SuccessfulBackup | None
) -> None:
    """Record the backup's location, and warn once if it is new, and no target is left at the old one.

    Only the manager knows both locations.
    """
    old_location = context.status.last_backup_location
    old_count = context.status.stored_backups
    context.update_status(last_backup_location=result.location, stored_backups=result.stored)
    backup = context.backup_spec
    if previous_backup is None or backup is None or backup.has_secondary_at(previous_backup.place):
        return
    old_folder = previous_backup.key.rpartition("/")[0]
    store_changed = bool(old_location and result.location) and old_location != result.location
    if store_changed or old_folder != result.key.rpartition("/")[0]:
        backups = format_count(old_count, "backup") if old_count else "the backups"
        message = (
            f"the target was changed, so runs no longer prune or check {backups} in "
            f"{old_location or 'the former target'}/{old_folder}: you can still read them with --target"
        )
        context.add_event("BackupsLeftBehind", message, warning=True)


def _build_latest_snapshot(result: Result) -> LatestSnapshot | None:
    """Build `latestSnapshot`, or return None if the result does not fit the OpenBao operator's schema.

    The API server would otherwise reject the whole status.
    """
    fits_schema = (
        re.fullmatch("[0-9a-f]{64}", result.sha256)
        and 0 < len(result.cluster_id) <= 128
        and 0 < len(result.server_version) <= 64
        and 0 < result.size <= MAX_LATEST_SNAPSHOT_BYTES
    )
    if not fits_schema:
        return None
    return LatestSnapshot(
        digest=f"sha256:{result.sha256}",
        cluster_id=result.cluster_id,
        version=result.server_version,
        size=result.size,
    )


#: The status, reason and message template of `KeysProven` for each state of the keys.
_KEYS_CONDITIONS = {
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


def _record_keys(context: ReconcileContext, result: Result) -> None:
    """Set the condition `KeysProven`, if the result says whether the unseal keys open the backups."""
    if result.keys is None:
        return
    status, reason, message = _KEYS_CONDITIONS[result.keys.state]
    message = message.format(key=result.keys.key or "the last backup")
    context.set_condition("KeysProven", status, reason, message, since=result.finished)


def _record_retention(context: ReconcileContext, result: Result) -> None:
    """Set `RetentionEnforced` from the run's retention outcome, if it has one."""
    retention = result.retention
    if retention is None:
        return
    if retention.failed_count:
        # A truncated result may not name the backups that failed.
        message = ": ".join((f"{retention.failed_count} not dropped", *retention.failed[:1]))
        context.set_condition("RetentionEnforced", "False", "RetentionFailed", message, since=result.finished)
        context.add_event("RetentionFailed", message, warning=True)
    elif is_primary_emptied(context.status.holdings):
        message = "all earlier backups are gone: something else deleted them, such as a bucket lifecycle rule"
        context.set_condition("RetentionEnforced", "False", "BackupsMissing", message, since=result.finished)
    else:
        message = f"{retention.kept} kept, {retention.dropped_count} dropped"
        context.set_condition("RetentionEnforced", "True", "RetentionApplied", message, since=result.finished)
        if retention.dropped_count:
            context.add_event("RetentionApplied", message)


def record_failed_run(
    context: ReconcileContext, attempt: Attempt, run: Run, deadline: datetime | None
) -> None:
    """Record a failed backup run, and schedule its retry.

    The slot is retried after a backoff, unless `deadline` is None or the retry would not be before it.
    `consecutiveFailures` counts slots, so further failures of the same slot do not add to it.
    """
    result = run.result
    now = context.now
    reason = result.reason if result else "NoResult"
    message = result.message if result else f"the run {run.name} ended without a result"
    finished_at = result.finished if result else now
    # The executor's clock may have been ahead.
    retry_at = max(min(finished_at, now) + retry_delay(attempt.number), now)
    will_retry = deadline is not None and retry_at < deadline
    context.update_status(
        attempt=replace(
            attempt, counted=True, retry_at=retry_at if will_retry else None, settled=not will_retry
        ),
        last_attempt_time=result.started if result else attempt.accepted,
    )
    failed_slot = PastSlot(attempt.slot, SlotState.FAILED)
    record_failure(
        context, failed_slot, reason, message, new_failures=0 if attempt.counted else 1, since=finished_at
    )
    retry_note = f"; retrying at {retry_at:%H:%M:%S} UTC" if will_retry else ""
    context.add_event("BackupFailed", f"{reason}: {message}{retry_note}", warning=True)


def record_failure(
    context: ReconcileContext,
    past_slot: PastSlot,
    reason: str,
    message: str,
    *,
    new_failures: int,
    since: datetime | None = None,
) -> None:
    """Record a failure in the status.

    Args:
        context: the reconcile in progress.
        past_slot: the entry for the history.
        reason: the machine-readable reason.
        message: the human-readable message.
        new_failures: the number of slots to add to `consecutiveFailures`.
        since: the time of the failure; defaults to now.
    """
    failed_at = since or context.now
    context.update_status(
        consecutive_failures=context.status.consecutive_failures + new_failures,
        history=with_slot(context.status.history, past_slot),
        last_failure_reason=reason,
        last_failure_message=message,
        last_failure_time=failed_at,
    )
    context.set_condition("BackupReady", "False", reason, message, since=failed_at)
