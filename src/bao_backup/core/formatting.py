"""Formats counts, sizes, times, durations and text for display. The results are never parsed back."""

import json
import re
from collections.abc import Sequence
from datetime import UTC, datetime, timedelta

SIZE_UNITS = ("B", "KiB", "MiB", "GiB", "TiB", "PiB")
_SECONDS_PER_UNIT = (("d", 86_400), ("h", 3_600), ("m", 60), ("s", 1))
#: Python does not call all harmless text printable: the line ends of Windows, spaces such as the no-break and
#: the ideographic one, and the joiners that Persian, Indic scripts and emoji need.
_MAY_BE_CONTROL = re.compile(r"(?!\r\n)[^\t\n -~\u00a0\u2000-\u200a\u202f\u205f\u3000\u200c\u200d]")


def escape_controls(text: str) -> str:
    r"""Replace each character that could manipulate a terminal with its JSON escape, such as `\u001b`.

    Line ends, tabs and spaces stay. A JSON document keeps its value.
    """
    return _MAY_BE_CONTROL.sub(
        lambda match: match[0] if match[0].isprintable() else json.dumps(match[0])[1:-1], text
    )


def format_count(count: int, noun: str) -> str:
    """Format a count with its noun: "0 backups", "1 backup", "2 backups"."""
    return f"{count} {noun}" if count == 1 else f"{count} {noun}s"


def format_names(names: Sequence[str], limit: int) -> str:
    """Join the first `limit` names, and count the others: "a, b and 3 more"."""
    more = f" and {len(names) - limit} more" if len(names) > limit else ""
    return ", ".join(names[:limit]) + more


def shorten_recipient(recipient: str) -> str:
    """Abbreviate a long age recipient (a public key). The end is kept, as it distinguishes RSA keys."""
    return recipient if len(recipient) < 100 else f"{recipient[:8]}...{recipient[-24:]}"


def format_size(size: float) -> str:
    """Format a size in binary units: 1536 is "1.5 KiB". Amounts of 100 or more have no fraction."""
    amount = float(size)
    index = 0
    # 1024 of a unit after rounding is 1.0 of the next unit.
    while amount >= 1023.5 and index < len(SIZE_UNITS) - 1:
        amount /= 1024
        index += 1
    digits = 0 if index == 0 or amount >= 99.95 else 1
    return f"{amount:.{digits}f} {SIZE_UNITS[index]}"


def humanize_duration(duration: timedelta) -> str:
    """Format a duration in its two largest units: "2d 3h", "1m 12s", "4.2s", "54ms"."""
    seconds = abs(duration.total_seconds())
    sign = "-" if duration < timedelta() else ""
    if seconds < 0.9995:
        milliseconds = round(seconds * 1000)
        return f"{sign}{milliseconds}ms" if milliseconds or not seconds else "<1ms"
    if seconds < 9.95:
        return f"{sign}{seconds:.1f}s"
    rest = round(seconds)
    parts: list[str] = []
    for unit, unit_seconds in _SECONDS_PER_UNIT:
        count, rest = divmod(rest, unit_seconds)
        if count or parts:
            parts.append(f"{count}{unit}" if count else "")
        if len(parts) == 2:
            break
    return sign + " ".join(part for part in parts if part)


def format_age(moment: datetime | None, now: datetime) -> str:
    """Format an aware time relative to now: "3h 12m ago", "in 5m 20s", "now"; "-" for None."""
    if moment is None:
        return "-"
    distance = abs(now - moment)
    if distance < timedelta(seconds=1):
        return "now"
    span = humanize_duration(distance)
    return f"in {span}" if moment > now else f"{span} ago"


def format_time(moment: datetime | None) -> str:
    """Format an aware time in UTC, to the second: "2026-11-22 02:00:00Z"; "-" for None."""
    if moment is None:
        return "-"
    try:
        moment = moment.astimezone(UTC)
    except OverflowError:  # at the limits of the calendar, the conversion to UTC fails
        return moment.isoformat(" ", "seconds")
    return moment.replace(tzinfo=None).isoformat(" ", "seconds") + "Z"
