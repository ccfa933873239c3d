"""The daily or weekly proof of life: when it is due, and what it says of each cluster."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from datetime import UTC, datetime, timedelta

from bao_backup.core.health.fleet import ClusterHealth
from bao_backup.core.text import count_in_words, time_in_words
from bao_backup.core.values import Moment, Value

PERIODS = {"daily": timedelta(days=1), "weekly": timedelta(weeks=1)}
#: Periods begin at this hour, and weekly ones on this weekday: a Monday.
_FIRST = datetime(2024, 1, 1, 8, tzinfo=UTC)


class ClusterSummary(Value, frozen=True, kw_only=True, omit_defaults=False):
    """When each kind of work last succeeded. None: never."""

    cluster: str
    backup: Moment | None
    scrub: Moment | None
    drill: Moment | None


class Summary(Value, frozen=True, kw_only=True, omit_defaults=False):
    """What was done since a time."""

    since: Moment
    #: The one with the oldest backup first.
    clusters: tuple[ClusterSummary, ...]

    def lines(self, most: int) -> Iterator[str]:
        """The counts, and a line for at most so many clusters."""
        times = [(each.backup, each.scrub, each.drill) for each in self.clusters]
        done = [sum((each[kind] or _FIRST) >= self.since for each in times) for kind in range(3)]
        yield (
            f"Since {time_in_words(self.since)}, out of {count_in_words(len(times), 'cluster')}: "
            f"{done[0]} backed up, {done[1]} verified, {done[2]} drilled."
        )
        for cluster, last in zip(self.clusters[:most], times, strict=False):
            backup, scrub, drill = (time_in_words(each) if each else "never" for each in last)
            yield f"{cluster.cluster}: last backup {backup}, scrub {scrub}, drill {drill}"
        if 0 < most < len(times):
            yield f"{len(times) - most} more with newer backups are not listed."


def period_start(period: str, now: datetime) -> datetime:
    """When the summary was last due."""
    return now - (now - _FIRST) % PERIODS[period]


def summary_of(clusters: Iterable[ClusterHealth], period: str, now: datetime) -> Summary:
    """The summary of the last day or week."""
    rows = (
        ClusterSummary(
            cluster=f"{each.namespace}/{each.name}",
            backup=each.status.last_backup_time,
            scrub=each.status.scrub.last_success_time if each.status.scrub else None,
            drill=each.status.restore_test.last_success_time if each.status.restore_test else None,
        )
        for each in clusters
    )
    oldest_first = sorted(rows, key=lambda each: each.backup or _FIRST)
    return Summary(since=(now - PERIODS[period]).replace(microsecond=0), clusters=tuple(oldest_first))
