"""Which past gaps between backups the report calls a breach of the objective."""

from datetime import UTC, datetime, timedelta

import pytest

from bao_backup.core.catalog.names import backup_key
from bao_backup.core.documents.backup import BackupSpec, Objectives
from bao_backup.core.documents.target import Target
from bao_backup.core.formatting import format_time
from bao_backup.core.health.verdict import evaluate_report
from bao_backup.core.report.report import Report, ReportedBackup, count_totals, measure_recovery_point

MONDAY = datetime(2026, 11, 23, 2, 0, 5, tzinfo=UTC)
DAY = timedelta(days=1)
DAILY = {"schedule": "0 2 * * *"}
WEEKDAYS = {"schedule": "0 2 * * 1-5"}


def report_of(days, *, since=-7, unlinked=()):
    """Report on backups from these days after a Monday, an hour after the last one."""
    backups = []
    for day in days:
        taken = MONDAY + day * DAY
        previous = backups[-1].key if backups and day not in unlinked else None
        key = backup_key("default/prod", taken.replace(microsecond=0), "0123abcd")
        backups.append(ReportedBackup(key=key, taken=taken, size=1, good=True, previous=previous))
    start, now = MONDAY + since * DAY, backups[-1].taken + timedelta(hours=1)
    return Report(
        location="file:///backups",
        prefix="default/prod",
        since=start,
        until=now,
        trusted_keys=("key",),
        totals=count_totals(backups, start),
        recovery_point=measure_recovery_point(backups, start, now),
        recovery_time=None,
        backups=tuple(backup for backup in reversed(backups) if backup.taken >= start),
        rejected=(),
    )


def breaches(report, fields):
    """Return the days after which the verdict says that a backup was late."""
    verdict = evaluate_report(report, BackupSpec(target=Target(bucket="backups"), **fields))
    assert verdict.state == "healthy"
    remarks = " ".join(verdict.remarks)
    return [day for day in range(-7, 7) if format_time(MONDAY + day * DAY) in remarks]


@pytest.mark.parametrize(
    ("fields", "days", "expected"),
    [
        pytest.param(DAILY, [0, 1, 2], [], id="every slot"),
        pytest.param(DAILY, [0, 1, 1.4], [], id="one more by hand"),
        pytest.param(DAILY, [0, 2, 2.4], [0], id="a missed slot"),
        pytest.param(DAILY, [-5, -3, 0], [-3], id="the longest of two"),
        pytest.param(DAILY, [0, 1.2], [0], id="hours late"),
        pytest.param(DAILY | {"jitter_seconds": 5 * 3600}, [0, 1.2], [], id="within the jitter"),
        pytest.param(WEEKDAYS, [-3, 0, 1], [], id="a weekend"),
        pytest.param(WEEKDAYS, [-3, 0, 1, 3, 4], [1], id="a missed Wednesday is shorter than a weekend"),
        pytest.param(DAILY | {"objectives": Objectives(max_age="50h")}, [0, 2, 3], [], id="within maxAge"),
        pytest.param(WEEKDAYS | {"objectives": Objectives(max_age="50h")}, [-3, 0], [-3], id="over maxAge"),
    ],
)
def test_each_gap_is_judged_by_the_deadline_at_its_start(fields, days, expected):
    assert breaches(report_of(days), fields) == expected


def test_only_the_last_gap_that_began_before_the_period_counts():
    assert breaches(report_of([-6, -2, 0, 1], since=-1), DAILY) == [-2]


def test_a_gap_without_records_is_no_breach():
    """A lifecycle rule may have deleted the backups in it."""
    assert breaches(report_of([-6, -2, 0], unlinked=[-2]), DAILY) == [-2]
    assert breaches(report_of([-6, -2], unlinked=[-2]), DAILY) == []
