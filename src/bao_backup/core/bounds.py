"""Limits untrusted numbers and times to a range that is safe for calculations.

Anybody who can write to a bucket, a status or an annotation can write a size with 400 digits, or a time in
the year 9999. Both would cause overflows later, so they are refused when they are decoded.
"""

import re
from collections.abc import Iterable, Mapping
from datetime import UTC, datetime

import msgspec

_MAX_NUMBER = 2**63 - 1
_VALID_YEARS = range(1970, 2201)
#: The group is the year.
_TIMESTAMP_PATTERN = re.compile(r"([0-9]{4})-[0-9]{2}-[0-9]{2}[Tt ][0-9:.]+(?:[Zz]|[+-][0-9:]+)?")


def decode_json[T](body: bytes | str, kind: type[T]) -> T:
    """Decode untrusted JSON.

    Raises msgspec.MsgspecError for invalid JSON, a wrong type, or a number or time out of bounds.
    Raises UnicodeDecodeError and RecursionError, as msgspec does.
    """
    value = msgspec.json.decode(body, type=kind)
    if not is_bounded(value):
        raise msgspec.ValidationError("a number or a time is out of range")
    return value


def is_bounded(value: object) -> bool:
    """Whether all numbers and times in a decoded value are in range."""
    match value:
        case None:  # most fields are not set
            return True
        case int() | float():
            return abs(value) <= _MAX_NUMBER
        case str():
            time = _TIMESTAMP_PATTERN.fullmatch(value)
            return time is None or int(time[1]) in _VALID_YEARS
        case datetime():
            return value.year in _VALID_YEARS
        case _:
            return all(map(is_bounded, _child_values(value)))


def _child_values(value: object) -> Iterable[object]:
    match value:
        case Mapping():
            return value.values()
        case list() | tuple():
            return value
        case msgspec.Struct():
            return (getattr(value, name) for name in value.__struct_fields__)
        case _:
            return ()


def parse_bounded_size(text: str) -> int:
    """Parse a size in bytes. Raises ValueError if it is not a number, or is out of bounds."""
    size = int(text) if len(text) < 20 else -1  # long numbers are slow in Python
    if not 0 <= size <= _MAX_NUMBER:
        raise ValueError("not a valid object size")
    return size


def bounded_time(moment: datetime) -> datetime:
    """Convert a time to UTC. Raises ValueError if it is out of bounds."""
    if moment.year not in _VALID_YEARS:
        raise ValueError("the time is out of range")
    return moment.astimezone(UTC)


def assume_utc(moment: datetime) -> datetime:
    """Return the time with UTC as its zone, unless it has one."""
    return moment if moment.tzinfo else moment.replace(tzinfo=UTC)


def bounded_fields(fields: Mapping[str, object]) -> dict[str, object]:
    """Return the fields that are neither null nor out of range."""
    return {name: value for name, value in fields.items() if value is not None and is_bounded(value)}
