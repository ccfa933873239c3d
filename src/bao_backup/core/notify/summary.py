"""The daily or weekly summary, a sign of life: when it is due, and what it reports for each cluster."""

from collections.abc import Iterable, Iterator
from datetime import UTC, datetime, timedelta

from bao_backup.core.formatting import format_count, format_time
from bao_backup.core.health.fleet import ClusterHealth
from bao_backup.core.values import Moment, Value

PERIODS = {"daily": timedelta(days=1), "weekly": timedelta(weeks=1)}
#: Periods begin at this hour, and weekly ones on this weekday: a Monday.
_PERIOD_ORIGIN = datetime(2024, 1, 1, 8, tzinfo=UTC)


class ClusterSummary(Value, frozen=True, kw_only=True, omit_defaults=False):
    """When each kind of work last succeeded. None: never."""

    cluster: str
    backup: Moment | None
    #: The last verification of a stored backup, whoever ran it.
    scrub: Moment | None
    drill: Moment | None


class Summary(Value, frozen=True, kw_only=True, omit_defaults=False):
    """The clusters' last successes, for the period that began at `since`."""

    since: Moment
    #: Sorted by last backup, oldest first.
    clusters: tuple[ClusterSummary, ...]

    def lines(self, max_clusters: int) -> Iterator[str]:
        """Yield a line with the totals, then one line each for up to `max_clusters` clusters."""
        total = len(self.clusters)
        backed_up = sum(self._is_in_period(row.backup) for row in self.clusters)
        verified = sum(self._is_in_period(row.scrub) for row in self.clusters)
        drilled = sum(self._is_in_period(row.drill) for row in self.clusters)
        yield (
            f"Since {format_time(self.since)}, out of {format_count(total, 'cluster')}: "
            f"{backed_up} backed up, {verified} verified, {drilled} drilled."
        )
        for row in self.clusters[:max_clusters]:
            backup = _format_last_success(row.backup)
            scrub = _format_last_success(row.scrub)
            drill = _format_last_success(row.drill)
            yield f"{row.cluster}: last backup {backup}, scrub {scrub}, drill {drill}"
        if 0 < max_clusters < total:
            yield f"{total - max_clusters} more with newer backups are not listed."

    def _is_in_period(self, time: datetime | None) -> bool:
        return (time or _PERIOD_ORIGIN) >= self.since


def _format_last_success(time: datetime | None) -> str:
    return format_time(time) if time else "never"


def period_start(period: str, now: datetime) -> datetime:
    """Return the start of the current period, which is when a summary was last due."""
    return now - (now - _PERIOD_ORIGIN) % PERIODS[period]


def build_summary(clusters: Iterable[ClusterHealth], period: str, now: datetime) -> Summary:
    """Build the summary of the last day or week."""
    rows = (
        ClusterSummary(
            cluster=f"{cluster.namespace}/{cluster.name}",
            backup=cluster.status.last_backup_time,
            scrub=cluster.status.last_verified_time,
            drill=cluster.status.restore_test.last_success_time if cluster.status.restore_test else None,
        )
        for cluster in clusters
    )
    oldest_first = sorted(rows, key=lambda row: row.backup or _PERIOD_ORIGIN)
    return Summary(since=(now - PERIODS[period]).replace(microsecond=0), clusters=tuple(oldest_first))
