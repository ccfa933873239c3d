"""Selects backups of a catalogue by time, class, state and number."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator
from datetime import UTC, datetime, time, timedelta
from itertools import chain, groupby, islice, takewhile

from bao_backup.core.catalog.backups import StoredBackup
from bao_backup.core.catalog.names import KINDS_BY_NAME, checked_kind, is_encrypted
from bao_backup.core.catalog.receipt import Receipt
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.schedule.duration import parse_duration
from bao_backup.core.values import Value

#: The name of the class that has no prefix in keys.
ORDINARY = "ordinary"
EXPECTED_TIME = (
    'expected a time as "2026-11-22T02:00:00Z", a date as "2026-11-22" (in UTC), '
    'or how long ago as "36h" or "3d"'
)

EXPECTED_FUTURE = EXPECTED_TIME.replace("how long ago", "how long from now")

# RFC 3339. A space instead of the T is also allowed, since `list` prints it.
_TIME = re.compile(r"\d{4}-\d{2}-\d{2}[Tt ]\d{2}:\d{2}:\d{2}(?:\.\d{1,9})?(?:[Zz]|[+-]\d{2}:\d{2})", re.ASCII)
#: A time as it stands in a backup's key. For Python and RE2.
KEY_TIME = r"^([0-9]{4}-[0-9]{2}-[0-9]{2}T[0-9]{2})-([0-9]{2})-([0-9]{2})Z$"
_TIME_HINT = "write the time in one of these forms"
_DATE = re.compile(r"\d{4}-\d{2}-\d{2}", re.ASCII)
# An age as tables print it: "2d 3h ago".
_AGE = re.compile(r"[0-9.]+[a-z]+(?: [0-9]+[a-z]+)?(?: ago)?")
_LONGEST_TEXT = 100


def with_colons(text: str) -> str:
    """The time of a backup's key in RFC 3339. Any other text is returned as it is."""
    return re.sub(KEY_TIME, r"\1:\2:\3Z", text)


def parse_instant(text: str) -> datetime | None:
    """Parse a time in RFC 3339, as tables print it, or as in a key. Returns None for any other text."""
    text = with_colons(text.upper().replace(" UTC", "Z"))
    try:
        return datetime.fromisoformat(text).astimezone(UTC) if _TIME.fullmatch(text) else None
    except (ValueError, OverflowError):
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
        if _DATE.fullmatch(text):
            day = datetime.fromisoformat(text).date()
            return datetime.combine(day, time.max if end_of_day else time.min, UTC)
        ago = parse_duration(text.removesuffix(" ago").replace(" ", "") if _AGE.fullmatch(text) else text)
        if ago >= timedelta():
            return now - ago
    except (ValueError, OverflowError, ConfigurationError):
        pass
    raise ConfigurationError(f"read the time {text[:_LONGEST_TEXT]!r}", EXPECTED_TIME, hint=_TIME_HINT)


def parse_future(text: str, now: datetime) -> datetime:
    """Parse the end of a period: RFC 3339, a date in UTC (its end), or a duration from `now`.

    Raises:
        ConfigurationError: the text is not a time, or the time is not in the future.
    """
    doing = f"read the time {text[:_LONGEST_TEXT]!r}"
    try:
        end = now + parse_duration(text)
    except (ConfigurationError, OverflowError):
        try:
            end = parse_moment(text, now, end_of_day=True).replace(microsecond=0)
        except ConfigurationError:
            raise ConfigurationError(doing, EXPECTED_FUTURE, hint=_TIME_HINT) from None
    if end <= now:
        raise ConfigurationError(
            doing, "expected a time in the future", hint="give a later time, or a duration such as 90d"
        )
    return end


def encryption_stopped(backups: Iterable[StoredBackup]) -> StoredBackup | None:
    """The first plain backup after the last encrypted one, while it is news. `backups` are newest first.

    A CRD that drops the field, or a forgotten option, ends encryption without anybody deciding it. What a
    fallback encrypted says nothing about this target.
    """
    good = [each for each in backups if each.good and not (each.relayed and is_encrypted(each.key))]
    plain = list(takewhile(lambda each: not is_encrypted(each.key), good))
    if not plain or len(plain) == len(good) or plain[0].taken - plain[-1].taken > _STOP_IS_NEWS:
        return None
    return plain[-1]


def parse_class(text: str) -> str:
    """The class in the form of keys: "" for "ordinary".

    Raises:
        ConfigurationError: it is not lower-case words joined by single dashes.
    """
    return "" if text == ORDINARY else checked_kind(text)


