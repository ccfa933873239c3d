"""Calculates the slots of a schedule from its cron expression, time zone and jitter.

A slot is a nominal instant of the schedule, from which names are derived. Jitter only delays the start. Each
slot is open from its start until the next slot's start, or until its starting deadline if that is earlier. So
at most one slot is open at any time, and after a long interruption at most one is caught up.

Cron: minute, hour, day of month, month, day of week, with the rules of Debian's cron (names, ranges, lists,
steps, L, #). If both day fields are restricted, one match is enough, unless one of them begins with a star.
`?` in a day field is a star, and a leading `CRON_TZ=<zone>` or `TZ=<zone>` names the zone, as in Go's cron
library. `@every <duration>` is also supported, and counts from the epoch in UTC. When the clocks change:

- A fixed-time slot (neither minute nor hour begins with a star) occurs once a day. In a skipped hour it
  moves to the first instant after the gap; in a repeated hour it uses the first occurrence.
- A wildcard slot (`*/30 * * * *`, `0 * * * *`) follows the wall clock: never in a skipped hour, and in
  both occurrences of a repeated one, so that the real time between slots stays the same.
"""

from collections import deque
from datetime import UTC, datetime, timedelta, tzinfo
from functools import lru_cache
from hashlib import sha256
from zoneinfo import ZoneInfo

from cronsim import CronSim, CronSimError

from bao_backup.core.errors.base import InternalError
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.schedule.duration import parse_duration
from bao_backup.core.values import Value

_MACROS = {
    "@yearly": "0 0 1 1 *",
    "@annually": "0 0 1 1 *",
    "@monthly": "0 0 1 * *",
    "@weekly": "0 0 * * 0",
    "@daily": "0 0 * * *",
    "@midnight": "0 0 * * *",
    "@hourly": "0 * * * *",
}
_EVERY_PREFIX = "@every "
_EXPECTED_CRON = (
    'expected five fields (minute hour day-of-month month day-of-week, such as "0 2 * * *"), '
    '@hourly, @daily, @weekly, @monthly, @yearly, or "@every 5m"'
)
_EXPECTED_ZONE = 'expected an IANA time zone name, such as "UTC" or "Europe/Berlin"'
# A zone's name must mean the same on every machine.
_MACHINE_DEPENDENT_ZONES = {"local", "localtime", "posixrules"}
_EPOCH = datetime(1970, 1, 1, tzinfo=UTC)
# A fixed day, to find out whether a schedule ever fires.
_REFERENCE_DATE = datetime(2000, 1, 1)  # noqa: DTZ001  (wall-clock time of no zone)
# An upper bound on the clock change of any time zone (the largest is Antarctica/Troll's: two hours).
_MAX_CLOCK_SHIFT = timedelta(hours=3)
_SECOND = timedelta(seconds=1)
_MAX_EXPRESSION_LENGTH = 256
#: The number of cached schedules, and of cached gaps between slots for each.
_MAX_CACHED_SCHEDULES = 16_384
_MAX_CACHED_GAPS = 3
_EXPECTED_ONE_DAY = "expected * in one day field if the other has a step like */10: schedulers differ on this"

#: Enough to span the weekends of an hourly schedule for working days.
_AVERAGED_INTERVALS = 120


