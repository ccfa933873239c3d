"""Calculates the slots of a schedule from its cron expression, time zone and jitter.

A slot is the nominal instant of the schedule, and what names are made of. Jitter only delays the start. Each
slot is open from its start until the next slot's start, or until its starting deadline if that is earlier. So
at most one slot is open at any time, and after a long interruption at most one is caught up.

Cron: minute, hour, day of month, month, day of week, with the rules of Debian's cron (names, ranges, lists,
steps, L, #). If both day fields are restricted, one match is enough, unless one of them begins with a star.
`?` in a day field is a star, and a leading `CRON_TZ=<zone>` or `TZ=<zone>` names the zone, as in Go's cron
library. `@every <duration>` is also supported, and counts from the epoch in UTC. When the clocks change:

- A slot at set times (neither minute nor hour begins with a star) happens once a day: in a skipped
  hour at the first instant after it, in a doubled hour at the first of the two.
- A slot that repeats (`*/30 * * * *`, `0 * * * *`) follows the clock on the wall: never in a skipped
  hour, and in both rounds of a doubled one, so that the real time between slots stays the same.
"""

from __future__ import annotations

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

_NAMED = {
    "@yearly": "0 0 1 1 *",
    "@annually": "0 0 1 1 *",
    "@monthly": "0 0 1 * *",
    "@weekly": "0 0 * * 0",
    "@daily": "0 0 * * *",
    "@midnight": "0 0 * * *",
    "@hourly": "0 * * * *",
}
_EVERY = "@every "
_EXPECTED_CRON = (
    'expected five fields (minute hour day-of-month month day-of-week, such as "0 2 * * *"), '
    '@hourly, @daily, @weekly, @monthly, @yearly, or "@every 5m"'
)
_EXPECTED_ZONE = 'expected an IANA time zone name, such as "UTC" or "Europe/Berlin"'
# A zone's name must mean the same on every machine.
_ZONES_OF_THE_MACHINE = {"local", "localtime", "posixrules"}
_EPOCH = datetime(1970, 1, 1, tzinfo=UTC)
# A fixed day, to find out whether a schedule ever fires.
_FIRST_DAY = datetime(2000, 1, 1)  # noqa: DTZ001  (wall-clock time of no zone)
# The largest clock change of any time zone (Antarctica/Troll: two hours).
_LARGEST_SHIFT = timedelta(hours=3)
_SECOND = timedelta(seconds=1)
_LONGEST_EXPRESSION = 256
#: The number of cached schedules, and of cached gaps between slots for each.
_SCHEDULES = 16_384
_GAPS = 3
_EXPECTED_ONE_DAY = "expected * in one day field if the other has a step like */10: schedulers differ on this"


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
    @lru_cache(maxsize=128)  # one decision asks for the same schedule several times
    def parse(
        cls, expression: str, time_zone: str = "UTC", jitter_seconds: int = 0, identity: str = ""
    ) -> Schedule:
        """Parse an expression and its time zone.

        Raises:
            ConfigurationError: `why` says what is expected. Six fields, a date that never comes
                and an unknown zone are errors here, not when the slot fails to come.
        """
        doing = f"read the schedule {expression[:_LONGEST_EXPRESSION]!r}"
        if len(expression) > _LONGEST_EXPRESSION:
            raise ConfigurationError(doing, f"expected at most {_LONGEST_EXPRESSION} characters")
        if jitter_seconds < 0:
            raise ConfigurationError(doing, "expected a jitter of 0 seconds or more")
        text, zone = _split_zone(expression.strip(), time_zone, doing)
        check_time_zone(zone)
        cron, every = ("", _every(text, doing)) if text.startswith(_EVERY) else (_cron(text, doing), 0)
        return cls(
            cron=cron, every_seconds=every, time_zone=zone, jitter_seconds=jitter_seconds, identity=identity
        )

    def next_after(self, moment: datetime) -> datetime:
        """The next slot strictly after the moment, in UTC."""
        moment = _in_utc(moment)
        if self.every_seconds:
            step = timedelta(seconds=self.every_seconds)
            return _EPOCH + ((moment - _EPOCH) // step + 1) * step
        gaps = _known_gaps(self.cron, self.time_zone)
        for after, slot in tuple(gaps):
            if after <= moment < slot:
                return slot
        found = self.find_next(moment)
        gaps.appendleft((moment, found))
        return found

    def find_next(self, moment: datetime) -> datetime:
        """The next slot of a cron expression after the moment (UTC), without the cache."""
        minute, hour, *_ = self.cron.split()
        at_set_times = not minute.startswith("*") and not hour.startswith("*")
        search = _next_at_set_times if at_set_times else _next_repeated
        found = search(self.cron, _zone(self.time_zone), moment)
        if found is None:
            raise ConfigurationError(f"find the next slot of {self.cron!r}", "no slot occurs within 50 years")
        return found

    def latest_between(self, after: datetime, until: datetime) -> datetime | None:
        """The newest slot in (after, until], in UTC. None if there is none.

        It takes some dozens of steps, however many slots lie between.
        """
        after, until = _in_utc(after), _in_utc(until)
        if self.next_after(after) > until:
            return None
        # Search backwards in growing steps, then by bisection.
        window = timedelta(minutes=1)
        low = max(after, until - window)
        while self.next_after(low) > until:
            window *= 4
            low = max(after, until - window)
        latest, high = self.next_after(low), until
        while self.next_after(latest) <= until:
            middle = latest + (high - latest) / 2
            found = self.next_after(middle)
            latest, high = (found, high) if found <= until else (latest, middle)
        return latest

    def count_between(self, after: datetime, until: datetime, limit: int) -> int:
        """The number of slots in (after, until], at most `limit`."""
        count, slot = 0, self.next_after(after)
        while slot <= until and count < limit:
            count, slot = count + 1, self.next_after(slot)
        return count

    def starts_at(self, slot: datetime) -> datetime:
        """When the slot starts: its instant and a jitter, the same for the same identity and slot.

        The jitter is at most `jitter_seconds`, and always ends before the next slot: a jitter
        longer than the interval is drawn from the interval, so that slots never change places.
        """
        slot = _in_utc(slot)
        if not self.jitter_seconds:
            return slot
        room = int((self.next_after(slot) - slot - _SECOND).total_seconds())
        digest = sha256(f"{self.identity}\n{slot.isoformat()}".encode()).digest()
        seconds = int.from_bytes(digest[:8]) % (min(self.jitter_seconds, room) + 1)
        return slot + timedelta(seconds=seconds)

    def newest_started(self, since: datetime, now: datetime) -> datetime | None:
        """The newest slot after `since` that has started. None if there is none.

        It is the one slot that a run may be for, as long as `deadline_of` it has not come. `since` is the
        newest handled slot, or the creation of the schedule.
        """
        slot = self.latest_between(since, now)
        if slot is not None and self.starts_at(slot) > now:
            # Jitter ends before the next slot, so the previous slot has started.
            return self.latest_between(since, slot - _SECOND)
        return slot

    def deadline_of(self, slot: datetime, starting_deadline: timedelta | None = None) -> datetime:
        """The end of the slot: the start of the next one, or `starting_deadline` after its own start."""
        latest = self.starts_at(self.next_after(slot))
        return latest if starting_deadline is None else min(latest, self.starts_at(slot) + starting_deadline)

    def next_start(self, now: datetime) -> datetime:
        """The start of the next slot after now: the time of the next wake-up."""
        now = _in_utc(now)
        # At most one slot has passed and not started, since jitter ends before the next slot.
        passed = self.latest_between(now - timedelta(seconds=self.jitter_seconds), now)
        if passed is not None and (start := self.starts_at(passed)) > now:
            return start
        return self.starts_at(self.next_after(now))

    def next_starts(self, now: datetime, count: int) -> tuple[datetime, ...]:
        """The starts of the next slots."""
        starts: list[datetime] = []
        while len(starts) < count:
            now = self.next_start(now)
            starts.append(now)
        return tuple(starts)


def check_time_zone(name: str) -> None:
    """Check that the IANA database has this time zone.

    Raises:
        ConfigurationError: `why` says what is expected.
    """
    _zone(name)


def _zone(name: str) -> tzinfo:
    doing = f"read the time zone {name[:100]!r}"
    if name == "UTC":
        return UTC
    if name.lower() in _ZONES_OF_THE_MACHINE:
        raise ConfigurationError(doing, _EXPECTED_ZONE)
    try:
        return ZoneInfo(name)
    except (KeyError, ValueError, OSError) as error:
        raise ConfigurationError(doing, _EXPECTED_ZONE) from error


def _split_zone(text: str, time_zone: str, doing: str) -> tuple[str, str]:
    if not text.startswith(("TZ=", "CRON_TZ=")):
        return text, time_zone
    prefix, _, rest = text.partition(" ")
    zone = prefix.partition("=")[2]
    if time_zone not in {"UTC", zone}:
        raise ConfigurationError(doing, f"expected one time zone, but {time_zone!r} is also set")
    return rest.strip(), zone


def _every(text: str, doing: str) -> int:
    interval = parse_duration(text.removeprefix(_EVERY).strip())
    if interval < _SECOND or interval % _SECOND:
        raise ConfigurationError(doing, "expected whole seconds, 1 s or more, after @every")
    return interval // _SECOND


@lru_cache(maxsize=1024)
def _cron(text: str, doing: str) -> str:
    """Validate and normalise the five fields. The result is cached."""
    fields = _NAMED.get(text.lower(), text).split()
    if len(fields) != 5:
        raise ConfigurationError(doing, _EXPECTED_CRON)
    for day in (2, 4):
        fields[day] = "*" if fields[day] == "?" else fields[day]
    if any(fields[a].startswith("*/") and fields[b] != "*" for a, b in ((2, 4), (4, 2))):
        # cron takes days that fit both fields, Kubernetes those that fit one of them.
        raise ConfigurationError(doing, _EXPECTED_ONE_DAY)
    cron = " ".join(fields)
    try:
        comes = next(CronSim(cron, _FIRST_DAY), None)
    except CronSimError as error:
        raise ConfigurationError(doing, f"{error}: {_EXPECTED_CRON}") from error
    if comes is None:
        raise ConfigurationError(doing, "expected a date that exists: this one never occurs")
    return cron


@lru_cache(maxsize=_SCHEDULES)
def _known_gaps(cron: str, time_zone: str) -> deque[tuple[datetime, datetime]]:  # noqa: ARG001 - the key of the cache
    """A cache of gaps: moments, each with the next slot after it, newest first.

    Each decision needs about a dozen of them around the present time, and a search is slow.
    """
    return deque(maxlen=_GAPS)


def _next_at_set_times(cron: str, zone: tzinfo, moment: datetime) -> datetime | None:
    for wall in CronSim(cron, _wall(moment, zone)):
        shown, instants = wall, _instants(wall, zone)
        while not instants:  # in a skipped hour: the first instant after it
            shown += timedelta(minutes=1)
            instants = _instants(shown, zone)
        if instants[0] > moment:
            return instants[0]
    return None


def _next_repeated(cron: str, zone: tzinfo, moment: datetime) -> datetime | None:
    best: datetime | None = None
    # When the clocks are set back, wall-clock times are repeated.
    near = (moment - _LARGEST_SHIFT, moment, moment + _LARGEST_SHIFT)
    steady = len({near_by.astimezone(zone).utcoffset() for near_by in near}) == 1
    start = _wall(moment, zone) - (timedelta() if steady else _LARGEST_SHIFT)
    for wall in CronSim(cron, start):
        instants = _instants(wall, zone)
        later = [instant for instant in instants if instant > moment]
        best = min(later if best is None else [best, *later], default=None)
        # First rounds come in order: nothing after this one is earlier.
        if best is not None and instants and instants[0] >= best:
            return best
    return best


def _wall(moment: datetime, zone: tzinfo) -> datetime:
    return moment.astimezone(zone).replace(tzinfo=None, fold=0)


def _instants(wall: datetime, zone: tzinfo) -> list[datetime]:
    """The instants at which the wall clock shows this time: one, two (set back), or none (set forward)."""
    both = (wall.replace(tzinfo=zone, fold=fold).astimezone(UTC) for fold in (0, 1))
    return sorted({instant for instant in both if _wall(instant, zone) == wall})


def _in_utc(moment: datetime) -> datetime:
    if moment.tzinfo is None:
        raise InternalError("calculate a slot", "the time has no time zone")
    return moment.astimezone(UTC)
