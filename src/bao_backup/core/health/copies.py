"""Which copies a target should have by now, as far as listings tell.

A listing does not show whether a manager or cron makes the copies, or whether a copy is running. So a copy is
overdue only once both would have finished it, or once the target shows that a run has passed it over.
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Callable, Iterator, Mapping, Sequence
from datetime import datetime, timedelta
from typing import NamedTuple

from bao_backup.core.catalog.backups import StoredBackup
from bao_backup.core.catalog.copies import kept_there, missing_copies
from bao_backup.core.catalog.names import is_encrypted, plain_key
from bao_backup.core.catalog.retention_policy import RetentionPolicy
from bao_backup.core.catalog.selection import Selection
from bao_backup.core.documents.backup import BackupSpec
from bao_backup.core.documents.secondary import COPY
from bao_backup.core.health.deadlines import LEAST_GRACE, MOST_GRACE
from bao_backup.core.resolve.overrides import copies_with
from bao_backup.core.schedule.cron import Schedule

#: A copy may be this slow, in bytes a second, before it counts as overdue.
MIN_COPY_RATE = 2**20
#: What the age format adds at least: a header with one recipient and a nonce, and a tag for each chunk.
_MIN_AGE_HEADER, _AGE_TAG, _AGE_CHUNK = 184, 16, 64 * 1024


class CopyRules(NamedTuple):
    """When a target gets copies, and which ones it keeps."""

    #: The schedule of the backups, and that of the copies. None: after every backup.
    backups: Schedule
    schedule: Schedule | None
    policy: RetentionPolicy | None
    #: `spec.backup.copy.maxAge`: older backups are not copied.
    window: timedelta | None
    #: How long one run may take.
    timeout: timedelta
    bytes_per_second: int


class OverdueCopy(NamedTuple):
    """A backup that has no good copy, and since when it should have one."""

    backup: StoredBackup
    since: datetime


def copy_rules(spec: BackupSpec, name: str, now: datetime) -> CopyRules:
    """The rules of the document's target of this name."""
    there = spec.at(name)
    expression = next((target.schedule for target in spec.secondaries if target.name == name), "")
    since = copies_with(spec, Selection(), now).since if name == COPY else None
    return CopyRules(
        backups=Schedule.parse(spec.schedule, spec.time_zone),
        schedule=Schedule.parse(expression, spec.time_zone) if expression else None,
        policy=there.policy,
        window=now - since if since else None,
        timeout=timedelta(seconds=spec.active_deadline_seconds),
        bytes_per_second=min(there.target.max_bytes_per_second or MIN_COPY_RATE, MIN_COPY_RATE),
    )


def overdue_copies(
    originals: Sequence[StoredBackup],
    copies: Sequence[StoredBackup],
    rules: CopyRules,
    max_age: timedelta,
    now: datetime,
) -> list[OverdueCopy]:
    """The backups that the target should have a good copy of by now, and has none. The newest comes first.

    Args:
        originals: the backups that are copied to the target, newest first.
        copies: all that the target holds, newest first.
        rules: the target's.
        max_age: the longest time between two backups. No grace time is longer.
        now: the time.
    """
    # `copy` cannot read an archived backup, and leaves it out.
    missing = [backup for backup in missing_copies(originals, copies) if not backup.archived]
    if not missing:
        return []
    good = [copy for copy in copies if copy.good]
    broken = {plain_key(copy.key) for copy in copies if copy.damaged or copy.lost}
    is_gap = _gap_test(good, rules)
    deadlines = {}
    for backup, deadline in _deadlines(missing, originals, good, rules, max_age, now):
        if deadline <= now or is_gap(backup.taken) or plain_key(backup.key) in broken:
            deadlines[backup.key] = min(deadline, now)
    if not deadlines and (since := _stopped_since(originals, good, rules, max_age)) and since <= now:
        deadlines[missing[0].key] = since
    # Only the due ones are planned: a newer backup that is not due yet has replaced none of them there.
    due = _within_window([backup for backup in missing if backup.key in deadlines], good, rules, now)
    if rules.policy is not None:
        due = kept_there(due, copies, rules.policy, now)
    return [OverdueCopy(backup, deadlines[backup.key]) for backup in due]


