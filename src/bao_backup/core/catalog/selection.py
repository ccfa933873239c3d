"""Selects backups from a catalog by time, class, state and count, and parses the times that users give."""

import re
from collections.abc import Iterable, Iterator
from datetime import UTC, datetime, time, timedelta
from itertools import chain, groupby, islice

from bao_backup.core.catalog.backups import StoredBackup
from bao_backup.core.catalog.names import EXPLICIT_ONLY_KINDS, validate_kind
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.schedule.duration import parse_duration
from bao_backup.core.values import Value

#: The name of the class that has no prefix in keys.
ORDINARY_CLASS = "ordinary"
#: Stands for every class in a filter.
ALL_CLASSES = "all"
EXPECTED_TIME = (
    'expected a time as "2026-11-22T02:00:00Z", a date as "2026-11-22" (in UTC), '
    'or how long ago as "36h" or "3d"'
)

EXPECTED_FUTURE = EXPECTED_TIME.replace("how long ago", "how long from now")

# RFC 3339. A space instead of the T is also allowed, since `list` prints it.
_RFC3339_PATTERN = re.compile(
    r"\d{4}-\d{2}-\d{2}[Tt ]\d{2}:\d{2}:\d{2}(?:\.\d{1,9})?(?:[Zz]|[+-]\d{2}:\d{2})", re.ASCII
)
#: The timestamp in a backup's key. Valid in both Python and RE2.
KEY_TIME_PATTERN = r"^([0-9]{4}-[0-9]{2}-[0-9]{2}T[0-9]{2})-([0-9]{2})-([0-9]{2})Z$"
_TIME_HINT = "write the time in one of these forms"
_DATE_PATTERN = re.compile(r"\d{4}-\d{2}-\d{2}", re.ASCII)
# An age as tables print it: "2d 3h ago".
_AGE_PATTERN = re.compile(r"[0-9.]+[a-z]+(?: [0-9]+[a-z]+)?(?: ago)?")
_MAX_QUOTED_CHARS = 100


def key_time_to_rfc3339(text: str) -> str:
    """Convert the timestamp of a backup's key to RFC 3339. Any other text is returned unchanged."""
    return re.sub(KEY_TIME_PATTERN, r"\1:\2:\3Z", text)


def parse_instant(text: str) -> datetime | None:
    """Parse a time in RFC 3339, as tables print it, or as in a key. Returns None for any other text."""
    text = key_time_to_rfc3339(text.upper().replace(" UTC", "Z"))
    try:
        return datetime.fromisoformat(text).astimezone(UTC) if _RFC3339_PATTERN.fullmatch(text) else None
    except ValueError, OverflowError:
        return None


def parse_moment(text: str, now: datetime, *, end_of_day: bool = False) -> datetime:
    """Parse a time: RFC 3339 or as in a key, a date in UTC, or a duration before `now`.

    A date means its first moment, or its last moment with `end_of_day`.

    Raises:
        ConfigurationError: `why` says what is expected.
    """
    if moment := parse_instant(text):
        return moment
    try:
        if _DATE_PATTERN.fullmatch(text):
            day = datetime.fromisoformat(text).date()
            return datetime.combine(day, time.max if end_of_day else time.min, UTC)
        duration_text = text.removesuffix(" ago").replace(" ", "") if _AGE_PATTERN.fullmatch(text) else text
        ago = parse_duration(duration_text)
        if ago >= timedelta():
            return now - ago
    except ValueError, OverflowError, ConfigurationError:
        pass
    raise ConfigurationError(f"read the time {text[:_MAX_QUOTED_CHARS]!r}", EXPECTED_TIME, hint=_TIME_HINT)


def parse_future_time(text: str, now: datetime) -> datetime:
    """Parse the end of a period: RFC 3339, a date in UTC (its end), or a duration from `now`.

    Raises:
        ConfigurationError: the text is not a time, or the time is not in the future.
    """
    doing = f"read the time {text[:_MAX_QUOTED_CHARS]!r}"
    try:
        end = now + parse_duration(text)
    except ConfigurationError, OverflowError:
        try:
            end = parse_moment(text, now, end_of_day=True).replace(microsecond=0)
        except ConfigurationError:
            raise ConfigurationError(doing, EXPECTED_FUTURE, hint=_TIME_HINT) from None
    if end <= now:
        raise ConfigurationError(
            doing, "expected a time in the future", hint="give a later time, or a duration such as 90d"
        )
    return end


def parse_class(text: str) -> str:
    """Parse a class name into the form that keys use: "" for "ordinary".

    Raises:
        ConfigurationError: it is not lower-case words joined by single dashes.
    """
    return "" if text == ORDINARY_CLASS else validate_kind(text)


