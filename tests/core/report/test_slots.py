"""Which slots the report calls missed, and which past gaps it calls a breach of the objective."""

from datetime import UTC, datetime, timedelta

import pytest
from msgspec.structs import replace

from bao_backup.core.catalog.names import backup_key
from bao_backup.core.documents.backup import BackupSpec, Objectives
from bao_backup.core.documents.target import Target
from bao_backup.core.report.report import RECEIPT_ARCHIVED, ReportedBackup
from bao_backup.core.report.slots import find_breaches, find_gaps, find_missed_slots

MONDAY = datetime(2026, 11, 23, 2, tzinfo=UTC)
DAY, HOUR = timedelta(days=1), timedelta(hours=1)
DAILY = {"schedule": "0 2 * * *"}
WEEKDAYS = {"schedule": "0 2 * * 1-5"}
TWO_DAYS = {"objectives": Objectives(max_age="50h")}


def backups_of(days, *, unlinked=()):
    """Return backups that cron took five seconds after these days' slots, counted from a Monday."""
    backups = []
    for day in days:
        taken = MONDAY + day * DAY + timedelta(seconds=5)
        previous = backups[-1].key if backups and day not in unlinked else None
        key = backup_key("default/prod", taken, "0123abcd")
        backups.append(ReportedBackup(key=key, taken=taken, size=1, sha256="a", good=True, previous=previous))
    return backups


def judge(backups, fields, *, since=-7, after=HOUR / 2, cluster_id=""):
    """Return the missed slots, and the days after which a gap was a breach."""
    spec = BackupSpec(target=Target(bucket="backups"), **fields)
    start, now = MONDAY + since * DAY, backups[-1].taken + after
    gaps = find_gaps(backups, cluster_id, now)
    breaches = [day_of(begin) for begin, _ in find_breaches(gaps, spec, start)]
    return list(find_missed_slots(gaps, spec, start, now)), breaches


def day_of(time):
    return round((time - MONDAY) / DAY)


def days_of(missed):
    return [day_of(slots.first) for slots in missed]


@pytest.mark.parametrize(
    ("fields", "days", "missed", "breaches"),
    [
        pytest.param(DAILY, [0, 1, 2], [], [], id="every slot"),
        pytest.param(DAILY, [0, 1, 1.4], [], [], id="one more by hand"),
        pytest.param(DAILY, [0, 2, 2.4], [1], [0], id="a missed slot"),
        pytest.param(DAILY, [-5, -3, 0], [-4, -2, -1], [-5, -3], id="two gaps"),
        pytest.param(DAILY, [0, 1.2], [1], [0], id="hours late"),
        pytest.param(DAILY | {"jitter_seconds": 5 * 3600}, [0, 1.2], [], [], id="within the jitter"),
        pytest.param(WEEKDAYS, [-3, 0, 1], [], [], id="a weekend"),
        pytest.param(WEEKDAYS, [-3, 0, 1, 3, 4], [2], [1], id="a missed Wednesday is shorter than a weekend"),
        pytest.param(DAILY | TWO_DAYS, [0, 2, 3], [1], [], id="within maxAge"),
        pytest.param(DAILY | TWO_DAYS, [0, 3], [1, 2], [0], id="over maxAge"),
        pytest.param(WEEKDAYS | TWO_DAYS, [-3, 0], [], [], id="a weekend that is longer than maxAge"),
        pytest.param({"schedule": "0 3 * * *", "time_zone": "Europe/Berlin"}, [0, 1, 3], [2], [1], id="zone"),
    ],
)
def test_missed_slots_and_breaches_follow_the_schedule_and_the_objective(fields, days, missed, breaches):
    slots, late = judge(backups_of(days), fields)
    assert (days_of(slots), late) == (missed, breaches)


def test_a_night_is_listed_although_somebody_took_a_backup_by_hand_the_next_day():
    backups = backups_of([0, 1.4, 2])
    (slots,), _ = judge(backups, DAILY)
    assert (slots.first, slots.late_until) == (MONDAY + DAY, backups[1].taken)


def test_of_the_gaps_before_the_period_only_the_last_counts_and_only_with_its_later_slots():
    slots, breaches = judge(backups_of([-8, -4, 0, 1]), DAILY, since=-1.5)
    assert (days_of(slots), breaches) == ([-1], [-4])


def test_a_gap_without_records_is_dated_but_is_no_breach():
    """A lifecycle rule may have deleted the backups in it."""
    slots, breaches = judge(backups_of([-4, -2, 0], unlinked=[-2]), DAILY)
    assert ([(day_of(each.first), each.recorded) for each in slots], breaches) == (
        [(-3, False), (-1, True)],
        [-2],
    )


@pytest.mark.parametrize(("after", "missed"), [(DAY + HOUR / 2, []), (DAY + HOUR, [1]), (2.5 * DAY, [1, 2])])
def test_a_slot_after_the_last_backup_is_missed_once_it_is_overdue(after, missed):
    assert days_of(judge(backups_of([0]), DAILY, after=after)[0]) == missed


def test_a_long_outage_of_an_hourly_schedule_has_one_entry_for_each_day():
    slots, _ = judge(backups_of([0, 2]), {"schedule": "@hourly"})
    assert [(f"{each.first:%a %H}", f"{each.last:%a %H}") for each in slots] == [
        ("Mon 03", "Mon 23"),
        ("Tue 00", "Tue 23"),
        ("Wed 00", "Wed 01"),
    ]


@pytest.mark.parametrize(
    ("change", "missed"),
    [
        pytest.param({"good": False}, [], id="damaged later"),
        pytest.param({"taken": MONDAY + DAY + 5 * HOUR}, [], id="retried for hours"),
        pytest.param({"sha256": "", "why": RECEIPT_ARCHIVED}, [], id="archived"),
        pytest.param({"sha256": ""}, [1], id="no receipt"),
        pytest.param({"cluster_id": "neighbour"}, [1], id="a neighbour's"),
        pytest.param({"key": backup_key("default/prod", MONDAY + DAY, "0123abcd", "pre-restore")}, [1]),
    ],
)
def test_any_receipt_of_the_clusters_own_regular_backup_fills_its_slot(change, missed):
    first, second, third = (replace(backup, cluster_id="own") for backup in backups_of([0, 1, 2]))
    slots, _ = judge([first, replace(second, **change), third], DAILY, cluster_id="own")
    assert days_of(slots) == missed


def test_the_backups_from_before_a_rebuild_fill_their_slots():
    *earlier, last = (replace(backup, cluster_id="former") for backup in backups_of([0, 2, 3]))
    slots, _ = judge([*earlier, replace(last, cluster_id="own")], DAILY, cluster_id="own")
    assert days_of(slots) == [1]
