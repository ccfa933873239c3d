"""Parses the scalar values of documents, and describes their types for error messages.

Unambiguous alternative spellings, such as "10MiB" or "GCS", are accepted here and by the CRD alike.
`struct_info` caches the msgspec type information that both are built from.
"""

import re
from collections.abc import Callable
from datetime import datetime
from decimal import Decimal
from enum import Enum

import msgspec
from msgspec import Struct, inspect

from bao_backup.core.catalog.selection import key_time_to_rfc3339

#: Converts a value. Raises ValueError or msgspec.ValidationError for an invalid one.
ScalarParser = Callable[[object], object]

#: Units of a size. "10M" and "10Mb" are missing: tools disagree on the first, and the second may be bits.
_UNIT_BYTES = {
    "B": 1,
    "kB": 1000,
    **{f"{letter}B": 1000**power for power, letter in enumerate("KMGT", 1)},
    **{f"{letter}i{suffix}": 1024**power for power, letter in enumerate("KMGT", 1) for suffix in ("B", "")},
}
#: For Python and RE2.
SIZE_PATTERN = r"^([0-9]{1,15}(?:\.[0-9]{1,6})?) ?(B|kB|[KMGT](?:B|iB|i))$"
_BRAND_NAMES = {"approle": "AppRole", "userpass": "UserPass"}

_struct_info_cache: dict[type[Struct], inspect.StructType] = {}


def scalar_parser(type_info: inspect.Type) -> ScalarParser:  # noqa: PLR0911 - one for each kind
    """Return the parser for scalars of this type. For a container type, it rejects every value."""
    match type_info:
        case inspect.AnyType():
            return lambda value: value
        case inspect.BoolType():
            return _parse_bool
        case inspect.IntType(ge=minimum, le=maximum):
            return _integer_parser(minimum, maximum)
        case inspect.StrType(min_length=minimum, max_length=maximum):
            return _string_parser(minimum or 0, maximum)
        case inspect.EnumType(cls=cls):
            return _enum_parser(cls)
        case inspect.DateTimeType(tz=requires_zone):
            return _datetime_parser(must_have_zone=bool(requires_zone))
        case _:
            return _reject_value


def _reject_value(_: object) -> object:
    raise ValueError


def _parse_bool(value: object) -> object:
    if not isinstance(value, bool):
        raise ValueError
    return value


def _integer_parser(minimum: int | None, maximum: int | None) -> ScalarParser:
    def parse(value: object) -> object:
        if not isinstance(value, int) or isinstance(value, bool):
            raise ValueError
        if (minimum is not None and value < minimum) or (maximum is not None and value > maximum):
            raise ValueError
        return value

    return parse


def _string_parser(min_length: int, max_length: int | None) -> ScalarParser:
    def parse(value: object) -> object:
        if not isinstance(value, str) or not value.isprintable():
            raise ValueError
        if len(value) < min_length or (max_length is not None and len(value) > max_length):
            raise ValueError
        return value

    return parse


def parse_any_text(value: object) -> object:
    """Accept any string that can be encoded, even with unprintable characters."""
    if not isinstance(value, str):
        raise ValueError
    value.encode()  # raises for a lone surrogate, which cannot be stored
    return value


def _enum_parser(enum_type: type[Enum]) -> ScalarParser:
    values_by_spelling = {
        spelling: member.value for member in enum_type for spelling in accepted_spellings(member.value)
    }

    def parse(value: object) -> object:
        if not isinstance(value, str):
            raise ValueError
        return enum_type(values_by_spelling.get(value))

    return parse


def _datetime_parser(*, must_have_zone: bool) -> ScalarParser:
    def parse(value: object) -> object:
        if not isinstance(value, str | datetime):
            raise ValueError
        moment = msgspec.convert(key_time_to_rfc3339(value) if isinstance(value, str) else value, datetime)
        if must_have_zone and moment.tzinfo is None:
            raise ValueError
        return moment

    return parse


def describe_type(type_info: inspect.Type) -> str:  # noqa: PLR0911 - one line for each kind
    """Describe the valid values of this type for an error message, such as "an integer from 1 to 10"."""
    match type_info:
        case inspect.Metadata(type=inner):
            return describe_type(inner)
        case inspect.UnionType(types=types):
            return " or ".join(
                describe_type(member) for member in types if not isinstance(member, inspect.NoneType)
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


def size_to_bytes(value: object) -> object:
    """Convert a size such as "10MiB" to bytes. Any other value is returned unchanged."""
    match = re.fullmatch(SIZE_PATTERN, value) if isinstance(value, str) else None
    return int(Decimal(match[1]) * _UNIT_BYTES[match[2]]) if match else value


def accepted_spellings(choice: str) -> tuple[str, ...]:
    """Return an enum value, followed by its other accepted capitalisations: "gcs", "GCS", "Gcs"."""
    text = str(choice)
    return tuple(
        dict.fromkeys((text, text.lower(), text.upper(), text.capitalize(), _BRAND_NAMES.get(text, text)))
    )


def optional_type(union: inspect.UnionType) -> inspect.Type:
    """Return the type `T` of an optional field, `T | None`."""
    return next(member for member in union.types if not isinstance(member, inspect.NoneType))


def struct_info(struct: type[Struct]) -> inspect.StructType:
    """Return the struct's fields and their types, cached.

    `inspect.type_info` evaluates the annotations of all nested structs on every call, which takes tens of
    milliseconds for a document. So the nested structs are cached too.
    """
    if struct not in _struct_info_cache:
        _cache_structs(inspect.type_info(struct))
    return _struct_info_cache[struct]


def _cache_structs(type_info: inspect.Type) -> None:
    """Add every struct in this type to the cache, recursively."""
    match type_info:
        case inspect.StructType(cls=struct, fields=fields) if struct not in _struct_info_cache:
            _struct_info_cache[struct] = type_info
            for field in fields:
                _cache_structs(field.type)
        case (
            inspect.Metadata(type=inner)
            | inspect.VarTupleType(item_type=inner)
            | inspect.DictType(value_type=inner)
        ):
            _cache_structs(inner)
        case inspect.UnionType(types=members):
            for member in members:
                _cache_structs(member)