def _deadlines(
    missing: Sequence[StoredBackup],
    originals: Sequence[StoredBackup],
    copies: Sequence[StoredBackup],
    rules: CopyRules,
    max_age: timedelta,
    now: datetime,
) -> Iterator[tuple[StoredBackup, datetime]]:
    """Each missing backup, with the time by which its copy must be complete."""
    schedule, grace = rules.schedule, MOST_GRACE
    if schedule is not None:
        slot = schedule.next_after(now)
        grace = min(max(schedule.next_after(slot) - slot, LEAST_GRACE), MOST_GRACE)
    grace = min(grace, max_age)
    runs = sorted(backup.modified for backup in originals)
    writes = sorted(copy.modified for copy in copies)
    size = 0
    for backup in missing:
        size += backup.size  # a run copies the newest first
        start = stored = _stored_at(backup, rules)
        if schedule is not None:
            start = max(
                schedule.next_after(stored), _start_from_cron(stored, runs, writes, schedule, max_age)
            )
        yield backup, start + grace + min(timedelta(seconds=size // rules.bytes_per_second), rules.timeout)


def _stopped_since(
    originals: Sequence[StoredBackup], copies: Sequence[StoredBackup], rules: CopyRules, max_age: timedelta
) -> datetime | None:
    """When a scheduled run should have followed the newest copy, if retention has deleted its original.

    A short retention deletes each backup before its copy is overdue, so no single one shows that copies
    have stopped.
    """
    if rules.schedule is None or not copies or originals[-1].taken <= copies[0].taken:
        return None
    # The next backup came within `max_age`, and cron needs another one after the slot.
    slot = rules.schedule.next_after(max(copies[0].taken + max_age, copies[0].modified))
    return slot + max_age + MOST_GRACE


def _stored_at(backup: StoredBackup, rules: CopyRules) -> datetime:
    """When its run stored the backup. A repair or a move writes it again, and earns no new grace time."""
    if backup.modified <= backup.taken + rules.timeout:
        return backup.modified
    return min(backup.modified, rules.backups.next_after(backup.taken) + rules.timeout)


def _start_from_cron(
    stored: datetime,
    runs: Sequence[datetime],
    writes: Sequence[datetime],
    schedule: Schedule,
    max_age: timedelta,
) -> datetime:
    """When `backup --config` copies: with the first backup after a slot that follows the previous copy."""
    earlier = bisect_left(writes, stored)
    slot = schedule.next_after(writes[earlier - 1]) if earlier else stored
    if slot <= stored or _follows_slot(writes[earlier - 1], runs, schedule):
        return stored
    following = bisect_left(runs, slot)
    return min([*runs[following : following + 1], slot + max_age])


def _follows_slot(written: datetime, runs: Sequence[datetime], schedule: Schedule) -> bool:
    """Whether a slot started this copy, and no backup: then the next copy waits for no backup either."""
    slot = schedule.latest_between(written - MOST_GRACE, written)
    return slot is not None and not any(slot - MOST_GRACE <= run <= written for run in runs)


def _gap_test(copies: Sequence[StoredBackup], rules: CopyRules) -> Callable[[datetime], bool]:
    """Tells whether the copies show that a run has passed over the backup of this time."""
    if not copies:
        return lambda _taken: False
    newest = copies[0].taken
    if rules.schedule is None:
        return lambda taken: taken < newest
    # A scheduled run has many backups to copy, the newest first. It may still be busy with those between
    # the one that it wrote last and the copies of the previous run.
    last = max(reversed(copies), key=lambda copy: copy.modified).taken
    previous = next((copy.taken for copy in copies if copy.taken < last), None)
    return lambda taken: last < taken < newest or (previous is not None and taken < previous)


def _within_window(
    due: Sequence[StoredBackup], copies: Sequence[StoredBackup], rules: CopyRules, now: datetime
) -> Sequence[StoredBackup]:
    """The due backups without those that `maxAge` leaves out: the target may have deleted them by itself."""
    window, schedule = rules.window, rules.schedule
    if window is None or schedule is None or not due:
        return due
    if recent := [backup for backup in due if now - backup.taken <= window]:
        return recent
    # A short window closes before a copy is overdue. Copies that have stopped must be noticed anyway.
    newest = due[0]
    was_wanted = schedule.next_after(_stored_at(newest, rules)) - newest.taken <= window
    return [newest] if was_wanted and not any(copy.taken > newest.taken for copy in copies) else []


def of_doubtful_size(held: Mapping[str, Sequence[StoredBackup]]) -> dict[str, list[StoredBackup]]:
    """By target, the good backups whose size does not fit that of another target's copy.

    Only their receipts tell which one is wrong, if any: no two encryptions have the same size.
    """
    by_key: dict[str, list[tuple[str, StoredBackup]]] = {}
    for name, backups in held.items():
        for backup in backups:
            if backup.good:
                by_key.setdefault(plain_key(backup.key), []).append((name, backup))
    doubtful: dict[str, list[StoredBackup]] = {}
    for copies in by_key.values():
        plain = {copy.size for _, copy in copies if not is_encrypted(copy.key)}
        encrypted = {copy.size for _, copy in copies if is_encrypted(copy.key)}
        if not _sizes_fit(plain, encrypted):
            for name, copy in copies:
                doubtful.setdefault(name, []).append(copy)
    return doubtful


def _sizes_fit(plain: set[int], encrypted: set[int]) -> bool:
    if len(plain) != 1:
        return not plain and len(encrypted) == 1
    (size,) = plain
    least = size + _MIN_AGE_HEADER + _AGE_TAG * -(-size // _AGE_CHUNK)
    return min(encrypted, default=least) >= least
