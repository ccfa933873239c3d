"""Sizes, ages, durations and times in readable form."""

from datetime import UTC, datetime, timedelta, timezone

import pytest
from hypothesis import given
from hypothesis import strategies as st

from bao_backup.core.formatting import (
    SIZE_UNITS,
    format_age,
    format_count,
    format_size,
    format_time,
    humanize_duration,
)

NOW = datetime(2026, 11, 22, 2, tzinfo=UTC)
KIB, MIB, GIB, PIB = 2**10, 2**20, 2**30, 2**50
moments = st.datetimes(timezones=st.timezones())


@pytest.mark.parametrize(
    ("count", "words"), [(0, "0 backups"), (1, "1 backup"), (2, "2 backups"), (10_000, "10000 backups")]
)
def test_format_count_uses_the_plural_unless_the_count_is_one(count: int, words: str) -> None:
    assert format_count(count, "backup") == words


@pytest.mark.parametrize(
    ("size", "words"),
    [
        (0, "0 B"),
        (1, "1 B"),
        (1023, "1023 B"),
        (KIB, "1.0 KiB"),
        (1536, "1.5 KiB"),
        (12_727, "12.4 KiB"),
        (99 * KIB + 1000, "100 KiB"),
        (123_456, "121 KiB"),
        (1023 * KIB, "1023 KiB"),
        (MIB - 1, "1.0 MiB"),
        (MIB, "1.0 MiB"),
        (5 * GIB // 2, "2.5 GiB"),
        (2000 * PIB, "2000 PiB"),
    ],
)
def test_sizes_are_rounded_and_shown_in_the_largest_fitting_binary_unit(size: int, words: str) -> None:
    """A size that would round to 1024 of a unit is shown in the next unit."""
    assert format_size(size) == words


@pytest.mark.parametrize(
    ("seconds", "words"),
    [
        (0, "0ms"),
        (0.0001, "<1ms"),
        (0.053923, "54ms"),
        (0.9994, "999ms"),
        (0.9996, "1.0s"),
        (4.24, "4.2s"),
        (9.96, "10s"),
        (59.4, "59s"),
        (59.6, "1m"),
        (72, "1m 12s"),
        (3600, "1h"),
        (3601, "1h"),
        (3 * 3600 + 12 * 60 + 59, "3h 12m"),
        (86_400, "1d"),
        (86_400 + 59, "1d"),
        (2 * 86_400 + 3 * 3600, "2d 3h"),
        (400 * 86_400, "400d"),
        (-72, "-1m 12s"),
    ],
)
def test_a_duration_is_shown_in_its_largest_unit_and_the_next_one_unless_that_is_zero(
    seconds: float, words: str
) -> None:
    """A duration under a minute is shown in seconds or milliseconds alone."""
    assert humanize_duration(timedelta(seconds=seconds)) == words


@pytest.mark.parametrize(
    ("moment", "words"),
    [
        (None, "-"),
        (NOW, "now"),
        (NOW - timedelta(seconds=0.7), "now"),
        (NOW - timedelta(hours=3, minutes=12), "3h 12m ago"),
        (NOW + timedelta(minutes=5, seconds=20), "in 5m 20s"),
        (datetime(2026, 11, 22, 4, tzinfo=timezone(timedelta(hours=3))), "1h ago"),
    ],
)
def test_an_age_is_shown_as_x_ago_for_a_past_time_and_as_in_x_for_a_future_one(
    moment: datetime | None, words: str
) -> None:
    """An age under a second is shown as "now", and a missing time as a dash."""
    assert format_age(moment, NOW) == words


@pytest.mark.parametrize(
    ("moment", "words"),
    [
        (None, "-"),
        (NOW, "2026-11-22 02:00:00Z"),
        (NOW + timedelta(microseconds=999_999), "2026-11-22 02:00:00Z"),
        (datetime(2026, 11, 22, 2, tzinfo=timezone(timedelta(hours=2))), "2026-11-22 00:00:00Z"),
        (datetime(1, 1, 1, tzinfo=timezone(timedelta(hours=2))), "0001-01-01 00:00:00+02:00"),
    ],
)
def test_times_are_shown_in_utc_with_whole_seconds(moment: datetime | None, words: str) -> None:
    """A time that cannot be converted to UTC keeps its offset, and a missing time is shown as a dash."""
    assert format_time(moment) == words


@given(st.integers(min_value=0, max_value=2**80))
def test_a_formatted_size_is_within_six_percent_of_the_real_size(size: int) -> None:
    amount, unit = format_size(size).split()
    assert float(amount) * 1024 ** SIZE_UNITS.index(unit) == pytest.approx(size, rel=0.06)


@given(st.timedeltas())
def test_any_duration_is_formatted_with_one_or_two_units(duration: timedelta) -> None:
    words = humanize_duration(duration)
    assert 1 <= len(words.split()) <= 2
    assert words[-1] in "dhms"


@given(moments, moments)
def test_any_time_formats_as_a_non_empty_age_and_a_single_line_timestamp(
    moment: datetime, now: datetime
) -> None:
    assert format_age(moment, now).split()[0]
    assert len(format_time(moment).splitlines()) == 1
