"""Reads the single values of documents, and describes the expected ones.

Other ways to write a value, where they are unambiguous. The reader and the CRD accept the same ones.

msgspec's description of a struct, computed once for each struct.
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

#: Converts a value. Raises ValueError or msgspec.ValidationError for a wrong one.
Leaf = Callable[[object], object]

#: Units of a size. "10M" and "10Mb" are missing: tools disagree on the first, and the second may be bits.
_BYTES = {
    "B": 1,
    "kB": 1000,
    **{f"{letter}B": 1000**power for power, letter in enumerate("KMGT", 1)},
    **{f"{letter}i{end}": 1024**power for power, letter in enumerate("KMGT", 1) for end in ("B", "")},
}
#: For Python and RE2.
SIZE_PATTERN = r"^([0-9]{1,15}(?:\.[0-9]{1,6})?) ?(B|kB|[KMGT](?:B|iB|i))$"
_BRAND_NAMES = {"approle": "AppRole", "userpass": "UserPass"}

_known: dict[type[Struct], inspect.StructType] = {}


def leaf_of(kind: inspect.Type) -> Leaf:  # noqa: PLR0911 - one for each kind
    """The reader for values of this type. Types with fields or items accept no single value."""
    match kind:
        case inspect.AnyType():
            return lambda value: value
        case inspect.BoolType():
            return _bool
        case inspect.IntType(ge=least, le=most):
            return _whole_number(least, most)
        case inspect.StrType(min_length=least, max_length=most):
            return _text(least or 0, most)
        case inspect.EnumType(cls=cls):
            return _choice(cls)
        case inspect.DateTimeType(tz=zoned):
            return _moment(must_have_zone=bool(zoned))
        case _:
            return _nothing


def _nothing(_: object) -> object:
    raise ValueError


def _bool(value: object) -> object:
    if not isinstance(value, bool):
        raise ValueError
    return value


def _whole_number(least: int | None, most: int | None) -> Leaf:
    def take(value: object) -> object:
        if not isinstance(value, int) or isinstance(value, bool):
            raise ValueError
        if (least is not None and value < least) or (most is not None and value > most):
            raise ValueError
        return value

    return take


def _text(least: int, most: int | None) -> Leaf:
    def take(value: object) -> object:
        if not isinstance(value, str) or not value.isprintable():
            raise ValueError
        if len(value) < least or (most is not None and len(value) > most):
            raise ValueError
        return value

    return take


def any_text(value: object) -> object:
    """Take a text with any characters."""
    if not isinstance(value, str):
        raise ValueError
    value.encode()  # half a character cannot be stored
    return value


def _choice(choices: type[Enum]) -> Leaf:
    spelled = {spelling: each.value for each in choices for spelling in spellings_of(each.value)}

    def take(value: object) -> object:
        if not isinstance(value, str):
            raise ValueError
        return choices(spelled.get(value))

    return take


def _moment(*, must_have_zone: bool) -> Leaf:
    def take(value: object) -> object:
        if not isinstance(value, str | datetime):
            raise ValueError
        moment = msgspec.convert(with_colons(value) if isinstance(value, str) else value, datetime)
        if must_have_zone and moment.tzinfo is None:
            raise ValueError
        return moment

    return take


def in_words(kind: inspect.Type) -> str:  # noqa: PLR0911 - one line for each kind
    """Describe the expected values of this type, as text after "expected"."""
    match kind:
        case inspect.Metadata(type=inner):
            return in_words(inner)
        case inspect.UnionType(types=types):
            return " or ".join(in_words(each) for each in types if not isinstance(each, inspect.NoneType))
        case inspect.BoolType():
            return "true or false"
        case inspect.IntType(ge=None, le=None):
            return "an integer"
        case inspect.IntType(ge=least, le=most):
            return f"an integer from {least} to {most}"
        case inspect.StrType(min_length=least, max_length=most):
            length = "" if most is None else f" of at most {most} characters"
            return ("a string" if not least else "a non-empty string" + "," * bool(length)) + length
        case inspect.EnumType(cls=cls):
            return "one of " + ", ".join(each.value for each in cls)
        case inspect.VarTupleType():
            return "a list"
        case inspect.DateTimeType():
            return "a time like 2026-11-22T02:00:00Z"
        case _:
            return "an object"


def bytes_of(value: object) -> object:
    """The bytes of a size such as "10MiB". Any other value is returned as it is."""
    found = re.fullmatch(SIZE_PATTERN, value) if isinstance(value, str) else None
    return int(Decimal(found[1]) * _BYTES[found[2]]) if found else value


def spellings_of(choice: str) -> tuple[str, ...]:
    """The choice itself, then its other usual cases: "gcs", "GCS", "Gcs"."""
    own = str(choice)
    return tuple(dict.fromkeys((own, own.lower(), own.upper(), own.capitalize(), _BRAND_NAMES.get(own, own))))


def struct_info(struct: type[Struct]) -> inspect.StructType:
    """The struct's fields and their types.

    `inspect.type_info` evaluates the annotations of all nested structs on every call, which takes tens of
    milliseconds for a document. So the nested descriptions are kept, too.
    """
    if struct not in _known:
        _remember(inspect.type_info(struct))
    return _known[struct]


def _remember(kind: inspect.Type) -> None:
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
