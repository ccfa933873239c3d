"""The measured RPO and RTO of a report: tables of days and drills, and the right answers."""

from __future__ import annotations

from datetime import UTC, datetime, timedelta

import pytest

from bao_backup.core.attestations.predicates import DrilledBackup
from bao_backup.core.attestations.statement import AttestationKind
from bao_backup.core.report.report import (
    ReportedBackup,
    ReportedCheck,
    count_totals,
    measure_recovery_time,
    recovery_point_from_times,
)

NOW = datetime(2026, 12, 1, 2, tzinfo=UTC)
DAY = timedelta(days=1)
SINCE = NOW - 10 * DAY


#: Days before the report with a good backup, and: the first and the last day of the longest gap.
GAPS: dict[str, tuple[list[int], tuple[int, int]]] = {
    "one each day": ([3, 2, 1, 0], (3, 2)),
    "one slot was missed": ([5, 4, 2, 1, 0], (4, 2)),
    "none since the third day": ([5, 4, 3], (3, 0)),
    "the gap began before the time of the report": ([30, 14, 8, 7, 5, 3, 1], (14, 8)),
    "an older gap does not count": ([30, 11, 9, 8, 6, 4, 2], (11, 9)),
    "only one, long ago": ([40], (40, 0)),
    "one in the future does not count": ([2, -9], (2, 0)),
}


@pytest.mark.parametrize(("days", "gap"), GAPS.values(), ids=GAPS)
def test_the_longest_time_without_a_new_backup(days: list[int], gap: tuple[int, int]) -> None:
    """In any order of the backups; the time since the last one is a gap, too."""
    for order in (days, days[::-1]):
        point = recovery_point_from_times([NOW - day * DAY for day in order], SINCE, NOW)
        assert point is not None
        assert ((NOW - point.start) // DAY, (NOW - point.end) // DAY) == gap
        assert point.seconds == (gap[0] - gap[1]) * 86_400
        assert point.since_last_seconds == min(day for day in days if day >= 0) * 86_400


def test_without_a_good_backup_there_is_no_rpo() -> None:
    """It is not 0."""
    assert recovery_point_from_times([], SINCE, NOW) is None


def backup(age: int, *findings: ReportedCheck, good: bool = True) -> ReportedBackup:
    """A backup that is this many days old."""
    return ReportedBackup(key=f"{age}", taken=NOW - age * DAY, size=1, good=good, findings=findings)


def drill(seconds: float, level: str = "Answered", *, passed: bool = True) -> ReportedCheck:
    """A drill with this recovery time."""
    done = DrilledBackup(time=NOW, passed=passed, level=level, seconds=seconds, tool="test")
    return ReportedCheck(kind=AttestationKind.DRILLED, time=NOW, passed=passed, drill=done)


@pytest.mark.parametrize(
    ("drills", "seconds"),
    [
        ([drill(12), drill(15), drill(14)], 15),
        ([drill(12), drill(90, passed=False)], 12),
        ([drill(12, "Unsealed"), drill(60, "Loaded")], 12),
        ([drill(60, "Loaded")], 60),
    ],
    ids=["the longest", "that passed", "of a server that served", "or at least loaded"],
)
def test_the_recovery_time(drills: list[ReportedCheck], seconds: float) -> None:
    """The measured duration of a restore, from the drills that prove most."""
    measured = measure_recovery_time([backup(1), *(backup(age, each) for age, each in enumerate(drills, 2))])
    assert measured is not None
    assert measured.seconds == seconds


def test_without_a_drill_that_passed_there_is_no_rto() -> None:
    """A failed drill restores nothing."""
    assert measure_recovery_time([backup(1), backup(2, drill(9, passed=False))]) is None


def test_an_older_backup_counts_only_for_its_checks() -> None:
    """It was taken before the period of the report, and drilled during it, twice."""
    read = ReportedCheck(kind=AttestationKind.VERIFIED, time=NOW)
    counted = count_totals(
        [backup(1, read), backup(2, good=False), backup(40, drill(9), drill(8), drill(7, passed=False))],
        SINCE,
    )
    assert (counted.taken, counted.good) == (2, 1)
    assert (counted.verified, counted.opened, counted.drilled, counted.failed) == (1, 0, 1, 1)
