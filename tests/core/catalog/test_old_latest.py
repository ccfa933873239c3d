"""When "latest" is too old for its schedule."""

from datetime import UTC, datetime, timedelta

import pytest

from bao_backup.core.catalog.old_latest import old_latest_warnings

TAKEN = datetime(2027, 1, 1, 2, tzinfo=UTC)


@pytest.mark.parametrize(
    ("schedule", "hours", "warns"),
    [
        ("*/5 * * * *", 72, False),
        ("*/5 * * * *", 73, True),
        ("0 2 * * *", 95, False),
        ("0 2 * * *", 96, True),
        ("0 2 1 * *", 100 * 24, False),
        ("0 2 1 * *", 125 * 24, True),
        ("0 2 * * *", -500, False),
        (None, 10_000, False),
    ],
)
def test_a_warning_needs_more_than_three_days_and_more_than_three_slots(schedule, hours, warns):
    in_utc = schedule and (schedule, "UTC")
    assert bool(old_latest_warnings(TAKEN, in_utc, TAKEN + timedelta(hours=hours))) == warns
