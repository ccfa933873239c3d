"""When the next success is overdue by the schedule. `objectives.py` replaces these rules."""

from __future__ import annotations

from contextlib import suppress
from datetime import datetime, timedelta
from typing import NamedTuple

from bao_backup.core.documents.cluster import OpenBaoCluster
from bao_backup.core.documents.status import BackupStatus, UpkeepStatus
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.reconcile.backup.upkeep_table import UpkeepSpec
from bao_backup.core.schedule.cron import Schedule
from bao_backup.core.schedule.duration import parse_duration

#: A backup may be late by the time to the following slot, within these limits.
LEAST_GRACE, MOST_GRACE = timedelta(minutes=10), timedelta(hours=1)
#: Scrubs, drills, copies and prunes take long, and wait for each other.
UPKEEP_GRACE = timedelta(hours=26)


class Deadline(NamedTuple):
    """The time in which the next success is expected."""

    #: The last success. Without one, since when one is expected.
    start: datetime
    end: datetime

    @property
    def max_age(self) -> timedelta:
        """How old the last success may become."""
        return self.end - self.start


def schedule_of(document: OpenBaoCluster | None, status: BackupStatus) -> Schedule | None:
    """The schedule of the backups. Without a valid document, the last one that the manager followed."""
    if document is not None:
        return document.schedule if document.spec.backup is not None else None
    if status.schedule is not None:
        with suppress(ConfigurationError):  # another program may have written it
            return Schedule.parse(status.schedule.expression, status.schedule.time_zone)
    return None


def backup_deadline(schedule: Schedule, status: BackupStatus, begun: datetime) -> Deadline:
    """When a backup is overdue. `begun` is when backups were first expected."""
    start = status.last_backup_time or begun
    slot = schedule.next_after(start)
    period = schedule.next_after(slot) - slot
    seen = status.schedule
    if seen is not None and seen.since > slot and not status.consecutive_failures:
        # The schedule was changed or resumed, so the slot never counted. That excuses one period at most.
        slot = min(schedule.next_after(seen.since), slot + period)
    grace = min(max(period, LEAST_GRACE), MOST_GRACE) + 2 * _last_duration(status)
    return Deadline(start, schedule.starts_at(slot) + grace)


def upkeep_deadline(spec: UpkeepSpec, zone: str, status: UpkeepStatus, begun: datetime) -> Deadline:
    """When scheduled work without an objective is overdue. `begun` is when it was first expected."""
    start = status.last_success_time or (status.schedule.since if status.schedule else begun)
    ends = []
    if spec.schedule:
        counted_from = max(start, status.schedule.since) if status.schedule else start
        ends.append(Schedule.parse(spec.schedule, zone).next_after(counted_from))
    if spec.valid_for is not None and (status.last_success_time or not spec.schedule):
        ends.append(start + spec.valid_for)
    return Deadline(start, min(ends) + UPKEEP_GRACE)


def _last_duration(status: BackupStatus) -> timedelta:
    try:
        return max(parse_duration(status.last_backup_duration or "0"), timedelta())
    except ConfigurationError:  # another program may have written it
        return timedelta()
