"""Notices that a target which held backups has lost them all, as when its disk is not mounted.

A run reports what it found. What was there before is in a manager's status, or in a cron job's ledger.
"""

from __future__ import annotations

from collections.abc import Sequence
from datetime import datetime, timedelta
from zlib import crc32

from msgspec.structs import replace

from bao_backup.core.catalog.backups import StoredBackup
from bao_backup.core.text import time_in_words
from bao_backup.core.values import Moment, Value

#: Nobody can tell a deliberate deletion from an accident, so a loss is forgotten after this time.
LOSS_COUNTS_FOR = timedelta(days=7)


class Holdings(Value, frozen=True, kw_only=True):
    """The cluster's backups in the target of a backup or a copy."""

    #: A checksum of the store and the folder. It changes when the target moves.
    folder: str
    #: Whether there was none before this run.
    was_empty: bool = False
    #: When the first and the last one were stored. None: there is none.
    oldest: Moment | None = None
    newest: Moment | None = None


class KnownHoldings(Value, frozen=True, kw_only=True):
    """What is remembered of one target."""

    #: Empty for the primary target.
    target: str = ""
    folder: str
    #: When its last backup was stored. After a loss: the last one before it.
    newest: Moment
    #: When a run found that all backups were gone.
    lost_at: Moment | None = None

    def describe_loss(self, unnamed: str = "the primary target") -> str:
        """The loss, for people."""
        where = f"the target {self.target}" if self.target else unnamed
        return f"{where} held backups up to {time_in_words(self.newest)}, and all of them are gone"


def is_primary_emptied(known: Sequence[KnownHoldings]) -> bool:
    """Whether the primary target has lost its earlier backups."""
    return any(entry.lost_at and not entry.target for entry in known)


def holdings_of(
    location: str, prefix: str, backups: Sequence[StoredBackup], *, was_empty: bool, by_slot: bool = False
) -> Holdings:
    """The holdings of a listing.

    A copy counts from when it was stored: a run refills an empty target, but only with what the source still
    has. In the primary target a backup counts `by_slot`, so that a refill by hand brings the history back.
    """
    stored = [backup.modified for backup in backups]
    slots = [backup.taken + timedelta(seconds=1) for backup in backups] if by_slot else []  # rounded up
    return Holdings(
        folder=f"{crc32(f'{location}/{prefix}'.encode(errors='replace')):08x}",
        was_empty=was_empty,
        oldest=min((*stored, *slots), default=None),
        newest=max(stored, default=None),
    )


def follow_holdings(
    known: Sequence[KnownHoldings], target: str, seen: Holdings | None, now: datetime, *, after_failure: bool
) -> tuple[KnownHoldings, ...]:
    """What is remembered after a run has `seen` the target.

    `after_failure`: the run before it failed. Then a person may have made a new folder, and a backup by hand.
    """
    if seen is None:
        return tuple(known)
    before = next((old for old in known if (old.target, old.folder) == (target, seen.folder)), None)
    after = KnownHoldings(target=target, folder=seen.folder, newest=seen.newest) if seen.newest else None
    if before is not None and (seen.was_empty or seen.oldest is None or seen.oldest > before.newest):
        if before.lost_at is None and (seen.was_empty or after_failure):
            after = replace(before, lost_at=now.replace(microsecond=0))
        elif before.lost_at is not None and abs(now - before.lost_at) < LOSS_COUNTS_FOR:
            after = before
    others = [old for old in known if old.target != target]
    return tuple(sorted([*others, after] if after else others, key=lambda entry: entry.target))
