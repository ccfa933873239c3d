"""Properties of slots for any time zone, jitter and downtime, partly checked against brute force."""

from datetime import UTC, datetime, timedelta
from functools import cache
from zoneinfo import ZoneInfo

from hypothesis import assume, given, settings
from hypothesis import strategies as st

from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.schedule.cron import Schedule

EPOCH = datetime(2020, 1, 1, tzinfo=UTC)
MINUTE = timedelta(minutes=1)
HOUR = timedelta(hours=1)
DAY = timedelta(days=1)

ZONES = [
    "UTC",
    "Europe/Berlin",
    "America/New_York",
    "Australia/Lord_Howe",
    "Asia/Kolkata",
    "America/Santiago",
    "Antarctica/Troll",
]
minutes = st.sampled_from(["*", "*/7", "*/30", "0", "17", "0,30", "10-20/5", "59"])
hours = st.sampled_from(["*", "*/6", "2", "1,2,3", "0-4", "23"])
days = st.sampled_from(["*", "*", "*", "1", "2-30/2", "25-31"])
months = st.sampled_from(["*", "*", "*", "3,10", "4"])
weekdays = st.sampled_from(["*", "*", "0", "1-5"])
crons = st.tuples(minutes, hours, days, months, weekdays).map(" ".join)
moments = st.integers(0, 20 * 365 * 86400 * 1000).map(lambda each: EPOCH + timedelta(milliseconds=each))
# Moments near daylight saving changes, which fall in March, early April, October and early November.
edges = st.builds(
    lambda year, day, minute: datetime(year, day[0], day[1], tzinfo=UTC) + minute * MINUTE,
    st.integers(2020, 2036),
    st.sampled_from([(3, 7), (3, 25), (4, 1), (10, 1), (10, 24), (11, 1)]),
    st.integers(0, 8 * 1440),
)
schedules = st.builds(
    Schedule.parse,
    crons,
    st.sampled_from(ZONES),
    st.sampled_from([0, 0, 30, 900, 86_400]),
    st.text(max_size=5),
)


@given(schedules, moments | edges)
def test_the_next_slot_is_strictly_later_and_none_is_skipped(schedule: Schedule, moment: datetime) -> None:
    slot = schedule.next_after(moment)
    assert slot > moment
    assert schedule.find_next(slot - timedelta(microseconds=1)) == slot
    assert schedule.find_next(moment + (slot - moment) / 2) == slot


@given(schedules, st.lists(moments | edges, min_size=1, max_size=3), st.data())
def test_cached_next_slots_equal_an_uncached_search_in_any_order_of_calls(
    schedule: Schedule, anchors: list[datetime], data: st.DataObject
) -> None:
    for _ in range(8):
        near = data.draw(st.sampled_from(anchors)) + timedelta(minutes=data.draw(st.integers(-3000, 3000)))
        slot = schedule.next_after(near)
        assert slot == schedule.find_next(near)
        assert schedule.next_after(slot) == schedule.find_next(slot)


def slots(schedule: Schedule, after: datetime, until: datetime) -> list[datetime]:
    """Return all slots in (after, until]."""
    found = []
    while (after := schedule.next_after(after)) <= until:
        found.append(after)
    return found


def in_zone(moment: datetime, zone: str) -> datetime:
    """Return the moment as a naive local time in the zone."""
    return moment.astimezone(ZoneInfo(zone)).replace(tzinfo=None, fold=0)


@cache
def values(field: str, least: int, most: int) -> frozenset[int]:
    """Return the values of a cron field, parsed independently of the product."""
    found: set[int] = set()
    for part in field.split(","):
        span, _, step = part.partition("/")
        first, _, last = (f"{least}-{most}" if span == "*" else span).partition("-")
        found |= set(range(int(first), int(last or first) + 1, int(step or 1)))
    return frozenset(found)


def fires(cron: str, moment: datetime) -> bool:
    """Return whether the cron expression matches this minute."""
    minute, hour, day, month, weekday = cron.split()
    day_matches = moment.day in values(day, 1, 31), moment.isoweekday() % 7 in values(weekday, 0, 6)
    either = not day.startswith("*") and not weekday.startswith("*")
    return (
        moment.minute in values(minute, 0, 59)
        and moment.hour in values(hour, 0, 23)
        and moment.month in values(month, 1, 12)
        and (any(day_matches) if either else all(day_matches))
    )


@given(crons, moments)
@settings(max_examples=50)
def test_a_days_slots_in_utc_equal_a_minute_by_minute_brute_force_search(cron: str, moment: datetime) -> None:
    start = moment.replace(second=0, microsecond=0)
    stepped = [start + number * MINUTE for number in range(1, 1441)]
    wanted = [minute for minute in stepped if fires(cron, minute)]
    assert slots(Schedule.parse(cron), start, stepped[-1]) == wanted


