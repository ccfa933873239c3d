"""Parses the scalar values of documents, and describes their types for error messages.

Unambiguous alternative spellings, such as "10MiB" or "GCS", are accepted here and by the CRD alike.
`struct_info` caches the msgspec type information that both are built from.
"""

from __future__ import annotations

import re
from collections.abc import Callable
from datetime import datetime
from decimal import Decimal
from enum import Enum

import msgspec
from msgspec import Struct, inspect

from bao_backup.core.catalog.selection import with_colons

#: Converts a value. Raises ValueError or msgspec.ValidationError for an invalid one.
Leaf = Callable[[object], object]

#: Units of a size. "10M" and "10Mb" are missing: tools disagree on the first, and the second may be bits.
_BYTES = {
    "B": 1,
    "kB": 1000,
    **{f"{letter}B": 1000**power for power, letter in enumerate("KMGT", 1)},
    **{f"{letter}i{suffix}": 1024**power for power, letter in enumerate("KMGT", 1) for suffix in ("B", "")},
}
#: For Python and RE2.
SIZE_PATTERN = r"^([0-9]{1,15}(?:\.[0-9]{1,6})?) ?(B|kB|[KMGT](?:B|iB|i))$"
_BRAND_NAMES = {"approle": "AppRole", "userpass": "UserPass"}

_known: dict[type[Struct], inspect.StructType] = {}


def leaf_of(kind: inspect.Type) -> Leaf:  # noqa: PLR0911 - one for each kind
    """Return the parser for scalars of this type. For a container type, it rejects every value."""
    match kind:
        case inspect.AnyType():
            return lambda value: value
        case inspect.BoolType():
            return _bool
        case inspect.IntType(ge=minimum, le=maximum):
            return _whole_number(minimum, maximum)
        case inspect.StrType(min_length=minimum, max_length=maximum):
            return _text(minimum or 0, maximum)
        case inspect.EnumType(cls=cls):
            return _choice(cls)
        case inspect.DateTimeType(tz=requires_zone):
            return _moment(must_have_zone=bool(requires_zone))
        case _:
            return _nothing


def _nothing(_: object) -> object:
    raise ValueError


def _bool(value: object) -> object:
    if not isinstance(value, bool):
        raise ValueError
    return value


def _whole_number(least: int | None, most: int | None) -> Leaf:
    def parse(value: object) -> object:
        if not isinstance(value, int) or isinstance(value, bool):
            raise ValueError
        if (least is not None and value < least) or (most is not None and value > most):
            raise ValueError
        return value

    return parse


def _text(least: int, most: int | None) -> Leaf:
    def parse(value: object) -> object:
        if not isinstance(value, str) or not value.isprintable():
            raise ValueError
        if len(value) < least or (most is not None and len(value) > most):
            raise ValueError
        return value

    return parse


def any_text(value: object) -> object:
    """Accept any string that can be encoded, even with unprintable characters."""
    if not isinstance(value, str):
        raise ValueError
    value.encode()  # raises for a lone surrogate, which cannot be stored
    return value


def _choice(choices: type[Enum]) -> Leaf:
    values_by_spelling = {
        spelling: member.value for member in choices for spelling in spellings_of(member.value)
    }

    def parse(value: object) -> object:
        if not isinstance(value, str):
            raise ValueError
        return choices(values_by_spelling.get(value))

    return parse


def _moment(*, must_have_zone: bool) -> Leaf:
    def parse(value: object) -> object:
        if not isinstance(value, str | datetime):
            raise ValueError
        moment = msgspec.convert(with_colons(value) if isinstance(value, str) else value, datetime)
        if must_have_zone and moment.tzinfo is None:
            raise ValueError
        return moment

    return parse


def in_words(kind: inspect.Type) -> str:  # noqa: PLR0911 - one line for each kind
    """Describe the expected values of this type, as text after "expected"."""
    match kind:
        case inspect.Metadata(type=inner):
            return in_words(inner)
        case inspect.UnionType(types=types):
            return " or ".join(
                in_words(member) for member in types if not isinstance(member, inspect.NoneType)
            )
        case inspect.BoolType():
            return "true or false"
        case inspect.IntType(ge=None, le=None):
            return "an integer"
        case inspect.IntType(ge=minimum, le=maximum):
            return f"an integer from {minimum} to {maximum}"
        case inspect.StrType(min_length=min_length, max_length=max_length):
            return _describe_string(min_length, max_length)
        case inspect.EnumType(cls=cls):
            return "one of " + ", ".join(member.value for member in cls)
        case inspect.VarTupleType():
            return "a list"
        case inspect.DateTimeType():
            return "a time like 2026-11-22T02:00:00Z"
        case _:
            return "an object"


def _describe_string(min_length: int | None, max_length: int | None) -> str:
    description = "a non-empty string" if min_length else "a string"
    if max_length is None:
        return description
    comma = "," if min_length else ""
    return f"{description}{comma} of at most {max_length} characters"


def bytes_of(value: object) -> object:
    """Convert a size such as "10MiB" to bytes. Any other value is returned unchanged."""
    match = re.fullmatch(SIZE_PATTERN, value) if isinstance(value, str) else None
    return int(Decimal(match[1]) * _BYTES[match[2]]) if match else value


def spellings_of(choice: str) -> tuple[str, ...]:
    """Return an enum value, followed by its other accepted capitalisations: "gcs", "GCS", "Gcs"."""
    text = str(choice)
    return tuple(
        dict.fromkeys((text, text.lower(), text.upper(), text.capitalize(), _BRAND_NAMES.get(text, text)))
    )


def struct_info(struct: type[Struct]) -> inspect.StructType:
    """Return the struct's fields and their types, cached.

    `inspect.type_info` evaluates the annotations of all nested structs on every call, which takes tens of
    milliseconds for a document. So the nested structs are cached too.
    """
    if struct not in _known:
        _remember(inspect.type_info(struct))
    return _known[struct]


def _remember(kind: inspect.Type) -> None:
    """Add every struct in this type to the cache, recursively."""
    match kind:
        case inspect.StructType(cls=struct, fields=fields) if struct not in _known:
            _known[struct] = kind
            for field in fields:
                _remember(field.type)
        case (
            inspect.Metadata(type=inner)
            | inspect.VarTupleType(item_type=inner)
            | inspect.DictType(value_type=inner)
        ):
            _remember(inner)
        case inspect.UnionType(types=members):
            for member in members:
                _remember(member)
