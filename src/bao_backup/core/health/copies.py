"""Decides from listings which copies a target should have by now.

A listing does not show whether a manager or cron creates the copies, or whether a copy is running. So a copy
is overdue only once both would have finished it, or once the target shows that a run has skipped it.
"""

from bisect import bisect_left
from collections.abc import Callable, Iterator, Mapping, Sequence
from datetime import datetime, timedelta
from typing import NamedTuple

from bao_backup.core.catalog.backups import StoredBackup
from bao_backup.core.catalog.names import is_encrypted, plain_key
from bao_backup.core.catalog.selection import (
    Selection,
)
from bao_backup.core.documents.backup import BackupSpec
from bao_backup.core.documents.secondary_targets import COPY
from bao_backup.core.health.objectives import MAX_GRACE, MIN_GRACE
from bao_backup.core.resolve.overrides import apply_copy_max_age
from bao_backup.core.retention.policy import RetentionPolicy
from bao_backup.core.schedule.cron import Schedule
from bao_backup.core.targets.copies import kept_by_target, missing_copies

#: The copy rate that deadlines assume, in bytes per second.
MIN_COPY_RATE = 2**20
#: The minimum overhead of the age format: a header with one recipient and a nonce, and a tag per chunk.
_MIN_AGE_HEADER_BYTES = 184
_AGE_TAG_BYTES = 16
_AGE_CHUNK_BYTES = 64 * 1024


class CopyRules(NamedTuple):
    """When a target gets copies, and which ones it keeps."""

    backup_schedule: Schedule
    #: None: copy after every backup.
    copy_schedule: Schedule | None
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
    """Build the copy rules of the document's target `name`."""
    target_spec = spec.for_target(name)
    expression = next((target.schedule for target in spec.secondaries if target.name == name), "")
    since = apply_copy_max_age(spec, Selection(), now).since if name == COPY else None
    return CopyRules(
        backup_schedule=Schedule.parse(spec.schedule, spec.time_zone),
        copy_schedule=Schedule.parse(expression, spec.time_zone) if expression else None,
        policy=target_spec.policy,
        window=now - since if since else None,
        timeout=timedelta(seconds=spec.active_deadline_seconds),
        bytes_per_second=min(target_spec.target.max_bytes_per_second or MIN_COPY_RATE, MIN_COPY_RATE),
    )


def overdue_copies(
    originals: Sequence[StoredBackup],
    copies: Sequence[StoredBackup],
    rules: CopyRules,
    max_age: timedelta,
    now: datetime,
) -> list[OverdueCopy]:
    """Return the backups whose copy in the target is overdue, newest first.

    Args:
        originals: the backups that are copied to the target, newest first.
        copies: all backups in the target, newest first.
        rules: the target's copy rules.
        max_age: the maximum time between two backups. It also limits the grace period.
        now: the current time.
    """
    # `copy` cannot read an archived backup, and leaves it out.
    missing = [backup for backup in missing_copies(originals, copies) if not backup.archived]
    if not missing:
        return []
    good_copies = [copy for copy in copies if copy.good]
    broken_keys = {plain_key(copy.key) for copy in copies if copy.damaged or copy.lost}
    was_skipped = _build_skipped_predicate(good_copies, rules)
    deadlines = {}
    for backup, deadline in _copy_deadlines(missing, originals, good_copies, rules, max_age, now):
        if deadline <= now or was_skipped(backup.taken) or plain_key(backup.key) in broken_keys:
            deadlines[backup.key] = min(deadline, now)
    if not deadlines:
        stopped_since = _copies_stopped_since(originals, good_copies, rules, max_age)
        if stopped_since and stopped_since <= now:
            deadlines[missing[0].key] = stopped_since
    # Apply retention to the due backups only: a newer one that is not due yet has displaced none of them.
    due = _filter_by_window(
        [backup for backup in missing if backup.key in deadlines], good_copies, rules, now
    )
    if rules.policy is not None:
        due = kept_by_target(due, copies, rules.policy, now)
    return [OverdueCopy(backup, deadlines[backup.key]) for backup in due]


