"""Keeps the last backup in the status true when the target is moved, or a listing no longer shows it.

`lastBackupTime` sets the deadline, and `lastBackupPlace` says where that backup is. A move changes neither,
so it raises no alarm and ends none. `BackupStatus.restorable` says what a restore would find instead.
"""

from datetime import datetime

from msgspec.structs import replace

from bao_backup.core.catalog.last_good import LastGoodBackup, TargetListing
from bao_backup.core.documents.backup import BackupSpec
from bao_backup.core.documents.status import (
    TARGET_MOVED,
    BackupStatus,
    Condition,
    with_condition,
    without_condition,
)
from bao_backup.core.reconcile.backup.context import ReconcileContext
from bao_backup.core.run.outcome import Result
from bao_backup.core.targets.emptied import with_primary_emptied

_MOVED_MESSAGE = "the target was changed, and no backup is known in the new one"


def report_target_move(context: ReconcileContext) -> None:
    """Update the condition `TargetMoved`. Does nothing while no valid document asks for backups."""
    if backup := context.backup_spec:
        context.status = with_target_move(context.status, backup, context.now)


def record_run_listing(context: ReconcileContext, result: Result, backup_count: int) -> None:
    """Record the listing of a run that was started after `backup_count` successful backups.

    If a backup has succeeded since, the listing may have missed it. Counting needs no clocks to agree.
    """
    backup = context.backup_spec
    if backup and result.listing and backup_count == context.status.successful_backups:
        context.status = with_listing(
            context.status, result.listing, backup, min(result.finished, context.now)
        )


def with_listing(
    status: BackupStatus, listing: TargetListing, backup: BackupSpec, now: datetime
) -> BackupStatus:
    """Return the status with the newest good backup of the primary target as the last backup.

    The last backup stays if the listing has none to replace it, or only an older one in a moved target.
    Listings of other targets are ignored, as are all listings while a fallback target has the last backup.
    """
    primary, *fallbacks = _trusted_places(backup)
    if listing.place != primary or status.last_backup_place in fallbacks:
        return status
    if listing.is_empty and status.last_backup_place == primary:
        status = replace(status, holdings=with_primary_emptied(status.holdings, now))
    newest = listing.newest
    if newest is None or _is_other_clusters(newest, status):
        status = replace(status, listing=TargetListing(place=primary))
    elif status.last_backup_place != primary and newest.time < (status.last_backup_time or newest.time):
        status = replace(status, listing=listing)
    else:
        status = with_last_backup(status, newest, primary, now)
    return with_target_move(status, backup, now)


def with_last_backup(status: BackupStatus, backup: LastGoodBackup, place: str, now: datetime) -> BackupStatus:
    """Return the status with a backup that was listed in the target at `place` as the last backup."""
    return replace(
        status,
        last_backup_time=min(backup.time, now),
        last_backup_name=backup.key,
        last_backup_size=backup.size,
        last_backup_place=place,
        listing=None,
    )


def with_target_move(status: BackupStatus, backup: BackupSpec, now: datetime) -> BackupStatus:
    """Return the status with `TargetMoved` if the last backup was left behind, and no other one is known."""
    if status.last_backup_time is None:
        return status
    status = replace(status, last_backup_place=status.last_backup_place or _find_place(status, backup))
    places = _trusted_places(backup)
    listing = status.listing if status.listing and status.listing.place == places[0] else None
    if status.last_backup_place in places:
        status = replace(status, listing=listing)
    elif listing is None or listing.newest is None:
        moved = Condition(
            type=TARGET_MOVED,
            status="True",
            reason="AwaitingBackup",
            message=_MOVED_MESSAGE,
            last_transition_time=now,
            observed_generation=status.observed_generation,
        )
        return with_condition(status, moved)
    return without_condition(status, TARGET_MOVED)


def _trusted_places(backup: BackupSpec) -> list[str]:
    """Return the canonical place of the primary target, then those of the fallbacks."""
    return [target.canonical_place for target in backup.trusted_targets]


def _find_place(status: BackupStatus, backup: BackupSpec) -> str:
    """Return the canonical place of the last run's backup. Without a record, it is the primary target's."""
    place = status.last_successful_backup.place if status.last_successful_backup else ""
    return next((target.canonical_place for target in backup.trusted_targets if target.is_at(place)), place)


def _is_other_clusters(backup: LastGoodBackup, status: BackupStatus) -> bool:
    own = status.latest_snapshot
    return own is not None and backup.cluster_id not in {"", own.cluster_id}
