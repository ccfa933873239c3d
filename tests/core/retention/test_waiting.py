"""When a backup run defers its deletions to a later run."""

from datetime import UTC, datetime, timedelta

import pytest

from bao_backup.core.catalog.backups import StoredBackup
from bao_backup.core.catalog.names import backup_key
from bao_backup.core.retention.plan import count_deferred_deletions
from bao_backup.core.retention.policy import ClassPolicy, RetentionPolicy

NOW = datetime(2026, 11, 22, 12, 0, 30, tzinfo=UTC)


def series(count, hours, kind=""):
    """Return `count` good backups that are `hours` apart. The newest is half a minute old."""
    slots = (NOW - timedelta(seconds=30, hours=hours * number) for number in range(count))
    return [
        StoredBackup(
            key=backup_key("a/b", slot, "00000001", kind),
            taken=slot,
            size=1,
            modified=slot,
            proven=True,
            kind=kind,
        )
        for slot in slots
    ]


@pytest.mark.parametrize(
    ("count", "hours", "rules", "waiting"),
    [
        (201, 1, {"max_count": 200}, 0),
        (202, 1, {"max_count": 201}, 1),
        (720, 1, {"max_count": 720}, 0),
        (733, 1, {"max_count": 720}, 13),
        (734, 1, {"max_count": 720}, 0),
        (721, 1, {"keep_hourly": 720}, 1),
        # The batch grows with the number of receipts, so that the cost per backup stays constant.
        (3059, 1, {"max_count": 3000}, 59),
        (3060, 1, {"max_count": 3000}, 0),
        # A daily schedule deletes immediately.
        (721, 24, {"max_count": 720}, 0),
        # A backup older than max_age is never deferred.
        (721, 1, {"max_age": timedelta(hours=720)}, 0),
        (722, 1, {"max_count": 720, "max_age": timedelta(hours=721)}, 0),
        (721, 1, {"max_count": 720, "max_age": timedelta(hours=721)}, 1),
    ],
)
def test_a_few_deletions_are_deferred_when_hourly_runs_keep_over_200_backups(count, hours, rules, waiting):
    """A prune first reads the receipts of the kept backups, which is costly for only a few deletions.

    Nothing is deferred once there is one deletion per 50 kept backups, if a backup is older than `max_age`,
    or if the schedule is daily.
    """
    assert count_deferred_deletions(series(count, hours), RetentionPolicy(**rules), NOW) == waiting


def test_a_pre_upgrade_backup_past_its_max_age_stops_deletions_from_being_deferred():
    """While that backup is younger than its max age, the one surplus ordinary backup waits to be deleted."""
    backups = [*series(721, 1), *series(2, 48, "pre-upgrade")]
    for days, waiting in ((1, 0), (3, 1)):
        policy = RetentionPolicy(max_count=720, pre_upgrade=ClassPolicy(max_age=timedelta(days=days)))
        assert count_deferred_deletions(backups, policy, NOW) == waiting
