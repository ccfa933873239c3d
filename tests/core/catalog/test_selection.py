"""Selecting backups: parsing the times and classes that users type, and filtering a catalog."""

from contextlib import suppress
from datetime import UTC, datetime, timedelta

import pytest
from hypothesis import given
from hypothesis import strategies as st

from bao_backup.core.catalog.backups import StoredBackup
from bao_backup.core.catalog.selection import (
    Selection,
    describe_skipped_newer,
    parse_class,
    parse_moment,
)
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.formatting import format_time

NOW = datetime(2026, 11, 22, 12, tzinfo=UTC)


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("2026-11-22T02:00:00Z", datetime(2026, 11, 22, 2, tzinfo=UTC)),
        ("2026-11-22t02:00:00z", datetime(2026, 11, 22, 2, tzinfo=UTC)),
        ("2026-11-22T02:00:00.5+02:00", datetime(2026, 11, 22, 0, 0, 0, 500_000, tzinfo=UTC)),
        ("2026-11-22 02:00:00Z", datetime(2026, 11, 22, 2, tzinfo=UTC)),
        ("2026-11-21", datetime(2026, 11, 21, tzinfo=UTC)),
        ("2026-11-22T02-03-04Z", datetime(2026, 11, 22, 2, 3, 4, tzinfo=UTC)),
        ("168h", NOW - timedelta(days=7)),
        ("3d", NOW - timedelta(days=3)),
        ("1w2d12h", NOW - timedelta(days=9, hours=12)),
        ("1h30m", NOW - timedelta(minutes=90)),
        ("0", NOW),
    ],
)
def test_parse_moment_accepts_a_timestamp_a_utc_date_or_an_age(text: str, expected: datetime) -> None:
    assert parse_moment(text, NOW) == expected


def test_a_date_with_end_of_day_means_the_last_microsecond_of_that_day() -> None:
    """This lets a range that ends with a date include that day."""
    assert parse_moment("2026-11-21", NOW, end_of_day=True) == datetime(
        2026, 11, 21, 23, 59, 59, 999_999, tzinfo=UTC
    )


@pytest.mark.parametrize(
    "text",
    [
        "",
        "yesterday",
        "7x",
        "-1h",
        "20261122",
        "2026-W47",
        "2026-02-31",
        "2026-11-22T02:00:00",
        "2026-11-22T25:00:00Z",
        "2026-11-22T02:00Z",
        "0001-01-01T00:00:00+14:00",
        "9" * 200 + "h",
    ],
)
def test_an_invalid_time_is_refused_with_an_error_about_the_accepted_forms(text: str) -> None:
    """A time without a zone is invalid too."""
    with pytest.raises(ConfigurationError, match="how long ago"):
        parse_moment(text, NOW)


@given(st.datetimes(timezones=st.just(UTC)))
def test_times_that_list_prints_as_text_or_json_are_parsed_back(moment: datetime) -> None:
    assert parse_moment(format_time(moment), NOW) == moment.replace(microsecond=0)
    assert parse_moment(moment.isoformat(timespec="microseconds").replace("+00:00", "Z"), NOW) == moment


@given(st.text(max_size=30))
def test_parsing_any_text_as_a_time_gives_an_aware_time_or_a_configuration_error(text: str) -> None:
    with suppress(ConfigurationError):
        assert parse_moment(text, NOW).tzinfo is not None


@pytest.mark.parametrize(
    ("text", "kind"),
    [("ordinary", ""), ("", ""), ("pre-upgrade", "pre-upgrade"), ("pre-restore-", "pre-restore")],
)
def test_parse_class_maps_ordinary_to_empty_and_strips_a_trailing_dash(text: str, kind: str) -> None:
    """The keys of ordinary backups contain no class."""
    assert parse_class(text) == kind


def test_parse_class_refuses_a_name_with_capitals_and_a_space() -> None:
    with pytest.raises(ConfigurationError, match="lower-case words"):
        parse_class("Pre Upgrade")


def backup(hour: int, *, proven: bool = True, kind: str = "") -> StoredBackup:
    """Return a backup taken at that hour."""
    taken = NOW.replace(hour=hour)
    return StoredBackup(key=f"n/c/{hour}", taken=taken, size=1, modified=taken, proven=proven, kind=kind)


BACKUPS = [
    backup(9),
    backup(8, proven=False),
    backup(7, kind="pre-upgrade"),
    backup(6, kind="pre-upgrade", proven=False),
    backup(5),
    backup(4, kind="pre-restore"),
    backup(3),
]


@pytest.mark.parametrize(
    ("selection", "hours"),
    [
        (Selection(), [9, 8, 7, 6, 5, 4, 3]),
        (Selection(since=NOW.replace(hour=7)), [9, 8, 7]),
        (Selection(until=NOW.replace(hour=7)), [7, 6, 5, 4, 3]),
        (Selection(since=NOW.replace(hour=6), until=NOW.replace(hour=8)), [8, 7, 6]),
        (Selection(kind=""), [9, 8, 5, 3]),
        (Selection(kind="pre-upgrade"), [7, 6]),
        (Selection(proven=True), [9, 7, 5, 4, 3]),
        (Selection(proven=False, kind="pre-upgrade"), [6]),
        (Selection(limit=2), [9, 8]),
        (Selection(limit=1, kind="pre-upgrade", proven=True), [7]),
        (Selection(kind="pre-restore"), [4]),
    ],
)
def test_a_backup_selection_applies_all_its_filters_and_then_the_limit(
    selection: Selection, hours: list[int]
) -> None:
    assert [each.taken.hour for each in selection.apply(BACKUPS)] == hours
    assert selection.is_all == (selection == Selection())


def test_newer_backups_that_latest_skipped_are_summarized_in_one_line() -> None:
    """The line omits backups that `latest` would not choose anyway.

    Those are the pre-restore backup and any backup later than `before`.
    """
    backups = [
        backup(6, proven=False),
        backup(5, proven=False, kind="pre-restore"),
        backup(4, proven=False),
        backup(3, proven=False),
        backup(2),
        backup(1, proven=False),
    ]
    (line,) = describe_skipped_newer(backups[4], backups)
    assert line.startswith(backups[0].key)
    assert line.endswith("so were 2 more")
    (line,) = describe_skipped_newer(backups[4], backups, before=backups[3].taken)
    assert line.startswith(f"{backups[3].key} is newer, but was skipped: it has no receipt")
