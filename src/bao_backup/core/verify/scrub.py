"""Decides which backups a scrub verifies: the least recently verified first, within a byte budget."""

from collections.abc import Iterable, Mapping
from datetime import datetime, timedelta
from types import MappingProxyType

from bao_backup.core.catalog.backups import StoredBackup
from bao_backup.core.catalog.listing import age_sort_key
from bao_backup.core.catalog.names import EXPLICIT_ONLY_KINDS
from bao_backup.core.values import Value

DEFAULT_SCRUB_INTERVAL_DAYS = 30
#: The reason reported when the target is empty, or an objective requires a verification that is impossible.
NOTHING_READ = "NothingToRead"
#: A backup is due this long before its interval ends, so that a daily scrub meets the interval.
_DUE_MARGIN = timedelta(days=1)


class ScrubPolicy(Value, frozen=True, kw_only=True):
    """How often to verify each backup, and how many bytes one scrub may read."""

    every_days: int = DEFAULT_SCRUB_INTERVAL_DAYS
    #: In bytes; 0: no limit.
    max_bytes: int = 0


class VerifyObjective(Value, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """`objectives.maxVerifyAge` for a scrub, with the schedule of the scrubs if the document has one."""

    max_age: timedelta
    schedule: str = ""
    time_zone: str = "UTC"

    def needs_verification(self, last: datetime | None, now: datetime, after_next: datetime | None) -> bool:
        """Whether this scrub must verify a backup, so that the objective holds even if the next one fails.

        `last` is the time of the last verification, and `after_next` that of the second scrub from now. Each
        is None if there is none, or if it is unknown.
        """
        if last is None or after_next is None:
            return True
        return now - last >= self.max_age / 2 or last + self.max_age <= after_next


class ScrubPlan(Value, frozen=True, kw_only=True):
    """The backups that a scrub verifies, and those that it skips."""

    #: The backups to verify now: the least recently verified first, and damaged ones last.
    chosen: tuple[StoredBackup, ...]
    #: Due, too, but beyond the budget.
    postponed: tuple[StoredBackup, ...] = ()
    #: How many postponed backups, not counting damaged ones, are past the policy's interval.
    overdue: int = 0
    #: Due, but in an archive tier.
    archived: tuple[StoredBackup, ...] = ()
    #: In bytes; 0: no limit.
    max_bytes: int = 0
    #: When any of the backups was last verified.
    last_verified: datetime | None = None
    #: Whether an objective requires a verification.
    at_least_one: bool = False
    #: How many backups the cluster has in this target.
    stored: int = 0


def fits_budget(backup: StoredBackup, spent_bytes: int, max_bytes: int) -> bool:
    """Whether the backup fits into the remaining byte budget. The first backup always does."""
    if not spent_bytes or not max_bytes:
        return True
    return spent_bytes + backup.size <= max_bytes


def last_verified_time(backup: StoredBackup, now: datetime) -> datetime | None:
    """Return when the backup was last read back, or None if it never was."""
    return max((time for time in backup.verified if time <= now), default=None)


def _newest(backups: Iterable[StoredBackup]) -> StoredBackup | None:
    """Return the backup that "latest" means, or else the newest with a receipt and without known damage."""
    return max(
        (backup for backup in backups if backup.proven),
        key=lambda backup: (backup.good, backup.kind not in EXPLICIT_ONLY_KINDS, age_sort_key(backup)),
        default=None,
    )


def plan_scrub(
    backups: Iterable[StoredBackup],
    policy: ScrubPolicy,
    now: datetime,
    confirmed_times: Mapping[str, datetime | None] = MappingProxyType({}),
    *,
    at_least_one: bool = False,
) -> ScrubPlan:
    """Choose the backups to verify. Backups without a receipt are left to `verify`.

    A backup is due when the interval since its last verification, or its upload, ends. The newest good backup
    is also due if it was never read back. It waits behind the older ones: there may be a new one for every
    scrub, which would take all of a small budget. A receipt's `verify: Full` does not count, because a copy
    has the same receipt, and was not read.

    Lost backups are always chosen: reading them fails, which reports the loss. The first other backup is read
    even if it exceeds the budget, since it would otherwise never be read. Damaged backups are due at every
    scrub, so they get only the budget that the others leave.

    `confirmed_times` maps keys to verification times from validated attestations, which override those in the
    listing. With `at_least_one`, a good backup is read even if none is due: the newest unverified one, if
    any.
    """
    backups = tuple(backups)
    read_at = {
        backup.key: confirmed_times.get(backup.key, last_verified_time(backup, now)) for backup in backups
    }
    verified_at = {backup.key: read_at[backup.key] or backup.modified for backup in backups}
    newest = _newest(backups)
    interval = timedelta(days=policy.every_days)
    due = [
        backup
        for backup in backups
        if backup.lost
        or backup.damaged
        or (backup.proven and now - verified_at[backup.key] >= interval - _DUE_MARGIN)
        or (backup is newest and read_at[backup.key] is None)
    ]
    readable = [backup for backup in backups if backup.good and not backup.archived]
    if at_least_one and readable and not any(backup.good and not backup.archived for backup in due):
        unverified = [backup for backup in readable if not backup.verified]
        if unverified:
            due.append(max(unverified, key=age_sort_key))
        else:
            due.append(min(readable, key=lambda backup: verified_at[backup.key]))
    due.sort(key=lambda backup: (not backup.lost, backup.damaged, verified_at[backup.key], backup.key))
    archived = tuple(backup for backup in due if backup.archived)
    due = [backup for backup in due if not backup.archived]
    chosen_count = 0
    chosen_bytes = 0
    for backup in due:
        if not fits_budget(backup, chosen_bytes, policy.max_bytes):
            break
        chosen_bytes += backup.size
        chosen_count += 1
    postponed = tuple(due[chosen_count:])
    overdue = sum(now - verified_at[backup.key] > interval for backup in postponed if not backup.damaged)
    return ScrubPlan(
        chosen=tuple(due[:chosen_count]),
        postponed=postponed,
        overdue=overdue,
        archived=archived,
        max_bytes=policy.max_bytes,
        at_least_one=at_least_one,
        stored=len(backups),
    )
