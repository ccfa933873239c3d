"""Finds the slots of the schedule that have no backup, and the gaps that exceeded the objective.

A backup counts here if it has a receipt: one that was damaged later was still taken on time.
"""

from collections.abc import Iterator, Sequence
from datetime import UTC, datetime, time, timedelta
from itertools import pairwise
from typing import NamedTuple

from bao_backup.core.catalog.names import EXPLICIT_ONLY_KINDS, folder_of, parse_key, plain_key
from bao_backup.core.documents.backup import BackupSpec
from bao_backup.core.documents.status import BackupStatus
from bao_backup.core.health.objectives import Subject, backup_deadline, evaluate_without_manager
from bao_backup.core.report.report import ReportedBackup, are_linked
from bao_backup.core.schedule.cron import Schedule
from bao_backup.core.values import Moment, Value


class Gap(NamedTuple):
    """The time between the slots of two consecutive backups."""

    start: datetime
    #: None: no backup has followed.
    end: datetime | None
    #: False if a backup in between may have been deleted without a record.
    recorded: bool


class MissedSlots(Value, frozen=True, kw_only=True):
    """Consecutive slots of one day (UTC) that have no receipt, or one slot whose backup came late."""

    first: Moment
    last: Moment
    #: See `Gap.recorded`.
    recorded: bool
    #: When a backup followed before the next slot, though after this one was overdue.
    late_until: Moment | None = None


def find_gaps(backups: Sequence[ReportedBackup], cluster_id: str, now: datetime) -> list[Gap]:
    """Return the gaps between the `backups` of the trusted targets, oldest first.

    `cluster_id` is that of the document's servers, if it is known. After the first backup with that ID, those
    with another one are a neighbour's.
    """
    previous_keys = {
        plain_key(backup.key): backup.previous and plain_key(backup.previous) for backup in backups
    }
    taken = sorted(
        (name.taken, plain_key(backup.key), backup.cluster_id)
        for backup in backups
        if backup.sha256 or backup.unknown
        if (name := parse_key(backup.key, folder_of(backup.key)))
        if name.kind not in EXPLICIT_ONLY_KINDS and name.taken <= now
    )
    first_own = next((slot for slot, _, its_id in taken if cluster_id and its_id == cluster_id), now)
    own = [(slot, key) for slot, key, its_id in taken if slot <= first_own or its_id in {"", cluster_id}]
    gaps = [
        Gap(start, end, are_linked(previous_keys, earlier, later))
        for (start, earlier), (end, later) in pairwise(own)
    ]
    return [*gaps, *(Gap(slot, None, recorded=True) for slot, _ in own[-1:])]


def find_missed_slots(
    gaps: Sequence[Gap], spec: BackupSpec, since: datetime, now: datetime
) -> Iterator[MissedSlots]:
    """Yield the missed slots of the report period, oldest first. A backup fills the last slot before it."""
    schedule = Schedule.parse(spec.schedule, spec.time_zone)
    for gap in gaps:
        start = max(gap.start, since)
        grace = _schedule_deadline(spec, gap.start) - schedule.next_after(gap.start)
        if gap.end is None:  # a slot is missed once its backup is overdue
            yield from _split_by_day(schedule, start, now - grace, recorded=True)
        elif filled := schedule.latest_between(start, gap.end):
            yield from _split_by_day(schedule, start, filled - timedelta.resolution, recorded=gap.recorded)
            if gap.end > filled + grace:
                yield MissedSlots(first=filled, last=filled, recorded=gap.recorded, late_until=gap.end)


def _split_by_day(
    schedule: Schedule, after: datetime, until: datetime, *, recorded: bool
) -> Iterator[MissedSlots]:
    """Yield the slots in (after, until] as missed, with one entry for each day."""
    first = schedule.next_after(after)
    while first <= until:
        end_of_day = datetime.combine(first, time.max, UTC)
        last = schedule.latest_between(first, min(until, end_of_day)) or first
        yield MissedSlots(first=first, last=last, recorded=recorded)
        first = schedule.next_after(last)


def find_breaches(gaps: Sequence[Gap], spec: BackupSpec, since: datetime) -> list[tuple[datetime, datetime]]:
    """Return the start and the end of each past gap whose backup was late by objective and schedule."""
    return [
        (gap.start, gap.end)
        for gap in gaps
        if gap.recorded and gap.end is not None and gap.end >= since
        if gap.end > _schedule_deadline(spec, gap.start) and gap.end > _objective_deadline(spec, gap.start)
    ]


def _schedule_deadline(spec: BackupSpec, previous: datetime) -> datetime:
    """Return when the backup after `previous` is overdue by the schedule alone, with the longest jitter."""
    schedule = Schedule.parse(spec.schedule, spec.time_zone)
    deadline = backup_deadline(schedule, BackupStatus(last_backup_time=previous), previous)
    return deadline.end + timedelta(seconds=spec.jitter_seconds)


def _objective_deadline(spec: BackupSpec, previous: datetime) -> datetime:
    objectives = evaluate_without_manager(spec, BackupStatus(last_backup_time=previous), previous)
    return objectives[Subject.BACKUP].deadline.end
