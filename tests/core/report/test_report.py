"""How a report measures the RPO and the RTO, and counts backups and checks."""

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


#: The ages in days of the good backups, and the ages at which the longest gap starts and ends.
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
def test_the_rpo_is_the_longest_gap_between_good_backups_in_the_period(
    days: list[int], gap: tuple[int, int]
) -> None:
    """The order of the backups does not matter. The time since the last backup counts as a gap too."""
    for order in (days, days[::-1]):
        point = recovery_point_from_times([NOW - day * DAY for day in order], SINCE, NOW)
        assert point is not None
        assert ((NOW - point.start) // DAY, (NOW - point.end) // DAY) == gap
        assert point.seconds == (gap[0] - gap[1]) * 86_400
        assert point.since_last_seconds == min(day for day in days if day >= 0) * 86_400


def test_without_a_good_backup_the_rpo_is_none_rather_than_zero() -> None:
    assert recovery_point_from_times([], SINCE, NOW) is None


def backup(age: int, *findings: ReportedCheck, good: bool = True) -> ReportedBackup:
    """Return a backup that is `age` days old."""
    return ReportedBackup(key=f"{age}", taken=NOW - age * DAY, size=1, good=good, findings=findings)


def drill(seconds: float, level: str = "Answered", *, passed: bool = True) -> ReportedCheck:
    """Return a drill with this recovery time."""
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
def test_the_rto_is_the_longest_passed_drill_preferring_those_that_unsealed(
    drills: list[ReportedCheck], seconds: float
) -> None:
    """A drill that only loaded the snapshot counts if there is no better one."""
    measured = measure_recovery_time([backup(1), *(backup(age, each) for age, each in enumerate(drills, 2))])
    assert measured is not None
    assert measured.seconds == seconds


def test_without_a_passed_drill_there_is_no_rto() -> None:
    assert measure_recovery_time([backup(1), backup(2, drill(9, passed=False))]) is None


def test_a_backup_from_before_the_period_counts_as_drilled_but_not_as_taken() -> None:
    """In a report's totals, a backup with two passed drills and a failed one counts once for each outcome."""
    read = ReportedCheck(kind=AttestationKind.VERIFIED, time=NOW)
    counted = count_totals(
        [backup(1, read), backup(2, good=False), backup(40, drill(9), drill(8), drill(7, passed=False))],
        SINCE,
    )
    assert (counted.taken, counted.good) == (2, 1)
    assert (counted.verified, counted.opened, counted.drilled, counted.failed) == (1, 0, 1, 1)


@pytest.mark.parametrize(
    ("history", "valid"),
    [
        ("verified drilled", "verified drilled"),
        ("verified -verified", ""),
        ("verified -drilled", ""),
        ("drilled -verified verified", "verified"),
        ("-verified verified -verified", ""),
    ],
)
def test_a_check_counts_unless_its_backup_failed_a_later_one(history: str, valid: str) -> None:
    """A minus marks a failed check."""
    checks = (
        ReportedCheck(kind=AttestationKind(word.lstrip("-")), time=SINCE + day * DAY, passed=word[0] != "-")
        for day, word in enumerate(history.split())
    )
    assert [check.kind for check in backup(10, *checks).valid_checks] == valid.split()