class Schedule(Value, frozen=True, kw_only=True):
    """A valid schedule. Create it with `parse`."""

    #: The five cron fields. Empty with `every_seconds`.
    cron: str
    every_seconds: int = 0
    time_zone: str = "UTC"
    #: The maximum delay of a slot's start.
    jitter_seconds: int = 0
    #: The cluster. Together with the slot, it determines the jitter.
    identity: str = ""

    @classmethod
    @lru_cache(maxsize=128)  # one reconciliation parses the same schedule several times
    def parse(
        cls, expression: str, time_zone: str = "UTC", jitter_seconds: int = 0, identity: str = ""
    ) -> Schedule:
        """Parse an expression and its time zone.

        Raises:
            ConfigurationError: `why` says what is expected. Six fields, a date that never occurs
                and an unknown zone are rejected here, rather than when a slot is calculated.
        """
        doing = f"read the schedule {expression[:_MAX_EXPRESSION_LENGTH]!r}"
        if len(expression) > _MAX_EXPRESSION_LENGTH:
            raise ConfigurationError(doing, f"expected at most {_MAX_EXPRESSION_LENGTH} characters")
        if jitter_seconds < 0:
            raise ConfigurationError(doing, "expected a jitter of 0 seconds or more")
        text, zone = _split_zone(expression.strip(), time_zone, doing)
        check_time_zone(zone)
        if text.startswith(_EVERY_PREFIX):
            cron = ""
            every_seconds = _parse_interval_seconds(text, doing)
        else:
            cron = _parse_cron(text, doing)
            every_seconds = 0
        return cls(
            cron=cron,
            every_seconds=every_seconds,
            time_zone=zone,
            jitter_seconds=jitter_seconds,
            identity=identity,
        )

    def next_after(self, moment: datetime) -> datetime:
        """Return the next slot strictly after `moment`, in UTC."""
        moment = _to_utc(moment)
        if self.every_seconds:
            step = timedelta(seconds=self.every_seconds)
            return _EPOCH + ((moment - _EPOCH) // step + 1) * step
        gaps = _cached_gaps(self.cron, self.time_zone)
        for gap_start, gap_end in tuple(gaps):
            if gap_start <= moment < gap_end:
                return gap_end
        next_slot = self.find_next(moment)
        gaps.appendleft((moment, next_slot))
        return next_slot

    def find_next(self, moment: datetime) -> datetime:
        """Return the next cron slot after `moment` (UTC), bypassing the cache."""
        minute, hour, *_ = self.cron.split()
        is_fixed_time = not minute.startswith("*") and not hour.startswith("*")
        search = _next_fixed_time_slot if is_fixed_time else _next_wildcard_slot
        slot = search(self.cron, _load_zone(self.time_zone), moment)
        if slot is None:
            raise ConfigurationError(f"find the next slot of {self.cron!r}", "no slot occurs within 50 years")
        return slot

    def latest_between(self, after: datetime, until: datetime) -> datetime | None:
        """Return the newest slot in (after, until], in UTC, or None.

        The search takes a few dozen steps, however many slots the interval has.
        """
        after = _to_utc(after)
        until = _to_utc(until)
        if self.next_after(after) > until:
            return None
        # Search backwards in growing steps, then by bisection.
        window = timedelta(minutes=1)
        low = max(after, until - window)
        while self.next_after(low) > until:
            window *= 4
            low = max(after, until - window)
        latest = self.next_after(low)
        high = until
        while self.next_after(latest) <= until:
            middle = latest + (high - latest) / 2
            candidate = self.next_after(middle)
            if candidate <= until:
                latest = candidate
            else:
                high = middle
        return latest

    def count_between(self, after: datetime, until: datetime, limit: int) -> int:
        """Count the slots in (after, until], up to `limit`."""
        count = 0
        slot = self.next_after(after)
        while slot <= until and count < limit:
            count += 1
            slot = self.next_after(slot)
        return count

    def starts_at(self, slot: datetime) -> datetime:
        """Return the slot's start time: the slot plus a jitter from the hash of `identity` and the slot.

        The jitter is at most `jitter_seconds`, and always ends before the next slot, so that slots never
        change order.
        """
        slot = _to_utc(slot)
        if not self.jitter_seconds:
            return slot
        max_delay = int((self.next_after(slot) - slot - _SECOND).total_seconds())
        digest = sha256(f"{self.identity}\n{slot.isoformat()}".encode()).digest()
        seconds = int.from_bytes(digest[:8]) % (min(self.jitter_seconds, max_delay) + 1)
        return slot + timedelta(seconds=seconds)

    def newest_started(self, since: datetime, now: datetime) -> datetime | None:
        """Return the newest slot after `since` that has started, or None.

        This is the only slot for which a run may start, until its `slot_deadline`. `since` is the newest
        handled slot, or the creation of the schedule.
        """
        slot = self.latest_between(since, now)
        if slot is not None and self.starts_at(slot) > now:
            # Jitter ends before the next slot, so the previous slot has started.
            return self.latest_between(since, slot - _SECOND)
        return slot

    def slot_deadline(self, slot: datetime, starting_deadline: timedelta | None = None) -> datetime:
        """Return the time after which a run can no longer start for this slot.

        That is the start of the next slot, or `starting_deadline` after this slot's start if that is earlier.
        """
        next_start = self.starts_at(self.next_after(slot))
        return (
            next_start
            if starting_deadline is None
            else min(next_start, self.starts_at(slot) + starting_deadline)
        )

    def next_start(self, now: datetime) -> datetime:
        """Return the first start time after `now`, including jitter."""
        now = _to_utc(now)
        # At most one slot has passed and not started, since jitter ends before the next slot.
        recent_slot = self.latest_between(now - timedelta(seconds=self.jitter_seconds), now)
        if recent_slot is not None and (start := self.starts_at(recent_slot)) > now:
            return start
        return self.starts_at(self.next_after(now))

    def next_starts(self, now: datetime, count: int) -> tuple[datetime, ...]:
        """Return the next `count` start times."""
        starts: list[datetime] = []
        while len(starts) < count:
            now = self.next_start(now)
            starts.append(now)
        return tuple(starts)

    def average_interval(self, now: datetime) -> timedelta:
        """Return the average time between the next slots."""
        starts = self.next_starts(now, _AVERAGED_INTERVALS + 1)
        return (starts[-1] - starts[0]) / _AVERAGED_INTERVALS


def check_time_zone(name: str) -> None:
    """Check that the IANA database has this time zone.

    Raises:
        ConfigurationError: `why` says what is expected.
    """
    _load_zone(name)


def _load_zone(name: str) -> tzinfo:
    doing = f"read the time zone {name[:100]!r}"
    if name == "UTC":
        return UTC
    if name.lower() in _MACHINE_DEPENDENT_ZONES:
        raise ConfigurationError(doing, _EXPECTED_ZONE)
    try:
        return ZoneInfo(name)
    except (KeyError, ValueError, OSError) as error:
        raise ConfigurationError(doing, _EXPECTED_ZONE) from error


def _split_zone(text: str, time_zone: str, doing: str) -> tuple[str, str]:
    """Strip a leading `TZ=` or `CRON_TZ=`. Returns the remaining expression and the effective zone."""
    if not text.startswith(("TZ=", "CRON_TZ=")):
        return text, time_zone
    prefix, _, rest = text.partition(" ")
    zone = prefix.partition("=")[2]
    if time_zone not in {"UTC", zone}:
        raise ConfigurationError(doing, f"expected one time zone, but {time_zone!r} is also set")
    return rest.strip(), zone


def _parse_interval_seconds(text: str, doing: str) -> int:
    interval = parse_duration(text.removeprefix(_EVERY_PREFIX).strip())
    if interval < _SECOND or interval % _SECOND:
        raise ConfigurationError(doing, "expected whole seconds, 1 s or more, after @every")
    return interval // _SECOND


@lru_cache(maxsize=1024)
def _parse_cron(text: str, doing: str) -> str:
    """Validate and normalise the five fields. The result is cached."""
    fields = _MACROS.get(text.lower(), text).split()
    if len(fields) != 5:
        raise ConfigurationError(doing, _EXPECTED_CRON)
    for index in (2, 4):
        if fields[index] == "?":
            fields[index] = "*"
    day_fields = (fields[2], fields[4])  # day of month, day of week
    if "*" not in day_fields and any(field.startswith("*/") for field in day_fields):
        # cron requires both fields to match, Kubernetes only one of them.
        raise ConfigurationError(doing, _EXPECTED_ONE_DAY)
    cron = " ".join(fields)
    try:
        first_slot = next(CronSim(cron, _REFERENCE_DATE), None)
    except CronSimError as error:
        raise ConfigurationError(doing, f"{error}: {_EXPECTED_CRON}") from error
    if first_slot is None:
        raise ConfigurationError(doing, "expected a date that exists: this one never occurs")
    return cron


@lru_cache(maxsize=_MAX_CACHED_SCHEDULES)
def _cached_gaps(cron: str, time_zone: str) -> deque[tuple[datetime, datetime]]:  # noqa: ARG001 - the key of the cache
    """Return a schedule's cache of (moment, next slot) pairs, most recently added first.

    Each reconciliation makes about a dozen lookups around the current time, and a search is slow.
    """
    return deque(maxlen=_MAX_CACHED_GAPS)


def _next_fixed_time_slot(cron: str, zone: tzinfo, moment: datetime) -> datetime | None:
    """Return the next slot after `moment` of an expression with a fixed hour and minute.

    When the clocks change, a slot in a skipped hour moves to the end of that hour, and a slot in a repeated
    hour occurs only the first time.
    """
    for wall_time in CronSim(cron, _to_wall_time(moment, zone)):
        shifted = wall_time
        instants = _to_instants(wall_time, zone)
        while not instants:  # in a skipped hour: use the first instant after it
            shifted += timedelta(minutes=1)
            instants = _to_instants(shifted, zone)
        if instants[0] > moment:
            return instants[0]
    return None


def _next_wildcard_slot(cron: str, zone: tzinfo, moment: datetime) -> datetime | None:
    """Return the next slot after `moment` of an expression with a wildcard hour or minute.

    When the clocks change, a slot in a skipped hour is dropped, and a slot in a repeated hour occurs twice.
    """
    earliest: datetime | None = None
    # When the clocks are set back, wall-clock times are repeated.
    samples = (moment - _MAX_CLOCK_SHIFT, moment, moment + _MAX_CLOCK_SHIFT)
    is_offset_constant = len({sample.astimezone(zone).utcoffset() for sample in samples}) == 1
    start = _to_wall_time(moment, zone) - (timedelta() if is_offset_constant else _MAX_CLOCK_SHIFT)
    for wall_time in CronSim(cron, start):
        instants = _to_instants(wall_time, zone)
        for instant in instants:
            if instant > moment and (earliest is None or instant < earliest):
                earliest = instant
        # First occurrences are in order, so no later wall time can give an earlier instant.
        if earliest is not None and instants and instants[0] >= earliest:
            return earliest
    return earliest


def _to_wall_time(moment: datetime, zone: tzinfo) -> datetime:
    return moment.astimezone(zone).replace(tzinfo=None, fold=0)


def _to_instants(wall_time: datetime, zone: tzinfo) -> list[datetime]:
    """Return the UTC instants of a wall-clock time: one, two in a repeated hour, none in a skipped one."""
    candidates = (wall_time.replace(tzinfo=zone, fold=fold).astimezone(UTC) for fold in (0, 1))
    return sorted({instant for instant in candidates if _to_wall_time(instant, zone) == wall_time})


def _to_utc(moment: datetime) -> datetime:
    if moment.tzinfo is None:
        raise InternalError("calculate a slot", "the time has no time zone")
    return moment.astimezone(UTC)