#: How far the clock of a run may be ahead of the watchdog's.
CLOCK_TOLERANCE = timedelta(minutes=2)
#: The fault of a backup that is marked as damaged.
DAMAGED = "damaged"


class Selection(Value, frozen=True, kw_only=True):
    """A selection of a cluster's backups. The default selects all."""

    #: The earliest and the latest time.
    since: datetime | None = None
    until: datetime | None = None
    #: Only this class. "" means ordinary backups.
    kind: str | None = None
    #: Whether the user asked for every class, which `discard` does not assume.
    all_classes: bool = False
    #: Only backups with a receipt, or only those without one.
    proven: bool | None = None
    #: The maximum number for each cluster, the newest ones.
    limit: int | None = None

    @property
    def is_all(self) -> bool:
        """Whether everything is selected."""
        return self == Selection()

    def matches(self, backup: StoredBackup) -> bool:
        """Whether the backup's time, class and state match."""
        # Printed commands name one backup by giving its slot as both limits.
        moment = backup.taken if self.since == self.until == backup.taken else backup.real_time
        return (
            (self.since is None or moment >= self.since)
            and (self.until is None or moment <= self.until)
            and (self.kind is None or backup.kind == self.kind)
            and (self.proven is None or backup.proven == self.proven)
        )

    def apply(self, backups: Iterable[StoredBackup]) -> tuple[StoredBackup, ...]:
        """Return the selected backups of one cluster. `backups` must be sorted newest first."""
        return tuple(backup for backup in backups if self.matches(backup))[: self.limit]


def newest_good(backups: Iterable[StoredBackup]) -> tuple[StoredBackup, ...]:
    """Return a tuple with the newest good backup, or an empty tuple.

    `backups` must be sorted newest first.
    """
    return tuple(islice(good_backups(backups), 1))


def good_backups(backups: Iterable[StoredBackup], *, any_class: bool = False) -> Iterator[StoredBackup]:
    """Yield the good backups that "latest" may select, in the given order.

    Unless `any_class` is set, two classes are skipped: a `pre-restore` backup holds the data that a restore
    replaced, and a `break-glass` backup needs other unseal keys.
    """
    return (
        backup for backup in backups if backup.good and (any_class or backup.kind not in EXPLICIT_ONLY_KINDS)
    )


def find_slot_duplicates(backups: Iterable[StoredBackup]) -> tuple[StoredBackup, ...]:
    """Return two good backups from each of the two newest slots that have duplicates. Empty if none has.

    A cluster has one good backup per slot, so duplicates probably come from two clusters or two managers.
    `backups` must be sorted newest first.
    """
    good = (backup for backup in backups if backup.good)
    slots = groupby(good, lambda backup: (backup.taken, backup.kind))
    first_two_per_slot = (tuple(islice(slot_backups, 2)) for _, slot_backups in slots)
    duplicates = (pair for pair in first_two_per_slot if len(pair) > 1)
    return tuple(chain.from_iterable(islice(duplicates, 2)))


def describe_skipped_newer(
    chosen: StoredBackup, backups: Iterable[StoredBackup], before: datetime | None = None
) -> tuple[str, ...]:
    """Return warnings about the newer backups that "latest" skipped, one per kind of fault.

    Backups taken after `before` are ignored. `backups` must be sorted newest first.
    """
    skipped: dict[str, list[StoredBackup]] = {}
    for backup in backups:
        is_newer = backup.taken > chosen.taken and (before is None or backup.taken <= before)
        if is_newer and not backup.good and backup.kind not in EXPLICIT_ONLY_KINDS:
            skipped.setdefault(describe_fault(backup), []).append(backup)
    return tuple(describe_newer(faulty[0].key, len(faulty) - 1, fault) for fault, faulty in skipped.items())


def describe_newer(key: str, more: int, fault: str) -> str:
    """Return the warning that "latest" has skipped this backup, and `more` others with the same fault."""
    warning = f"{key} is newer, but was skipped: {fault}"
    if more:
        warning += f"; so {'was' if more == 1 else 'were'} {more} more"
    return warning


def describe_recorded_damage(key: str) -> str:
    """Return the warning for a backup that a user names, although it is marked as damaged."""
    return f"{key} is recorded as damaged"


def describe_fault(backup: StoredBackup) -> str:
    """Explain why the backup is not good."""
    if backup.lost:
        return "the backup is missing, and only its receipt is left"
    if backup.damaged:
        return DAMAGED
    if backup.misdated:
        return "its date is in the future"
    return "it has no receipt (bao-backup verify writes one)"


def latest_candidates(backups: Iterable[StoredBackup], now: datetime) -> Iterator[StoredBackup]:
    """Yield the backups that may count as the latest, newest first, except those dated in the future."""
    return (backup for backup in good_backups(backups) if backup.taken <= now + CLOCK_TOLERANCE)
