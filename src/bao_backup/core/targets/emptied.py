"""Detects that a target has lost all its backups, as when its disk is not mounted.

A run reports the target's current holdings. The previous ones are in a manager's status, or in a cron job's
ledger.
"""

from collections.abc import Iterable, Sequence
from datetime import datetime, timedelta
from zlib import crc32

from msgspec.structs import replace

from bao_backup.core.catalog.backups import FOREVER, StoredBackup
from bao_backup.core.catalog.names import parse_history_key
from bao_backup.core.formatting import format_time
from bao_backup.core.storage.objects import Stored
from bao_backup.core.values import Moment, Value

#: A deliberate deletion looks the same as an accident, so a loss is forgotten after this time.
LOSS_ALERT_PERIOD = timedelta(days=7)


class Holdings(Value, frozen=True, kw_only=True):
    """A summary of the cluster's backups in the target of a backup or copy run."""

    #: Checksums of the folder and of the store's endpoint. It changes when the target moves.
    folder: str
    #: Whether the target had no backup before this run.
    was_empty: bool = False
    #: When the oldest and the newest backup were stored. None if there is no backup.
    oldest: Moment | None = None
    newest: Moment | None = None
    #: Whether a prune or `discard` deleted backups after the oldest remaining one was stored.
    pruned: bool = False
    #: If the target was empty: when `discard` deleted its last backup. None if the history does not say so.
    discarded: Moment | None = None


class KnownHoldings(Value, frozen=True, kw_only=True):
    """What is remembered of one target."""

    #: Empty for the primary target.
    target: str = ""
    folder: str
    #: When its last backup was stored. After a loss: the last one before it.
    newest: Moment
    #: When a run found that all backups were gone.
    lost_at: Moment | None = None

    def describe_loss(self, default_name: str = "the primary target") -> str:
        """Describe the loss. `default_name` is used for a target without a name."""
        target_name = f"the target {self.target}" if self.target else default_name
        return f"{target_name} held backups up to {format_time(self.newest)}, and all of them are gone"


def primary_loss_time(holdings: Sequence[KnownHoldings]) -> datetime | None:
    """Return when the primary target was found to have lost its earlier backups, or None if it has them."""
    return next((entry.lost_at for entry in holdings if not entry.target), None)


def is_primary_emptied(holdings: Sequence[KnownHoldings]) -> bool:
    """Whether the primary target has lost its earlier backups."""
    return primary_loss_time(holdings) is not None


def with_primary_emptied(holdings: Sequence[KnownHoldings], now: datetime) -> tuple[KnownHoldings, ...]:
    """Return the holdings after a listing between two backups has found the primary target empty."""
    return tuple(
        entry if entry.target or entry.lost_at else replace(entry, lost_at=now.replace(microsecond=0))
        for entry in holdings
    )


def summarize_holdings(
    location: str,
    endpoint: str,
    prefix: str,
    backups: Sequence[StoredBackup],
    *,
    was_empty: bool,
    discarded: datetime | None = None,
    by_slot: bool = False,
) -> Holdings:
    """Summarize a target's listing as the times of its oldest and its newest backup.

    By default, these are the times at which the objects were stored. A secondary target that a copy run has
    refilled then still shows the loss, since it only gets what the source still has. With `by_slot`, which
    the primary target uses, the oldest time may be a backup's slot, so that copying the backups back by hand
    restores the original range.
    """
    stored_times = [backup.modified for backup in backups]
    slots = [backup.taken + timedelta(seconds=1) for backup in backups] if by_slot else []  # rounded up
    return Holdings(
        folder=_checksum(f"{location}/{prefix}") + _checksum(endpoint),
        was_empty=was_empty,
        discarded=discarded,
        oldest=min((*stored_times, *slots), default=None),
        newest=max(stored_times, default=None),
    )


def has_recorded_deletion(objects: Iterable[Stored], prefix: str, backups: Sequence[StoredBackup]) -> bool:
    """Whether the history among a folder's `objects` has a record that is newer than one of its `backups`."""
    first_stored = min((backup.modified for backup in backups), default=FOREVER)
    return any(
        stored.modified >= first_stored and parse_history_key(stored.key, prefix) for stored in objects
    )


def _checksum(text: str) -> str:
    return f"{crc32(text.encode(errors='replace')):08x}"


def update_known_holdings(
    saved: Sequence[KnownHoldings],
    target: str,
    observed: Holdings | None,
    now: datetime,
    *,
    after_failure: bool,
) -> tuple[KnownHoldings, ...]:
    """Return the `saved` holdings of all targets, with the entry of `target` updated from a run's listing.

    If all previously known backups are missing and the run found the target empty, the entry gets `lost_at`.
    It stays so until an earlier backup is back, or `LOSS_ALERT_PERIOD` has passed.

    If the previous run failed (`after_failure`), the target need not be empty for that: a user may have
    recreated the folder and taken a manual backup in the meantime. That does not apply if the history
    shows that the earlier backups were deleted on purpose.
    """
    if observed is None:
        return tuple(saved)
    # Earlier releases saved only the first checksum.
    previous = next(
        (old for old in saved if old.target == target and observed.folder.startswith(old.folder)), None
    )
    updated = (
        KnownHoldings(target=target, folder=observed.folder, newest=observed.newest)
        if observed.newest
        else None
    )
    if previous is not None and _are_missing(previous, observed):
        was_recreated = after_failure and not observed.pruned
        if previous.lost_at is None and (observed.was_empty or was_recreated):
            updated = replace(previous, lost_at=now.replace(microsecond=0))
        elif previous.lost_at is not None and abs(now - previous.lost_at) < LOSS_ALERT_PERIOD:
            updated = previous
    entries = [entry for entry in saved if entry.target != target]
    if updated:
        entries.append(updated)
    return tuple(sorted(entries, key=lambda entry: entry.target))


def _are_missing(previous: KnownHoldings, observed: Holdings) -> bool:
    """Whether all the known backups are gone, and it was not `discard` that deleted the last of them."""
    if observed.discarded is not None and observed.discarded >= previous.newest:
        return False
    return observed.was_empty or observed.oldest is None or observed.oldest > previous.newest
