"""Parsing and formatting the durations in documents."""

from datetime import timedelta

import pytest
from hypothesis import given
from hypothesis import strategies as st

from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.schedule.duration import format_duration, parse_duration


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("168h", timedelta(days=7)),
        ("1w2d3h", timedelta(days=9, hours=3)),
        ("1h30m", timedelta(minutes=90)),
        ("1.5h", timedelta(minutes=90)),
        (".5s", timedelta(milliseconds=500)),
        ("2m1s", timedelta(seconds=121)),
        ("300ms", timedelta(milliseconds=300)),
        ("7us", timedelta(microseconds=7)),
        ("7µs", timedelta(microseconds=7)),
        ("1500ns", timedelta(microseconds=1)),
        ("1m1m", timedelta(minutes=2)),
        ("-1m", timedelta(minutes=-1)),
        ("+1m", timedelta(minutes=1)),
        ("0", timedelta()),
        ("0s", timedelta()),
    ],
)
def test_durations_in_go_syntax_are_parsed_with_optional_weeks_and_days(
    text: str, expected: timedelta
) -> None:
    """The reference is Go's `time.ParseDuration`. Weeks and days are an extension."""
    assert parse_duration(text) == expected


@pytest.mark.parametrize(
    "text",
    [
        "",
        "1y",
        "1M",
        "1d1w",
        "1",
        "h",
        "1 h",
        "1h ",
        "1h-30m",
        "1.h.",
        "1e3s",
        "٣h",
        "1H",
        "9999999h",
        "1h" * 60,
    ],
)
def test_an_invalid_duration_is_refused_with_an_example_or_the_maximum(text: str) -> None:
    """There is no unit for months or years."""
    with pytest.raises(ConfigurationError, match=r"1h30m|292 years"):
        parse_duration(text)


@pytest.mark.parametrize(
    ("duration", "expected"),
    [
        (timedelta(days=7), "168h"),
        (timedelta(minutes=90), "1h30m"),
        (timedelta(seconds=72), "1m12s"),
        (timedelta(hours=1, seconds=1), "1h1s"),
        (timedelta(milliseconds=1500), "1.5s"),
        (timedelta(), "0s"),
        (timedelta(seconds=-5), "-5s"),
    ],
)
def test_a_duration_is_formatted_in_hours_minutes_and_seconds_without_zero_parts(
    duration: timedelta, expected: str
) -> None:
    assert format_duration(duration) == expected


@given(st.timedeltas(timedelta(days=-100_000), timedelta(days=100_000)))
def test_a_duration_survives_formatting_and_parsing_to_the_microsecond(duration: timedelta) -> None:
    assert parse_duration(format_duration(duration)) == duration


@given(st.text(max_size=20))
def test_arbitrary_text_gives_a_duration_or_an_error_that_says_what_was_expected(text: str) -> None:
    try:
        parse_duration(text)
        why = "expected, and found"
    except ConfigurationError as error:
        why = error.why
    assert why.startswith("expected")
