"""Decides which stored backups to read again: those longest unread first, within a budget of bytes."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from datetime import datetime, timedelta
from types import MappingProxyType

from bao_backup.core.catalog.backups import StoredBackup
from bao_backup.core.catalog.listing import age_order
from bao_backup.core.values import Value

DEFAULT_EVERY_DAYS = 30
#: The reason of a scrub that an objective required to read, and that found no backup to read.
NOTHING_READ = "NothingToRead"
#: A backup is read so long before its time is over: one scrub a day keeps the promise.
_EARLY = timedelta(days=1)


class ScrubPolicy(Value, frozen=True, kw_only=True):
    """How often to read each backup, and how much at once."""

    every_days: int = DEFAULT_EVERY_DAYS
    #: In bytes; 0: no limit.
    max_bytes: int = 0


class ReadingGoal(Value, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """`objectives.maxVerifyAge` for a scrub, with the schedule of the scrubs if the document has one."""

    max_age: timedelta
    schedule: str = ""
    time_zone: str = "UTC"

    def needs_reading(self, last: datetime | None, now: datetime, after_next: datetime | None) -> bool:
        """Whether this scrub must read a backup, so that the goal holds even if the next one fails.

        `last` is the last reading, `after_next` the second scrub from now. None: there is none, or unknown.
        """
        if last is None or after_next is None:
            return True
        return now - last >= self.max_age / 2 or last + self.max_age <= after_next


class ScrubPlan(Value, frozen=True, kw_only=True):
    """The backups to read now."""

    #: To be read now, those longest unread first, and damaged ones last.
    chosen: tuple[StoredBackup, ...]
    #: Due, too, but beyond the budget.
    postponed: tuple[StoredBackup, ...] = ()
    #: How many of the postponed ones were not read for longer than the policy allows, without damaged ones.
    overdue: int = 0
    #: Due, but in an archive tier.
    archived: tuple[StoredBackup, ...] = ()
    #: In bytes; 0: no limit.
    max_bytes: int = 0
    #: When any of the backups was last read.
    last_verified: datetime | None = None
    #: Whether an objective requires a reading.
    at_least_one: bool = False
    #: How many backups the cluster has in this target.
    stored: int = 0


def fits(backup: StoredBackup, spent: int, max_bytes: int) -> bool:
    """Whether the backup is within the budget, after so many bytes. The first one always is."""
    return not (spent and max_bytes and spent + backup.size > max_bytes)


def last_read(backup: StoredBackup, now: datetime) -> datetime:
    """When the stored bytes were last known to be right: at a reading, or at the upload."""
    return max((time for time in backup.verified if time <= now), default=backup.modified)


def plan_scrub(
    backups: Iterable[StoredBackup],
    policy: ScrubPolicy,
    now: datetime,
    known: Mapping[str, datetime] = MappingProxyType({}),
    *,
    at_least_one: bool = False,
) -> ScrubPlan:
    """Choose the backups to read. Backups without a receipt are left to `verify`.

    Lost backups are always among them: reading them fails, and so somebody hears of it. The first other one
    is read even if it is larger than the budget: otherwise nobody would ever read it. Damaged ones are due at
    each scrub, so they get only what the others leave of the budget.

    `known` has the times of last readings that were checked, by key; they replace those of the listing.
    With `at_least_one`, a good backup is read even if none is due: the newest unread one, if there is one.
    """
    backups = tuple(backups)
    read = {backup.key: known.get(backup.key, last_read(backup, now)) for backup in backups}
    every = timedelta(days=policy.every_days)
    due = [b for b in backups if b.lost or b.damaged or (b.proven and now - read[b.key] >= every - _EARLY)]
    readable = [backup for backup in backups if backup.good and not backup.archived]
    if at_least_one and readable and not any(backup.good and not backup.archived for backup in due):
        unread = [backup for backup in readable if not backup.verified]
        due.append(max(unread, key=age_order) if unread else min(readable, key=lambda b: read[b.key]))
    due.sort(key=lambda backup: (not backup.lost, backup.damaged, read[backup.key], backup.key))
    archived = tuple(backup for backup in due if backup.archived)
    due = [backup for backup in due if not backup.archived]
    count, size = 0, 0
    for backup in due:
        if not fits(backup, size, policy.max_bytes):
            break
        size += backup.size
        count += 1
    postponed = tuple(due[count:])
    overdue = sum(now - read[backup.key] > every for backup in postponed if not backup.damaged)
    return ScrubPlan(
        chosen=tuple(due[:count]),
        postponed=postponed,
        overdue=overdue,
        archived=archived,
        max_bytes=policy.max_bytes,
        at_least_one=at_least_one,
        stored=len(backups),
    )