#: How far the clock of a run may be ahead of the watchdog's.
CLOCK_TOLERANCE = timedelta(minutes=2)
#: The end of encryption is a finding for so long. Retention may keep encrypted backups for years.
_STOP_IS_NEWS = timedelta(days=30)
ENCRYPTION_STOPPED = "backups are stored in plaintext, though earlier ones in this target are encrypted"


class Selection(Value, frozen=True, kw_only=True):
    """A selection of a cluster's backups. The default selects all."""

    #: The earliest and the latest time.
    since: datetime | None = None
    until: datetime | None = None
    #: Only this class. "" means ordinary backups.
    kind: str | None = None
    #: Only backups with a receipt, or only those without one.
    proven: bool | None = None
    #: The maximum number for each cluster, the newest ones.
    limit: int | None = None
    #: Only the newest good backup of each cluster (`newest_good`), or the newest proven one of the class.
    latest: bool = False

    @property
    def is_all(self) -> bool:
        """Whether everything is selected."""
        return self == Selection()

    def wants(self, backup: StoredBackup) -> bool:
        """Whether the backup's time, class and state match."""
        return (
            (self.since is None or backup.taken >= self.since)
            and (self.until is None or backup.taken <= self.until)
            and (self.kind is None or backup.kind == self.kind)
            and (self.proven is None or backup.proven == self.proven)
        )

    def of(self, backups: Iterable[StoredBackup]) -> tuple[StoredBackup, ...]:
        """The selected backups of one cluster. `backups` must be sorted, newest first."""
        wanted = tuple(backup for backup in backups if self.wants(backup))
        if self.latest:
            return newest_good(wanted, any_class=self.kind is not None)
        return wanted[: self.limit]


def newest_good(backups: Iterable[StoredBackup], *, any_class: bool = False) -> tuple[StoredBackup, ...]:
    """The first of `good_backups`. Empty if there is none."""
    return tuple(islice(good_backups(backups, any_class=any_class), 1))


def good_backups(backups: Iterable[StoredBackup], *, any_class: bool = False) -> Iterator[StoredBackup]:
    """The backups that "latest" may select, in the same order.

    "latest" never selects a `pre-restore` backup, which holds the data that a restore replaced, nor a
    `break-glass` backup, which other keys open.
    """
    return (b for b in backups if b.good and (any_class or b.kind not in KINDS_BY_NAME))


def of_one_slot(backups: Iterable[StoredBackup]) -> tuple[StoredBackup, ...]:
    """Two good backups of each of the newest two slots that have more than one; empty if none has.

    A cluster has one good backup for each slot, so they are probably of two clusters, or of two managers.
    `backups` must be sorted, newest first.
    """
    slots = groupby((backup for backup in backups if backup.good), lambda each: (each.taken, each.kind))
    pairs = (tuple(islice(of_slot, 2)) for _, of_slot in slots)
    return tuple(chain.from_iterable(islice((pair for pair in pairs if len(pair) > 1), 2)))


def describe_newer(
    chosen: StoredBackup, backups: Iterable[StoredBackup], before: datetime | None = None
) -> tuple[str, ...]:
    """A line for each state of the backups that "latest" skipped: people should know what is missing.

    With `before`, later ones are not missing. `backups` are sorted, newest first.
    """
    skipped: dict[str, list[StoredBackup]] = {}
    for backup in backups:
        newer = backup.taken > chosen.taken and (before is None or backup.taken <= before)
        if newer and not backup.good and backup.kind not in KINDS_BY_NAME:
            skipped.setdefault(describe_fault(backup), []).append(backup)
    return tuple(
        f"{found[0].key} is newer and was passed over: {fault}"
        + (f"; so {'was' if len(found) == 2 else 'were'} {len(found) - 1} more" if len(found) > 1 else "")
        for fault, found in skipped.items()
    )


def describe_moved(receipt: Receipt, *, chosen: bool) -> str:
    """The warning for a moved backup that "latest" chose for lack of another, or passed over."""
    origin = f"it was moved here from {receipt.moved_from}, so it may be another cluster's"
    if chosen:
        return f"{receipt.key} is the latest only because no good backup was made in this folder: {origin}"
    return f"{receipt.key} is newer and was passed over: {origin}; give its ID to select it"


def describe_fault(backup: StoredBackup) -> str:
    """Why the backup is not good, for people."""
    if backup.lost:
        return "the backup is missing, and only its receipt is left"
    if backup.damaged:
        return "damaged"
    if backup.misdated:
        return "its date is in the future"
    return "it has no receipt (bao-backup verify writes one)"


def candidates(backups: Iterable[StoredBackup], now: datetime) -> Iterator[StoredBackup]:
    """The backups that may count as the newest one, newest first. The future never counts."""
    return (each for each in good_backups(backups) if each.taken <= now + CLOCK_TOLERANCE)
