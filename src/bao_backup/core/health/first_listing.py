"""Fills in the status of a cluster that `serve` has not backed up yet, from a listing of its targets.

Without it, a new host could not tell a new installation from one whose backups stopped days ago.
"""

from collections.abc import Mapping
from datetime import datetime

from msgspec.structs import replace

from bao_backup.core.catalog.backups import StoredBackup
from bao_backup.core.catalog.last_good import LastGoodBackup, TargetListing
from bao_backup.core.documents.backup import BackupSpec
from bao_backup.core.documents.secondary_targets import PRIMARY
from bao_backup.core.documents.status import TARGET_LISTED, BackupStatus, Condition, with_condition
from bao_backup.core.errors.base import BaoBackupError
from bao_backup.core.health.targets import ObservedTarget, assess_targets
from bao_backup.core.reconcile.backup.last_backup import with_last_backup, with_listing, with_target_move
from bao_backup.core.run.observations import OBSERVED_CODES


def needs_listing(status: BackupStatus, generation: int) -> bool:
    """Whether the manager has neither taken a backup, nor listed the targets of this document."""
    listed = status.condition(TARGET_LISTED)
    if listed is None:
        return status.last_backup_time is None
    return listed.status != "True" or listed.observed_generation != generation


def begin_listing(status: BackupStatus, generation: int, now: datetime) -> BackupStatus:
    """Return the status while the targets are being listed. An earlier outcome stands until then."""
    if status.condition(TARGET_LISTED) is not None:
        return status
    message = "the manager is looking for earlier backups"
    return with_condition(status, _condition(TARGET_LISTED, "Unknown", "Listing", message, now, generation))


def record_listings(
    status: BackupStatus,
    generation: int,
    spec: BackupSpec,
    listings: Mapping[str, ObservedTarget | BaoBackupError],
    now: datetime,
) -> BackupStatus:
    """Return the status with the newest backup, the primary target's holds, and `TargetListed`.

    `listings` holds each target's contents, or the error from listing it.
    """
    try:
        newest, findings = assess_targets(listings, spec, None, now)
    except BaoBackupError as error:
        return _record_failure(status, generation, error, now)
    last_stored = _last_stored_time(listings)
    if newest is not None:
        status = _record_newest(status, spec, listings, newest, now)
    elif last_stored is not None:
        # No backup counts, but this is no new installation: the next one has been expected since then.
        status = replace(status, first_seen=min(last_stored, now))
    for finding in findings:
        if finding.code in OBSERVED_CODES and not finding.subject:
            code = finding.code.value
            found = _condition(code, "True", code, finding.message, finding.since, generation)
            status = with_condition(status, found)
    # Only if all targets are empty is this a new installation: a lost host may have been the primary target.
    for name in (PRIMARY,) if last_stored else listings:
        if isinstance(listing := listings[name], BaoBackupError):
            return _record_failure(status, generation, listing, now)
    message = "the manager has looked for earlier backups"
    return with_condition(status, _condition(TARGET_LISTED, "True", "Listed", message, now, generation))


def _record_newest(
    status: BackupStatus,
    spec: BackupSpec,
    listings: Mapping[str, ObservedTarget | BaoBackupError],
    newest: StoredBackup,
    now: datetime,
) -> BackupStatus:
    """Return the status with `newest`, which one of the `listings` has, as the last backup."""
    name = next(
        name
        for name, listing in listings.items()
        if isinstance(listing, ObservedTarget) and listing.newest is newest
    )
    place = spec.for_target(name).target.canonical_place
    backup = LastGoodBackup(time=newest.taken, key=newest.key, size=newest.size)
    if name == PRIMARY:
        return with_listing(status, TargetListing(place=place, newest=backup), spec, now)
    return with_target_move(with_last_backup(status, backup, place, now), spec, now)


def _last_stored_time(listings: Mapping[str, ObservedTarget | BaoBackupError]) -> datetime | None:
    """Return the time of the newest backup in any target, good or not."""
    reachable = (listing for listing in listings.values() if isinstance(listing, ObservedTarget))
    return max((backup.taken for listing in reachable for backup in listing.backups), default=None)


def _record_failure(
    status: BackupStatus, generation: int, error: BaoBackupError, now: datetime
) -> BackupStatus:
    message = f"the manager cannot look for earlier backups; {error.reason}: {error.message}"
    return with_condition(status, _condition(TARGET_LISTED, "False", error.reason, message, now, generation))


def _condition(
    type_: str, status: str, reason: str, message: str, since: datetime, generation: int
) -> Condition:
    return Condition(
        type=type_,
        status=status,
        reason=reason,
        message=message,
        last_transition_time=since,
        observed_generation=generation,
    )