def _copy_deadlines(
    missing: Sequence[StoredBackup],
    originals: Sequence[StoredBackup],
    copies: Sequence[StoredBackup],
    rules: CopyRules,
    max_age: timedelta,
    now: datetime,
) -> Iterator[tuple[StoredBackup, datetime]]:
    """Yield each backup in `missing` with the time by which its copy must be complete.

    That time is the expected start of the copy run, plus a grace period, plus the estimated transfer time.
    `overdue_copies` describes the other arguments.
    """
    schedule = rules.copy_schedule
    grace = MAX_GRACE
    if schedule is not None:
        slot = schedule.next_after(now)
        period = schedule.next_after(slot) - slot
        grace = min(max(period, MIN_GRACE), MAX_GRACE)
    grace = min(grace, max_age)
    backup_times = sorted(backup.modified for backup in originals)
    copy_times = sorted(copy.modified for copy in copies)
    total_bytes = 0
    for backup in missing:
        total_bytes += backup.size  # a run copies the newest first
        stored_at = _stored_at(backup, rules)
        if schedule is None:
            start = stored_at
        else:
            manager_start = schedule.next_after(stored_at)
            cron_start = _cron_copy_start(stored_at, backup_times, copy_times, schedule, max_age)
            start = max(manager_start, cron_start)
        transfer_time = min(timedelta(seconds=total_bytes // rules.bytes_per_second), rules.timeout)
        yield backup, start + grace + transfer_time


def _copies_stopped_since(
    originals: Sequence[StoredBackup], copies: Sequence[StoredBackup], rules: CopyRules, max_age: timedelta
) -> datetime | None:
    """Return when the next scheduled copy was due, if the newest copy is older than all originals.

    Returns None otherwise. A short retention deletes each backup before its copy is overdue, so no single
    backup shows that copying has stopped.
    """
    if rules.copy_schedule is None or not copies or originals[-1].taken <= copies[0].taken:
        return None
    # The next backup came within `max_age`, and cron needs another one after the slot.
    slot = rules.copy_schedule.next_after(max(copies[0].taken + max_age, copies[0].modified))
    return slot + max_age + MAX_GRACE


def _stored_at(backup: StoredBackup, rules: CopyRules) -> datetime:
    """Estimate when the backup was first stored.

    That is normally its modification time. But a repair or a move rewrites the object, and must not postpone
    the deadline for its copy. So the estimate is capped at the latest time at which the backup run could have
    finished.
    """
    if backup.modified <= backup.taken + rules.timeout:
        return backup.modified
    return min(backup.modified, rules.backup_schedule.next_after(backup.taken) + rules.timeout)


def _cron_copy_start(
    stored_at: datetime,
    backup_times: Sequence[datetime],
    copy_times: Sequence[datetime],
    schedule: Schedule,
    max_age: timedelta,
) -> datetime:
    """Return when `backup --config`, run from cron, would start copying a backup stored at `stored_at`.

    That command only copies after taking a backup, and only if a slot of the copy `schedule` has passed since
    the previous copy. The next backup is expected within `max_age` of that slot. `backup_times` and
    `copy_times` are the sorted modification times of the originals and of the copies.
    """
    earlier_copies = bisect_left(copy_times, stored_at)
    if not earlier_copies:
        return stored_at
    previous_copy = copy_times[earlier_copies - 1]
    slot = schedule.next_after(previous_copy)
    if slot <= stored_at or _was_started_by_slot(previous_copy, backup_times, schedule):
        return stored_at
    latest_start = slot + max_age
    next_backup = bisect_left(backup_times, slot)
    return min(backup_times[next_backup], latest_start) if next_backup < len(backup_times) else latest_start


def _was_started_by_slot(copied_at: datetime, backup_times: Sequence[datetime], schedule: Schedule) -> bool:
    """Whether the copy written at `copied_at` was started by the copy schedule, and not by a backup.

    That is assumed if it closely follows a slot, and no backup was stored around that time. Later copies are
    then also expected at their slots, without waiting for a backup.
    """
    slot = schedule.latest_between(copied_at - MAX_GRACE, copied_at)
    return slot is not None and not any(
        slot - MAX_GRACE <= backup_time <= copied_at for backup_time in backup_times
    )


def _build_skipped_predicate(copies: Sequence[StoredBackup], rules: CopyRules) -> Callable[[datetime], bool]:
    """Return a function that takes a backup's time, and returns whether a copy run skipped that backup.

    The function is meant for backups that have no copy. `copies` holds the target's good copies, newest
    first.
    """
    if not copies:
        return lambda _taken: False
    newest = copies[0].taken
    if rules.copy_schedule is None:
        return lambda taken: taken < newest
    # A scheduled run has many backups to copy, the newest first. It may still be busy with those between
    # the one that it wrote last and the copies of the previous run.
    last_written = max(reversed(copies), key=lambda copy: copy.modified).taken
    previous = next((copy.taken for copy in copies if copy.taken < last_written), None)
    return lambda taken: last_written < taken < newest or (previous is not None and taken < previous)


def _filter_by_window(
    due: Sequence[StoredBackup], copies: Sequence[StoredBackup], rules: CopyRules, now: datetime
) -> Sequence[StoredBackup]:
    """Return those of the `due` backups that are recent enough for `spec.backup.copy.maxAge`.

    The target may have deleted older copies by its own policy. If no backup is recent enough, the newest one
    is still returned, provided that a run should have copied it and no newer backup has a copy.
    """
    window = rules.window
    schedule = rules.copy_schedule
    if window is None or schedule is None or not due:
        return due
    if recent := [backup for backup in due if now - backup.taken <= window]:
        return recent
    # A short window closes before a copy is overdue. Copies that have stopped must be noticed anyway.
    newest = due[0]
    was_in_window = schedule.next_after(_stored_at(newest, rules)) - newest.taken <= window
    return [newest] if was_in_window and not any(copy.taken > newest.taken for copy in copies) else []


def find_size_mismatches(
    backups_by_target: Mapping[str, Sequence[StoredBackup]],
) -> dict[str, list[StoredBackup]]:
    """Return, by target, the good backups whose size is inconsistent with another target's copy.

    Only their receipts show which one is wrong, if any: separate encryptions differ in size.
    """
    by_key: dict[str, list[tuple[str, StoredBackup]]] = {}
    for name, backups in backups_by_target.items():
        for backup in backups:
            if backup.good:
                by_key.setdefault(plain_key(backup.key), []).append((name, backup))
    mismatches: dict[str, list[StoredBackup]] = {}
    for copies in by_key.values():
        plain = {copy.size for _, copy in copies if not is_encrypted(copy.key)}
        encrypted = {copy.size for _, copy in copies if is_encrypted(copy.key)}
        if not _sizes_are_consistent(plain, encrypted):
            for name, copy in copies:
                mismatches.setdefault(name, []).append(copy)
    return mismatches


def _sizes_are_consistent(plain: set[int], encrypted: set[int]) -> bool:
    """Whether the sizes of a backup's unencrypted and encrypted copies agree, allowing for age's overhead."""
    if len(plain) != 1:
        return not plain and len(encrypted) == 1
    (size,) = plain
    chunks = (size + _AGE_CHUNK_BYTES - 1) // _AGE_CHUNK_BYTES
    min_encrypted_size = size + _MIN_AGE_HEADER_BYTES + _AGE_TAG_BYTES * chunks
    return all(encrypted_size >= min_encrypted_size for encrypted_size in encrypted)
