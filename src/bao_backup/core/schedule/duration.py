"""Parses and formats durations ("30d", "1h30m", "1.5s").

The syntax is that of Go's `time.ParseDuration`: numbers with a unit each, units h, m, s, ms, us
(or µs) and ns. Weeks and days may come first. Less than a microsecond is truncated.
"""

import re
from datetime import timedelta
from decimal import Decimal
from functools import lru_cache

from bao_backup.core.errors.configuration import ConfigurationError

#: The expected form, for error messages.
EXPECTED_DURATION = 'expected a duration like "90s", "1h30m" or "3d" (w, d, h, m, s, ms)'

_UNIT_MICROSECONDS = {
    "ns": Decimal("0.001"),
    "us": Decimal(1),
    "µs": Decimal(1),
    "μs": Decimal(1),
    "ms": Decimal(1_000),
    "s": Decimal(1_000_000),
    "m": Decimal(60_000_000),
    "h": Decimal(3_600_000_000),
}
_TERM_PATTERN = re.compile(r"([0-9]+\.?[0-9]*|\.[0-9]+)(ns|us|µs|μs|ms|s|m|h)")
_WEEKS_AND_DAYS_PATTERN = re.compile(r"(?=[0-9])(?:([0-9]+)w)?(?:([0-9]+)d)?((?:[0-9.]+[a-zµμ]+)*)")
_GO_DURATION_PATTERN = re.compile(rf"[-+]?(?:0|(?:{_TERM_PATTERN.pattern})+)")
# Go holds a duration in 63 bits of nanoseconds.
_MAX_DURATION = timedelta(microseconds=(2**63 - 1) // 1000)
_MAX_TEXT_LENGTH = 100


@lru_cache(maxsize=128)
def parse_duration(text: str) -> timedelta:
    """Parse a Go duration, also with days and weeks ("3d", "2w", "1d12h"). A day has 24 hours.

    It may be zero or negative.

    Raises:
        ConfigurationError: `why` says what is expected.
    """
    match = _WEEKS_AND_DAYS_PATTERN.fullmatch(text) if len(text) <= _MAX_TEXT_LENGTH else None
    go_text = text
    if match is not None and (match[1] or match[2]):
        weeks, days, rest = match.groups()
        go_text = f"{24 * (7 * int(weeks or 0) + int(days or 0))}h{rest}"
    if len(go_text) > _MAX_TEXT_LENGTH or not _GO_DURATION_PATTERN.fullmatch(go_text):
        raise ConfigurationError(f"read the duration {text[:_MAX_TEXT_LENGTH]!r}", EXPECTED_DURATION)
    microseconds = sum(
        (Decimal(number) * _UNIT_MICROSECONDS[unit] for number, unit in _TERM_PATTERN.findall(go_text)),
        Decimal(0),
    )
    if microseconds > _MAX_DURATION // timedelta(microseconds=1):
        raise ConfigurationError(f"read the duration {text!r}", "expected at most 292 years")
    duration = timedelta(microseconds=int(microseconds))
    return -duration if go_text.startswith("-") else duration


def format_duration(duration: timedelta) -> str:
    """Format a duration: "168h", "1h30m", "1m12s", "1.5s", "0s".

    `parse_duration` reads the same duration back.
    """
    if duration < timedelta():
        return "-" + format_duration(-duration)
    seconds, microseconds = divmod(duration // timedelta(microseconds=1), 1_000_000)
    minutes, seconds = divmod(seconds, 60)
    hours, minutes = divmod(minutes, 60)
    fraction = f".{microseconds:06d}".rstrip("0") if microseconds else ""
    parts = [f"{hours}h" if hours else "", f"{minutes}m" if minutes else ""]
    if seconds or fraction or not (hours or minutes):
        parts.append(f"{seconds}{fraction}s")
    return "".join(parts)