@given(schedules, edges)
@settings(max_examples=50)
def test_wildcard_slots_are_the_matching_wall_clock_minutes_around_a_clock_change(
    schedule: Schedule, moment: datetime
) -> None:
    """A minute that the clock shows twice gives two slots, and a skipped minute gives none."""
    minute, hour, *_ = schedule.cron.split()
    assume(minute.startswith("*") or hour.startswith("*"))
    start = moment.replace(second=0)
    shown = [start + number * MINUTE for number in range(1, 481)]
    wanted = [each for each in shown if fires(schedule.cron, in_zone(each, schedule.time_zone))]
    assert slots(schedule, start, shown[-1]) == wanted


@given(schedules, edges)
@settings(max_examples=50)
def test_a_fixed_time_slot_is_due_when_the_wall_clock_first_reaches_or_passes_it(
    schedule: Schedule, moment: datetime
) -> None:
    """The reference is a brute-force search around clock changes, which repeat or skip minutes."""
    minute, hour, *_ = schedule.cron.split()
    assume(not minute.startswith("*") and not hour.startswith("*"))
    # Start some hours earlier, to know which times the clock has already shown.
    start = moment - 4 * HOUR
    seen = in_zone(start, schedule.time_zone)
    wanted = []
    for number in range(1, 960):
        step = start + number * MINUTE
        shown = in_zone(step, schedule.time_zone)
        reached = [seen + each * MINUTE for each in range(1, (shown - seen) // MINUTE + 1)]
        if step > moment and any(fires(schedule.cron, each) for each in reached):
            wanted.append(step)
        seen = max(seen, shown)
    assert slots(schedule, moment, start + 959 * MINUTE) == wanted


@given(schedules, moments | edges, st.integers(0, 400 * 86400))
def test_latest_between_returns_a_spans_last_slot_or_none_if_the_span_has_no_slot(
    schedule: Schedule, until: datetime, seconds: int
) -> None:
    after = until - timedelta(seconds=seconds)
    latest = schedule.latest_between(after, until)
    if latest is None:
        assert schedule.next_after(after) > until
    else:
        assert after < latest <= until < schedule.next_after(latest)


@given(schedules, moments | edges)
def test_jitter_is_bounded_deterministic_and_never_reaches_the_next_slot(
    schedule: Schedule, moment: datetime
) -> None:
    """Jitter must not reorder slots."""
    slot = schedule.next_after(moment)
    start = schedule.starts_at(slot)
    assert slot <= start <= slot + timedelta(seconds=schedule.jitter_seconds)
    assert start < schedule.next_after(slot)
    assert start == schedule.starts_at(slot)


@given(schedules, moments | edges, st.integers(1, 10 * 86400))
def test_newest_started_returns_the_last_unhandled_slot_whose_start_has_passed(
    schedule: Schedule, now: datetime, seconds: int
) -> None:
    since = now - timedelta(seconds=seconds)
    slot = schedule.newest_started(since, now)
    if slot is None:
        assert schedule.starts_at(schedule.next_after(since)) > now
        return
    assert since < slot
    assert schedule.starts_at(slot) <= now
    assert schedule.starts_at(schedule.next_after(slot)) > now
    assert schedule.newest_started(slot, now) is None


@given(schedules, moments | edges)
def test_next_start_is_the_first_moment_at_which_another_slot_starts(
    schedule: Schedule, now: datetime
) -> None:
    wake = schedule.next_start(now)
    before = now - 2 * DAY
    assert wake > now
    started = schedule.newest_started(before, wake)
    assert started is not None
    assert schedule.starts_at(started) == wake
    just_before = wake - timedelta(microseconds=1)
    assert schedule.newest_started(before, just_before) == schedule.newest_started(before, now)


@given(schedules, moments, st.none() | st.integers(1, 86400))
def test_a_slot_is_given_up_at_its_deadline_or_when_the_next_slot_starts(
    schedule: Schedule, moment: datetime, seconds: int | None
) -> None:
    """Without a deadline, one slot is always open. Even a long deadline never keeps two slots open."""
    slot = schedule.next_after(moment)
    next_start = schedule.starts_at(schedule.next_after(slot))
    given_up = schedule.slot_deadline(slot, None if seconds is None else timedelta(seconds=seconds))
    assert schedule.starts_at(slot) < given_up <= next_start
    if seconds is None:
        assert given_up == next_start
    elif given_up < next_start:
        assert given_up == schedule.starts_at(slot) + timedelta(seconds=seconds)


@given(
    st.text(max_size=30) | crons.map(lambda text: text + "L"), st.sampled_from(ZONES) | st.text(max_size=10)
)
def test_any_cron_expression_and_zone_give_a_schedule_or_a_configuration_error(
    expression: str, zone: str
) -> None:
    """Valid zones are mixed in because the zone is checked first, before an expression reaches the parser."""
    try:
        schedule = Schedule.parse(expression, zone)
    except ConfigurationError:
        return
    assert schedule.next_after(EPOCH) > EPOCH
